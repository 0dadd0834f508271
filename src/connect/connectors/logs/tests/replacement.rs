//! Files that are replaced by longer versions of themselves, and new files that only begin like their predecessors.

use std::fs::File;
use std::io::Write;

use super::{Home, NOTHING, Run, gzip, many_lines};

/// Lets a small and a large `a.log` be replaced twice, and the large one again while the task is down. Only the added lines
/// must arrive.
fn assert_continues(replace: impl Fn(&Home, &mut Run, &str)) {
    let steps = ["running", "again", "restarted"];
    for (text, steps) in [("one\n".into(), &steps[..2]), (many_lines(), &steps[..])] {
        let (home, mut text) = (Home::new(), text);
        home.write("a.log", &text);
        let mut run = Run::new(&home, &[]);
        assert_eq!(run.read().len(), text.lines().count());
        for &line in steps {
            if line == "restarted" {
                run.restart();
            }
            text += &format!("{line}\n");
            replace(&home, &mut run, &text);
            let lines = run.read();
            assert!(lines == [line], "{} lines for {line}", lines.len());
        }
        assert_eq!([run.read_after(100), run.read_after(100)].concat(), NOTHING);
        assert!(!run.has_warned("lost"), "{:?}", run.warnings);
    }
}

fn rename_over(home: &Home, text: &str) {
    home.write("temporary", text);
    home.rename("temporary", "a.log");
}

#[test]
fn a_longer_version_that_is_renamed_over_a_file_continues_it() {
    assert_continues(|home, _, text| rename_over(home, text));
}

#[test]
fn a_longer_version_continues_a_file_that_an_editor_keeps_as_a_backup() {
    assert_continues(|home, _, text| {
        home.rename("a.log", "a.log~");
        home.write("a.log", text);
    });
}

#[test]
fn a_longer_version_continues_a_file_although_it_is_seen_incomplete() {
    for is_removed in [false, true] {
        assert_continues(|home, run, text| {
            if is_removed {
                home.remove("a.log");
            }
            home.write("a.log", "");
            assert_eq!(run.read(), NOTHING);
            let (first, second) = text.split_at(text.len() / 4096 * 2048);
            home.append("a.log", first);
            assert!(run.read().is_empty());
            home.append("a.log", second);
        });
    }
}

#[test]
fn what_is_still_written_to_a_replaced_file_is_read() {
    let home = Home::new();
    let mut writer = File::create(home.path("a.log")).unwrap();
    writer.write_all(b"1\n").unwrap();
    let mut run = Run::new(&home, &[]);
    assert_eq!(run.read(), ["1"]);
    writer.write_all(b"2\n").unwrap();
    rename_over(&home, "1\n2\n3\n");
    assert_eq!(run.read(), ["2", "3"]);
    assert!(run.has_warned("a.log was replaced by a file that begins with the same 2 bytes"));
    writer.write_all(b"4\n").unwrap();
    assert_eq!(run.read(), ["4"]);
}

#[test]
fn a_new_file_that_begins_like_its_predecessor_is_read_whole() {
    let rotations: [fn(&Home, &mut Run); 7] = [
        |home, _| home.rename("a.log", "a.log.1"),
        |home, _| home.rename("a.log", "archived"),
        |home, _| {
            home.write("a.log.1.gz", gzip(b"banner\n"));
            home.remove("a.log");
        },
        |home, run| {
            home.remove("a.log");
            run.read();
        },
        |home, run| {
            run.restart();
            home.remove("a.log");
        },
        |home, run| {
            home.write("a.log", "");
            run.read();
            run.read_after(1);
        },
        |home, run| {
            rename_over(home, "other\n");
            run.read();
            home.rename("a.log", "a.log.1");
        },
    ];
    for (index, rotate) in rotations.into_iter().enumerate() {
        let home = Home::new();
        home.write("a.log", "banner\n");
        let mut run = Run::new(&home, &[]);
        assert_eq!(run.read(), ["banner"]);
        rotate(&home, &mut run);
        home.write("a.log", "banner\nnew\n");
        let lines = [run.read(), run.read_after(100)].concat();
        assert_eq!(lines, ["banner", "new"], "{index}");
    }
}

#[test]
fn a_small_file_that_was_restored_while_the_task_was_down_is_not_read_again() {
    let home = Home::new();
    home.write("a.log", "one\n");
    let mut run = Run::new(&home, &[]);
    assert_eq!(run.read(), ["one"]);
    run.restart();
    let modified = home.path("a.log").metadata().unwrap().modified().unwrap();
    home.write("backup", "one\n");
    home.set_modified("backup", modified);
    home.rename("backup", "a.log");
    assert_eq!(run.read(), NOTHING);
    home.append("a.log", "two\n");
    assert_eq!(run.read(), ["two"]);
}
