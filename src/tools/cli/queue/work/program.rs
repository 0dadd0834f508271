//! Checks that a worker's program can start. Otherwise each start of the worker would use up a delivery of a good record.

use std::env;
use std::fs::File;
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::error::CliError;

/// Linux reads this much of a script's first line.
const SHEBANG_BYTES_MAX: usize = 256;

pub fn check(name: &Path) -> Result<(), CliError> {
    let refuse = |reason: &str| {
        Err(CliError::failed(format!(
            "can't run {}: {reason}",
            name.display()
        )))
    };
    let candidates = match env::var_os("PATH") {
        _ if name.as_os_str().as_bytes().contains(&b'/') => vec![name.to_owned()],
        Some(all) => env::split_paths(&all).map(|it| it.join(name)).collect(),
        None => return Ok(()),
    };
    let Some(file) = candidates.iter().find(|it| is_executable(it)) else {
        return refuse(match candidates.iter().any(|it| it.is_file()) {
            true => "it isn't executable; use chmod +x",
            false => "there is no such executable",
        });
    };
    let line = shebang(file).unwrap_or_default();
    match line.split([' ', '\t']).find(|it| !it.is_empty()) {
        _ if line.ends_with('\r') => refuse("it has Windows line ends (CRLF)"),
        Some(interpreter) if !is_executable(Path::new(interpreter)) => {
            refuse(&format!("its interpreter {interpreter:?} doesn't exist"))
        }
        _ => Ok(()),
    }
}

fn is_executable(file: &Path) -> bool {
    file.metadata()
        .is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0)
}

/// What follows `#!` in the first line.
fn shebang(file: &Path) -> Option<String> {
    let mut start = [0; SHEBANG_BYTES_MAX];
    let length = File::open(file).ok()?.read(&mut start).ok()?;
    let line = start[..length]
        .strip_prefix(b"#!")?
        .split(|it| *it == b'\n')
        .next()?;
    String::from_utf8(line.into()).ok()
}
