//! `klamm mirror`: copies an Apache Kafka cluster into this one, and cuts over to it.

mod args;
mod text;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use klamm_mirror::{Cutover, CutoverSettings, Depth, Mirror, Report, TopicState, Verdict};
use serde_json::json;

use crate::choices;
use crate::error::CliError;
use crate::output::{Format, Output, Text, counted, inform, print_with, warn};
use crate::signals::stop_signal;
use args::{Clusters, select};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Copy topics at the same offsets, with their configs, groups' offsets, ACLs and schemas
    ///
    /// It runs until it is stopped, or all its topics are cut over. It can be killed and started again at any time. Until
    /// the cut-over, clients can read the copies, but not write to them.
    Run {
        #[command(flatten)]
        clusters: Clusters,
        /// How often to look for new topics, copy offsets, and report
        #[arg(long, default_value = "5s", value_parser = choices::duration)]
        interval: Duration,
        #[command(flatten)]
        output: Output,
    },
    /// Show the lag of each topic and group. It changes nothing
    Status {
        #[command(flatten)]
        clusters: Clusters,
        #[command(flatten)]
        output: Output,
    },
    /// Compare the records that are copied so far with the source's
    ///
    /// For a topic that is cut over, it checks that nothing was written to the source afterwards. The exit code is 0 if
    /// the records are the same, 3 if they differ, and 1 if they can't be compared.
    Verify {
        #[command(flatten)]
        clusters: Clusters,
        #[command(flatten)]
        depth: DepthArg,
        #[command(flatten)]
        output: Output,
    },
    /// Make the copies writable, if nothing uses the source and the records are the same
    ///
    /// It copies what is still missing, and compares the records. The exit code is 0 after the cut-over, 3 if it isn't
    /// safe, and 1 after an error.
    Cutover(CutoverArgs),
}

#[derive(Debug, clap::Args)]
pub struct CutoverArgs {
    #[command(flatten)]
    clusters: Clusters,
    /// How long nothing may have been written or committed at the source
    #[arg(long, default_value = "10s", value_name = "DURATION", value_parser = choices::duration)]
    quiet: Duration,
    /// Wait this long for the source's clients to stop, and compare the records meanwhile
    #[arg(long, default_value = "0s", value_name = "DURATION", value_parser = choices::duration)]
    wait: Duration,
    /// Groups that are to continue at their own offsets at the target: they have moved early, or were reset there
    #[arg(long, value_delimiter = ',', value_name = "PATTERN,…")]
    keep_offsets: Vec<String>,
    /// Only say whether it is safe, and leave the copies read-only
    #[arg(long)]
    check: bool,
    #[command(flatten)]
    depth: DepthArg,
    #[command(flatten)]
    output: Output,
}

#[derive(Clone, Copy, Debug, clap::Args)]
pub struct DepthArg {
    /// Compare only the last 1,000 offsets of each partition, except in compacted topics
    #[arg(long)]
    quick: bool,
}

impl From<DepthArg> for Depth {
    fn from(arg: DepthArg) -> Depth {
        match arg.quick {
            true => Depth::Quick,
            false => Depth::All,
        }
    }
}

pub async fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::Run {
            clusters,
            interval,
            output,
        } => {
            let mirror = clusters.connect().await?;
            tokio::select! {
                ended = copy(mirror, interval, output) => ended,
                stopped = stop_signal() => stopped,
            }
        }
        Command::Status { clusters, output } => {
            let report = clusters.connect().await?.status().await?;
            output.print(&report, || text::status(&report))
        }
        Command::Verify {
            clusters,
            depth,
            output,
        } => verify(clusters, depth.into(), output).await,
        Command::Cutover(args) => cut_over(args).await,
    }
}

/// Prints only the messages that the previous round didn't have.
#[derive(Default)]
struct Messages(BTreeSet<String>);

impl Messages {
    fn show(&mut self, current: impl IntoIterator<Item = String>, print: fn(&str)) {
        let before = std::mem::take(&mut self.0);
        for message in current {
            if !before.contains(&message) {
                print(&message);
            }
            self.0.insert(message);
        }
    }
}

async fn copy(mut mirror: Mirror, interval: Duration, output: Output) -> Result<(), CliError> {
    let (mut problems, mut lines) = (Messages::default(), Messages::default());
    let mut last = (Instant::now(), 0);
    // An error of the first round is most likely one of the arguments.
    let mut round = Ok(mirror.sync().await?);
    loop {
        let report = round.unwrap_or_else(|error: klamm_mirror::Error| Report {
            problems: vec![error.to_string()],
            ..Report::default()
        });
        problems.show(report.problems.iter().cloned(), warn);
        if !report.topics.is_empty() {
            let bytes = report.copied_bytes.saturating_sub(last.1);
            let progress = text::progress(&report, bytes, last.0.elapsed());
            last = (Instant::now(), report.copied_bytes);
            match output.output {
                Format::Table => lines.show(text::notes(&report).chain([progress]), inform),
                Format::Json => print_with(|out| out.json(&report))?,
            }
        }
        if report.is_cut_over() {
            inform("All topics are cut over.");
            return Ok(());
        }
        tokio::time::sleep(interval).await;
        round = mirror.sync().await;
    }
}

async fn verify(clusters: Clusters, depth: Depth, output: Output) -> Result<(), CliError> {
    let (mut report, differences) = clusters.connect().await?.verify(depth).await?;
    let new = report
        .topics
        .iter()
        .filter(|it| it.state == TopicState::New);
    let new = Vec::from_iter(new.map(|it| format!("topic {}: isn't mirrored yet", it.name)));
    report.problems.extend(new);
    let (problems, lag) = (&report.problems, report.lag);
    let value = json!({ "differences": differences, "problems": problems, "lag": lag });
    output.print(&value, || {
        match differences.is_empty() && problems.is_empty() {
            true => text::verified(&report),
            false => Text::from_iter(differences.iter().chain(problems).cloned()),
        }
    })?;
    match (differences.len(), problems.len()) {
        (0, 0) => Ok(()),
        (0, _) => Err(CliError::failed("not everything could be compared")),
        (count, _) => Err(CliError::Negative(format!(
            "source and target differ in {}",
            counted(count as u64, "partition")
        ))),
    }
}

async fn cut_over(args: CutoverArgs) -> Result<(), CliError> {
    let settings = CutoverSettings {
        quiet: args.quiet,
        wait: args.wait,
        depth: args.depth.into(),
        kept_groups: select(&args.keep_offsets, &[])?,
    };
    let mut cutover = Cutover::new(args.clusters.connect().await?, settings);
    let mut shown = Messages::default();
    let mut progress = |verdict: &Verdict| {
        let waits = verdict
            .blockers
            .iter()
            .map(|it| format!("waiting: {}", it.message));
        shown.show(waits, inform);
    };
    let mut verdict = cutover.wait(&mut progress).await?;
    let is_safe = verdict.blockers.is_empty();
    if is_safe && !args.check {
        cutover.finish(&mut verdict).await?;
    }
    args.output.print(&verdict, || text::verdict(&verdict))?;
    match is_safe {
        true => Ok(()),
        false => Err(CliError::Negative("it isn't safe to switch".into())),
    }
}
