//! Files that are preallocated with NULs.

use std::fs::OpenOptions;
use std::os::unix::fs::FileExt;

use super::{Home, NOTHING, Run, gzip};
use crate::logs::content::Mark;
use crate::logs::tail::Start;

/// More than a line may have.
const LARGE: usize = 1_200_000;

fn preallocated(text: &str, size: usize) -> Home {
    let home = Home::new();
    home.write("a.log", vec![0; size]);
    write_at(&home, 0, text);
    home
}

/// Leaves the modification time as it is, like a write to mapped memory.
fn write_at(home: &Home, position: usize, bytes: impl AsRef<[u8]>) {
    let file = OpenOptions::new()
        .write(true)
        .open(home.path("a.log"))
        .unwrap();
    let modified = file.metadata().unwrap().modified().unwrap();
    file.write_all_at(bytes.as_ref(), position as u64).unwrap();
    file.set_modified(modified).unwrap();
}

#[test]
fn lines_that_are_written_into_the_padding_arrive_once() {
    for size in [11, 4096, 5000, LARGE] {
        for encoding in ["utf-8", "utf-16le", "utf-16be"] {
            let home = preallocated("", size);
            let (mut run, mut position) = (Run::new(&home, &[("encoding", encoding)]), 0);
            for line in ["one", "two", "three", &"x".repeat(9000)] {
                assert_eq!([run.read(), run.read_after(4000)].concat(), NOTHING);
                let bytes =
                    Vec::from_iter(format!("{line}\n").bytes().flat_map(|it| match encoding {
                        "utf-8" => vec![it],
                        "utf-16le" => vec![it, 0],
                        _ => vec![0, it],
                    }));
                write_at(&home, position, &bytes);
                position += bytes.len();
                if line == "two" {
                    run.restart();
                }
                assert_eq!(run.read(), [line], "{size} bytes of {encoding}");
                assert_eq!(run.tail.gauges()[2], ("lag_bytes", 0));
            }
            assert_eq!(run.warnings, NOTHING);
        }
    }
}

#[test]
fn the_end_is_that_of_the_text() {
    let home = preallocated("old\n", 3 * LARGE);
    let mut run = Run::from(&home, &[], Start::End);
    assert_eq!(run.read(), NOTHING);
    write_at(&home, 4, "ne");
    assert_eq!(run.read_after(60), NOTHING);
    write_at(&home, 6, "w");
    assert_eq!([run.read(), run.read_after(5)].concat(), ["new"]);
}

#[test]
fn a_gap_is_waited_for_and_then_skipped() {
    let home = preallocated("one\n", 2 * LARGE);
    let mut run = Run::new(&home, &[]);
    assert_eq!(run.read(), ["one"]);
    write_at(&home, 14, "three\ntorn");
    assert_eq!(run.read(), NOTHING);
    write_at(&home, 4, "two, late\n");
    assert_eq!(run.read(), ["two, late", "three"]);
    write_at(&home, LARGE, "four\n");
    assert_eq!(run.read_after(1), ["torn", "four"]);
    assert!(run.has_warned("byte 24: the line has a long run of NUL bytes"));
}

#[test]
fn copies_and_compressed_rotations_are_recognised() {
    for size in [100, LARGE] {
        let home = preallocated("one\n", size);
        let mut run = Run::new(&home, &[]);
        assert_eq!(run.read(), ["one"]);
        home.write("a.log.old", home.read("a.log"));
        write_at(&home, 4, "two\n");
        assert_eq!([run.read(), run.read_after(60)].concat(), ["two"]);
        write_at(&home, 8, "three");
        home.write("a.log.1.gz", gzip(&home.read("a.log")));
        home.remove("a.log");
        run.restart();
        assert_eq!(run.read(), ["three"]);
    }
}

#[test]
fn a_stored_position_in_the_padding_returns_to_the_text() {
    let home = preallocated(&"line\n".repeat(300), 5000);
    let (mut run, bytes) = (Run::new(&home, &[]), home.read("a.log"));
    run.read();
    run.offsets
        .get_mut(&0)
        .unwrap()
        .move_to(Mark::new(5000, &bytes, &bytes));
    run.restart();
    assert_eq!(run.read(), NOTHING);
    run.restart();
    write_at(&home, 1500, "new\n");
    assert_eq!(run.read(), ["new"]);
}

#[test]
fn padding_does_not_count_as_lost() {
    for (text, warning) in [
        ("one\n", "anything that was written after"),
        ("one\ntw", "at least 2 more bytes"),
    ] {
        for is_removed in [true, false] {
            let home = preallocated(text, 5000);
            let mut run = Run::new(&home, &[]);
            assert_eq!(run.read(), ["one"]);
            run.restart();
            match is_removed {
                true => home.remove("a.log"),
                false => home.write("a.log", [0; 6000]),
            }
            run.read();
            assert!(run.has_warned(warning), "{:?}", run.warnings);
        }
    }
}

#[test]
fn a_line_after_a_crash_does_not_begin_with_nuls() {
    let home = preallocated("a\n", 100);
    let mut run = Run::new(&home, &[]);
    assert_eq!(run.read(), ["a"]);
    home.append("a.log", "b\n");
    assert_eq!(run.read(), ["b"]);
    assert!(run.has_warned("NUL bytes"));
}
