//! Bugs of async-raft 0.6.1 that are worked around outside the guard. Without its workaround, each
//! test fails. The table in [`crate::guard`] lists the tests of all others.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use async_raft::raft::{AppendEntriesResponse, ConflictOpt, VoteResponse};
use async_trait::async_trait;
use tempfile::TempDir;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::cluster::{Cluster, TIMEOUT, three_voters};
use super::voters::prepare_in;
use super::{create, entry};
use crate::codec::{decode, encode};
use crate::rpc::{Answered, Append, Envelope, Greeted, Reply, Request};
use crate::{
    ProposeError, Raft, RaftReply, RaftRpc, RaftSettings, RaftTransport, RaftTransportError,
};
use klamm_model::{BrokerId, DirectoryId};
use klamm_storage::meta::MetaStore;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voters_that_all_restart_elect_a_leader_at_once_and_not_after_half_a_minute() {
    let cluster = Cluster::started(three_voters(), 61).await;
    cluster.converge().await;
    for id in cluster.running() {
        cluster.kill(id).await;
    }
    let begin = Instant::now();
    cluster.start_all().await;
    cluster.leader().await;
    let took = begin.elapsed();
    assert!(took < Duration::from_secs(10), "{took:?}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_without_followers_confirms_no_barrier() {
    let cluster = Cluster::started(three_voters(), 62).await;
    cluster.converge().await;
    let leader = cluster.leader().await;
    cluster.cut_off(leader);
    // async-raft's `client_read` needs one answer too few: with three voters the leader's own is
    // enough.
    let answer = cluster.node(leader).barrier().await;
    let is_refused = matches!(
        answer,
        Err(ProposeError::Unknown | ProposeError::NotLeader { .. })
    );
    assert!(is_refused, "{answer:?}");
    cluster.converge().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_panic_while_an_entry_is_applied_stops_only_that_node() {
    let cluster = Cluster::started(three_voters(), 63).await;
    cluster.converge().await;
    let leader = cluster.leader().await;
    let broken = *cluster.voters().iter().find(|id| **id != leader).unwrap();
    let raft = cluster.node(broken);
    let (storage, before) = (raft.storage(), raft.image().borrow().clone());
    let next = storage.log().last().index + 1;
    storage.state().panics_at.store(next, Ordering::Relaxed);
    drop(storage);
    cluster.write(vec![create(1)]).await;
    let fault = timeout(TIMEOUT, raft.fault()).await;
    let fault = fault.expect("it is told");
    assert!(fault.contains("panicked"), "{fault}");
    assert_eq!(*raft.image().borrow(), before, "half of it is seen");
    cluster.write(vec![create(2)]).await;
    // Its disk is intact.
    cluster.kill(broken).await;
    cluster.converge().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_disk_hangs_is_replaced() {
    let cluster = Cluster::started(three_voters(), 64).await;
    cluster.converge().await;
    let leader = cluster.leader().await;
    let storage = cluster.node(leader).storage();
    let hanging = storage.log().hang();
    // After the first attempt, the leader waits for its disk.
    cluster.write(vec![create(1)]).await;
    assert_ne!(cluster.leader().await, leader);
    drop(hanging);
    drop(storage);
    cluster.converge().await;
    cluster.stop().await;
}

/// Replaces voter 2 of three: it grants votes, lacks most of the log, and answers slowly.
struct Lagging {
    directory: DirectoryId,
    /// The last entry that it has.
    last: watch::Sender<u64>,
}

impl Lagging {
    fn append(&self, request: &Append) -> AppendEntriesResponse {
        let last = *self.last.borrow();
        let fits = request.prev_log_index <= last;
        if let Some(entry) = request.entries.last().filter(|_| fits) {
            self.last.send_replace(last.max(entry.index));
        }
        AppendEntriesResponse {
            term: request.term,
            success: fits,
            conflict_opt: (!fits).then_some(ConflictOpt {
                term: 1,
                index: last,
            }),
        }
    }
}

#[async_trait]
impl RaftTransport for Lagging {
    async fn call(&self, voter: BrokerId, rpc: RaftRpc) -> Result<RaftReply, RaftTransportError> {
        let envelope: Envelope = decode("a message", &rpc.0).unwrap();
        let reply = match envelope.message {
            Request::Vote(request) if voter == BrokerId(2) => Reply::Voted(VoteResponse {
                term: request.term,
                vote_granted: true,
            }),
            // An answer of an earlier build, which doesn't report a leader.
            Request::Greet if voter == BrokerId(2) => Reply::Greeted(Greeted {
                excluded_at: None,
                has_other_founders: false,
                is_recognised: true,
                has_entries: true,
                term: 1,
                lead: None,
                log: None,
            }),
            Request::Append { request, .. } if voter == BrokerId(2) => {
                sleep(Duration::from_millis(30)).await;
                Reply::Appended(self.append(&request))
            }
            _ => {
                let reason = "it is dead".into();
                return Err(RaftTransportError { voter, reason });
            }
        };
        let answered = Answered {
            directory: self.directory,
            writes: Default::default(),
            reply,
        };
        Ok(RaftReply(encode(&answered).unwrap().into()))
    }
}

/// While a follower catches up, async-raft drops new entries and sends them only with the next
/// write.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_has_caught_up_gets_new_entries_without_another_write() {
    const OLD: u64 = 400;
    let dir = TempDir::new().unwrap();
    prepare_in(dir.path(), &[(1, OLD as usize)], 1).await;
    let lagging = Arc::new(Lagging {
        directory: DirectoryId::random(),
        last: watch::Sender::new(100),
    });
    let mut last = lagging.last.subscribe();
    let settings = RaftSettings::new(BrokerId(1), three_voters().voters);
    let store = MetaStore::open(dir.path()).unwrap();
    let raft = Raft::start(settings, store, lagging).unwrap();
    // The third voter was the leader until now, and reports everything as committed.
    let sent = Envelope {
        to: None,
        writes: Default::default(),
        from: 3,
        directory: DirectoryId::random(),
        message: Request::Append {
            request: Append {
                term: 1,
                leader_id: 3,
                prev_log_index: OLD,
                prev_log_term: 1,
                entries: vec![entry(OLD + 1, 1, OLD + 1, &[create(1)])],
                leader_commit: OLD + 1,
            },
            trim_to: 0,
            log_start: 0,
        },
    };
    let sent = RaftRpc(encode(&sent).unwrap().into());
    raft.handle(BrokerId(3), sent).await.unwrap();
    let has = |index: u64| move |last: &u64| *last >= index;
    let caught_up = timeout(TIMEOUT, last.wait_for(has(OLD + 1))).await;
    caught_up.expect("it catches up").unwrap();
    // The new leader's own entry would be repeated only after two seconds.
    let has_new = timeout(Duration::from_millis(1_300), last.wait_for(has(OLD + 2)));
    has_new.await.expect("it gets what is new").unwrap();
    raft.shutdown().await;
}
