//! Which files are read, from where, and what happens to those that can't be.

use std::os::unix::fs::symlink;

use klamm_connect::{Batch, Direction, SourceOffsets, TaskContext};

use super::{Home, NOTHING, Run, gzip, settings};
use crate::logs::SOURCE;
use crate::logs::tail::Start;

#[test]
fn patterns_and_exclusions_select_files() {
    let home = Home::new();
    for name in [
        "a.log",
        ".hidden.log",
        "d/b.log",
        "d/c.txt",
        "d/e/f.log",
        "d/tmp/g.log",
        "größe 1/h.out",
    ] {
        home.append(name, format!("{name}\n"));
    }
    symlink("..", home.path("d/e/cycle")).unwrap();
    symlink("b.log", home.path("d/link.txt")).unwrap();
    let absolute = home.path("d/b.log").display().to_string();
    for (paths, exclude, expected) in [
        ("./*.log", "", &["a.log"][..]),
        (".*.log", "", &[".hidden.log"]),
        ("d", "", &["d/b.log", "d/c.txt"]),
        ("**/*.log", "tmp, a.*", &["d/b.log", "d/e/f.log"]),
        ("d/**", "d/e/, *.txt", &["d/b.log", "d/tmp/g.log"]),
        (
            "*/*.{txt,out}, missing/*",
            "link.txt",
            &["d/c.txt", "größe 1/h.out"],
        ),
        (&absolute, "", &["d/b.log"]),
    ] {
        let mut lines = Run::new(&home, &[("paths", paths), ("exclude", exclude)]).read();
        lines.sort();
        assert_eq!(lines, expected, "{paths}");
    }
}

#[test]
fn a_start_at_the_end_skips_only_what_is_there() {
    let home = Home::new();
    home.write("a.log.1.gz", gzip(b"old\n"));
    home.write("a.log", "old\nbeg");
    let mut run = Run::from(&home, &[("paths", "*")], Start::End);
    assert_eq!(run.read(), NOTHING);
    run.restart();
    home.append("a.log", "un\n");
    home.write("b.log", "new\n");
    assert_eq!(run.read(), ["begun", "new"]);
}

#[test]
fn an_unreadable_file_fails_the_task_or_is_reported() {
    let (home, outside) = (Home::new(), Home::new());
    outside.write("secret", "secret\n");
    symlink(outside.path("secret"), home.path("a.log")).unwrap();
    home.write("b.log", "b\n");
    home.write("c.log.gz", &gzip(b"c\n")[..15]);
    home.write("d.log.xz", "d");

    let mut run = Run::new(&home, &[]);
    assert_eq!(run.read(), NOTHING);
    run.now += std::time::Duration::from_secs(5);
    assert!(
        run.failure()
            .starts_with("can't read a.log: a.log is outside the directories")
    );

    let mut run = Run::new(&home, &[("paths", "*"), ("unreadable.files", "warn")]);
    let lines: Vec<_> = (0..4).flat_map(|_| run.read_after(5)).collect();
    assert_eq!(lines, ["b"]);
    assert!(
        run.has_warned("can't read a.log")
            && run.has_warned("can't read c.log.gz: it ends too early")
    );
    assert!(run.has_warned("d.log.xz isn't read"));
    assert_eq!(
        (run.warnings.len(), run.tail.gauges()[1]),
        (3, ("unreadable_files", 2))
    );
    home.write("c.log.gz", gzip(b"c\n"));
    assert_eq!(run.read(), ["c"]);
}

#[test]
fn thousands_of_files_need_few_descriptors_and_leave_no_offsets() {
    let home = Home::new();
    let names: Vec<_> = (0..3000).map(|it| format!("job-{it:08}.log")).collect();
    names.iter().for_each(|name| home.write(name, "same\n"));
    let mut run = Run::new(&home, &[("max.open.files", "8")]);
    assert_eq!(run.read().len(), 3000);
    assert_eq!(run.tail.open_files(), 8);
    names[1..].iter().for_each(|name| home.remove(name));
    assert_eq!(
        [run.read(), run.read_after(600), run.read_after(600)].concat(),
        NOTHING
    );
    assert!(run.offsets.len() == 1 && run.tail.open_files() <= 1);
}

#[test]
fn a_busy_file_does_not_hold_up_others() {
    let home = Home::new();
    home.write("a.log", "a line of the busy file\n".repeat(50_000));
    home.write("b.log", "b\n");
    let lines = Run::new(&home, &[]).read();
    assert_eq!(lines.iter().position(|line| line == "b"), Some(2000));
}

#[tokio::test]
async fn the_start_position_applies_once_to_each_pattern() {
    let home = Home::new();
    let Direction::Source(factory) = SOURCE.direction else {
        unreachable!()
    };
    let mut offsets = SourceOffsets::new();
    let mut first_batch = async |paths| -> Batch {
        let keys = [
            ("topic", "t"),
            ("paths", paths),
            ("start.position", "end"),
            ("path.header", "file"),
        ];
        let context = TaskContext::new("logs", home.sandbox());
        let mut source = factory
            .start(&settings(&SOURCE, &keys), offsets.clone(), context)
            .await
            .unwrap();
        let batch = source.poll().await.unwrap();
        for (partition, offset) in batch.offsets.clone() {
            offsets.retain(|(stored, _)| *stored != partition);
            offsets.extend(offset.map(|offset| (partition, offset)));
        }
        batch
    };
    home.write("a.txt", "before its pattern\n");
    assert!(first_batch("*.log").await.records.is_empty());
    home.write("a.log", "while stopped\n");
    let records = first_batch("*.log, *.txt").await.records;
    let [record] = &records[..] else {
        panic!("{records:?}")
    };
    assert_eq!(record.value.value.as_str(), Some("while stopped"));
    assert_eq!(record.key.value.as_str(), Some("a.log"));
    assert_eq!(
        (&*record.headers[0].name, &record.headers[0].data),
        ("file", &record.key)
    );
}

#[tokio::test]
async fn config_errors_name_their_key() {
    let home = Home::new();
    for (key, value) in [
        ("paths", "../*.log"),
        ("paths", "a[.log"),
        ("paths", ","),
        ("exclude", "{a"),
        ("rotation.directory", "../old"),
        ("encoding", "ebcdic"),
        ("multiline.start.pattern", "("),
    ] {
        let settings = settings(&SOURCE, &[("topic", "t"), ("paths", "*"), (key, value)]);
        let errors = SOURCE.validate(&settings, &home.sandbox()).await;
        assert_eq!(
            Vec::from_iter(errors.iter().map(|it| &it.key)),
            [key],
            "{value}"
        );
    }
}

#[test]
fn a_log_with_a_similar_name_keeps_its_path() {
    let home = Home::new();
    for name in ["host.log", "host-10.0.0.11.log", "host-483920.log"] {
        home.write(name, format!("{name}\n"));
    }
    let mut run = Run::new(&home, &[]);
    assert_eq!(run.read().len(), 3);
    assert_eq!(run.paths, run.entries);
    home.write("host.1.log", "host.1.log\n");
    for _ in 0..3 {
        assert_eq!(run.read(), ["host.1.log"]);
        assert_eq!(run.paths, run.entries);
        run.restart();
        home.append("host.1.log", "host.1.log\n");
    }
    assert_eq!(run.warnings, NOTHING);
}

#[test]
fn an_older_file_counts_as_a_rotation_until_it_grows() {
    let home = Home::new();
    for (name, seconds) in [("node.1.log", 1), ("node.log", 2)] {
        home.write(name, format!("{name}\n"));
        home.set_modified(
            name,
            std::time::UNIX_EPOCH + std::time::Duration::from_secs(seconds),
        );
    }
    let mut run = Run::new(&home, &[]);
    assert_eq!(run.read(), ["node.1.log", "node.log"]);
    assert_eq!(run.paths, ["node.log"; 2]);
    assert!(run.has_warned("node.1.log is named like a rotation of node.log"));
    run.restart();
    home.append("node.1.log", "live\n");
    assert_eq!(run.read(), ["live"]);
    assert_eq!(run.paths, ["node.1.log"]);
}

#[test]
fn late_lines_in_a_renamed_file_keep_its_former_path() {
    let home = Home::new();
    home.write("node.log", "one\n");
    let mut run = Run::new(&home, &[]);
    run.read();
    home.rename("node.log", "node.1.log");
    home.write("node.log", "two\n");
    run.read();
    home.append("node.1.log", "late\n");
    assert_eq!(run.read(), ["late"]);
    assert_eq!(run.paths, ["node.log"]);
}
