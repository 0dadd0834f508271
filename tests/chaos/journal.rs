//! The journal of a group member or a transactional worker: a line for each event, in a file that outlives its process.

use std::collections::BTreeSet;
use std::fmt;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::str::FromStr;

use rustix::time::{ClockId, clock_gettime};

/// Nanoseconds of the monotonic clock, which all processes of a machine share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Moment(pub u64);

impl Moment {
    pub fn now() -> Moment {
        let time = clock_gettime(ClockId::Monotonic);
        Moment(time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    /// It owns just these partitions from now on, in this generation of the group or at this member epoch. 0 or less
    /// means that it is outside of the group.
    Owns {
        generation: i32,
        partitions: BTreeSet<i32>,
    },
    /// These partitions were revoked. It has owned them up to this generation, and reads no more of them.
    GaveUp {
        generation: i32,
        partitions: BTreeSet<i32>,
    },
    /// The library has returned this record.
    Received {
        partition: i32,
        offset: i64,
        value: String,
    },
    /// A commit of this offset, which is that of the next record, was acknowledged.
    Committed { partition: i32, offset: i64 },
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words =
            |f: &mut fmt::Formatter<'_>, what, generation: &i32, partitions: &BTreeSet<_>| {
                write!(f, "{what} {generation}")?;
                (partitions.iter()).try_for_each(|number: &i32| write!(f, " {number}"))
            };
        match self {
            Entry::Owns {
                generation,
                partitions,
            } => words(f, "owns", generation, partitions),
            Entry::GaveUp {
                generation,
                partitions,
            } => words(f, "gave-up", generation, partitions),
            Entry::Received {
                partition,
                offset,
                value,
            } => write!(f, "received {partition} {offset} {value}"),
            Entry::Committed { partition, offset } => {
                write!(f, "committed {partition} {offset}")
            }
        }
    }
}

impl FromStr for Entry {
    type Err = String;

    fn from_str(line: &str) -> Result<Entry, String> {
        parse(line).ok_or_else(|| format!("{line:?} is no entry"))
    }
}

fn parse(line: &str) -> Option<Entry> {
    let (what, rest) = line.split_once(' ')?;
    let mut words = rest.splitn(3, ' ');
    Some(match what {
        "owns" | "gave-up" => {
            let mut numbers = rest.split(' ').map(str::parse);
            let generation = numbers.next()?.ok()?;
            let partitions = numbers.collect::<Result<_, _>>().ok()?;
            match what {
                "owns" => Entry::Owns {
                    generation,
                    partitions,
                },
                _ => Entry::GaveUp {
                    generation,
                    partitions,
                },
            }
        }
        "received" => Entry::Received {
            partition: words.next()?.parse().ok()?,
            offset: words.next()?.parse().ok()?,
            value: words.next()?.to_owned(),
        },
        "committed" => Entry::Committed {
            partition: words.next()?.parse().ok()?,
            offset: words.next()?.parse().ok()?,
        },
        _ => return None,
    })
}

pub struct Journal(File);

impl Journal {
    pub fn create(path: &Path) -> Journal {
        Journal(File::create_new(path).unwrap())
    }

    /// The line is in the file when this returns, even if the process is killed then.
    pub fn append(&mut self, entry: &impl fmt::Display) {
        let line = format!("{} {entry}\n", Moment::now().0);
        self.0.write_all(line.as_bytes()).unwrap();
    }
}

/// Reads a journal, without an incomplete last line.
pub fn read<E: FromStr<Err = String>>(path: &Path) -> io::Result<Vec<(Moment, E)>> {
    let text = match fs::read_to_string(path) {
        // The process was killed before it created the file.
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        text => text?,
    };
    let (finished, _) = text.rsplit_once('\n').unwrap_or_default();
    let entry = |line: &str| {
        let (moment, entry) = line.split_once(' ').expect("it begins with a moment");
        let moment = moment.parse().expect("a moment is a number");
        (Moment(moment), entry.parse().expect("it is an entry"))
    };
    Ok(finished.lines().map(entry).collect())
}

#[test]
fn a_journal_is_read_up_to_the_last_complete_line() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("journal");
    assert_eq!(read::<Entry>(&path).unwrap(), []);
    let all = [
        Entry::Owns {
            generation: 3,
            partitions: BTreeSet::from([0, 2]),
        },
        Entry::Received {
            partition: 2,
            offset: 17,
            value: "writer 1 record 5".into(),
        },
        Entry::Committed {
            partition: 2,
            offset: 18,
        },
        Entry::GaveUp {
            generation: 4,
            partitions: BTreeSet::from([0, 2]),
        },
        Entry::Owns {
            generation: -1,
            partitions: BTreeSet::new(),
        },
    ];
    let mut journal = Journal::create(&path);
    all.iter().for_each(|entry| journal.append(entry));
    journal.0.write_all(b"17 commi").unwrap();
    let entries = read(&path).unwrap();
    assert!(entries.is_sorted_by_key(|(moment, _)| *moment));
    let entries: Vec<Entry> = entries.into_iter().map(|(_, entry)| entry).collect();
    assert_eq!(entries, all);
}
