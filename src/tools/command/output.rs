//! Output of commands: text and tables for people, JSON for programs.
//!
//! All of it passes `streams`, which escapes what a terminal would act on. So commands format users' text as it is.

pub mod escape;
mod logging;
mod streams;
mod text;

use std::fmt::Display;

use clap::ValueEnum;
use klamm_model::{join, plural};
use serde::Serialize;

use super::error::CliError;
pub use klamm_inspect::units::{age, size, thousands};
pub use logging::start_logging;
pub use streams::{
    Stdout, inform, is_output_closed, print, print_document, print_text, print_with, warn,
};
pub use text::{Table, Text};

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    Table,
    Json,
}

/// `--output`, for every command that lists or describes.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Output {
    /// Output format
    #[arg(short, long, value_enum, default_value_t = Format::Table, value_name = "FORMAT")]
    pub output: Format,
}

impl Output {
    /// Prints `value` as JSON, or else what `text` returns.
    pub fn print(
        self,
        value: &impl Serialize,
        text: impl FnOnce() -> Text,
    ) -> Result<(), CliError> {
        match self.output {
            Format::Table => print_text(&text()),
            Format::Json => print_with(|out| out.pretty_json(value)),
        }
    }
}

/// `--output` and `--details`, for a command that tells people more than scripts expect in its text.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct DetailedOutput {
    #[command(flatten)]
    pub format: Output,
    /// Write to a file or a pipe everything that a terminal shows
    #[arg(short = 'l', long)]
    details: bool,
}

impl DetailedOutput {
    /// Whether the text has the details. JSON always has them.
    pub fn has_details(self) -> bool {
        self.details || Stdout::open().is_ok_and(|out| out.is_terminal())
    }
}

/// The values separated by commas.
pub fn joined<T: Display>(values: &[T]) -> String {
    join(values, ",")
}

/// The value, or `-` if there is none.
pub fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or("-".to_owned(), |value| value.to_string())
}

/// `1 record`, `2,000 records`.
pub fn counted(count: u64, noun: &str) -> String {
    plural(thousands(count), noun)
}

/// `broker 1`, `brokers 1, 2`.
pub fn named(noun: &str, values: &[impl Display]) -> String {
    let ending = if values.len() == 1 { "" } else { "s" };
    format!("{noun}{ending} {}", join(values, ", "))
}

/// `1 partition`, `2 partitions`.
pub fn partitions(count: usize) -> String {
    plural(count, "partition")
}

/// The rate, rounded to an integer; 0 if no time has passed.
pub fn per_second(count: u64, seconds: f64) -> u64 {
    match seconds > 0.0 {
        true => (count as f64 / seconds).round() as u64,
        false => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_noun_agrees_with_its_number() {
        assert_eq!(named("broker", &[1]), "broker 1");
        assert_eq!(named("broker", &[1, 2]), "brokers 1, 2");
        assert_eq!(counted(1, "record"), "1 record");
        assert_eq!(counted(2000, "batch"), "2,000 batches");
    }
}
