//! Uploads a log's stable records. While one object is on its way, the next is read.

use std::cell::OnceCell;
use std::ops::Range;
use std::pin::pin;
use std::sync::Mutex;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep_until};

use super::job::Job;
use super::{Result, TierError, storage_error};
use crate::partition::{FirstBatch, ReadStable, SurveyLog};
use klamm_engine::tier::{Manifest, ObjectKind, Outcome};
use klamm_model::{ErrorCode, Offset, lock};
use klamm_record::BatchHeader;
use klamm_remote::{CHUNK_BYTES, OBJECT_BYTES, ObjectBuilder};

/// How many objects of the full size a node has in memory.
const OBJECTS_IN_MEMORY: usize = 3;
/// A larger object gets a buffer of the full size, which is reused. The allocator reuses smaller buffers by itself.
const REUSED_BYTES_MIN: usize = OBJECT_BYTES / 4;
/// After this many, a partition commits and lets the others have their turns.
const OBJECTS_PER_COMMIT: usize = 16;

/// For all uploads of a node.
pub struct UploadLimits {
    memory: Semaphore,
    /// 0 for no limit.
    bytes_per_second: u64,
    /// When the uploads so far have used up their share of that rate.
    free_at: Mutex<Instant>,
}

impl UploadLimits {
    pub fn new(bytes_per_second: u64) -> UploadLimits {
        UploadLimits {
            memory: Semaphore::new(OBJECTS_IN_MEMORY * OBJECT_BYTES),
            bytes_per_second,
            free_at: Instant::now().into(),
        }
    }

    async fn pace(&self, bytes: usize) {
        if let Some(micros) = (bytes as u64 * 1_000_000).checked_div(self.bytes_per_second) {
            let begin = Instant::now().max(*lock(&self.free_at));
            *lock(&self.free_at) = begin + Duration::from_micros(micros);
            sleep_until(begin).await;
        }
    }
}

/// Reads a log into objects, until it has caught up with the stable end. A fixed end could miss a key whose record compaction
/// has just removed in favour of a later one.
struct Packer<'a> {
    job: &'a Job<'a>,
    next: ReadStable,
    objects_left: usize,
    /// Whether it continues the backup of a compacted log.
    needs_tombstones: bool,
    state: Packing,
}

#[derive(Clone, Copy, PartialEq)]
enum Packing {
    Behind,
    CaughtUp,
    /// Compaction has removed tombstones that the backup lacks, so it can't be continued.
    MissedTombstones,
}

impl Job<'_> {
    pub async fn upload(&self) -> Result<Outcome> {
        let (policy, remote) = (&self.policy, self.remote);
        let replaces_backup = remote.tier().is_none() && remote.manifest.is_some();
        let copy_lag = policy
            .config
            .tier
            .and_then(|it| it.copy_lag)
            .filter(|_| !policy.is_backup_due(remote, &self.local()) && !replaces_backup);
        let survey = self
            .replica
            .survey(SurveyLog {
                epoch: self.epoch,
                copy_lag,
            })
            .await?;
        if survey
            .due_to
            .is_some_and(|it| it <= remote.end().max(survey.log.start))
        {
            return match policy.needs_maintenance(remote, &survey.log) {
                true => self.maintain().await,
                false => Ok(Outcome::Lagging(policy.config.clone())),
            };
        }
        let mut committed = match self.committed().await {
            Err(_) if self.emptied().is_some() => self.emptied(),
            // The log still has everything that a backup has.
            Err(error) if error.is_damage() && replaces_backup => None,
            found => found?
                .filter(|_| survey.agrees && !remote.is_suspect)
                .map(|it| Manifest::clone(&it.manifest)),
        };
        loop {
            let mut manifest = policy
                .base_for_upload(committed.take(), remote, &survey.log)
                .map_err(storage_error)?;
            let outcome = match self.add_objects(&mut manifest, survey.due_to).await? {
                Packing::MissedTombstones => continue,
                Packing::Behind => Outcome::Unfinished,
                Packing::CaughtUp => Outcome::Finished,
            };
            if matches!(outcome, Outcome::Finished) && copy_lag.is_none() {
                manifest.complete_at = policy.now;
            }
            let has_origins = !manifest.origins.is_empty();
            self.publish(
                manifest,
                policy.purpose().expect("there is no upload without one"),
            )
            .await?;
            return Ok(if has_origins {
                Outcome::Unfinished
            } else {
                outcome
            });
        }
    }

    /// Uploads records that the committed manifest has too. Returns a manifest of only these.
    pub async fn upload_again(&self, offsets: Range<Offset>) -> Result<Manifest> {
        let mut manifest = Manifest::empty_at(offsets.start);
        let reason = match self.add_objects(&mut manifest, Some(offsets.end)).await {
            Ok(_) if manifest.end == offsets.end => return Ok(manifest),
            Ok(_) => "no batch of the leader's log ends there".into(),
            Err(TierError::Refused(refusal)) if refusal.code == ErrorCode::KafkaStorageError => {
                refusal.message.to_string()
            }
            Err(error) => return Err(error),
        };
        _ = self.folder().delete(&manifest.objects).await;
        let (first, end) = (offsets.start, offsets.end);
        Err(storage_error(format!(
            "can't upload offsets {first} to {} again: {reason}; \
             to give them up, delete the records before offset {end}",
            end + -1
        ))
        .into())
    }

    /// After a failure, it deletes the new objects, which the collector would find only after the next commit.
    async fn add_objects(&self, manifest: &mut Manifest, limit: Option<Offset>) -> Result<Packing> {
        let compacts = self.policy.config.cleanup_policy.compacts();
        // A part must not replace a whole backup.
        let needs_all = compacts || manifest.end < self.remote.end();
        let mut packer = Packer {
            job: self,
            next: ReadStable {
                epoch: self.epoch,
                from: manifest.end,
                limit,
            },
            objects_left: if needs_all {
                usize::MAX
            } else {
                OBJECTS_PER_COMMIT
            },
            needs_tombstones: compacts && !manifest.objects.is_empty(),
            state: Packing::Behind,
        };
        let (start, failure, mut unused) = (manifest.end, OnceCell::new(), Vec::new());
        {
            let objects = stream::try_unfold(&mut packer, |packer| async {
                if failure.get().is_some() {
                    return Ok(None);
                }
                Ok::<_, TierError>(packer.next_object().await?.map(|object| (object, packer)))
            });
            let uploads = objects.map_ok(|(object, memory)| async move {
                let _memory = memory;
                self.tiers.limits.pace(object.bytes()).await;
                Ok(object.upload().await?)
            });
            // An upload that is dropped would still arrive.
            let mut uploaded = pin!(uploads.try_buffered(OBJECTS_IN_MEMORY));
            while let Some(outcome) = uploaded.next().await {
                match outcome {
                    Ok((object, _)) if failure.get().is_some() => unused.push(object),
                    Ok((object, epochs)) => manifest.append(object, &epochs),
                    Err(error) => _ = failure.set(error),
                }
            }
        }
        if let Some(error) = failure.into_inner() {
            unused.extend_from_slice(manifest.objects_from(start));
            _ = self.folder().delete(&unused).await;
            return Err(error);
        }
        Ok(packer.state)
    }
}

impl<'a> Packer<'a> {
    async fn next_object(&mut self) -> Result<Option<(ObjectBuilder, SemaphorePermit<'a>)>> {
        if self.state != Packing::Behind || self.objects_left == 0 {
            return Ok(None);
        }
        self.objects_left -= 1;
        let (job, backlog) = (
            self.job,
            self.job.replica.read_stable(self.next).await?.backlog_bytes as usize,
        );
        // With room for what arrives meanwhile.
        let wanted = match 2 * backlog {
            small @ ..REUSED_BYTES_MIN => small,
            _ => OBJECT_BYTES,
        };
        let size = wanted.max(CHUNK_BYTES);
        let memory = job
            .tiers
            .limits
            .memory
            .acquire_many(size as u32)
            .await
            .expect("it is never closed");
        let mut object = ObjectBuilder::new(
            &job.folder(),
            job.new_name(ObjectKind::Data),
            self.next.from,
            wanted,
        );
        if job.policy.key.is_some() {
            object.encrypt();
        }
        while self.state == Packing::Behind && object.bytes() < size {
            self.state = self.add_chunk(&mut object).await?;
        }
        Ok(
            (object.bytes() > 0 && self.state != Packing::MissedTombstones)
                .then_some((object, memory)),
        )
    }

    async fn add_chunk(&mut self, object: &mut ObjectBuilder) -> Result<Packing> {
        let read = self.job.replica.read_stable(self.next).await?;
        let batches = read.plan.carry_out(CHUNK_BYTES, FirstBatch::Always).await?;
        if self.needs_tombstones
            && BatchHeader::each_in(&batches).any(|it| it.0.may_lack_deletions())
        {
            return Ok(Packing::MissedTombstones);
        }
        if batches.is_empty() {
            return Ok(Packing::CaughtUp);
        }
        self.next.from = object.add(&batches, &read.aborted);
        Ok(if self.next.from < read.end {
            Packing::Behind
        } else {
            Packing::CaughtUp
        })
    }
}
