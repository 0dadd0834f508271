//! The Python example, which was written from `docs/reference/protocol.md`, works against a real broker.
#![cfg(feature = "cli")]

use std::path::Path;
use std::process::{Command, Output};

use klamm_harness::Node;

fn run_example(broker: &Node) -> Output {
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/python/klamm_example.py");
    let arguments = [broker.address.as_str(), "from-python", "500"];
    let run = Command::new("python3")
        .arg(example)
        .args(arguments)
        .output();
    run.expect("python3 is installed")
}

#[test]
#[ignore = "needs python3 with the package msgpack"]
fn the_python_example_produces_and_consumes() {
    let mut broker = Node::start();
    // Twice: the second time the topic is there, and has survived the broker.
    for base_offset in [0, 500] {
        let output = run_example(&broker);
        let printed = String::from_utf8_lossy(&output.stdout);
        let failed = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{printed}{failed}");
        assert!(
            printed.contains(&format!("at offset {base_offset}\n")),
            "{printed}"
        );
        assert!(printed.contains("consumed 500 records"), "{printed}");
        broker.kill_and_restart();
    }
}
