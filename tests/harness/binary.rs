//! Finds the `klamm` binary.

use std::env;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// Names another binary than the one that was built with the test: in the environment, or among a node's settings.
pub const OVERRIDE: &str = "KLAMM_BINARY";

/// The binary that was built with the test.
///
/// Cargo names it at run time. A test that is run by hand finds it in a directory above its own.
pub fn built() -> PathBuf {
    if let Some(path) = env::var_os("CARGO_BIN_EXE_klamm") {
        return path.into();
    }
    let test = env::current_exe().expect("a process knows its program");
    (test.ancestors().map(|directory| directory.join("klamm")))
        .find(|binary| binary.is_file())
        .unwrap_or_else(|| panic!("klamm is missing: build it, or set {OVERRIDE}"))
}

/// The binary to test.
pub fn path() -> PathBuf {
    env::var_os(OVERRIDE).map_or_else(built, PathBuf::from)
}

/// A command that runs it.
pub fn klamm() -> Command {
    Command::new(path())
}

/// The path of the binary of a release, which is built from the repository's history at its first use.
pub fn release(version: &str) -> String {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../cluster/build-release.sh");
    let mut command = Command::new(script);
    let built = command.arg(version).stderr(Stdio::inherit()).output();
    let built = built.expect("the script runs");
    assert!(built.status.success(), "can't build release {version}");
    String::from_utf8(built.stdout).unwrap().trim().to_owned()
}
