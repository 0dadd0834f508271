//! A directory in memory, in which programs write and rotate their logs in small steps.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{Arc, Mutex, Weak};

use super::gzip;
use crate::logs::disk::{Disk, Node, Nodes, OpenFile, Stat};

pub struct Random(pub u64);

impl Random {
    pub fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        (((mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb) >> 33) as usize) % limit
    }

    pub fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }
}

#[derive(Default)]
struct Inode {
    stat: Stat,
    bytes: Vec<u8>,
    /// When the log's program has last written to it, or to the file from which it was copied.
    written: i64,
}

type File = Arc<Mutex<Inode>>;

#[derive(Debug)]
enum Step {
    Create(String),
    Rename(String, String),
    Remove(String),
    /// Opens the log's current file, and writes the banner.
    Reopen,
    /// A line in two writes.
    BeginLine,
    EndLine,
    /// A line between the copy and the truncation, which is lost unless it is read in time.
    DoomedLine,
    /// Writes this many halves of a file to another.
    Copy(String, String, usize),
    Truncate,
}

#[derive(Debug)]
pub struct Log {
    pub path: String,
    pub copies: bool,
    is_dated: bool,
    /// How many rotations a file stays uncompressed.
    compresses_after: usize,
    /// The lines with which each of its files begins.
    pub banner_lines: usize,
    pub generations: usize,
    /// The numbered lines that it has written.
    pub lines: usize,
    /// Its rotated files, newest first, each with the number of lines up to its end.
    rotated: Vec<(String, usize)>,
    /// How many of its lines are in the topic.
    pub committed: usize,
    steps: VecDeque<Step>,
}

pub struct World {
    pub random: Random,
    pub logs: Vec<Log>,
    /// Whether the programs also act between any two calls of the reader.
    pub is_racing: bool,
    pub trace: Vec<String>,
    records_creation: bool,
    names: BTreeMap<String, File>,
    inodes: Vec<Weak<Mutex<Inode>>>,
    /// The file that each log has open.
    writers: Vec<File>,
    clock: i64,
}

impl World {
    pub fn new(seed: u64) -> World {
        let mut random = Random(seed);
        let logs: Vec<_> = ["a.log", "b.log", "c.log"]
            .map(|path| Log {
                path: path.into(),
                copies: random.one_in(2),
                is_dated: random.one_in(3),
                compresses_after: [0, 1, usize::MAX][random.below(3)],
                banner_lines: [0, 1, 30][random.below(3)],
                generations: 0,
                lines: 0,
                rotated: Vec::new(),
                committed: 0,
                steps: [Step::Create(path.into()), Step::Reopen].into(),
            })
            .into();
        World {
            is_racing: random.one_in(2),
            records_creation: !random.one_in(3),
            random,
            trace: Vec::new(),
            names: BTreeMap::new(),
            inodes: Vec::new(),
            writers: logs.iter().map(|_| File::default()).collect(),
            logs,
            clock: 1,
        }
    }

    pub fn file_count(&self) -> usize {
        self.names.len()
    }

    /// One of the programs takes a step.
    pub fn step(&mut self) {
        let index = self.random.below(self.logs.len());
        if self.logs[index].steps.is_empty() {
            if self.random.one_in(4) {
                self.plan_rotation(index);
            }
            self.logs[index]
                .steps
                .extend([Step::BeginLine, Step::EndLine]);
        }
        self.take_step(index);
    }

    /// The programs finish what they have begun.
    pub fn settle(&mut self) {
        self.is_racing = false;
        for index in 0..self.logs.len() {
            while !self.logs[index].steps.is_empty() {
                self.take_step(index);
            }
        }
    }

    fn plan_rotation(&mut self, index: usize) {
        let log = &mut self.logs[index];
        let (path, steps) = (log.path.clone(), &mut log.steps);
        steps.extend([Step::BeginLine, Step::EndLine]);
        for (age, (name, _)) in log
            .rotated
            .iter_mut()
            .enumerate()
            .rev()
            .filter(|_| !log.is_dated)
        {
            let extension = if name.ends_with(".gz") { ".gz" } else { "" };
            let new_name = format!("{path}.{}{extension}", age + 2);
            steps.push_back(Step::Rename(
                std::mem::replace(name, new_name.clone()),
                new_name,
            ));
        }
        let name = match log.is_dated {
            true => format!("{path}-{}", 20250000 + log.generations),
            false => format!("{path}.1"),
        };
        if log.copies {
            steps.push_back(Step::Create(name.clone()));
            steps.extend([1, 2].map(|halves| Step::Copy(path.clone(), name.clone(), halves)));
            steps.extend(self.random.one_in(2).then_some(Step::DoomedLine));
            steps.push_back(Step::Truncate);
        } else {
            steps.extend([Step::Rename(path.clone(), name.clone()), Step::Create(path)]);
            steps.extend([Step::BeginLine, Step::EndLine]);
        }
        steps.push_back(Step::Reopen);
        log.rotated.insert(0, (name, log.lines + 2));
        if let Some((name, _)) = log.rotated.get_mut(log.compresses_after) {
            let (plain, compressed) = (name.clone(), format!("{name}.gz"));
            steps.push_back(Step::Create(compressed.clone()));
            steps
                .extend([1, 2].map(|halves| Step::Copy(plain.clone(), compressed.clone(), halves)));
            steps.push_back(Step::Remove(plain));
            *name = compressed;
        }
        while log.rotated.len() > 2 && log.rotated.last().unwrap().1 <= log.committed {
            steps.push_back(Step::Remove(log.rotated.pop().unwrap().0));
        }
    }

    fn take_step(&mut self, index: usize) {
        let log = &mut self.logs[index];
        let step = log.steps.pop_front().unwrap();
        self.trace.push(format!("{}: {step:?}", log.path));
        self.clock += 1;
        let text = match step {
            Step::Create(name) => return self.create(name),
            Step::Rename(from, to) => {
                let file = self.names.remove(&from).unwrap();
                return assert!(self.names.insert(to, file).is_none());
            }
            Step::Remove(name) => return drop(self.names.remove(&name)),
            Step::Copy(from, to, halves) => return self.copy(&from, &to, halves),
            Step::Truncate => {
                return self.writers[index]
                    .lock()
                    .unwrap()
                    .set(Vec::new(), self.clock);
            }
            Step::Reopen => {
                self.writers[index] = self.names[&log.path].clone();
                log.generations += 1;
                "banner: the same words at the beginning of every file\n".repeat(log.banner_lines)
            }
            Step::BeginLine => format!("{} {}", log.path, log.lines),
            Step::EndLine => {
                log.lines += 1;
                format!(" {}\n", "x".repeat([1, 20, 700][self.random.below(3)]))
            }
            Step::DoomedLine => format!("doomed {}\n", self.clock),
        };
        let mut file = self.writers[index].lock().unwrap();
        let bytes = [&file.bytes, text.as_bytes()].concat();
        file.set(bytes, self.clock);
        file.written = self.clock;
    }

    /// Uses the lowest free inode, as ext4 does.
    fn create(&mut self, name: String) {
        let free = self.inodes.iter().position(|it| it.strong_count() == 0);
        let index = free.unwrap_or(self.inodes.len());
        let file = File::default();
        file.lock().unwrap().stat = Stat {
            inode: index as u64 + 1,
            created: self.records_creation.then_some(self.clock),
            modified: self.clock,
            ..Stat::default()
        };
        self.inodes
            .resize(self.inodes.len().max(index + 1), Weak::new());
        self.inodes[index] = Arc::downgrade(&file);
        self.names.insert(name, file);
    }

    /// Like logrotate, it gives a finished compressed file the time of its last line.
    fn copy(&mut self, from: &str, to: &str, halves: usize) {
        let original = self.names[from].lock().unwrap();
        let (mut bytes, time) = match to.ends_with(".gz") {
            true if halves == 2 => (gzip(&original.bytes), original.written),
            true => (gzip(&original.bytes), self.clock),
            false => (original.bytes.clone(), self.clock),
        };
        bytes.truncate(bytes.len() * halves / 2);
        let mut copy = self.names[to].lock().unwrap();
        copy.set(bytes, time);
        copy.written = original.written;
    }

    fn race(&mut self) {
        while self.is_racing && self.random.one_in(8) {
            self.step();
        }
    }
}

impl Inode {
    fn set(&mut self, bytes: Vec<u8>, modified: i64) {
        (self.stat.size, self.stat.modified, self.bytes) = (bytes.len() as u64, modified, bytes);
    }
}

#[derive(Clone)]
pub struct SharedWorld(pub Arc<Mutex<World>>);

impl Disk for SharedWorld {
    fn list(&self, _: &str, is_wanted: &dyn Fn(&str, u64) -> bool) -> io::Result<Nodes> {
        let mut world = self.0.lock().unwrap();
        world.trace.push("list".into());
        let mut nodes = Nodes::new();
        for name in world.names.keys().cloned().collect::<Vec<_>>() {
            world.race();
            let stat = world.names.get(&name).map(|file| file.lock().unwrap().stat);
            if let Some(stat) = stat.filter(|stat| is_wanted(&name, stat.inode)) {
                nodes.push((name, Ok(Node::File(stat))));
            }
        }
        Ok(nodes)
    }

    fn open(&self, path: &str) -> io::Result<Arc<dyn OpenFile>> {
        let mut world = self.0.lock().unwrap();
        world.race();
        let file = world.names.get(path).ok_or(io::ErrorKind::NotFound)?;
        Ok(Arc::new((self.clone(), file.clone())))
    }
}

impl OpenFile for (SharedWorld, File) {
    fn stat(&self) -> io::Result<Stat> {
        self.0.0.lock().unwrap().race();
        Ok(self.1.lock().unwrap().stat)
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<usize> {
        self.0.0.lock().unwrap().race();
        let file = self.1.lock().unwrap();
        io::Read::read(
            &mut file.bytes.get(position as usize..).unwrap_or_default(),
            buffer,
        )
    }
}
