//! A node with several arbiters spreads its partitions over several data links.

use std::collections::{BTreeMap, BTreeSet};

use klamm::actors::peer::{Down, LinkState, PeerHandle, PeerSettings};
use klamm::model::{PartitionId, TopicId};
use klamm::protocol::peer::{Kind, Lane};

use crate::harness::*;

const PARTITIONS: u8 = 20;
const ROUNDS: u8 = 50;

/// Checks that each partition's pushes arrive in order and on one lane. Returns all lanes.
async fn used_lanes(peer: &PeerHandle, receiver: &mut TestNode) -> Vec<Lane> {
    let pushes =
        Vec::from_iter((0..ROUNDS).flat_map(|round| (0..PARTITIONS).map(move |it| [it, round])));
    let topic_id = TopicId::random();
    for push in &pushes {
        let id = PartitionId {
            topic_id,
            partition: push[0].into(),
        };
        peer.push_for(id, Kind::PUSH, segments(push)).unwrap();
    }
    let mut expected = BTreeMap::new();
    for _ in pushes {
        let (from, push) = receiver.received.recv().await.unwrap();
        let (lane, round) = expected.entry(push.body[0]).or_insert((from.lane(), 0));
        assert_eq!((from.lane(), push.body[1]), (*lane, *round));
        *round += 1;
    }
    Vec::from_iter(BTreeSet::from_iter(
        expected.into_values().map(|(lane, _)| lane),
    ))
}

#[test]
fn all_links_are_used_unless_the_peer_runs_an_earlier_release() {
    run(async {
        let mut address = "127.0.0.1:0".parse().unwrap();
        let one = TestNode::with_arbiters(settings(ONE), address, 6);
        for (version, links) in [(5, 1), (6, 4), (5, 1)] {
            let settings = PeerSettings {
                versions: 1..=version,
                connections_max: 2,
                ..settings(TWO)
            };
            let mut two = TestNode::start_at(settings, address);
            address = two.address;
            one.knows(TWO, address);
            two.knows(ONE, one.address);
            let peer = one.peer(TWO);
            for (_, state) in peer.data_lanes().into_iter().take(links) {
                until(state, |it| matches!(it, LinkState::Up { .. })).await;
            }
            assert_eq!(used_lanes(&peer, &mut two).await, Lane::DATA[..links]);
            two.kill();
            down(peer.data(), Down::Refused).await;
        }
    });
}
