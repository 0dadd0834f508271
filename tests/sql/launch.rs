//! How `klamm sql` finds its program. `echo` stands in for that.

use std::os::unix::fs::symlink;
use std::process::Command;

use klamm_harness::binary;
use klamm_harness::sql::Ended;
use tempfile::TempDir;

#[test]
fn the_program_is_found_or_its_build_command_is_named() {
    // A hard link has no `klamm-sql` beside it, and must be on the same file system.
    let bin = TempDir::new_in(binary::built().parent().unwrap()).unwrap();
    let (klamm, path) = (bin.path().join("klamm"), TempDir::new().unwrap());
    std::fs::hard_link(binary::built(), &klamm).unwrap();
    let mut command = Command::new(klamm);
    command
        .args(["sql", "--output", "csv", "SELECT 1"])
        .env_clear()
        .env("PATH", path.path());
    let run = |command: &mut Command| Ended(command.output().unwrap());

    run(&mut command).assert_refused(&["cargo build", "-p klamm-sql"]);
    symlink("/bin/echo", path.path().join("klamm-sql")).unwrap();
    assert_eq!(run(&mut command).stdout(), "--output csv SELECT 1\n");
    symlink("/bin/true", bin.path().join("klamm-sql")).unwrap();
    assert_eq!(run(&mut command).stdout(), "");
    assert_eq!(
        run(command.env("KLAMM_SQL", "/bin/echo")).stdout(),
        "--output csv SELECT 1\n"
    );
}
