//! [`Terminal`]: runs scripts, and prints their progress and their answers.

use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Result, ensure};
use futures_util::TryStreamExt;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use klamm_command::error::CliError;
use klamm_command::output::{counted, inform, print_document, warn};
use klamm_sql_language::{Statement, parse};
use klamm_sql_output::{Format, Printer};
use klamm_sql_session::{Answer, Rows, Session};

/// A quicker query shows no progress.
const PROGRESS_DELAY: Duration = Duration::from_secs(1);
const PROGRESS_TEMPLATE: &str = "{wide_bar} {human_pos} of {human_len} offsets, {eta} left";

pub struct Terminal {
    pub session: Session,
    pub format: Format,
}

impl Terminal {
    /// Stops at the first error, or at Ctrl-C. Nothing runs unless all statements can be parsed.
    pub async fn run_script(&self, script: &str) -> Result<()> {
        let statements = parse(script)?;
        ensure!(
            statements.len() < 2 || self.format != Format::Parquet,
            "a Parquet file holds the result of one statement"
        );
        for statement in &statements {
            let progress =
                ProgressBar::hidden().with_style(ProgressStyle::with_template(PROGRESS_TEMPLATE)?);
            let outcome = tokio::select! {
                outcome = self.run(statement, &progress) => outcome,
                never = show_later(&progress) => match never {},
                _ = tokio::signal::ctrl_c() => Err(CliError::Interrupted.into()),
            };
            progress.finish_and_clear();
            outcome?;
        }
        Ok(())
    }

    async fn run(&self, statement: &Statement, progress: &ProgressBar) -> Result<()> {
        match self.session.run(statement, progress).await? {
            Answer::Rows(rows) => self.print(rows, progress).await?,
            Answer::Text(_, text) if self.format == Format::Table => {
                progress.suspend(|| print_document(&text))?
            }
            Answer::Text(column, text) => {
                self.print(Rows::of_text(column, text)?, progress).await?
            }
            Answer::Written(count, messages) => {
                inform(&format!("wrote {}", counted(count as u64, "record")));
                messages.iter().for_each(|it| inform(it));
            }
            Answer::Done(messages) => messages.iter().for_each(|it| inform(it)),
        }
        Ok(())
    }

    async fn print(&self, mut rows: Rows, progress: &ProgressBar) -> Result<()> {
        progress.suspend(|| rows.notices.iter().for_each(|it| warn(it)));
        let mut printer = if rows.are_endless {
            progress.finish_and_clear();
            Printer::start_endless(self.format, &rows.columns.visible_schema())?
        } else {
            Printer::start(self.format, &rows.columns.visible_schema())?
        };
        while let Some(batch) = rows.batches.try_next().await? {
            progress.suspend(|| printer.print(&batch))?;
        }
        progress.finish_and_clear();
        printer.finish()?;
        rows.warning().inspect(|it| warn(it));
        Ok(())
    }
}

async fn show_later(progress: &ProgressBar) -> Infallible {
    tokio::time::sleep(PROGRESS_DELAY).await;
    progress.set_draw_target(ProgressDrawTarget::stderr());
    std::future::pending().await
}
