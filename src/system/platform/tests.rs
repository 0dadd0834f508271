//! This system's calls and the fallbacks keep the same promises.

use std::fs;
use std::io::Write;
use std::time::{Duration, UNIX_EPOCH};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use super::portable::Portable;
use super::*;

fn both() -> [&'static dyn Platform; 2] {
    [platform(), &Portable]
}

fn file_with(content: &[u8]) -> tempfile::NamedTempFile {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(content).unwrap();
    file.as_file().sync_data().unwrap();
    file
}

#[test]
fn a_read_from_the_cache_returns_the_content_or_asks_for_a_plain_read() {
    for platform in both() {
        let (file, mut buffer) = (file_with(b"content"), [0; 8]);
        let read = platform
            .read_cached(file.as_file(), &mut buffer, 3)
            .unwrap();
        assert!(read.is_none_or(|len| &buffer[..len] == b"tent"));
    }
}

#[test]
fn reconciling_the_cache_changes_neither_content_nor_age() {
    let content: Vec<u8> = (0..2_500_001).map(|n| (n % 251) as u8).collect();
    let modified = UNIX_EPOCH + Duration::from_secs(1_000);
    for platform in both() {
        for position in [0, 7, content.len() as u64 + 1] {
            let file = file_with(&content);
            file.as_file().set_modified(modified).unwrap();
            platform.reconcile_cache(file.as_file(), position).unwrap();
            assert!(fs::read(&file).unwrap() == content);
            assert_eq!(fs::metadata(&file).unwrap().modified().unwrap(), modified);
        }
    }
}

#[test]
fn preallocation_keeps_the_length() {
    for platform in both() {
        let file = file_with(b"content");
        platform.preallocate(file.as_file(), 0, 1 << 20).unwrap();
        assert_eq!(fs::read(&file).unwrap(), b"content");
    }
}

#[test]
fn without_preallocation_a_lack_of_room_is_still_reported() {
    let refused = Portable.preallocate(file_with(b"").as_file(), 0, u64::MAX);
    assert_eq!(refused.unwrap_err().kind(), io::ErrorKind::StorageFull);
}

#[test]
fn a_replaced_file_is_gone_or_has_the_other_name() {
    for platform in both() {
        let dir = tempfile::tempdir().unwrap();
        let (old, new) = (dir.path().join("old"), dir.path().join("new"));
        fs::write(&old, "old").unwrap();
        fs::write(&new, "new").unwrap();
        platform.replace(&new, &old).unwrap();
        assert_eq!(fs::read(&old).unwrap(), b"new");
        assert!(fs::read(&new).ok().is_none_or(|it| it == b"old"));
    }
}

#[test]
fn the_limit_of_open_files_is_raised() {
    for platform in both() {
        let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
        // The default of macOS.
        let current = Some(256);
        setrlimit(Resource::Nofile, Rlimit { current, maximum }).unwrap();
        platform.raise_open_files_limit().unwrap();
        assert!(getrlimit(Resource::Nofile).current > current);
    }
}
