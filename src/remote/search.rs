//! Finds records in the bucket by their timestamps. The manifest and the indexes lead to the one chunk that has to be read.

use std::ops::Range;

use klamm_engine::tier::DataObject;
use klamm_model::{Offset, Timestamp};
use klamm_storage::log::TimestampedOffset;

use crate::{BucketError, RECORDS_BYTES_MAX, RemotePartition, Result};

impl RemotePartition<'_> {
    /// The first record among these offsets with this timestamp or a later one.
    pub async fn find_time(
        &self,
        time: Timestamp,
        offsets: Range<Offset>,
    ) -> Result<Option<TimestampedOffset>> {
        for object in self.objects_in(&offsets) {
            if object.max_timestamp < time {
                continue;
            }
            let offsets = common(&offsets, &object.offsets);
            for chunk in self.index(object).await?.chunks_in(offsets.clone()) {
                if chunk.max_timestamp >= time
                    && let Some(found) = self.scan(time, common(&offsets, &chunk.offsets)).await?
                {
                    return Ok(Some(found.0));
                }
            }
        }
        Ok(None)
    }

    /// The largest timestamp among these offsets.
    pub async fn max_timestamp(&self, offsets: Range<Offset>) -> Result<Timestamp> {
        let mut largest = Timestamp::NONE;
        for object in self.objects_in(&offsets) {
            let offsets = common(&offsets, &object.offsets);
            // The first batch of a log may have records before its start.
            let is_whole = |part: &Range<Offset>| {
                common(&offsets, part) == *part && part.start > self.manifest.start
            };
            if is_whole(&object.offsets) {
                largest = largest.max(object.max_timestamp);
                continue;
            }
            for chunk in self.index(object).await?.chunks_in(offsets.clone()) {
                largest = match is_whole(&chunk.offsets) {
                    true => largest.max(chunk.max_timestamp),
                    false => self
                        .scan(largest, common(&offsets, &chunk.offsets))
                        .await?
                        .map_or(largest, |it| it.1),
                };
            }
        }
        Ok(largest)
    }

    fn objects_in(&self, offsets: &Range<Offset>) -> &[DataObject] {
        let rest = self.manifest.objects_from(offsets.start);
        &rest[..rest.partition_point(|it| !common(offsets, &it.offsets).is_empty())]
    }

    /// Searches a chunk for records at or after this time. Returns the first one, and their largest timestamp.
    async fn scan(
        &self,
        time: Timestamp,
        offsets: Range<Offset>,
    ) -> Result<Option<(TimestampedOffset, Timestamp)>> {
        let excerpt = self.peek(offsets.start).await?;
        let scan = move || {
            let mut found = None;
            for batch in excerpt
                .parse()?
                .iter()
                .filter(|it| it.header().max_timestamp >= time)
            {
                for record in &batch
                    .records(RECORDS_BYTES_MAX)
                    .map_err(|it| excerpt.damaged(it))?
                {
                    let (offset, timestamp) = record
                        .map(|it| (it.offset, it.timestamp))
                        .map_err(|it| excerpt.damaged(it))?;
                    if timestamp >= time && offsets.contains(&offset) {
                        let leader_epoch = batch.header().leader_epoch;
                        let (_, largest) = found.get_or_insert((
                            TimestampedOffset {
                                offset,
                                timestamp,
                                leader_epoch,
                            },
                            timestamp,
                        ));
                        *largest = timestamp.max(*largest);
                    }
                }
            }
            Ok(found)
        };
        tokio::task::spawn_blocking(scan)
            .await
            .map_err(|panic| BucketError::Unavailable(panic.to_string()))?
    }
}

fn common(one: &Range<Offset>, other: &Range<Offset>) -> Range<Offset> {
    one.start.max(other.start)..one.end.min(other.end)
}
