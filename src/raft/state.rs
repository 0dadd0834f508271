//! The state machine: the metadata image, and the position up to which the log is applied to it.
//!
//! async-raft skips entries or applies them twice when the leader changes. So its calls count only
//! as a notice of how far the log is committed. The entries come from this node's own log, in order
//! and each once. The image lives in memory; a restart rebuilds it from the snapshot and the log.
//!
//! async-raft also ignores panics in here. So they are caught and stop the node, like a damaged
//! log, and the half-changed image is neither published nor saved.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};

use async_raft::raft::EntryPayload;
use tokio::sync::watch;

use super::RaftError;
use super::codec::{LogBatch, check_version, decode_commands};
use super::log::{Log, LogPosition};
use klamm_engine::metadata::{MetadataImage, Proposal};
use klamm_model::lock;

#[derive(Debug)]
struct Inner {
    image: MetadataImage,
    applied: LogPosition,
    /// An entry was only partly applied.
    is_broken: bool,
}

impl Inner {
    fn check(&self) -> Result<(), RaftError> {
        match self.is_broken {
            true => Err(RaftError::Damaged(
                "an earlier entry was only partly applied".into(),
            )),
            false => Ok(()),
        }
    }
}

#[derive(Debug)]
pub(super) struct StateMachine {
    inner: Mutex<Inner>,
    /// The latest metadata version that this build supports.
    metadata_version_max: u16,
    published: watch::Sender<Arc<MetadataImage>>,
    /// Makes a test's replay panic at this entry.
    #[cfg(test)]
    pub panics_at: std::sync::atomic::AtomicU64,
}

impl StateMachine {
    /// Starts from a snapshot. Fails if this build doesn't support its metadata version.
    pub fn new(
        image: MetadataImage,
        applied: LogPosition,
        metadata_version_max: u16,
    ) -> Result<StateMachine, RaftError> {
        check_image(&image, metadata_version_max)?;
        let (published, _) = watch::channel(Arc::new(image.clone()));
        Ok(StateMachine {
            inner: Mutex::new(Inner {
                image,
                applied,
                is_broken: false,
            }),
            metadata_version_max,
            published,
            #[cfg(test)]
            panics_at: Default::default(),
        })
    }

    /// The current image, now and later.
    pub fn images(&self) -> watch::Receiver<Arc<MetadataImage>> {
        self.published.subscribe()
    }

    /// The index of the last applied entry.
    pub fn applied(&self) -> u64 {
        lock(&self.inner).applied.index
    }

    /// The last applied entry.
    pub fn position(&self) -> LogPosition {
        lock(&self.inner).applied
    }

    /// Replaces the image by another voter's, and runs `replace` under the same lock, so that
    /// nothing is applied in between.
    pub fn install(
        &self,
        image: MetadataImage,
        applied: LogPosition,
        replace: impl FnOnce() -> Result<(), RaftError>,
    ) -> Result<(), RaftError> {
        let mut inner = lock(&self.inner);
        inner.check()?;
        replace()?;
        inner.image = image;
        inner.applied = applied;
        self.published.send_replace(Arc::new(inner.image.clone()));
        Ok(())
    }

    /// Fails if this build doesn't support the image's metadata version.
    pub fn check(&self, image: &MetadataImage) -> Result<(), RaftError> {
        check_image(image, self.metadata_version_max)
    }

    /// The image and the position that it corresponds to.
    pub fn image_and_position(&self) -> Result<(MetadataImage, LogPosition), RaftError> {
        let inner = lock(&self.inner);
        inner.check()?;
        Ok((inner.image.clone(), inner.applied))
    }

    /// Applies all entries up to a committed one that aren't applied yet.
    pub fn apply_up_to(&self, committed: u64, log: &Log) -> Result<(), RaftError> {
        let mut inner = lock(&self.inner);
        inner.check()?;
        let before = inner.image.version();
        while inner.applied.index < committed {
            let entry = log.entry(inner.applied.index + 1)?;
            let applied = LogPosition::of(&entry);
            if let EntryPayload::Normal(normal) = entry.payload {
                let replayed = catch_panic(applied, || {
                    #[cfg(test)]
                    self.panic_on_request(applied);
                    replay(&mut inner.image, &normal.data, self.metadata_version_max)
                });
                inner.is_broken = replayed.is_err();
                replayed?;
            }
            inner.applied = applied;
        }
        if inner.image.version() != before {
            self.published.send_replace(Arc::new(inner.image.clone()));
        }
        Ok(())
    }

    #[cfg(test)]
    fn panic_on_request(&self, entry: LogPosition) {
        let panics_at = self.panics_at.load(std::sync::atomic::Ordering::Relaxed);
        assert!(panics_at != entry.index, "this panic is part of the test");
    }
}

/// An image without a cluster id has no version yet.
fn check_image(image: &MetadataImage, metadata_version_max: u16) -> Result<(), RaftError> {
    match image.cluster_id() {
        Some(_) => check_version(image.metadata_version(), metadata_version_max),
        None => Ok(()),
    }
}

/// Applies an entry. After an error the image is unusable.
fn replay(
    image: &mut MetadataImage,
    batch: &LogBatch,
    metadata_version_max: u16,
) -> Result<(), RaftError> {
    for logged in &batch.proposals {
        let proposal = Proposal {
            id: logged.id,
            commands: decode_commands(&logged.commands, metadata_version_max)?,
        };
        image.replay_proposal(&proposal);
    }
    Ok(())
}

fn catch_panic(
    entry: LogPosition,
    replay: impl FnOnce() -> Result<(), RaftError>,
) -> Result<(), RaftError> {
    let panicked = |_| {
        let what = format!("applying entry {} panicked", entry.index);
        Err(RaftError::Damaged(what))
    };
    catch_unwind(AssertUnwindSafe(replay)).unwrap_or_else(panicked)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_is_a_fault() {
        let entry = LogPosition { index: 7, term: 1 };
        assert!(catch_panic(entry, || Ok(())).is_ok());
        let panicked = catch_panic(entry, || panic!("of the test"));
        let error = panicked.unwrap_err().to_string();
        assert!(error.contains("applying entry 7 panicked"), "{error}");
    }
}
