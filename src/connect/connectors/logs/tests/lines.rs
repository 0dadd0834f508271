//! Encodings, line breaks, long lines and multi-line entries.

use super::{Home, NOTHING, Run};

const LINES: [&str; 4] = ["größe", "", "a \u{10a}\u{a0d} 😀 b", "last"];
const STACK_TRACES: (&str, &str) = ("multiline.start.pattern", r"^\d");

fn utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(to_bytes).collect()
}

fn read_all(bytes: impl AsRef<[u8]>, keys: &[(&str, &str)]) -> Vec<String> {
    let home = Home::new();
    home.write("a.log", bytes);
    let mut run = Run::new(&home, keys);
    [run.read(), run.read_after(5)].concat()
}

fn failure(bytes: impl AsRef<[u8]>, keys: &[(&str, &str)]) -> (Vec<String>, String) {
    let home = Home::new();
    home.write("a.log", bytes);
    let mut run = Run::new(&home, keys);
    let failure = run.failure();
    (run.entries, failure)
}

#[test]
fn all_encodings_and_line_breaks_give_the_same_lines_however_they_are_written() {
    for line_break in ["\n", "\r\n", "\r"] {
        let text = LINES.join(line_break);
        let marked = format!("\u{feff}{text}");
        for (bytes, encoding) in [
            (text.clone().into_bytes(), "utf-8"),
            (marked.clone().into_bytes(), "latin1"),
            (utf16(&marked, u16::to_le_bytes), "utf-8"),
            (utf16(&marked, u16::to_be_bytes), "utf-8"),
            (utf16(&text, u16::to_le_bytes), "UTF-16LE"),
            (utf16(&text, u16::to_be_bytes), "utf_16be"),
        ] {
            let keys = [("encoding", encoding)];
            assert_eq!(read_all(&bytes, &keys), LINES, "{bytes:?}");

            let home = Home::new();
            let mut run = Run::new(&home, &keys);
            let mut lines = run.read();
            for byte in &bytes {
                home.append("a.log", [*byte]);
                run.restart();
                lines.extend(run.read());
            }
            lines.extend(run.read_after(5));
            assert_eq!(lines, LINES, "byte by byte: {bytes:?}");
        }
    }
}

#[test]
fn a_wrong_encoding_fails_at_its_line_after_the_lines_before_it() {
    let latin1 = b"one\r\ntwo\r\ngr\xf6\xdfe\r\n";
    let (lines, message) = failure(latin1, &[]);
    assert_eq!(lines, ["one", "two"]);
    assert!(
        message.starts_with("a.log, line 3: the line isn't valid UTF-8; set encoding"),
        "{message}"
    );
    assert_eq!(read_all(latin1, &[("encoding", "Latin-1")])[2], "größe");
    assert_eq!(
        read_all(latin1, &[("invalid.bytes", "replace")])[2],
        "gr\u{fffd}\u{fffd}e"
    );

    let utf32: Vec<u8> = "\u{feff}a\n"
        .chars()
        .flat_map(|it| u32::from(it).to_le_bytes())
        .collect();
    for bytes in [
        utf16("one\n", u16::to_le_bytes),
        utf16("one\n", u16::to_be_bytes),
        utf32,
    ] {
        let (lines, message) = failure(bytes, &[]);
        assert_eq!(lines, NOTHING);
        assert!(
            message.starts_with("a.log, line 1: the line looks like UTF-16"),
            "{message}"
        );
    }
}

#[test]
fn a_line_of_100_megabytes_is_refused_or_arrives_as_configured() {
    let home = Home::new();
    home.write("a.log", format!("one\n{}\ntwo\n", "x".repeat(100_000_000)));
    let lengths = |keys| Vec::from_iter(Run::new(&home, &[keys]).read().iter().map(String::len));
    let message = Run::new(&home, &[]).failure();
    assert!(
        message.starts_with("a.log, line 2: the line is longer than 1000000 bytes"),
        "{message}"
    );
    assert_eq!(
        lengths(("max.line.bytes", "100000000")),
        [3, 100_000_000, 3]
    );
    assert_eq!(lengths(("long.lines", "truncate")), [3, 1_000_000, 3]);
}

#[test]
fn long_lines_are_cut_between_characters_also_across_a_restart() {
    let (long, limit) = ("😀€".repeat(10), ("max.line.bytes", "16"));
    let marked = format!("\u{feff}{long}\nnext\n");
    for bytes in [utf16(&marked, u16::to_le_bytes), marked.into_bytes()] {
        let pieces = read_all(bytes, &[limit, ("long.lines", "split")]);
        assert_eq!(pieces[..pieces.len() - 1].concat(), long);
    }

    let home = Home::new();
    home.write("a.log", &long);
    let mut run = Run::new(&home, &[limit, ("long.lines", "truncate")]);
    assert_eq!(run.read(), ["😀€😀€"]);
    assert!(run.has_warned("a.log, byte 0: the line is longer than 16 bytes; it is truncated"));
    run.restart();
    home.append("a.log", "rest\nnext\n");
    assert_eq!(run.read(), ["next"]);
}

#[test]
fn a_last_line_without_a_break_is_waited_for() {
    let home = Home::new();
    let mut run = Run::new(&home, &[]);
    home.append("a.log", "on");
    assert_eq!(run.read(), NOTHING);
    home.append("a.log", "e");
    assert_eq!(run.read_after(4), NOTHING);
    assert_eq!(run.read_after(4), NOTHING);
    assert_eq!(run.read_after(1), ["one"]);
    home.append("a.log", "\r\ntw");
    assert_eq!([run.read(), run.read_after(5)].concat(), ["tw"]);
    assert!(run.warnings.is_empty());
    home.append("a.log", "o\n");
    assert_eq!(run.read(), ["o"]);
    assert!(run.has_warned("a.log, byte 7: the line was continued"));
}

#[test]
fn a_line_that_ends_with_a_write_buffer_is_waited_for_longer() {
    let home = Home::new();
    home.append("a.log", format!("{}\nha", "x".repeat(4093)));
    let mut run = Run::new(&home, &[]);
    assert_eq!(run.read().len(), 1);
    assert_eq!(run.read_after(3000), NOTHING);
    home.append("a.log", "lf\n");
    assert_eq!(run.read(), ["half"]);
}

#[test]
fn the_hole_that_a_truncation_leaves_is_skipped() {
    assert_eq!(
        read_all([vec![0; 3_000_001], b"one\n".into()].concat(), &[]),
        ["one"]
    );
}

#[test]
fn a_few_nul_bytes_at_the_beginning_are_data() {
    assert_eq!(read_all(b"\0\0\0\0\x01one\n", &[]), ["\0\0\0\0\x01one"]);
}

#[test]
fn an_entry_ends_at_the_next_start_or_after_the_timeout() {
    let home = Home::new();
    home.append(
        "a.log",
        " before\r\n1 failed\r\n  at a\r\n\r\n2 failed\r\n  at b\r\n",
    );
    let mut run = Run::new(&home, &[STACK_TRACES]);
    assert_eq!(run.read(), [" before", "1 failed\n  at a\n"]);
    run.restart();
    home.append("a.log", "  at c\r\n");
    assert_eq!(run.read(), NOTHING);
    assert_eq!(run.read_after(1), ["2 failed\n  at b\n  at c"]);
}

#[test]
fn an_entry_that_exceeds_a_limit_continues_in_another() {
    let text = "1 aaaa\n bbbb\n cccc\n dddd\n2\n";
    for limit in [("multiline.max.lines", "2"), ("max.line.bytes", "16")] {
        assert_eq!(
            read_all(text, &[STACK_TRACES, limit]),
            ["1 aaaa\n bbbb", " cccc\n dddd", "2"]
        );
    }
}

#[test]
fn entries_are_whole_across_blocks_and_batches() {
    let entries: Vec<_> = (0..3000)
        .map(|it| format!("{it}\n {}\n end", "y".repeat(it % 700)))
        .collect();
    assert!(read_all(entries.join("\r\n"), &[STACK_TRACES, ("batch.size", "700")]) == entries);
}
