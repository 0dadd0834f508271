//! Finds and counts a share group's dead letters. Groups may share a topic for them, so only a header tells whose each is.
//!
//! A redrive commits the offset below which no letter is left. If it leaves a letter and continues, it lists the later letters
//! that it has redriven in *receipts*, which it appends to the same partition.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use tokio::task::yield_now;
use tokio::time::{sleep, timeout};

use klamm_client::{Admin, ClientError, ConfigScope};
use klamm_model::queue::{DEAD_LETTER_HEADER_PREFIX, DEAD_LETTER_TOPIC_CONFIG};
use klamm_model::{Isolation, Offset};
use klamm_protocol::list_offsets::{EARLIEST_TIMESTAMP, LATEST_TIMESTAMP};
use klamm_record::{BatchRecords, RecordView};

/// Marks a receipt, and has the group's id. The record's value has offsets, separated by commas.
pub const RECEIPT_HEADER: &str = "__dlq.redriven.group";
const READ_BYTES: usize = 1 << 20;
/// The topic may be of any size.
const COUNT_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of offsets that a count reads first.
const FIRST_WINDOW: i64 = 16;
const TRANSACTION_POLL: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Default)]
pub struct Count {
    pub found: u64,
    /// Whether there may be more, since the time didn't suffice to read all.
    pub is_partial: bool,
}

/// The part of a group's dead-letter topic that may have letters which aren't redriven.
pub struct DeadLetters {
    admin: Admin,
    group: String,
    pub topic: String,
    pub partitions: Vec<(i32, Range<Offset>)>,
}

/// Consecutive records of a dead-letter topic.
pub struct Page {
    batches: Vec<BatchRecords>,
    pub offsets: Range<Offset>,
}

impl DeadLetters {
    /// `None` if the group has no such topic configured.
    pub async fn of(admin: &Admin, group: &str) -> Result<Option<DeadLetters>, ClientError> {
        let Some(topic) = topic_of(admin, group).await? else {
            return Ok(None);
        };
        let (done, mut partitions) = (
            admin.group_offsets(&redrive_group(group)).await?,
            Vec::new(),
        );
        // Receipts may lie behind another group's open transaction.
        let uncommitted = admin.clone().with_isolation(Isolation::ReadUncommitted);
        let ends = match admin.describe_topic(&topic).await {
            Err(error) if error.is_unknown_topic() => Vec::new(),
            _ => uncommitted.list_offsets(&topic, LATEST_TIMESTAMP).await?,
        };
        for (partition, end) in ends {
            let first = admin
                .list_offset(&topic, partition, EARLIEST_TIMESTAMP)
                .await?;
            let next = done
                .get(&(topic.clone(), partition))
                .map_or(first, |done| first.max(*done));
            partitions.push((partition, next.min(end)..end));
        }
        let admin = uncommitted.with_isolation(Isolation::ReadCommitted);
        Ok(Some(DeadLetters {
            admin,
            group: group.into(),
            topic,
            partitions,
        }))
    }

    /// Counts the group's own.
    pub async fn count(&self) -> Result<Count, ClientError> {
        let mut found = 0;
        let read = timeout(COUNT_TIMEOUT, self.count_into(&mut found)).await;
        let is_partial = read.ok().transpose()?.is_none();
        Ok(Count { found, is_partial })
    }

    /// Goes backwards, so that it knows the receipt of each letter that it counts, also when the time is up.
    async fn count_into(&self, found: &mut u64) -> Result<(), ClientError> {
        for (partition, mut unread) in self.partitions.iter().cloned() {
            let (mut window, mut redriven) = (FIRST_WINDOW, BTreeSet::new());
            while !unread.is_empty() {
                let start = unread.start.max(unread.end + -window);
                let letters = self
                    .survey(partition, start..unread.end, &mut redriven)
                    .await?;
                *found += letters
                    .iter()
                    .filter(|offset| !redriven.contains(offset))
                    .count() as u64;
                (unread.end, window) = (start, 2 * window);
            }
        }
        Ok(())
    }

    /// Returns the offsets of the group's letters in this range, and adds those in its receipts to `redriven`.
    pub async fn survey(
        &self,
        partition: i32,
        mut offsets: Range<Offset>,
        redriven: &mut BTreeSet<Offset>,
    ) -> Result<Vec<Offset>, ClientError> {
        let mut letters = Vec::new();
        while !offsets.is_empty() {
            let page = self.read(partition, offsets.clone()).await?;
            for record in page.records() {
                letters.extend(self.is_letter(&record).then_some(record.offset));
                if self.is_receipt(&record) {
                    let listed = String::from_utf8_lossy(record.value.unwrap_or_default());
                    redriven.extend(
                        listed
                            .split(',')
                            .filter_map(|offset| offset.parse().ok())
                            .map(Offset),
                    );
                }
            }
            offsets.start = page.offsets.end;
        }
        Ok(letters)
    }

    /// Whether this is one of the group's letters.
    pub fn is_letter(&self, record: &RecordView<'_>) -> bool {
        origin(record, "group") == Some(&self.group)
    }

    /// A letter has the headers of its record, which can be anything.
    fn is_receipt(&self, record: &RecordView<'_>) -> bool {
        origin(record, "group").is_none()
            && header(record, |name| name == RECEIPT_HEADER) == Some(&self.group)
    }

    /// Reads the first of these offsets. The page is empty while a transaction is open there.
    pub async fn read(&self, partition: i32, offsets: Range<Offset>) -> Result<Page, ClientError> {
        let excerpt = self
            .admin
            .excerpt(
                &(self.topic.as_str().into(), partition),
                offsets.start,
                READ_BYTES,
            )
            .await?;
        if excerpt.next == offsets.start {
            sleep(TRANSACTION_POLL).await;
        }
        let (mut page, mut bytes) = (
            Page {
                batches: Vec::new(),
                offsets: offsets.start..excerpt.next.min(offsets.end),
            },
            0,
        );
        for batch in &excerpt.batches {
            if batch.header().base_offset >= offsets.end || bytes > READ_BYTES {
                page.offsets.end = page.offsets.end.min(batch.header().base_offset);
                break;
            }
            let records = excerpt.records(batch)?;
            for record in &records {
                let record = record.map_err(|error| excerpt.corrupt(batch.header(), error))?;
                bytes += record.value.map_or(0, <[u8]>::len);
            }
            page.batches.push(records);
            // Decompressing may take long, and only here can a timeout end it.
            yield_now().await;
        }
        Ok(page)
    }
}

impl Page {
    pub fn records(&self) -> impl Iterator<Item = RecordView<'_>> {
        self.batches
            .iter()
            .flatten()
            .flatten()
            .filter(|record| self.offsets.contains(&record.offset))
    }
}

/// The name of the group's dead-letter topic, which may not exist yet.
async fn topic_of(admin: &Admin, group: &str) -> Result<Option<String>, ClientError> {
    let configs = admin
        .describe_configs_of(&ConfigScope::Group(group.into()))
        .await?;
    let config = configs
        .into_iter()
        .find(|config| config.name == DEAD_LETTER_TOPIC_CONFIG);
    Ok(config
        .and_then(|config| config.value)
        .filter(|topic| !topic.is_empty()))
}

/// The consumer group that remembers which of a share group's dead letters are redriven. Redrives also use it as their
/// transactional id.
pub fn redrive_group(group: &str) -> String {
    format!("{group}.redrive")
}

/// One of the headers that say where a dead letter comes from, such as `group` or `topic`.
pub fn origin<'a>(letter: &RecordView<'a>, field: &str) -> Option<&'a str> {
    header(letter, |name| {
        name.strip_prefix(DEAD_LETTER_HEADER_PREFIX) == Some(field)
    })
}

fn header<'a>(record: &RecordView<'a>, is_wanted: impl Fn(&str) -> bool) -> Option<&'a str> {
    let wanted = record.headers.iter().filter(|header| is_wanted(header.key));
    str::from_utf8(wanted.last()?.value?).ok()
}
