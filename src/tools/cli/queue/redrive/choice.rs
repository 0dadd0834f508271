//! Chooses what a redrive does with each dead letter.

use std::collections::BTreeSet;

use super::Args;
use crate::error::CliError;
use crate::output::warn;
use klamm_client::Admin;
use klamm_inspect::dead_letters::origin;
use klamm_inspect::records::{Decoding, Filter};
use klamm_record::RecordView;

pub struct Chooser {
    /// Anybody who may write dead letters can name a topic in them, so only the group's own partitions are believed.
    sources: BTreeSet<(String, i32)>,
    skips_unknown: bool,
    filter: Filter,
    decoding: Decoding,
}

pub enum Choice<'a> {
    /// To this topic and partition.
    Return(&'a str, i32),
    /// It doesn't pass the filter.
    Leave,
    /// It can't return, for this reason.
    Refuse(&'static str),
    GiveUp,
}

impl Chooser {
    pub async fn new(args: &Args, admin: &Admin) -> Result<Chooser, CliError> {
        let Some(queue) = admin.describe_queue(&args.group).await? else {
            return Err(CliError::failed(format!(
                "there is no share group {}",
                args.group
            )));
        };
        let filter = Filter(args.filters.clone());
        filter.doubts().for_each(|doubt| warn(&doubt));
        let mut decoding = Decoding::default();
        if !args.filters.is_empty() && !args.raw {
            let registry = args.registry.client(args.bootstrap.profile()?)?;
            decoding = Decoding::new(registry.clone(), args.avro_json.into(), |notice| {
                warn(&notice.to_string())
            })
            .interpreting(registry);
        }
        let sources = queue
            .partitions
            .into_iter()
            .map(|source| (source.topic, source.partition))
            .collect();
        Ok(Chooser {
            sources,
            skips_unknown: args.skip_unknown,
            filter,
            decoding,
        })
    }

    pub async fn choose<'a>(&mut self, letter: RecordView<'a>) -> Result<Choice<'a>, CliError> {
        let topic = origin(&letter, "topic").unwrap_or_default();
        let partition = origin(&letter, "partition")
            .and_then(|number| number.parse().ok())
            .unwrap_or(-1);
        let record = self.decoding.decode(topic, partition, letter).await;
        if self.decoding.lacks_schemas() {
            return Err(CliError::failed(
                "the filters need the records' schemas; add --raw to filter their bytes instead",
            ));
        }
        let obstacle = if !self.filter.matches(&record) {
            return Ok(Choice::Leave);
        } else if origin(&letter, "record.omitted").is_some() {
            "it lacks its record; --skip-unknown gives it up"
        } else if !self.sources.contains(&(topic.into(), partition)) {
            "the group doesn't read that partition. If the topic was deleted, create it and start a worker; or use --skip-unknown"
        } else {
            return Ok(Choice::Return(topic, partition));
        };
        if self.skips_unknown {
            warn(&format!("giving up {}", name(&letter)));
            return Ok(Choice::GiveUp);
        }
        Ok(Choice::Refuse(obstacle))
    }

    /// A mistyped field would look as if there were no such letters.
    pub fn report_misses(&self) {
        self.filter.misses().for_each(|miss| warn(&miss));
    }
}

/// How messages call the letter.
pub fn name(letter: &RecordView<'_>) -> String {
    let [topic, partition, offset] = ["topic", "partition", "offset"]
        .map(|field| origin(letter, field).unwrap_or("?").escape_debug());
    format!("the dead letter of offset {offset} of {topic}-{partition}")
}
