//! Runs the Java programs in `tests/schema`, with whose answers tests compare ours. They need `java` and `mvn`.

pub mod apicurio;

use std::io::Write;
use std::ops::Range;
use std::process::{Command, Stdio};

/// The seeds of random pairs of schemas: `count`, or as many as `KLAMM_PAIRS` says.
pub fn seeds(count: u64) -> Range<u64> {
    0..std::env::var("KLAMM_PAIRS").map_or(count, |count| count.parse().expect("a number"))
}

/// The answer of `tests/schema/<folder>/Judge.java` to each line of the input.
pub fn judge(folder: &str, input: String) -> Vec<String> {
    let package = env!("CARGO_MANIFEST_DIR");
    let script = format!("{package}/../../../tests/schema/{folder}/judge.sh");
    let mut java = Command::new(&script)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect(&script);
    let mut stdin = java.stdin.take().expect("a pipe");
    let writer = std::thread::spawn(move || stdin.write_all(input.as_bytes()));
    let output = java.wait_with_output().expect("its output");
    writer.join().expect("no panic").expect("all input");
    assert!(output.status.success());
    let output = String::from_utf8(output.stdout).expect("UTF-8");
    output.lines().map(str::to_owned).collect()
}
