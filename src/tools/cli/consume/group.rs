//! `klamm consume --group`: reads as a member of a consumer group, and commits what it has written.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::{Pin, pin};
use std::time::Duration;

use super::Args;
use super::printer::Printer;
use crate::error::CliError;
use crate::output::Stdout;
use crate::signals::stop_signal;
use crate::suggest;
use klamm_client::{
    Assignor, Commits, Consumer, ConsumerConfig, GroupConfig, OffsetReset, StartAt, TopicPartition,
};
use klamm_model::Offset;

/// After a kill, the records written since the last commit are written again.
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);

pub async fn consume(args: &Args, group: &str, out: &mut Stdout) -> Result<(), CliError> {
    let offset_reset = offset_reset(args.from)?;
    let mut stop = pin!(stop_signal());
    let mut consumer = tokio::select! {
        stopped = &mut stop => return stopped.and(Err(CliError::Interrupted)),
        joined = join(args, group, offset_reset) => joined?,
    };
    match read(args, &mut consumer, stop, out).await {
        // The signal interrupts only a poll, so all polled records are written and can be committed.
        Ok(()) => Ok(consumer.close().await?),
        Err(error) => {
            consumer.leave().await;
            Err(error)
        }
    }
}

fn offset_reset(from: StartAt) -> Result<OffsetReset, CliError> {
    match from {
        StartAt::Beginning => Ok(OffsetReset::Earliest),
        StartAt::End => Ok(OffsetReset::Latest),
        StartAt::Offset(_) | StartAt::Time(_) => Err(CliError::Usage(
            "a group starts at its committed offsets, so with --group only --from beginning and \
             --from end are allowed; change committed offsets with `klamm group reset`"
                .to_owned(),
        )),
    }
}

async fn join(args: &Args, group: &str, offset_reset: OffsetReset) -> Result<Consumer, CliError> {
    let client = args.bootstrap.connect().await?;
    let admin = client.admin();
    for topic in &args.topics {
        // A subscription would wait for a missing topic; a wrong name should fail at once.
        suggest::topic(&admin, admin.describe_topic(topic)).await?;
    }
    let config = ConsumerConfig {
        offset_reset,
        ..ConsumerConfig::default()
    };
    let mut consumer = client.consumer_with_isolation(config, args.isolation.into());
    let config = GroupConfig {
        // All of them, to be compatible with the group's present members, eager ones too.
        assignors: Assignor::ALL.to_vec(),
        commits: Commits::Automatic(COMMIT_INTERVAL),
        ..GroupConfig::from(group)
    };
    consumer.subscribe(args.topics.iter().map(String::as_str), config)?;
    Ok(consumer)
}

async fn read(
    args: &Args,
    consumer: &mut Consumer,
    mut stop: Pin<&mut impl Future<Output = Result<(), CliError>>>,
    out: &mut Stdout,
) -> Result<(), CliError> {
    let mut printer = Printer::new(args, out)?;
    // The first record of each partition that --max leaves unwritten.
    let mut unwritten: BTreeMap<TopicPartition, Offset> = BTreeMap::new();
    while !printer.is_done() {
        let polled = tokio::select! {
            // In this order, so that a stream of records can't delay the signal.
            biased;
            stopped = &mut stop => return stopped,
            polled = args.poll(consumer) => polled?,
        };
        let Some(batches) = polled else {
            continue;
        };
        for batch in &batches {
            let (topic, partition) = (batch.topic(), batch.partition());
            for record in batch.records() {
                if printer.is_done() {
                    let key = (topic.clone(), partition);
                    unwritten.entry(key).or_insert(record.offset);
                    break;
                }
                printer.print(topic, partition, record).await?;
            }
        }
        printer.flush()?;
    }
    for ((topic, partition), offset) in unwritten {
        let to = StartAt::Offset(offset);
        consumer.seek(&topic, partition, to).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_resets_only_to_beginning_or_end() {
        assert_eq!(offset_reset(StartAt::End).unwrap(), OffsetReset::Latest);
        let beginning = offset_reset(StartAt::Beginning).unwrap();
        assert_eq!(beginning, OffsetReset::Earliest);
        assert!(offset_reset(StartAt::Offset(Offset(7))).is_err());
    }
}
