//! Chooses what a redrive does with each dead letter.

use std::collections::{BTreeMap, BTreeSet};

use super::Args;
use crate::error::CliError;
use crate::output::warn;
use klamm_client::{Admin, ConfigScope};
use klamm_inspect::dead_letters::{DeadLetters, origin};
use klamm_inspect::records::{Decoding, Filter};
use klamm_record::RecordView;

const COMPACTED: &str = "its topic is compacted, so it would replace any newer value of its key; --overwrite allows that";
const MAYBE_COMPACTED: &str = "it takes DescribeConfigs on its topic to see that the topic isn't compacted; or use --overwrite";

pub struct Chooser {
    /// Anybody who may write dead letters can name a topic in them, so only the group's own partitions are believed.
    sources: BTreeSet<(String, i32)>,
    /// The topics where a job could replace a newer value of its key, with the explanation.
    endangered: BTreeMap<String, &'static str>,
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
        let sources = queue.partitions.into_iter();
        let sources = BTreeSet::from_iter(sources.map(|source| (source.topic, source.partition)));
        let mut endangered = BTreeMap::new();
        if !args.overwrite {
            for topic in BTreeSet::from_iter(sources.iter().map(|(topic, _)| topic)) {
                let danger = danger_of_compaction(admin, topic).await?;
                endangered.extend(danger.map(|danger| (topic.clone(), danger)));
            }
        }
        Ok(Chooser {
            sources,
            endangered,
            skips_unknown: args.skip_unknown,
            filter,
            decoding,
        })
    }

    /// Fails if a filter has nothing to compare in any letter. With `!=`, a mistyped field would choose all letters.
    pub async fn try_filters(&mut self, dead: &DeadLetters) -> Result<(), CliError> {
        let mut miss = None;
        for (partition, mut offsets) in dead.partitions.iter().cloned() {
            while !offsets.is_empty() && !self.filter.0.is_empty() {
                let page = dead.read(partition, offsets.clone()).await?;
                for letter in page.records().filter(|record| dead.is_letter(record)) {
                    self.passes_filter(letter).await?;
                }
                miss = self.filter.misses().next();
                offsets.start = page.offsets.end;
            }
        }
        miss.map_or(Ok(()), |miss| {
            Err(CliError::failed(format!("nothing is redriven: {miss}")))
        })
    }

    async fn passes_filter(&mut self, letter: RecordView<'_>) -> Result<bool, CliError> {
        let (topic, partition) = source(&letter);
        let record = self.decoding.decode(topic, partition, letter).await;
        if self.decoding.lacks_schemas() {
            return Err(CliError::failed(
                "the filters need the records' schemas; add --raw to filter their bytes instead",
            ));
        }
        Ok(self.filter.matches(&record))
    }

    pub async fn choose<'a>(&mut self, letter: RecordView<'a>) -> Result<Choice<'a>, CliError> {
        let (topic, partition) = source(&letter);
        let obstacle = if !self.passes_filter(letter).await? {
            return Ok(Choice::Leave);
        } else if origin(&letter, "record.omitted").is_some() {
            "it lacks its record; --skip-unknown gives it up"
        } else if !self.sources.contains(&(topic.into(), partition)) {
            "the group doesn't read that partition. If the topic was deleted, create it and start a worker; or use --skip-unknown"
        } else if let Some(danger) = self.endangered.get(topic) {
            return Ok(Choice::Refuse(danger));
        } else {
            return Ok(Choice::Return(topic, partition));
        };
        if self.skips_unknown {
            warn(&format!("giving up {}", name(&letter)));
            return Ok(Choice::GiveUp);
        }
        Ok(Choice::Refuse(obstacle))
    }
}

async fn danger_of_compaction(
    admin: &Admin,
    topic: &str,
) -> Result<Option<&'static str>, CliError> {
    let configs = match admin
        .describe_configs_of(&ConfigScope::Topic(topic.into()))
        .await
    {
        Err(error) if error.code().is_some_and(|code| code.is_denial()) => {
            return Ok(Some(MAYBE_COMPACTED));
        }
        Err(error) if error.is_unknown_topic() => return Ok(None),
        configs => configs?,
    };
    let policy = configs
        .into_iter()
        .find(|config| config.name == "cleanup.policy");
    let compacts = policy
        .and_then(|config| config.value)
        .is_some_and(|policy| policy.contains("compact"));
    Ok(compacts.then_some(COMPACTED))
}

/// The topic and the partition that the letter names.
fn source<'a>(letter: &RecordView<'a>) -> (&'a str, i32) {
    let partition = origin(letter, "partition").and_then(|number| number.parse().ok());
    (
        origin(letter, "topic").unwrap_or_default(),
        partition.unwrap_or(-1),
    )
}

/// How messages call the letter.
pub fn name(letter: &RecordView<'_>) -> String {
    let [topic, partition, offset] = ["topic", "partition", "offset"]
        .map(|field| origin(letter, field).unwrap_or("?").escape_debug());
    format!("the dead letter of offset {offset} of {topic}-{partition}")
}
