//! Finds and counts a share group's dead letters. Groups may share a topic for them, so only a header tells whose each is.

use std::ops::Range;
use std::time::Duration;

use tokio::task::yield_now;
use tokio::time::timeout;

use klamm_client::{Admin, ClientError, ConfigScope};
use klamm_model::Offset;
use klamm_model::queue::{DEAD_LETTER_HEADER_PREFIX, DEAD_LETTER_TOPIC_CONFIG};
use klamm_protocol::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP};
use klamm_record::RecordView;

pub const READ_BYTES: usize = 1 << 20;
/// The topic may be of any size.
const COUNT_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Default)]
pub struct Count {
    pub found: u64,
    /// Whether there may be more, since the time didn't suffice to read all.
    pub is_partial: bool,
}

/// The part of a group's dead-letter topic that it hasn't redriven yet.
pub struct DeadLetters {
    group: String,
    pub topic: String,
    pub partitions: Vec<(i32, Range<Offset>)>,
}

impl DeadLetters {
    /// `None` if the group has no such topic configured.
    pub async fn of(admin: &Admin, group: &str) -> Result<Option<DeadLetters>, ClientError> {
        let Some(topic) = topic_of(admin, group).await? else {
            return Ok(None);
        };
        let ends = match admin.describe_topic(&topic).await {
            Err(error) if error.is_unknown_topic() => Vec::new(),
            _ => admin.list_offsets(&topic, LATEST_TIMESTAMP).await?,
        };
        let (done, mut partitions) = (
            admin.group_offsets(&redrive_group(group)).await?,
            Vec::new(),
        );
        for (partition, end) in ends {
            let first = admin
                .list_offset(&topic, partition, EARLIEST_TIMESTAMP)
                .await?;
            let next = done
                .get(&(topic.clone(), partition))
                .map_or(first, |it| first.max(*it));
            partitions.push((partition, next.min(end)..end));
        }
        Ok(Some(DeadLetters {
            group: group.into(),
            topic,
            partitions,
        }))
    }

    /// Counts the group's own.
    pub async fn count(&self, admin: &Admin) -> Result<Count, ClientError> {
        let mut found = 0;
        let read = timeout(COUNT_TIMEOUT, self.count_into(admin, &mut found)).await;
        let is_partial = read.ok().transpose()?.is_none();
        Ok(Count { found, is_partial })
    }

    async fn count_into(&self, admin: &Admin, found: &mut u64) -> Result<(), ClientError> {
        for (number, mut offsets) in self.partitions.iter().cloned() {
            let partition = (self.topic.as_str().into(), number);
            while !offsets.is_empty() {
                let excerpt = admin.excerpt(&partition, offsets.start, READ_BYTES).await?;
                for batch in &excerpt.batches {
                    for letter in &excerpt.records(batch)? {
                        let letter = letter.map_err(|it| excerpt.corrupt(batch.header(), it))?;
                        let is_own = origin(&letter, "group") == Some(&self.group);
                        *found += u64::from(is_own && offsets.contains(&letter.offset));
                    }
                    // Decompressing may take long, and only here can the timeout end it.
                    yield_now().await;
                }
                offsets.start = excerpt.next;
            }
        }
        Ok(())
    }
}

/// The name of the group's dead-letter topic, which may not exist yet.
pub async fn topic_of(admin: &Admin, group: &str) -> Result<Option<String>, ClientError> {
    let configs = admin
        .describe_configs_of(&ConfigScope::Group(group.into()))
        .await?;
    let config = configs
        .into_iter()
        .find(|it| it.name == DEAD_LETTER_TOPIC_CONFIG);
    Ok(config.and_then(|it| it.value).filter(|it| !it.is_empty()))
}

/// The consumer group that remembers which of a share group's dead letters are redriven.
pub fn redrive_group(group: &str) -> String {
    format!("{group}.redrive")
}

/// One of the headers that say where a dead letter comes from, such as `group` or `topic`.
pub fn origin<'a>(letter: &RecordView<'a>, name: &str) -> Option<&'a str> {
    let headers = letter.headers.iter();
    let named = headers.filter(|it| it.key.strip_prefix(DEAD_LETTER_HEADER_PREFIX) == Some(name));
    str::from_utf8(named.last()?.value?).ok()
}
