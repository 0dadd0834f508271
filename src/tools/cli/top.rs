//! `klamm top`: a live view of throughput, lag and the busiest actors.

use std::cmp::Reverse;
use std::time::Duration;

use tokio::time::{MissedTickBehavior, interval};

use klamm_client::Admin;
use klamm_inspect::brokers::{self, Missing};
use klamm_inspect::groups::{self, Group};
use klamm_inspect::usage::{Rates, Usage};
use klamm_model::{BrokerId, plural};
use klamm_protocol::describe_cluster;
use klamm_protocol::inspect_actors::{self, InspectedActor};

use crate::choices::duration;
use crate::connection::Bootstrap;
use crate::consume::until_ctrl_c;
use crate::error::CliError;
use crate::keyboard::quit_key;
use crate::output::{Stdout, Table, Text, or_dash, size, thousands};

/// The rows of each table in a file or a pipe.
const ROWS_WITHOUT_TERMINAL: usize = 10;
/// The groups to ask for, and the actors of each kind.
const ROWS_MAX: u8 = 100;
/// Names are cut so that the numbers beside them stay on the screen, but not below this length.
const NAME_CHARS_MIN: usize = 12;

/// Show the cluster's throughput, the lag of its groups and its busiest actors, until q or Ctrl-C
///
/// Traffic is the mean of the last five seconds. The tables have as many rows as the terminal has room for.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Time between two refreshes
    #[arg(short, long, default_value = "1s", value_name = "DURATION", value_parser = duration)]
    interval: Duration,
    /// Print the view once
    #[arg(long)]
    once: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

/// What is on the screen, the most notable first.
struct View {
    brokers: usize,
    missing: Missing,
    topics: Vec<(String, Rates)>,
    groups: Vec<Group>,
    actors: Vec<(BrokerId, String, InspectedActor)>,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    // In a pipe, the keys may be meant for a pager.
    let reads_keys = !args.once && Stdout::open()?.is_terminal();
    tokio::select! {
        shown = until_ctrl_c(!args.once, show(&args)) => shown,
        () = quit_key(), if reads_keys => Ok(()),
    }
}

async fn show(args: &Args) -> Result<(), CliError> {
    let (admin, mut out) = (args.bootstrap.admin().await?, Stdout::open()?);
    let has_actors = args.bootstrap.may_describe_cluster(&admin).await;
    let mut ticks = interval(args.interval.max(Duration::from_millis(100)));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let screen = out.screen_size().filter(|_| !args.once);
        let text = match admin.describe_cluster().await {
            Ok(cluster) => View::of(&admin, &cluster, has_actors).await.text(screen),
            Err(error) if args.once || !error.is_retriable() => return Err(error.into()),
            Err(error) => Text::from(format!("{error}; retrying")),
        };
        match screen {
            Some(_) => out.screen(&text)?,
            None => out.text(&text)?,
        }
        out.flush()?;
        if args.once {
            return Ok(());
        }
    }
}

async fn most_lagging(admin: &Admin, brokers: &[BrokerId]) -> (Vec<Group>, Missing) {
    let (mut groups, mut missing) = groups::list(admin, brokers).await;
    missing.extend(groups::estimate_lags(admin, &mut groups).await);
    groups::sort_by_lag(&mut groups);
    groups.truncate(ROWS_MAX.into());
    missing.extend(groups::add_lags(admin, &mut groups).await);
    groups::sort_by_lag(&mut groups);
    (groups, missing)
}

impl View {
    async fn of(admin: &Admin, cluster: &describe_cluster::Response, has_actors: bool) -> View {
        let (down, up): (Vec<_>, Vec<_>) = cluster.brokers.iter().partition(|it| it.is_fenced);
        let brokers = &Vec::from_iter(up.iter().map(|it| it.broker_id))[..];
        let down = down
            .iter()
            .map(|it| (it.broker_id, "it is down".to_owned()));
        let lags = most_lagging(admin, brokers);
        let request = inspect_actors::Request {
            name: String::new(),
            limit: ROWS_MAX.into(),
        };
        let inspected = if has_actors { brokers } else { &[] };
        let actors = brokers::ask(inspected, |broker| admin.inspect_actors(broker, &request));
        let (usage, (groups, missing), by_broker) =
            tokio::join!(Usage::of(admin, brokers, None), lags, actors);

        let mut topics =
            Vec::from_iter(usage.topics.into_iter().map(|(name, it)| (name, it.rates)));
        topics.sort_by(|a, b| (b.1.bytes().total_cmp(&a.1.bytes())).then_with(|| a.0.cmp(&b.0)));
        let mut actors = Vec::new();
        for (broker, kinds) in by_broker.given {
            for kind in kinds {
                actors.extend(
                    kind.actors
                        .into_iter()
                        .map(|it| (broker, kind.kind.clone(), it)),
                );
            }
        }
        actors.sort_by_key(|(.., it)| Reverse((it.mailbox_depth, it.rate as u64)));
        View {
            brokers: brokers.len(),
            missing: down.chain(missing).chain(usage.missing).collect(),
            topics,
            groups,
            actors,
        }
    }

    /// `screen` has the rows and columns of the terminal.
    fn text(&self, screen: Option<(usize, usize)>) -> Text {
        let mut text = self.heading(if screen.is_some() { " (q quits)" } else { "" });
        let wanted = [self.topics.len(), self.groups.len(), self.actors.len()];
        let [topics, groups, actors] = match screen {
            // Each table has an empty line and its headings, and the cursor has the last row.
            Some((rows, _)) => share(
                rows.saturating_sub(2 + self.missing.len() + 2 * wanted.len()),
                wanted,
            ),
            None => wanted.map(|it| it.min(ROWS_WITHOUT_TERMINAL)),
        };
        let room = |others: usize| screen.map_or(usize::MAX, |it| it.1.saturating_sub(others));
        text.push_paragraph(
            Table::new(&self.topics[..topics])
                .left("TOPIC", |it| cut(&it.0, room(42)))
                .right("RECORDS/S", |it| count(it.1.records_in))
                .right("IN", |it| bytes(it.1.bytes_in))
                .right("OUT", |it| bytes(it.1.bytes_out))
                .text_unless_empty(),
        );
        text.push_paragraph(
            Table::new(&self.groups[..groups])
                .left("GROUP", |it| cut(&it.listed.group_id, room(42)))
                .left("STATE", |it| &it.listed.group_state)
                .right("LAG", |it| or_dash(it.lag.map(thousands)))
                .text_unless_empty(),
        );
        text.push_paragraph(
            Table::new(&self.actors[..actors])
                .left("ACTOR", |it| cut(&it.2.name, room(60)))
                .left("KIND", |it| &it.1)
                .right("NODE", |it| it.0)
                .right("MAILBOX", |it| it.2.mailbox_depth)
                .right("MSGS/S", |it| count(it.2.rate))
                .right("RESTARTS", |it| it.2.restarts)
                .text_unless_empty(),
        );
        text
    }

    fn heading(&self, hint: &str) -> Text {
        let mut total = Rates::default();
        self.topics.iter().for_each(|(_, rates)| total += *rates);
        let mut text = Text::from(format!(
            "{}: {} records/s, {} in, {} out{hint}",
            plural(self.brokers, "broker"),
            count(total.records_in),
            bytes(total.bytes_in),
            bytes(total.bytes_out)
        ));
        for (broker, reason) in &self.missing {
            text.push(format!("broker {broker} is left out: {reason}"));
        }
        text
    }
}

/// Divides the rows evenly, except that no table gets more than it wants.
fn share(mut rows: usize, wanted: [usize; 3]) -> [usize; 3] {
    let mut given = [0; 3];
    while rows > 0 && given != wanted {
        for (given, wanted) in given.iter_mut().zip(wanted) {
            if rows > 0 && *given < wanted {
                (*given, rows) = (*given + 1, rows - 1);
            }
        }
    }
    given
}

fn cut(name: &str, chars_max: usize) -> String {
    let chars_max = chars_max.max(NAME_CHARS_MIN);
    let chars = Vec::from_iter(name.chars());
    if chars.len() <= chars_max {
        return name.to_owned();
    }
    // Names often differ only at their ends, as by a partition's number or a port.
    let kept = chars_max / 3;
    let (start, end) = (&chars[..chars_max - kept - 1], &chars[chars.len() - kept..]);
    start.iter().chain(&['…']).chain(end).collect()
}

fn count(per_second: f64) -> String {
    thousands(per_second.round() as u64)
}

fn bytes(per_second: f64) -> String {
    format!("{}/s", size(per_second.round() as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_name_keeps_both_its_ends() {
        assert_eq!(cut("__consumer_offsets-42", 12), "__consu…s-42");
        assert_eq!(cut("größenklasse", 12), "größenklasse");
    }

    #[test]
    fn a_short_table_leaves_its_rows_to_the_others() {
        assert_eq!(share(16, [100, 2, 100]), [7, 2, 7]);
        assert_eq!(share(16, [1, 0, 3]), [1, 0, 3]);
        assert_eq!(share(0, [1, 1, 1]), [0, 0, 0]);
    }
}
