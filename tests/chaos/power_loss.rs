//! Simulates a power loss on the files of a node that was killed.
//!
//! Each log file has an attribute with the number of synced bytes (`storage::fs::synced_mark`). Any part of the rest
//! may be lost: the batches end somewhere behind the synced bytes, and the last bytes that remain may be zeros, like a
//! page that never reached the disk. The file may be truncated there or keep its size, because the size of zeros that
//! were written ahead may be synced before the batches are.

use std::fs::{self, File, OpenOptions};
use std::io::{Read, Seek, SeekFrom, Write};
use std::path::Path;

use klamm_harness::damage::files_below;
use klamm_harness::rng::Rng;
use rustix::fs::XattrFlags;

const ATTRIBUTE: &str = "user.klamm.synced";
/// The most that is replaced by zeros.
const TORN_BYTES_MAX: u64 = 4096;

/// Removes unsynced bytes from the logs and the journal in a data directory. Returns how many segments were ever synced.
pub fn apply(data: &Path, rng: &mut Rng) -> usize {
    let mut marked = 0;
    for dir in entries(&data.join("logs")) {
        for file in entries(&dir) {
            let is_segment = file.extension().is_some_and(|extension| extension == "log");
            if is_segment {
                marked += usize::from(apply_to(&file, rng));
            }
        }
    }
    for file in entries(&data.join("journal")) {
        apply_to(&file, rng);
    }
    marked
}

/// Marks the files that were restored from a backup as synced.
pub fn mark_restored(data: &Path) {
    for path in files_below(data).iter().filter(|it| synced(it).is_none()) {
        let end = end_of_batches(&mut File::open(path).unwrap()).to_string();
        rustix::fs::setxattr(path, ATTRIBUTE, end.as_bytes(), XattrFlags::empty()).unwrap();
    }
}

/// Sorted by name, so that a seed repeats the loss. A node that is still joining may lack the directory.
fn entries(dir: &Path) -> Vec<std::path::PathBuf> {
    if !dir.exists() {
        return Vec::new();
    }
    let entries = fs::read_dir(dir).unwrap();
    let mut paths: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.retain(|path| path.is_dir() || path.is_file());
    paths.sort();
    paths
}

/// Returns whether the file has the attribute. One without it was never synced.
fn apply_to(path: &Path, rng: &mut Rng) -> bool {
    let mark = synced(path);
    let synced = mark.unwrap_or(0);
    let mut file = OpenOptions::new()
        .read(true)
        .write(true)
        .open(path)
        .unwrap();
    let len = file.metadata().unwrap().len();
    let end = synced.max(end_of_batches(&mut file));
    if end > synced {
        let kept = synced + rng.below((end - synced + 1) as usize) as u64;
        file.set_len(kept).unwrap();
        let torn = rng.below((kept - synced).min(TORN_BYTES_MAX) as usize + 1);
        file.seek(SeekFrom::Start(kept - torn as u64)).unwrap();
        file.write_all(&vec![0; torn]).unwrap();
    }
    if rng.one_in(2) {
        file.set_len(len).unwrap();
    }
    mark.is_some()
}

/// Only zeros follow.
fn end_of_batches(file: &mut File) -> u64 {
    let mut bytes = Vec::new();
    file.seek(SeekFrom::Start(0)).unwrap();
    file.read_to_end(&mut bytes).unwrap();
    let last = bytes.iter().rposition(|byte| *byte != 0);
    last.map_or(0, |last| last as u64 + 1)
}

fn synced(path: &Path) -> Option<u64> {
    let mut value = [0; 20];
    let len = rustix::fs::getxattr(path, ATTRIBUTE, &mut value).ok()?;
    let digits = std::str::from_utf8(&value[..len]).unwrap();
    Some(digits.parse().unwrap())
}
