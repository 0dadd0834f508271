//! Proposals and settings: what is written together, and what is refused.

use std::assert_matches;
use std::collections::BTreeMap;
use std::sync::Arc;

use tempfile::TempDir;
use uuid::Uuid;

use super::{NODE, create, image, lead, open_storage, settings, start};
use crate::{Leadership, NoPeers, ProposeError, Raft, RaftError, RaftSettings};
use klamm_engine::metadata::MetadataCommand;
use klamm_model::{BrokerId, TopicId};
use klamm_storage::meta::{MetaError, MetaStore};

#[tokio::test]
async fn proposals_that_wait_share_a_write() {
    let dir = TempDir::new().unwrap();
    let raft = start(dir.path()).await;
    let mut writers = tokio::task::JoinSet::new();
    for number in 0..1_000 {
        let raft = raft.clone();
        writers.spawn(async move {
            let image = raft.propose(vec![create(number)]).await.unwrap();
            assert!(image.topic(TopicId(Uuid::from_u128(number + 1))).is_some());
        });
    }
    while let Some(done) = writers.join_next().await {
        done.unwrap();
    }
    assert_eq!(image(&raft).topic_count(), 1_000);
    raft.shutdown().await;
    let storage = open_storage(dir.path());
    assert!(storage.log().len() < 50, "{} entries", storage.log().len());
}

#[tokio::test]
async fn a_failure_of_the_store_stops_raft_and_is_reported() {
    let dir = TempDir::new().unwrap();
    let store = MetaStore::open(dir.path()).unwrap();
    let raft = Raft::start(settings(), store.clone(), Arc::new(NoPeers)).unwrap();
    lead(&raft).await;
    store.break_for_test();
    let refused = raft.propose(vec![create(1)]).await;
    assert_eq!(refused, Err(ProposeError::Unknown));
    let fault = raft.fault().await;
    assert!(fault.contains("failed earlier"), "{fault}");
    raft.shutdown().await;
    let nobody = Leadership::Follower { leader: None };
    assert_eq!(*raft.leadership().borrow(), nobody);
    assert_eq!(
        raft.propose(vec![create(2)]).await,
        Err(ProposeError::Stopped)
    );
}

#[tokio::test]
async fn a_store_in_use_and_two_voters_are_refused() {
    let dir = TempDir::new().unwrap();
    let raft = start(dir.path()).await;
    let second = MetaStore::open(dir.path());
    assert_matches!(second, Err(MetaError::InUse { .. }));
    raft.shutdown().await;

    let store = MetaStore::open(dir.path()).unwrap();
    let two = RaftSettings::new(NODE, vec![NODE, BrokerId(2)]);
    let refused = Raft::start(two, store.clone(), Arc::new(NoPeers));
    assert_matches!(refused, Err(RaftError::NumberOfVoters { count: 2 }));
    // The config only says how a cluster begins.
    let other = RaftSettings::new(NODE, vec![BrokerId(2)]);
    let raft = Raft::start(other, store, Arc::new(NoPeers)).unwrap();
    super::lead(&raft).await;
    raft.shutdown().await;
}

#[tokio::test]
async fn a_proposal_that_is_too_large_is_refused_and_a_large_one_is_kept() {
    let dir = TempDir::new().unwrap();
    let raft = start(dir.path()).await;
    let topic = |partitions| MetadataCommand::CreateTopic {
        name: "large".parse().unwrap(),
        id: TopicId(Uuid::from_u128(1)),
        partitions: vec![vec![NODE]; partitions],
        configs: BTreeMap::new(),
    };
    let refused = raft.propose(vec![topic(5_000_000)]).await;
    assert_matches!(refused, Err(ProposeError::TooLarge { .. }));
    let kept = raft.propose(vec![topic(300_000)]).await.unwrap();
    raft.shutdown().await;
    let raft = start(dir.path()).await;
    assert_eq!(image(&raft), kept);
    raft.shutdown().await;
}
