//! [`Bucket`]: a directory that serves as the bucket, and its backup key.

use std::fs;
use std::path::{Path, PathBuf};

use klamm_harness::binary;
use klamm_harness::damage::files_below;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use tempfile::TempDir;

use crate::Output;
use crate::brokers::Brokers;
use crate::topic::Topic;

pub const URL: &str = "KLAMM__REMOTE__URL";
pub const KEY_FILE: &str = "KLAMM__REMOTE__BACKUP_KEY_FILE";

pub struct Bucket {
    dir: TempDir,
    pub url: String,
    pub key_file: String,
}

impl Bucket {
    pub fn new() -> Bucket {
        let dir = tempfile::tempdir().unwrap();
        let [url, key_file] = ["bucket", "key"].map(|it| dir.path().join(it).display().to_string());
        fs::create_dir(&url).unwrap();
        fs::write(&key_file, uuid::Uuid::new_v4().to_string().repeat(2)).unwrap();
        fs::write(dir.path().join("substitute"), "").unwrap();
        Bucket { dir, url, key_file }
    }

    /// Starts a new cluster that makes no backups.
    pub fn start(&self, nodes: usize, settings: &[(&str, &str)]) -> Brokers {
        Brokers::start(nodes, &[&[(URL, &*self.url)], settings].concat())
    }

    pub fn start_with_backups(&self, nodes: usize, settings: &[(&str, &str)]) -> Brokers {
        self.start(nodes, &[&[(KEY_FILE, &*self.key_file)], settings].concat())
    }

    /// All requests fail meanwhile, since a file takes the directory's place.
    pub fn while_down(&self, act: impl FnOnce()) {
        self.while_replaced_by(&self.dir.path().join("substitute"), act);
    }

    pub fn while_replaced_by(&self, substitute: &Path, act: impl FnOnce()) {
        let exchange =
            || renameat_with(CWD, &self.url, CWD, substitute, RenameFlags::EXCHANGE).unwrap();
        exchange();
        act();
        exchange();
    }

    pub fn verify(&self) -> Output {
        let mut command = binary::klamm();
        command.env(URL, &self.url).env(KEY_FILE, &self.key_file);
        Output::of(command, "backup verify")
    }

    pub fn files(&self) -> Vec<PathBuf> {
        files_below(Path::new(&self.url))
    }

    /// The oldest of a folder come first.
    pub fn files_ending(&self, ending: &str) -> Vec<PathBuf> {
        let mut files = self.files();
        files.retain(|file| name_of(file).ends_with(ending));
        files
    }

    /// A topic's objects whose names have this ending, the oldest first.
    pub fn objects(&self, topic: &Topic, ending: &str) -> Vec<PathBuf> {
        let (mut files, id) = (self.files(), topic.id.to_string());
        files.retain(|it| it.iter().any(|part| *part == *id) && name_of(it).ends_with(ending));
        files
    }
}

pub fn name_of(object: &Path) -> &str {
    object.file_name().unwrap().to_str().unwrap()
}
