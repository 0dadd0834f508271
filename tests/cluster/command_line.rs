//! The command line against a cluster.

use klamm_harness::binary::klamm;
use klamm_harness::Cluster;

/// Runs a command. Returns whether it succeeded, and what it printed to stdout and stderr.
fn run(cluster: &Cluster, arguments: &[&str]) -> (bool, String) {
    let output = klamm()
        .args(arguments)
        .args(["--bootstrap", &cluster.bootstrap()])
        .output()
        .unwrap();
    let printed = [output.stdout, output.stderr].concat();
    (output.status.success(), String::from_utf8(printed).unwrap())
}

/// Runs a command that must succeed, and returns its output.
pub fn succeeds(cluster: &Cluster, arguments: &[&str]) -> String {
    let (success, printed) = run(cluster, arguments);
    assert!(success, "{arguments:?}: {printed}");
    printed
}

/// Runs a command that must fail, and returns its output.
pub fn fails(cluster: &Cluster, arguments: &[&str]) -> String {
    let (success, printed) = run(cluster, arguments);
    assert!(!success, "{arguments:?}: {printed}");
    printed
}
