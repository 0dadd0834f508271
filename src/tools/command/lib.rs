//! What the programs `klamm` and `klamm-sql` share, such as the options for connecting, escaped output, and exit codes.

#![expect(missing_docs, reason = "only Klamm's own programs use it")]

pub mod connection;
pub mod ends;
pub mod error;
pub mod output;
pub mod profile;
pub mod reference;
pub mod registry;
pub mod signals;
pub mod workers;

/// Parses the process's arguments, or exits.
pub fn parse_arguments<Arguments: clap::Parser>() -> Arguments {
    Arguments::try_parse().unwrap_or_else(|error| {
        // clap prints its errors itself, and quotes the argument in them. So it gets the arguments again, escaped.
        let escaped = std::env::args_os().map(|it| output::escape::line(&it.to_string_lossy()));
        Arguments::try_parse_from(escaped)
            .err()
            .unwrap_or(error)
            .exit()
    })
}
