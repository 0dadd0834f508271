//! `klamm sql`: starts the program `klamm-sql`, so that the broker needn't link a query engine.

use std::env;
use std::ffi::OsString;
use std::io::ErrorKind;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use crate::error::CliError;

const PROGRAM: &str = "klamm-sql";

/// Query topics with SQL, once or continuously
#[derive(Debug, clap::Args)]
#[command(disable_help_flag = true)]
pub struct Args {
    /// See `klamm sql --help`
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<OsString>,
}

/// Replaces this process with the program in `KLAMM_SQL`, beside this one, or on the path.
pub fn run(args: Args) -> Result<(), CliError> {
    let beside = env::current_exe().map(|it| it.with_file_name(PROGRAM));
    let named = env::var_os("KLAMM_SQL").filter(|path| !path.is_empty());
    let program = (named.map(PathBuf::from))
        .or(beside.ok().filter(|it| it.exists()))
        .unwrap_or(PROGRAM.into());
    let error = Command::new(&program).args(args.arguments).exec();
    let profile = if cfg!(debug_assertions) {
        ""
    } else {
        " --release"
    };
    Err(match error.kind() {
        ErrorKind::NotFound => CliError::failed(format!(
            "can't find {}. The archive and the .deb have it. In a checkout, build it with `cargo build{profile} -p klamm-sql`",
            program.display()
        )),
        _ => CliError::io(format!("can't start {}", program.display()), error),
    })
}
