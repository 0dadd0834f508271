//! What the random histories don't have: real files, data that is destroyed, and unusual rotations.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::symlink;
use std::time::{Duration, SystemTime};

use super::{Home, NOTHING, Run, gzip, many_lines};

#[test]
fn rotations_while_the_task_is_down_are_read_in_order_but_earlier_ones_are_not() {
    let home = Home::new();
    home.write("a.log.2.gz", gzip(b"history\n"));
    home.write("a.log.1", "history too\n");
    home.write("a.log", "1\n");
    let mut run = Run::new(&home, &[]);
    assert_eq!(run.read(), ["1"]);
    run.restart();
    home.rename("a.log.2.gz", "a.log.4.gz");
    home.write("a.log.3.gz", gzip(b"history too\n"));
    home.write("a.log.2.gz", gzip(b"1\n2"));
    home.write("a.log.1.zst", zstd::encode_all(&b"3\n"[..], 1).unwrap());
    home.remove("a.log.1");
    home.remove("a.log");
    home.write("a.log", "1\n4\n");
    assert_eq!(run.read(), ["2", "3", "1", "4"]);
    assert_eq!(run.paths, ["a.log"; 4]);
    run.restart();
    assert_eq!(run.read_after(100), NOTHING);
    assert_eq!(run.warnings, NOTHING);
}

#[test]
fn a_deleted_file_is_read_until_its_writer_stops_and_then_forgotten() {
    let home = Home::new();
    let mut writer = File::create(home.path("a.log")).unwrap();
    home.write("b.log", "");
    let mut run = Run::new(&home, &[]);
    writer.write_all(b"1\n").unwrap();
    assert_eq!(run.read(), ["1"]);
    home.remove("a.log");
    assert_eq!(run.read(), NOTHING);
    writer.write_all(b"2\n3").unwrap();
    assert_eq!(run.read_after(20), ["2"]);
    assert_eq!(run.read_after(20), ["3"]);
    assert_eq!([run.read_after(20), run.read_after(600)].concat(), NOTHING);
    assert!(run.offsets.len() == 1 && !run.has_warned("lost"));
}

#[test]
fn a_file_that_is_overwritten_is_read_again_with_a_warning() {
    let home = Home::new();
    home.write("a.log", "one\n");
    let mut run = Run::new(&home, &[]);
    assert_eq!(run.read(), ["one"]);
    for text in ["two", "longer than before", "x"] {
        home.write("a.log", format!("{text}\n"));
        assert_eq!(run.read_after(1), [text]);
    }
    assert!(run.has_warned("a.log was truncated or overwritten after 4 bytes had been read"));
    assert_eq!(run.offsets.len(), 1);
}

#[test]
fn lines_that_were_removed_before_they_were_read_are_reported() {
    let home = Home::new();
    home.write("a.log", "one\nunfinished");
    let mut run = Run::new(&home, &[]);
    assert_eq!(run.read(), ["one"]);
    run.restart();
    home.remove("a.log");
    assert_eq!(run.read(), NOTHING);
    assert!(run.has_warned("a.log was removed after 4 bytes had been read, and no copy of it was found; at least 10 more"));
}

#[test]
fn files_with_the_same_content_are_all_read() {
    let home = Home::new();
    let mut run = Run::new(&home, &[]);
    for name in [
        "worker.log",
        "worker-2.log",
        "job-20250101.log",
        "job-20250102.log",
    ] {
        home.write(name, "started\n");
        assert_eq!(run.read(), ["started"]);
        assert_eq!(run.paths, [name]);
    }
}

#[test]
fn a_renamed_file_continues_under_its_new_name() {
    let home = Home::new();
    home.write("a.log", "1\n");
    let mut run = Run::new(&home, &[]);
    assert_eq!(run.read(), ["1"]);
    for (from, to, path) in [
        ("a.log", "b.log", "b.log"),
        ("b.log", "unselected", "b.log"),
    ] {
        run.restart();
        home.rename(from, to);
        assert_eq!(run.read(), NOTHING);
        home.append(to, "more\n");
        assert_eq!(run.read(), ["more"]);
        assert_eq!(run.paths, [path]);
    }
}

#[test]
fn a_backup_is_not_read() {
    for text in ["one\n".into(), many_lines()] {
        let home = Home::new();
        home.write("a.log", &text);
        let mut run = Run::new(&home, &[]);
        assert_eq!(run.read().len(), text.lines().count());
        home.write("a.log.1", &text);
        home.append("a.log", "more\n");
        assert_eq!(run.read(), ["more"]);
        run.restart();
        assert_eq!([run.read(), run.read_after(100)].concat(), NOTHING);
        assert!(run.has_warned("a.log.1 isn't read, since it is a copy of a.log"));
        home.write("a.log", "after\n");
        assert_eq!([run.read(), run.read_after(100)].concat(), ["after"]);
    }
}

#[test]
fn an_earlier_file_with_only_a_banner_is_not_a_backup() {
    let home = Home::new();
    home.write("a.log", "");
    let mut run = Run::new(&home, &[]);
    assert_eq!(run.read(), NOTHING);
    home.write("a.log.1", "banner\n");
    home.write("a.log", "banner\none\n");
    home.set_modified("a.log", SystemTime::now() + Duration::from_secs(5));
    let lines = [run.read(), run.read_after(100)].concat();
    assert_eq!(lines, ["banner", "one", "banner"]);
}

#[test]
fn a_copy_is_not_taken_for_that_of_a_deleted_file_of_the_same_name() {
    let (home, banner) = (Home::new(), "banner\n".repeat(200));
    let mut run = Run::new(&home, &[]);
    for generation in ["1", "2"] {
        home.write("a.log", format!("{banner}{generation}\n"));
        assert_eq!(run.read().len(), 201);
        home.append("a.log", "last\n");
        home.write("a.log.1", home.read("a.log"));
        home.write("a.log", "");
        assert_eq!(run.read(), ["last"]);
        home.remove("a.log.1");
        assert_eq!(run.read(), NOTHING);
    }
}

#[test]
fn a_rotation_that_was_found_before_its_original_is_not_repeated_when_it_is_compressed() {
    let home = Home::new();
    home.write("a.log.1", "1\n");
    let mut run = Run::new(&home, &[("paths", "a.log*")]);
    assert_eq!(run.read(), ["1"]);
    home.write("a.log", "2\n");
    home.write("a.log.1.gz", gzip(b"1\n"));
    home.remove("a.log.1");
    assert_eq!([run.read(), run.read_after(100)].concat(), ["2"]);
}

#[test]
fn decompressing_a_rotation_repeats_nothing() {
    let home = Home::new();
    home.write("a.log.1.gz", gzip(many_lines().as_bytes()));
    let mut run = Run::new(&home, &[("paths", "a.log*")]);
    assert!(run.read().join("\n") + "\n" == many_lines());
    home.write("a.log.1", many_lines());
    assert_eq!(run.read(), NOTHING);
    home.remove("a.log.1.gz");
    assert_eq!([run.read(), run.read_after(100)].concat(), NOTHING);
}

#[test]
fn a_directory_that_is_missing_for_days_repeats_nothing() {
    let home = Home::new();
    home.append("mount/a.log", "a1\n");
    home.append("mount/b.log", "b1\n");
    let mut run = Run::new(&home, &[("paths", "mount")]);
    assert_eq!(run.read(), ["a1", "b1"]);
    run.restart();
    home.rename("mount", "away");
    assert_eq!([run.read(), run.read_after(200_000)].concat(), NOTHING);
    home.append("away/a.log", "a2\n");
    home.write("away/b.log.1.gz", gzip(b"b1\nb2\n"));
    home.remove("away/b.log");
    home.rename("away", "mount");
    assert_eq!(run.read(), ["a2", "b2"]);

    run.restart();
    home.rename("mount", "away");
    assert_eq!([run.read(), run.read_after(700_000)].concat(), NOTHING);
    assert!(run.offsets.is_empty());
}

#[test]
fn rotations_are_found_in_the_rotation_directory() {
    let home = Home::new();
    home.append("d/old/a.log.5", "history\n");
    home.append("d/a.log", "1\n");
    let mut run = Run::new(
        &home,
        &[("paths", "d/*.log"), ("rotation.directory", "old")],
    );
    assert_eq!(run.read(), ["1"]);
    home.write("d/old/a.log.1", "1\n2\n");
    home.write("d/a.log", "3\n");
    assert_eq!(run.read(), ["2", "3"]);
    run.restart();
    home.rename("d/old/a.log.1", "d/old/a.log.2");
    home.write("d/old/a.log.1.gz", gzip(b"3\n4\n"));
    home.remove("d/a.log");
    assert_eq!([run.read_after(100), run.paths].concat(), ["4", "d/a.log"]);
    assert_eq!(run.warnings, NOTHING);
}

/// As Kubernetes keeps the logs of containers.
#[test]
fn rotations_are_found_beside_the_target_of_a_link() {
    for (paths, key) in [("*.log", "a.log"), ("**/*.log", "pod/0.log")] {
        let home = Home::new();
        home.append("pod/0.log", "1\n");
        symlink("pod/0.log", home.path("a.log")).unwrap();
        let mut run = Run::new(&home, &[("paths", paths)]);
        assert_eq!(run.read(), ["1"]);
        run.restart();
        home.write("pod/0.log.20250101-120000.gz", gzip(b"1\n2\n"));
        home.remove("pod/0.log");
        assert_eq!(run.read(), ["2"]);
        home.write("pod/0.log", "3\n");
        assert_eq!(run.read(), ["3"]);
        home.append("pod/0.log", "4\n");
        home.rename("pod/0.log", "pod/0.log.20250101-130000");
        home.write("pod/0.log", "5\n");
        run.restart();
        assert_eq!(run.read(), ["4", "5"]);
        assert_eq!(run.paths, [key; 2]);
        assert_eq!(run.warnings, NOTHING);
    }
}

#[test]
fn a_copy_that_is_compressed_with_the_time_of_its_original_is_not_repeated() {
    let home = Home::new();
    home.write("a.log", "1\n");
    let written = SystemTime::now() - Duration::from_secs(5);
    let mut run = Run::new(&home, &[]);
    assert_eq!(run.read(), ["1"]);
    home.write("a.log.1", "1\n2\n");
    home.write("a.log", "");
    assert_eq!(run.read(), ["2"]);
    home.write("a.log.1.gz", gzip(b"1\n2\n"));
    home.set_modified("a.log.1.gz", written);
    home.remove("a.log.1");
    assert_eq!(
        [run.read(), run.read_after(100), run.read_after(100)].concat(),
        NOTHING
    );
}
