//! Appends a backup's records to the leader's log, at their offsets.
//!
//! They are appended as copies, like those of a mirror: without producers, whose ids mean something else in another cluster.
//! Aborted records and markers become gaps, except for the markers of transactions that began in the log.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;

use super::Result;
use super::job::Job;
use crate::partition::{
    AppendItem, AppendKey, AppendResult, AppendTicket, RestoreMarker, Survey, SurveyLog,
};
use klamm_engine::group::restored_offset;
use klamm_engine::replica::Acks;
use klamm_engine::share::restored_share_state;
use klamm_engine::tier::{Manifest, Outcome};
use klamm_model::{
    CONNECT_TOPIC, Marker, OFFSETS_TOPIC, Offset, ProducerIdentity, SHARE_STATE_TOPIC, Uptime,
};
use klamm_record::{Batch, RecordError};
use klamm_remote::{Excerpt, RECORDS_BYTES_MAX};
use klamm_storage::log::ActiveProducer;

/// After this many, a partition lets the others have their turns.
const CHUNKS_PER_TURN: usize = 128;
const APPEND_TIMEOUT: Duration = Duration::from_secs(30);

impl Job<'_> {
    /// After an unclean election, a broken backup is given up, so that the partition is as available as it would be without one.
    pub async fn download(&self) -> Result<Outcome> {
        match self.append_backup().await {
            Err(error) if error.is_damage() && self.remote.is_copy() => {
                let discarded = self.discard().await?;
                let (name, end) = (self.replica.status().name(), self.local().end);
                log::error!(
                    "partition {name}: the records from offset {end} on are lost, since the leader lacks them and {error}"
                );
                Ok(discarded)
            }
            outcome => outcome,
        }
    }

    async fn append_backup(&self) -> Result<Outcome> {
        let epoch = self.epoch;
        let survey = self.replica.survey(SurveyLog {
            epoch,
            copy_lag: None,
        });
        let survey = survey.await?;
        let mut next = survey.log.end;
        let Some(backup) = self.committed().await? else {
            return Ok(Outcome::Finished);
        };
        self.report_divergence(&backup.manifest, &survey);
        let mut open = self.replica.producers().await?;
        open.retain(|it| it.open_from.is_some());
        for _ in 0..CHUNKS_PER_TURN {
            if !(backup.manifest.start..backup.manifest.end).contains(&next) {
                return Ok(Outcome::Finished);
            }
            let mut excerpt = backup.read_once(next).await?;
            let mut batches = excerpt.parse()?;
            let ending = first_ending(&batches, &open);
            if let Some((offset, _)) = ending {
                batches.retain(|it| it.header().base_offset < offset);
                excerpt.offsets.end = offset;
            }
            let mut copies = committed_copies(batches, &excerpt);
            if !backup.manifest.origins.is_empty() {
                copies = copies.and_then(|it| self.adapted(it));
            }
            self.append(copies.map_err(|error| excerpt.damaged(error))?)
                .await?;
            if let Some((offset, marker)) = ending {
                self.replica
                    .restore_marker(RestoreMarker {
                        epoch,
                        offset,
                        marker,
                    })
                    .await?;
                break;
            }
            next = excerpt.offsets.end;
        }
        Ok(Outcome::Unfinished)
    }

    /// An unclean leader may end with records that were never committed. Its followers may have them by now, so they stay.
    fn report_divergence(&self, backup: &Manifest, survey: &Survey) {
        let common = survey.last_epoch.and_then(|it| backup.end_of_epoch(it));
        if let Some((_, first)) = common.filter(|(_, end)| *end < survey.log.end) {
            let (name, last) = (self.replica.status().name(), survey.log.end + -1);
            log::error!(
                "partition {name}: the unclean election has replaced at least the records at offsets {first} to {last} with the new leader's"
            );
        }
    }

    /// Changes the records of the internal topics whose state doesn't hold in a restored cluster.
    fn adapted(&self, batches: Vec<Batch>) -> Result<Vec<Batch>, RecordError> {
        let image = self.tiers.image();
        let internal = image
            .topic(self.replica.id().topic_id)
            .and_then(|it| image.internal_topic(it.name.as_str()));
        match internal.map(|it| it.name) {
            Some(OFFSETS_TOPIC) => {
                with_values(&batches, |key, value| restored_offset(&image, key, value))
            }
            Some(SHARE_STATE_TOPIC) => with_values(&batches, |key, value| {
                restored_share_state(&image, key, value)
            }),
            Some(CONNECT_TOPIC) => with_values(&batches, self.tiers.node.restored_connector),
            _ => Ok(batches),
        }
    }

    async fn append(&self, batches: Vec<Batch>) -> Result<()> {
        let (sender, mut results) = mpsc::unbounded_channel::<AppendResult>();
        let replies = Arc::new(sender);
        self.replica
            .append(Vec::from_iter(batches.into_iter().map(move |batch| {
                AppendItem {
                    expected_offset: batch.header().base_offset,
                    batch,
                    acks: Acks::All,
                    leader_epoch: self.epoch,
                    needs_known_producer: false,
                    verifier: None,
                    deadline: Uptime::after(APPEND_TIMEOUT),
                    ticket: AppendTicket::new(replies.clone(), AppendKey::default()),
                }
            })));
        while let Some(result) = results.recv().await {
            result.map_err(|it| it.refusal)?;
        }
        Ok(())
    }
}

/// The first marker that ends a transaction of one of these producers.
fn first_ending(batches: &[Batch], open: &[ActiveProducer]) -> Option<(Offset, Marker)> {
    batches.iter().find_map(|batch| {
        let marker = batch.marker().ok()??;
        let ProducerIdentity { id, epoch } = marker.producer;
        let ends = |it: &ActiveProducer| it.producer.id == id && it.producer.epoch <= epoch;
        open.iter()
            .any(ends)
            .then_some((batch.header().base_offset, marker))
    })
}

fn with_values(
    batches: &[Batch],
    replace: impl Fn(&[u8], &[u8]) -> Option<Vec<u8>>,
) -> Result<Vec<Batch>, RecordError> {
    batches
        .iter()
        .map(|batch| batch.copy_with_values(RECORDS_BYTES_MAX, |it| replace(it.key?, it.value?)))
        .collect()
}

/// Copies of the committed records, with gaps for all other offsets of the excerpt.
pub fn committed_copies(batches: Vec<Batch>, excerpt: &Excerpt) -> Result<Vec<Batch>, RecordError> {
    let (mut copies, mut next, end) = (Vec::new(), excerpt.offsets.start, excerpt.offsets.end);
    let aborted = excerpt.aborted.batches(next, end);
    let gap = |from, to| Batch::gap(from, to).map(|it| it.copy());
    for batch in batches {
        let header = batch.header();
        if aborted.contains(header) || header.attributes.is_control() || header.record_count == 0 {
            continue;
        }
        let rest = match header.base_offset < next {
            true => batch.copy_from(next, RECORDS_BYTES_MAX)?,
            false => Some(batch),
        };
        if let Some(batch) = rest {
            copies.extend(gap(next, batch.header().base_offset).chain([batch.copy()]));
            next = batch.header().next_offset();
        }
    }
    copies.extend(gap(next, end));
    Ok(copies)
}
