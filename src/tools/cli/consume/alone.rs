//! `klamm consume` without a group: reads the partitions that the arguments name.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

use klamm_client::{Admin, ClientError, Consumer, ConsumerConfig, StartAt};
use klamm_command::ends::Offsets;
use klamm_inspect::records::{Order, check_not_timestamp, readable_ranges};
use klamm_model::{Offset, TopicId};

use super::printer::Printer;
use super::{Args, ends};
use crate::error::CliError;
use crate::output::{Stdout, warn};

/// With --follow, how often the command looks for new partitions and deleted topics.
const TOPICS_CHECK_INTERVAL: Duration = Duration::from_secs(2);

struct Topic {
    /// `None` while it is deleted.
    id: Option<TopicId>,
    /// The partitions that are read, and where they ended when the command started.
    ends: Offsets,
    /// With --follow a partition may not have reached the offset of --from yet. Records below it are skipped.
    first: Offset,
}

struct Reading<'a> {
    args: &'a Args,
    admin: Admin,
    consumer: Consumer,
    topics: BTreeMap<&'a str, Topic>,
}

pub async fn consume(args: &Args, out: &mut Stdout) -> Result<(), CliError> {
    let client = args.bootstrap.connect().await?;
    let mut reading = Reading {
        args,
        admin: client.admin(),
        consumer: client.consumer_with_isolation(ConsumerConfig::default(), args.isolation.into()),
        topics: BTreeMap::new(),
    };
    for name in &args.topics {
        let topic = Topic {
            ends: ends::find(args, name, &reading.admin).await?,
            id: Some(client.topic(name).await?.id),
            first: match args.from {
                StartAt::Offset(first) => first,
                _ => Offset::ZERO,
            },
        };
        reading.topics.insert(name, topic);
    }
    reading.warn_of_timestamps();
    let mut printer = Printer::new(args, out)?;
    if let Some(count) = args.last {
        reading.print_last(count, &mut printer).await?;
    }
    reading.assign().await?;
    reading.print_rest(&mut printer).await
}

impl Reading<'_> {
    fn warn_of_timestamps(&self) {
        for position in [Some(self.args.from), self.args.until] {
            if let Some(StartAt::Offset(offset)) = position {
                let ends = self.topics.values().flat_map(|it| it.ends.values());
                check_not_timestamp(offset, ends.copied()).unwrap_or_else(|reason| warn(&reason));
            }
        }
    }

    async fn print_last(&self, count: usize, printer: &mut Printer<'_>) -> Result<(), CliError> {
        let admin = self
            .admin
            .clone()
            .with_isolation(self.args.isolation.into());
        let partitions = self.topics.iter().flat_map(|(name, topic)| {
            topic
                .ends
                .keys()
                .map(|partition| ((*name).into(), *partition))
        });
        let (mut ranges, mut unavailable) = readable_ranges(&admin, partitions).await;
        if let Some((_, error)) = unavailable.pop_first() {
            return Err(error.into());
        }
        for ((topic, partition), range) in &mut ranges {
            range.end = self.topics[&**topic].ends[partition].max(range.start);
        }
        let newest_first = printer
            .search(&admin, ranges, Order::NewestFirst, count)
            .await?;
        newest_first
            .iter()
            .rev()
            .try_for_each(|line| printer.write(line))?;
        printer.flush()
    }

    async fn assign(&mut self) -> Result<(), CliError> {
        for (name, topic) in &self.topics {
            let starts = topic
                .ends
                .iter()
                .map(|(partition, end)| match self.args.from {
                    _ if self.args.last.is_some() => (*partition, StartAt::Offset(*end)),
                    StartAt::Offset(from) => (*partition, StartAt::Offset(from.min(*end))),
                    start => (*partition, start),
                });
            self.consumer.assign_partitions(name, starts).await?;
        }
        Ok(())
    }

    async fn print_rest(&mut self, printer: &mut Printer<'_>) -> Result<(), CliError> {
        let mut checked = Instant::now();
        while !printer.is_done() && (self.args.follow || self.drop_finished()) {
            if self.args.follow && checked.elapsed() >= TOPICS_CHECK_INTERVAL {
                self.check_topics().await;
                checked = Instant::now();
            }
            let polled = match self.args.poll(&mut self.consumer).await {
                Err(CliError::Client(ClientError::OffsetOutOfRange { topic, .. }))
                    if self.args.follow && self.was_replaced(&topic).await =>
                {
                    continue;
                }
                Err(CliError::Client(error @ ClientError::OffsetOutOfRange { .. })) => {
                    let remedy = "--from beginning starts at the oldest record that is left";
                    return Err(CliError::failed(format!("{error}; {remedy}")));
                }
                polled => polled?.unwrap_or_default(),
            };
            for batch in &polled {
                let (topic, partition) = (batch.topic(), batch.partition());
                let wanted = self.wanted_offsets(topic, partition);
                for record in batch.records().filter(|it| wanted.contains(&it.offset)) {
                    printer.print(topic, partition, record).await?;
                }
            }
            if self.args.follow {
                printer.flush()?;
            }
        }
        Ok(())
    }

    fn wanted_offsets(&self, topic: &str, partition: i32) -> Range<Offset> {
        let topic = &self.topics[topic];
        match self.args.follow {
            true => topic.first..Offset(i64::MAX),
            false => topic.first..topic.ends.get(&partition).copied().unwrap_or_default(),
        }
    }

    /// Stops reading the partitions that have reached their ends. Returns whether any are left.
    fn drop_finished(&mut self) -> bool {
        for (name, topic) in &mut self.topics {
            topic.ends.retain(|partition, end| {
                let position = self.consumer.position(name, *partition);
                let is_finished = position.is_some_and(|position| position >= *end);
                if is_finished {
                    self.consumer.unassign(name, *partition);
                }
                !is_finished
            });
        }
        self.topics.values().any(|topic| !topic.ends.is_empty())
    }

    /// The consumer reports a topic that was created again as an offset that is out of range.
    async fn was_replaced(&mut self, topic: &str) -> bool {
        let before = self.topics[topic].id;
        self.check_topics().await;
        self.topics[topic].id != before
    }

    /// Adds new partitions, and starts over in a topic that was created again.
    async fn check_topics(&mut self) {
        for (name, topic) in &mut self.topics {
            let (id, count) = match self.admin.describe_topic(name).await {
                Ok(described) => (Some(described.id), described.partitions.len() as i32),
                Err(error) if error.is_unknown_topic() => (None, 0),
                // The next poll says what is wrong.
                Err(_) => continue,
            };
            if id != topic.id {
                warn(&match id {
                    Some(_) => {
                        format!("topic {name} was created again; reading it from the beginning")
                    }
                    None => format!("topic {name} was deleted; waiting for it to be created again"),
                });
                (topic.id, topic.first) = (id, Offset::ZERO);
                for partition in std::mem::take(&mut topic.ends).into_keys() {
                    self.consumer.unassign(name, partition);
                }
            }
            let only = &self.args.partitions;
            let is_new =
                |it: &i32| !topic.ends.contains_key(it) && (only.is_empty() || only.contains(it));
            let new = Vec::from_iter((0..count).filter(is_new));
            let starts = new.iter().map(|partition| (*partition, StartAt::Beginning));
            // After an error, as while a new partition has no leader, the next check tries again.
            if !new.is_empty() && self.consumer.assign_partitions(name, starts).await.is_ok() {
                topic
                    .ends
                    .extend(new.iter().map(|partition| (*partition, Offset::ZERO)));
            }
        }
    }
}
