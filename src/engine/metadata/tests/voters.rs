//! Which changes of the voters are allowed, and which the controller makes by itself.

use super::decisions::settings;
use super::*;
use crate::controller::Growth;
use crate::metadata::change::{Change, ChangeSettings};
use crate::metadata::internal_topics::InternalTopicSettings;
use crate::metadata::voters::{MetadataReplica, QuorumStatus, VoterKey};
use klamm_model::{DirectoryId, ErrorCode};

/// A cluster with a broker in each of these racks, all caught up, of which the first ones vote.
struct Scene {
    image: MetadataImage,
    quorum: QuorumStatus,
}

impl Scene {
    fn new(voters: usize, racks: &[&str]) -> Scene {
        let brokers = (1..)
            .zip(racks)
            .map(|(id, rack)| register(id, 1, Some(rack)));
        let replica = |id| MetadataReplica {
            id: BrokerId(id),
            directory: DirectoryId(Uuid::from_u128(id as u128)),
            is_caught_up: true,
        };
        let mut all = Vec::from_iter((1..).take(racks.len()).map(replica));
        let observers = all.split_off(voters);
        Scene {
            image: image(&Vec::from_iter(brokers)),
            quorum: QuorumStatus {
                voters: all,
                observers,
            },
        }
    }

    fn apply(&mut self, change: &Change) -> Result<(), ErrorCode> {
        let settings = ChangeSettings {
            quorum: self.quorum.clone(),
            ..settings()
        };
        for decided in change.decide(&self.image, &settings) {
            decided
                .map_err(|it| it.code)?
                .iter()
                .for_each(|it| self.image.replay(it));
        }
        if let Some(voters) = self.image.voters() {
            let all = self.quorum.voters.iter().chain(&self.quorum.observers);
            let votes = |it: &MetadataReplica| {
                voters
                    .get(&it.id)
                    .is_some_and(|voter| voter.directory == it.directory)
            };
            (self.quorum.voters, self.quorum.observers) = all.copied().partition(votes);
        }
        Ok(())
    }

    /// Makes the controller's own changes until there are none, and returns the voters.
    fn grow(&mut self, voters: usize) -> Vec<i32> {
        let internal_topics = InternalTopicSettings {
            nodes: 1,
            offsets_partitions: 2,
            offsets_replication_factor: 3,
            transactions_partitions: 1,
            transactions_replication_factor: 2,
            transactions_min_in_sync: 2,
            audit_replication_factor: 3,
            audit_retention_ms: 1,
            audit_batch_bytes_max: 1,
        };
        let growth = Growth {
            voters,
            is_requested: false,
            internal_topics,
        };
        for _ in 0..10 {
            growth
                .due(&self.image, &self.quorum)
                .iter()
                .for_each(|it| self.apply(it).unwrap());
        }
        assert_eq!(growth.due(&self.image, &self.quorum), []);
        let mut ids = Vec::from_iter(self.quorum.voters.iter().map(|it| it.id.0));
        ids.sort_unstable();
        ids
    }
}

fn key(id: i32) -> VoterKey {
    VoterKey {
        id: BrokerId(id),
        directory: None,
    }
}

#[test]
fn a_change_must_leave_a_majority_that_is_caught_up() {
    let mut scene = Scene::new(3, &["a"; 4]);
    scene.quorum.voters[2].is_caught_up = false;
    assert_eq!(
        scene.apply(&Change::RemoveVoter(key(2))),
        Err(ErrorCode::RequestTimedOut)
    );
    scene.quorum.observers[0].is_caught_up = false;
    assert_eq!(
        scene.apply(&Change::AddVoter(key(4))),
        Err(ErrorCode::RequestTimedOut)
    );
    assert_eq!(
        scene.apply(&Change::AddVoter(key(1))),
        Err(ErrorCode::DuplicateVoter)
    );
    assert_eq!(
        scene.apply(&Change::AddVoter(key(9))),
        Err(ErrorCode::BrokerIdNotRegistered)
    );
    assert_eq!(
        scene.apply(&Change::RemoveVoter(key(4))),
        Err(ErrorCode::VoterNotFound)
    );
    assert_eq!(scene.apply(&Change::RemoveVoter(key(3))), Ok(()));
    assert_eq!(scene.apply(&Change::RemoveVoter(key(2))), Ok(()));
    assert_eq!(
        scene.apply(&Change::RemoveVoter(key(1))),
        Err(ErrorCode::InvalidRequest)
    );
}

#[test]
fn voters_grow_to_odd_numbers_and_across_racks() {
    assert_eq!(Scene::new(1, &["a"; 2]).grow(3), [1]);
    assert_eq!(Scene::new(1, &["a"; 4]).grow(5), [1, 2, 3]);
    assert_eq!(Scene::new(1, &["a", "a", "b", "b", "c"]).grow(3), [1, 3, 5]);
    assert_eq!(Scene::new(5, &["a"; 5]).grow(3), [1, 2, 3, 4, 5]);
}

#[test]
fn a_removed_copy_is_promoted_only_by_an_operator() {
    let mut scene = Scene::new(3, &["a"; 3]);
    scene.apply(&Change::RemoveVoter(key(2))).unwrap();
    assert_eq!(scene.grow(3), [1, 3]);
    scene.apply(&Change::AddVoter(key(2))).unwrap();
    assert_eq!(scene.grow(3), [1, 2, 3]);
}

#[test]
fn an_upgraded_cluster_stays_as_it_is() {
    let mut scene = Scene::new(1, &["a"; 3]);
    scene.image.metadata_version = VERSION_OF_VOTER_CHANGES - 1;
    assert_eq!(scene.grow(3), [1]);
    scene
        .apply(&Change::ReserveNodeId { above: BrokerId(0) })
        .unwrap();
    assert_eq!(scene.grow(3), [1, 2, 3]);
}

#[test]
fn internal_topics_gain_replicas_and_others_do_not() {
    let mut scene = Scene::new(1, &["a"; 3]);
    for (id, name) in (1..).zip([
        "__consumer_offsets",
        "__transaction_state",
        "__klamm_audit",
        "orders",
    ]) {
        scene.image.replay(&create(name, id, &[&[1]]));
    }
    scene.grow(3);
    let factors = scene
        .image
        .topics_by_id()
        .map(|topic| topic.replication_factor());
    // This audit topic is a user's, as its id shows.
    assert_eq!(Vec::from_iter(factors), [3, 2, 1, 1]);
    assert_eq!(
        scene.image.topic(topic_id(2)).unwrap().configs["min.insync.replicas"],
        "2"
    );
}

#[test]
fn a_node_id_is_never_given_out_twice() {
    let mut scene = Scene::new(1, &["a"]);
    scene.image.replay(&create("orders", 1, &[&[1, 7]]));
    for (above, expected) in [(0, 8), (0, 9), (20, 21)] {
        scene
            .apply(&Change::ReserveNodeId {
                above: BrokerId(above),
            })
            .unwrap();
        assert_eq!(scene.image.reserved_node_id, Some(BrokerId(expected)));
    }
}
