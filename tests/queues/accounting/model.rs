//! What must be true of a group that has no unfinished records and no dead letters left.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

#[derive(Default)]
pub struct Model {
    /// By their ids.
    jobs: Vec<Job>,
}

#[derive(Clone, Copy)]
pub struct Job {
    /// Of its padding.
    pub size: usize,
    pub key: usize,
    /// In Unix milliseconds.
    pub due: i64,
}

/// A line of the journal.
struct Attempt<'a> {
    id: usize,
    /// The partition and the offset.
    place: &'a str,
    size: usize,
    began: i64,
    has_succeeded: bool,
}

/// The numbers are the ids of jobs.
#[derive(Debug, PartialEq)]
pub enum Violation {
    NeverSucceeded(usize),
    WrongInput(usize),
    Early(usize),
    /// An earlier job of its key hadn't succeeded yet.
    OutOfOrder(usize),
    /// It came at more offsets than its own and one for each of its dead letters.
    Duplicated(usize),
    /// Done and failed records, or lost records, and what they should be.
    WrongTotal(Option<i64>, i64),
}

impl Model {
    /// Returns the job's id.
    pub fn add_job(&mut self, job: Job) -> usize {
        self.jobs.push(job);
        self.jobs.len() - 1
    }

    /// For a group that orders by key, and rejects nothing.
    pub fn check_order(&self, group: &str, journal: &str) -> Result<(), Violation> {
        let mut unfinished = BTreeMap::<usize, BTreeSet<usize>>::new();
        for (id, job) in self.jobs.iter().enumerate() {
            unfinished.entry(job.key).or_default().insert(id);
        }
        for attempt in attempts(group, journal) {
            let of_key = unfinished.get_mut(&self.jobs[attempt.id].key).unwrap();
            if of_key.first().is_some_and(|first| *first < attempt.id) {
                return Err(Violation::OutOfOrder(attempt.id));
            }
            if attempt.has_succeeded {
                of_key.remove(&attempt.id);
            }
        }
        Ok(())
    }

    /// `letters` has a line with the headers of each record in the group's dead-letter topic.
    pub fn check(
        &self,
        group: &str,
        journal: &str,
        letters: &str,
        described: &Value,
    ) -> Result<(), Violation> {
        let (mut places, mut succeeded) =
            (BTreeMap::<usize, BTreeSet<&str>>::new(), BTreeSet::new());
        for attempt @ Attempt { id, .. } in attempts(group, journal) {
            if attempt.size != self.jobs[id].size {
                return Err(Violation::WrongInput(id));
            }
            if attempt.began < self.jobs[id].due {
                return Err(Violation::Early(id));
            }
            places.entry(id).or_default().insert(attempt.place);
            succeeded.extend(attempt.has_succeeded.then_some(id));
        }
        if let Some(id) = (0..self.jobs.len()).find(|id| !succeeded.contains(id)) {
            return Err(Violation::NeverSucceeded(id));
        }
        let mut dead = Vec::from_iter(letters.lines().filter_map(place_of));
        dead.sort();
        let letters_at = |place: &&str| {
            dead.partition_point(|other| other.as_str() <= *place)
                - dead.partition_point(|other| other.as_str() < *place)
        };
        let letters_of = |places: &BTreeSet<&str>| places.iter().map(letters_at).sum::<usize>();
        // A record may have used up its attempts in workers that were killed before it wrote to the journal.
        let unseen = dead.len() - places.values().map(letters_of).sum::<usize>();
        if let Some((id, _)) = places
            .iter()
            .find(|(_, places)| places.len() > 1 + letters_of(places) + unseen)
        {
            return Err(Violation::Duplicated(*id));
        }
        let finished = described["done"]
            .as_i64()
            .zip(described["failed"].as_i64())
            .map(|(done, failed)| done + failed);
        for (total, expected) in [
            (finished, (self.jobs.len() + dead.len()) as i64),
            (described["lost"].as_i64(), 0),
        ] {
            if total != Some(expected) {
                return Err(Violation::WrongTotal(total, expected));
            }
        }
        Ok(())
    }
}

fn attempts<'a>(group: &'a str, journal: &'a str) -> impl Iterator<Item = Attempt<'a>> {
    journal.lines().filter_map(move |line| {
        let [own, id, place, size, began, code] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        (own == group).then(|| Attempt {
            id: id.parse().unwrap(),
            place,
            size: size.parse().unwrap(),
            began: began.parse().unwrap(),
            has_succeeded: code == "0",
        })
    })
}

/// `None` for a receipt.
fn place_of(headers: &str) -> Option<String> {
    let number = |name: &str| {
        let (_, rest) = headers.split_once(&format!("__dlq.errors.{name}="))?;
        rest.split(|letter: char| !letter.is_ascii_digit()).next()
    };
    Some(format!("{}-{}", number("partition")?, number("offset")?))
}

#[test]
fn each_violation_is_found() {
    let job = Job {
        size: 3,
        key: 0,
        due: 9,
    };
    let mut model = Model { jobs: vec![job] };
    let letter = "__dlq.errors.partition=0,__dlq.errors.offset=0";
    let totals = serde_json::json!({"done": 1, "failed": 1, "lost": 0});
    for (journal, letters, expected) in [
        ("g 0 0-0 3 9 65\ng 0 0-1 3 9 0", letter, Ok(())),
        (
            "g 0 0-0 3 9 65\nh 0 0-0 3 9 0",
            letter,
            Err(Violation::NeverSucceeded(0)),
        ),
        (
            "g 0 0-0 3 9 65\ng 0 0-1 2 9 0",
            letter,
            Err(Violation::WrongInput(0)),
        ),
        (
            "g 0 0-0 3 9 0\ng 0 0-1 3 9 0",
            "",
            Err(Violation::Duplicated(0)),
        ),
        ("g 0 0-0 3 9 0", "", Err(Violation::WrongTotal(Some(2), 1))),
        ("g 0 0-0 3 8 0", "", Err(Violation::Early(0))),
    ] {
        assert_eq!(model.check("g", journal, letters, &totals), expected);
    }
    model.add_job(job);
    for (journal, expected) in [
        ("g 0 0-0 3 9 0\ng 1 0-1 3 9 0\ng 0 0-0 3 9 0", Ok(())),
        (
            "g 0 0-0 3 9 1\ng 1 0-1 3 9 0",
            Err(Violation::OutOfOrder(1)),
        ),
    ] {
        assert_eq!(model.check_order("g", journal), expected);
    }
}
