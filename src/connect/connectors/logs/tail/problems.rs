//! [`Problems`]: files that can't be read, and other things that users should know.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use klamm_connect::{Error, Result};

/// How long a file may be unreadable before it is reported. A rotator sets a new file's owner after creating it.
const UNREADABLE_GRACE: Duration = Duration::from_secs(5);
/// A problem that hasn't come up in this many scans is over.
const SCANS_UNTIL_SOLVED: u64 = 3;

/// A decision has to wait for a later scan.
pub struct Postponed;

#[derive(Default)]
pub struct Problems {
    tolerates_unreadable_files: bool,
    now: Duration,
    scan: u64,
    unreadable: BTreeMap<String, Unreadable>,
    /// Warnings of lasting conditions, with the last scan that found them.
    conditions: BTreeMap<String, u64>,
    warnings: Vec<String>,
}

struct Unreadable {
    cause: String,
    since: Duration,
    until: Duration,
    last_scan: u64,
    is_reported: bool,
}

impl Problems {
    pub fn new(tolerates_unreadable_files: bool) -> Problems {
        Problems {
            tolerates_unreadable_files,
            ..Problems::default()
        }
    }

    pub fn begin_scan(&mut self, now: Duration) {
        (self.now, self.scan) = (now, self.scan + 1);
        let is_recent = |scan: u64| self.scan - scan <= SCANS_UNTIL_SOLVED;
        self.unreadable.retain(|_, it| is_recent(it.last_scan));
        self.conditions.retain(|_, scan| is_recent(*scan));
    }

    /// Notes an error. Returns `Ok` once the file has been reported, so that others no longer wait for it.
    pub fn unreadable(
        &mut self,
        path: &str,
        size: u64,
        error: &io::Error,
    ) -> Result<(), Postponed> {
        let cause = match error.kind() {
            io::ErrorKind::NotFound => return Err(Postponed),
            // The size is part of the cause, so the grace period starts again while a compressed file is being written.
            io::ErrorKind::UnexpectedEof => format!("it ends too early, after {size} bytes"),
            _ => error.to_string(),
        };
        let problem = match self.unreadable.remove(path) {
            Some(problem) if problem.cause == cause => Unreadable {
                until: self.now,
                last_scan: self.scan,
                ..problem
            },
            _ => Unreadable {
                cause,
                since: self.now,
                until: self.now,
                last_scan: self.scan,
                is_reported: false,
            },
        };
        let is_reported = problem.is_reported;
        self.unreadable.insert(path.into(), problem);
        is_reported.then_some(()).ok_or(Postponed)
    }

    /// Like [`Problems::unreadable`], for the result of a read. `None` once the file has been reported.
    pub fn note<T>(
        &mut self,
        path: &str,
        size: u64,
        result: io::Result<T>,
    ) -> Result<Option<T>, Postponed> {
        match result {
            Ok(value) => Ok(Some(value)),
            Err(error) => self.unreadable(path, size, &error).map(|()| None),
        }
    }

    /// Reports the files whose grace period is over.
    pub fn check(&mut self) -> Result<()> {
        for (path, problem) in &mut self.unreadable {
            if problem.is_reported || problem.until < problem.since + UNREADABLE_GRACE {
                continue;
            }
            let path = if path.is_empty() { "." } else { path };
            let message = format!("can't read {path}: {}", problem.cause);
            if !self.tolerates_unreadable_files {
                let remedy = "to continue without it, set unreadable.files=warn";
                return Err(Error::fatal(format!("{message}; {remedy}")));
            }
            problem.is_reported = true;
            self.warnings.push(message);
        }
        Ok(())
    }

    /// Whether a file is in its grace period.
    pub fn is_waiting(&self) -> bool {
        self.reported() < self.unreadable.len()
    }

    pub fn reported(&self) -> usize {
        self.unreadable.values().filter(|it| it.is_reported).count()
    }

    pub fn warn(&mut self, message: String) {
        self.warnings.push(message);
    }

    /// Warns once of something that each scan finds.
    pub fn warn_of_condition(&mut self, message: String) {
        if self.conditions.insert(message.clone(), self.scan).is_none() {
            self.warnings.push(message);
        }
    }

    pub fn take_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.warnings)
    }
}
