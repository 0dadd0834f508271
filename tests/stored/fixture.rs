//! [`Fixture`]: an archive of what one release has stored.
//!
//! It has a directory for each [`Ending`], with a single node's data directory, its bucket, and the local state of a SQL
//! worker.

use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use klamm_harness::damage::files_below;
use tempfile::TempDir;

const DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored/fixtures");
const EXTENSION: &str = ".tar.gz";
/// The fixtures of these releases must exist. Those of later ones are found by their names.
const REQUIRED: [Release; 4] = [
    Release(0, 1, 0),
    Release(0, 2, 0),
    Release(0, 3, 0),
    Release(0, 4, 0),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Release(pub u32, pub u32, pub u32);

impl Release {
    pub fn parse(version: &str) -> Release {
        let numbers = Vec::from_iter(version.split('.').map(str::parse));
        let [Ok(major), Ok(minor), Ok(patch)] = numbers[..] else {
            panic!("{version} isn't a version such as 0.4.0");
        };
        Release(major, minor, patch)
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.0, self.1, self.2)
    }
}

/// How the node's last run has ended. Clients see the same data after both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// By SIGKILL. All metadata are in the Raft log.
    Killed,
    /// By SIGTERM, after a snapshot of the metadata, and with replicas that sleep.
    Stopped,
}

impl Ending {
    pub fn directory(self) -> &'static str {
        match self {
            Ending::Killed => "killed",
            Ending::Stopped => "stopped",
        }
    }
}

pub struct Fixture {
    pub release: Release,
    pub archive: PathBuf,
}

impl Fixture {
    /// The place of a release's fixture in the repository.
    pub fn of(release: Release) -> Fixture {
        let archive = Path::new(DIRECTORY).join(format!("{release}{EXTENSION}"));
        Fixture { release, archive }
    }

    pub fn all() -> Vec<Fixture> {
        Fixture::since(REQUIRED[0])
    }

    pub fn since(first: Release) -> Vec<Fixture> {
        let mut releases = Vec::from(REQUIRED);
        for entry in std::fs::read_dir(DIRECTORY).unwrap() {
            let name = entry.unwrap().file_name().into_string().unwrap();
            releases.push(Release::parse(name.trim_end_matches(EXTENSION)));
        }
        releases.sort();
        releases.dedup();
        releases.retain(|release| *release >= first);
        assert!(!releases.is_empty(), "no fixture is of {first} or later");
        releases.into_iter().map(Fixture::of).collect()
    }

    /// Writes the archive. `parent` has the directories of both endings.
    pub fn pack(&self, parent: &Path) {
        let mut tar = self.tar("--create", parent);
        tar.args(["--sort=name", "--mtime=@0", "--numeric-owner"]);
        tar.args(["--owner=0", "--group=0"]);
        // The local state of a query has 64 MiB of preallocated zeros.
        tar.args(["--sparse", "--hole-detection=raw"]);
        run(tar.args([Ending::Killed, Ending::Stopped].map(Ending::directory)));
    }

    /// Returns a copy of one ending's directory.
    pub fn unpack(&self, ending: Ending) -> TempDir {
        println!("release {}, {}", self.release, ending.directory());
        let copy = TempDir::new().unwrap();
        let mut tar = self.tar("--extract", copy.path());
        run(tar.args(["-m", "--strip-components=1", ending.directory()]));
        // That is how an operator confirms that a data directory has only moved.
        let mut homes = files_below(copy.path());
        homes.retain(|file| {
            file.extension()
                .is_some_and(|extension| extension == "home")
        });
        homes.iter().for_each(|home| fs::remove_file(home).unwrap());
        copy
    }

    fn tar(&self, operation: &str, directory: &Path) -> Command {
        let mut tar = Command::new("tar");
        tar.args([operation, "--gzip", "--file"]).arg(&self.archive);
        tar.arg("-C").arg(directory);
        tar
    }
}

/// The stdout of a command, which must succeed.
#[track_caller]
pub fn run(command: &mut Command) -> String {
    let output = command.output();
    let output = output.unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let stdout = String::from_utf8(output.stdout).unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}\n{stdout}{stderr}");
    stdout
}
