//! What the random histories don't have: real files, data that is destroyed, and unusual rotations.

use std::fs::File;
use std::io::Write;

use super::{gzip, Home, Run, NOTHING};

fn many_lines() -> String {
    (0..20_000).map(|it| format!("line {it}\n")).collect()
}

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
    let mut run = Run::new(&home, &[]);
    writer.write_all(b"1\n").unwrap();
    assert_eq!(run.read(), ["1"]);
    home.remove("a.log");
    assert_eq!(run.read(), NOTHING);
    writer.write_all(b"2\n3").unwrap();
    assert_eq!(run.read_after(20), ["2"]);
    assert_eq!(run.read_after(20), ["3"]);
    assert_eq!([run.read_after(20), run.read_after(600)].concat(), NOTHING);
    assert!(run.offsets.is_empty() && !run.has_warned("lost"));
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
fn a_large_file_that_is_replaced_by_a_longer_version_or_backed_up_is_not_repeated() {
    let home = Home::new();
    home.write("a.log", many_lines());
    let mut run = Run::new(&home, &[]);
    assert_eq!(run.read().len(), 20_000);
    home.write("temporary", many_lines() + "new\n");
    home.rename("temporary", "a.log");
    assert_eq!(run.read(), ["new"]);
    home.write("a.log.1", home.read("a.log"));
    assert_eq!([run.read(), run.read_after(100)].concat(), NOTHING);
    home.write("a.log", "after\n");
    assert_eq!([run.read(), run.read_after(100)].concat(), ["after"]);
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
fn a_directory_that_is_missing_for_a_while_repeats_nothing() {
    let home = Home::new();
    home.append("mount/a.log", "1\n");
    let mut run = Run::new(&home, &[("paths", "mount")]);
    assert_eq!(run.read(), ["1"]);
    run.restart();
    home.rename("mount", "away");
    assert_eq!([run.read(), run.read_after(300)].concat(), NOTHING);
    home.append("away/a.log", "2\n");
    home.rename("away", "mount");
    assert_eq!(run.read(), ["2"]);
}
