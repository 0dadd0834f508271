//! Random histories of writes, rotations and crashes. `KLAMM_SEEDS=5..6` repeats one, and a wider range tries more.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use super::simulation::{Log, Random, SharedWorld, World};
use super::{Home, rules};
use crate::logs::cursor::Cursor;
use crate::logs::tail::{CursorId, Rules, Tail};

const ROUNDS: usize = 40;

#[test]
fn each_line_arrives_once_and_in_order_through_rotations_and_crashes() {
    let seeds = std::env::var("KLAMM_SEEDS").unwrap_or_else(|_| "0..60".into());
    let (first, end) = seeds.split_once("..").unwrap();
    let seeds = first.parse::<u64>().unwrap()..end.parse().unwrap();
    let home = Home::new();
    let rules = ["*.log", "*.log*"]
        .map(|paths| rules(&home, &[("paths", paths), ("line.timeout.ms", "-1")]));
    let mut failures = Vec::new();
    for seed in seeds.clone() {
        let mut history = History::new(seed, rules[seed as usize % 2].clone());
        if let Err(failure) = history.run() {
            if seeds.clone().count() == 1 {
                println!("{}", history.world().trace.join("\n"));
            }
            failures.push(format!("seed {seed}: {failure}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

struct History {
    random: Random,
    world: SharedWorld,
    rules: Rules,
    tail: Tail,
    now: Duration,
    offsets: BTreeMap<CursorId, Cursor>,
    topic: BTreeMap<String, Arrived>,
    was_racing: bool,
}

/// The committed lines of one log.
#[derive(Default)]
struct Arrived {
    banner_lines: usize,
    numbers: BTreeSet<usize>,
    doomed: BTreeSet<String>,
}

impl History {
    fn new(seed: u64, mut rules: Rules) -> History {
        let (mut random, world) = (Random(!seed), World::new(seed));
        rules.open_files_max = [1, 3, 128][random.below(3)];
        rules.batch_entries_max = [2, 2000][random.below(2)];
        let was_racing = world.is_racing;
        let world = SharedWorld(Arc::new(Mutex::new(world)));
        History {
            tail: Tail::new(rules.clone(), Box::new(world.clone()), Vec::new(), None),
            random,
            world,
            rules,
            now: Duration::ZERO,
            offsets: BTreeMap::new(),
            topic: BTreeMap::new(),
            was_racing,
        }
    }

    fn world(&self) -> MutexGuard<'_, World> {
        self.world.0.lock().unwrap()
    }

    fn run(&mut self) -> Result<(), String> {
        for _ in 0..ROUNDS {
            let is_down = self.random.one_in(8);
            if is_down {
                self.restart();
            }
            for _ in 0..self.random.below(if is_down { 120 } else { 8 }) {
                self.world().step();
            }
            self.scan(Duration::from_millis(50))?;
            for _ in 0..self.random.below(20) {
                if self.random.one_in(100) {
                    self.tail.read(self.now).map_err(|it| it.to_string())?;
                    self.restart();
                    break;
                }
                self.read()?;
            }
        }
        self.world().settle();
        for _ in 0..6 {
            self.scan(Duration::from_secs(400))?;
            self.read()?;
            while !self.tail.is_idle() {
                self.read()?;
            }
        }
        self.check_end()
    }

    fn restart(&mut self) {
        self.world().trace.push("restart".into());
        let cursors = self.offsets.clone().into_iter().collect();
        self.tail = Tail::new(
            self.rules.clone(),
            Box::new(self.world.clone()),
            cursors,
            None,
        );
        self.now = Duration::ZERO;
    }

    fn scan(&mut self, pause: Duration) -> Result<(), String> {
        self.now += pause;
        self.tail.scan(self.now).map_err(|it| it.to_string())?;
        let warnings = self.tail.take_warnings();
        self.world().trace.extend(warnings);
        Ok(())
    }

    fn read(&mut self) -> Result<(), String> {
        let output = self.tail.read(self.now).map_err(|it| it.to_string())?;
        for id in output.changed {
            let cursor = self.tail.cursor(id).cloned();
            self.world().trace.push(format!("    {id}: {cursor:?}"));
            self.offsets.remove(&id);
            self.offsets.extend(cursor.map(|cursor| (id, cursor)));
        }
        for (path, lines) in output.entries {
            lines.iter().try_for_each(|line| self.commit(&path, line))?;
        }
        Ok(())
    }

    fn commit(&mut self, path: &str, line: &str) -> Result<(), String> {
        let mut world = self.world.0.lock().unwrap();
        // If its original is missing when it is first seen, a rotated file that a pattern matches has its own name.
        let log = world
            .logs
            .iter_mut()
            .find(|log| path.starts_with(&log.path))
            .unwrap();
        let arrived = self.topic.entry(log.path.clone()).or_default();
        let is_new = match line.split(' ').collect::<Vec<_>>()[..] {
            ["banner:", .., "file"] => {
                arrived.banner_lines += 1;
                true
            }
            ["doomed", _] => arrived.doomed.insert(line.into()),
            [name, number, filler] if name == log.path && filler.starts_with('x') => {
                let number = number.parse().unwrap();
                // If a scan has seen only a file's banner, a rotation before the next read can't be noticed.
                let may_be_early = self.was_racing && log.copies && log.banner_lines > 0;
                if number != log.committed && !may_be_early {
                    return Err(format!(
                        "{path}: line {number} instead of {}",
                        log.committed
                    ));
                }
                arrived.numbers.insert(number)
            }
            _ => return Err(format!("{path}: {line:.20} was never written")),
        };
        while arrived.numbers.contains(&log.committed) {
            log.committed += 1;
        }
        is_new
            .then_some(())
            .ok_or_else(|| format!("{path}: {line:.20} has arrived twice"))
    }

    fn check_end(&self) -> Result<(), String> {
        let world = self.world();
        for log in &world.logs {
            let banner_lines = self.topic.get(&log.path).map_or(0, |it| it.banner_lines);
            if (log.committed, banner_lines) != (log.lines, log.generations * log.banner_lines) {
                let Log {
                    path,
                    committed,
                    lines,
                    generations,
                    ..
                } = log;
                return Err(format!(
                    "{path}: {committed} of {lines} lines, and {banner_lines} of banners in {generations} files"
                ));
            }
        }
        match self.offsets.len() == world.file_count() {
            true => Ok(()),
            false => Err(format!(
                "{} offsets for {} files",
                self.offsets.len(),
                world.file_count()
            )),
        }
    }
}
