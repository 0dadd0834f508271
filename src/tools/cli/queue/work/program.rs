//! Checks that a worker's program can start. Otherwise each start of the worker would use up a delivery of a good record.

use std::env;
use std::fs::File;
use std::io::Read;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::error::CliError;

/// Linux reads this much of a script's first line.
const SHEBANG_BYTES_MAX: usize = 256;

pub fn check(name: &Path) -> Result<(), CliError> {
    let refuse = |reason| CliError::failed(format!("can't run {}: {reason}", name.display()));
    let Some(file) = find(name).map_err(|reason| refuse(reason.into()))? else {
        return Ok(());
    };
    let line = shebang(&file).unwrap_or_default();
    let words = Vec::from_iter(line.split_whitespace());
    let missing = match words[..] {
        _ if line.ends_with('\r') => return Err(refuse("it has Windows line ends (CRLF)".into())),
        [interpreter, ..] if !is_executable(Path::new(interpreter)) => interpreter,
        [env, interpreter]
            if env.ends_with("/env")
                && !interpreter.starts_with('-')
                && find(Path::new(interpreter)).is_err() =>
        {
            interpreter
        }
        _ => return Ok(()),
    };
    Err(refuse(format!("its interpreter {missing:?} doesn't exist")))
}

/// The file that has this name. `None` without a `PATH`.
fn find(name: &Path) -> Result<Option<PathBuf>, &'static str> {
    let has = |byte| name.as_os_str().as_bytes().contains(&byte);
    let candidates = match env::var_os("PATH") {
        _ if has(b'/') => vec![name.to_owned()],
        Some(all) => env::split_paths(&all).map(|dir| dir.join(name)).collect(),
        None => return Ok(None),
    };
    match candidates.iter().find(|file| is_executable(file)) {
        Some(file) => Ok(Some(file.clone())),
        None if candidates.iter().any(|file| file.is_file()) => {
            Err("it isn't executable; use chmod +x")
        }
        None if name.is_file() => {
            Err("there is no such executable in PATH; write ./ before its name")
        }
        None if has(b' ') => {
            Err("there is no such executable; leave out the quotes around its arguments")
        }
        None => Err("there is no such executable"),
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
