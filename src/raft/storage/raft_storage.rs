//! async-raft's storage trait, which [`Storage`] implements for it.

use std::io::Cursor;
use std::sync::atomic::Ordering;

use async_raft::RaftStorage;
use async_raft::async_trait::async_trait;
use async_raft::raft::{Entry, MembershipConfig};
use async_raft::storage::{CurrentSnapshotData, HardState, InitialState};

use super::{Fault, Parts, SMALL_WRITE_BYTES, Storage};
use crate::RaftError;
use crate::codec::{Applied, LogBatch};
use crate::log::Log;
use crate::pre_vote::PreVoteOutcome;

#[async_trait]
impl RaftStorage<LogBatch, Applied> for Storage {
    type Snapshot = Cursor<Vec<u8>>;
    type ShutdownError = Fault;

    async fn get_membership_config(&self) -> anyhow::Result<MembershipConfig> {
        Ok(MembershipConfig {
            members: self.members().clone(),
            members_after_consensus: None,
        })
    }

    async fn get_initial_state(&self) -> anyhow::Result<InitialState> {
        let last = self.parts.log.last();
        let mut hard_state = self.parts.log.hard_state();
        if self.members().len() == 1 && self.is_pristine() {
            // The node may have stopped between its first term and its first entry. async-raft
            // wouldn't initialise it then. No other voter needs to remember that term.
            hard_state.current_term = 0;
            hard_state.voted_for = None;
        }
        if self.repeats_election.swap(false, Ordering::Relaxed) {
            hard_state.current_term -= 1;
        }
        Ok(InitialState {
            last_log_index: last.index,
            last_log_term: last.term,
            last_applied_log: self.parts.state.applied(),
            hard_state,
            membership: self.get_membership_config().await?,
        })
    }

    async fn save_hard_state(&self, hard_state: &HardState) -> anyhow::Result<()> {
        let known = self.parts.log.hard_state();
        if *hard_state == known {
            return Ok(self.check()?);
        }
        // If the term came from another voter, it was saved before this vote.
        let is_candidacy =
            hard_state.current_term > known.current_term && hard_state.voted_for.is_some();
        if is_candidacy && self.pre_vote_requests.request().await == PreVoteOutcome::Lost {
            // Not a failure: async-raft ends, and the voter starts it again.
            return Err(anyhow::anyhow!(
                "the pre-vote failed: there may be a leader"
            ));
        }
        let save = self.write_hard_state(hard_state.clone());
        self.patience
            .while_voting(hard_state.voted_for.is_some(), save)
            .await
    }

    async fn get_log_entries(&self, start: u64, stop: u64) -> anyhow::Result<Vec<Entry<LogBatch>>> {
        self.check()?;
        self.faulty(self.parts.log.entries(start, stop))
    }

    async fn delete_logs_from(&self, start: u64, stop: Option<u64>) -> anyhow::Result<()> {
        if let Some(stop) = stop {
            let what = format!(
                "async-raft tried to remove entries {start} to {stop} from the middle of the log"
            );
            return self.faulty(Err(RaftError::Damaged(what)));
        }
        let truncate = move |parts: &Parts| parts.log.truncate(start, parts.state.applied());
        self.write(SMALL_WRITE_BYTES, truncate).await
    }

    async fn append_entry_to_log(&self, entry: &Entry<LogBatch>) -> anyhow::Result<()> {
        self.replicate_to_log(std::slice::from_ref(entry)).await
    }

    async fn replicate_to_log(&self, entries: &[Entry<LogBatch>]) -> anyhow::Result<()> {
        self.append(entries, Log::append).await
    }

    async fn apply_entry_to_state_machine(
        &self,
        index: &u64,
        _: &LogBatch,
    ) -> anyhow::Result<Applied> {
        self.apply_up_to(*index)?;
        Ok(Applied { index: *index })
    }

    async fn replicate_to_state_machine(
        &self,
        entries: &[(&u64, &LogBatch)],
    ) -> anyhow::Result<()> {
        match entries.last() {
            Some((index, _)) => self.apply_up_to(**index),
            None => Ok(()),
        }
    }

    async fn do_log_compaction(&self) -> anyhow::Result<CurrentSnapshotData<Self::Snapshot>> {
        Err(no_snapshots())
    }

    async fn create_snapshot(&self) -> anyhow::Result<(String, Box<Self::Snapshot>)> {
        Err(no_snapshots())
    }

    async fn finalize_snapshot_installation(
        &self,
        _: u64,
        _: u64,
        _: Option<u64>,
        _: String,
        _: Box<Self::Snapshot>,
    ) -> anyhow::Result<()> {
        Err(no_snapshots())
    }

    async fn get_current_snapshot(
        &self,
    ) -> anyhow::Result<Option<CurrentSnapshotData<Self::Snapshot>>> {
        Ok(None)
    }
}

fn no_snapshots() -> anyhow::Error {
    anyhow::anyhow!("async-raft's snapshots aren't supported")
}
