//! `klamm connect verify`: compares PostgreSQL's tables with their copies. The node does each step, and this keeps the state.

mod check;

use std::io::{IsTerminal, stdin};

use serde::{Deserialize, Serialize};

use super::Named;
use crate::error::CliError;
use crate::output::{Output, Table, Text, counted, inform, thousands, warn};
use check::{Checks, Difference, Mode, Pair};

/// Compare PostgreSQL tables with their copies, while both are in use. Exits with 1 if rows differ
///
/// NAME is a PostgreSQL sink, or a source to compare the copies of all its sinks. A row counts as different only if it still
/// is once the copy has caught up. In a terminal, the command offers to repair such rows.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    connector: Named,
    /// Compare only this table of the source; may be repeated
    #[arg(long = "table", value_name = "[SCHEMA.]TABLE")]
    tables: Vec<String>,
    /// Leave out the columns with this name; may be repeated
    #[arg(long = "ignore-column", value_name = "COLUMN")]
    ignored_columns: Vec<String>,
    /// Write the original's rows over those that differ, and delete those that it doesn't have
    #[arg(long)]
    repair: bool,
    #[command(flatten)]
    output: Output,
}

#[derive(Deserialize)]
struct Pairs {
    copies: Vec<Pair>,
    /// The topics that a sink copies, but for which no source reads a table.
    orphans: Vec<String>,
    /// Why other connectors' tables aren't known.
    obstacles: Vec<String>,
}

/// What is known of one copy.
#[derive(Default, Serialize)]
struct Report {
    table: String,
    sink: String,
    copy: String,
    /// Of the original.
    rows: u64,
    differing: u64,
    repaired: u64,
    /// The rows that were written on both sides all the time, and so were never compared at rest.
    in_use: u64,
    /// The first rows that differ, or have been repaired.
    examples: Vec<Difference>,
    error: Option<String>,
}

pub async fn run(args: &Args) -> Result<(), CliError> {
    let (client, name) = (args.connector.target.client()?, &args.connector.name);
    let Pairs {
        mut copies,
        mut orphans,
        obstacles,
    } = client.get(&["connectors", name, "copies"], "").await?;
    obstacles.iter().for_each(|obstacle| warn(obstacle));
    if let Some(table) =
        (args.tables.iter()).find(|table| !copies.iter().any(|pair| pair.has_name(table)))
    {
        return Err(CliError::failed(format!(
            "connector {name} has no copy of a table {table}"
        )));
    }
    copies.retain(|pair| {
        args.tables.is_empty() || args.tables.iter().any(|table| pair.has_name(table))
    });
    orphans.retain(|_| args.tables.is_empty());
    for topic in &orphans {
        warn(&format!(
            "the copy of topic {topic} isn't compared: no source that you may change reads its table, \
             which may have been renamed or dropped; --table chooses the other tables"
        ));
    }
    if copies.is_empty() && orphans.is_empty() {
        return Err(CliError::failed(format!(
            "there is nothing to compare: connector {name} must share a topic with a PostgreSQL source or sink that you may change"
        )));
    }
    let checks = Checks::new(&client, &args.ignored_columns);
    let mode = if args.repair {
        Mode::Repair
    } else {
        Mode::Compare
    };
    let mut reports = checks.run(copies.iter(), mode).await;
    print(args, &reports)?;
    if !args.repair && reports.iter().any(|report| report.differing > 0) && wants_repair()? {
        let differing = copies
            .iter()
            .zip(&mut reports)
            .filter(|(_, report)| report.differing > 0);
        let (pairs, outdated): (Vec<_>, Vec<_>) = differing.unzip();
        for (report, new) in outdated
            .into_iter()
            .zip(checks.run(pairs, Mode::Repair).await)
        {
            *report = new;
        }
        print(args, &reports)?;
    }
    let has_errors = !orphans.is_empty() || reports.iter().any(|report| report.error.is_some());
    match reports.iter().any(|report| report.differing > 0) {
        true if args.repair || has_errors => Err(CliError::failed("a copy differs from its table")),
        true => Err(CliError::failed(
            "a copy differs from its table; --repair corrects it",
        )),
        false if has_errors => Err(CliError::failed("not all copies could be compared")),
        false => Ok(()),
    }
}

fn print(args: &Args, reports: &[Report]) -> Result<(), CliError> {
    args.output.print(&reports, || {
        let mut text = Text::default();
        reports.iter().for_each(|report| text.push(report.text()));
        text
    })
}

fn wants_repair() -> Result<bool, CliError> {
    let mut answer = String::new();
    if stdin().is_terminal() {
        inform("to write the original's rows to the copy, type yes:");
        stdin()
            .read_line(&mut answer)
            .map_err(|error| CliError::io("stdin", error))?;
    }
    Ok(answer.trim().eq_ignore_ascii_case("yes"))
}

impl Report {
    fn text(&self) -> Text {
        let Report { table, copy, .. } = self;
        let rows = counted(self.rows, "row");
        let mut summary = match (&self.error, self.differing, self.repaired) {
            (Some(error), 0, _) => format!("{table} can't be compared with its copy: {error}"),
            (Some(error), ..) => {
                format!("{table} differs from {copy}, and the comparison has ended early: {error}")
            }
            (None, 0, 0) => format!("{table} equals {copy}: {rows}"),
            (None, 0, repaired) => format!(
                "{table} equals {copy} again: {rows}, {} repaired",
                thousands(repaired)
            ),
            (None, differing, _) => format!(
                "{table} differs from {copy}: {rows}, {} different",
                thousands(differing)
            ),
        };
        if self.in_use > 0 {
            summary += &format!(
                ", and {} that keep changing on both sides",
                thousands(self.in_use)
            );
        }
        let lines = Vec::from_iter(self.examples.iter().flat_map(Difference::lines));
        let table = Table::new(&lines)
            .left("ROW", |line| &line[0])
            .left("COLUMN", |line| &line[1])
            .left("ORIGINAL", |line| &line[2])
            .left("COPY", |line| &line[3]);
        let mut text = Text::from(summary);
        text.push(table.text_unless_empty());
        text
    }
}
