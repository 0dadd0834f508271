//! Peers with host names, when DNS is slow or fails.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use klamm::actors::peer::{Down, PeerSettings};
use klamm::transport::Resolver;

use crate::harness::{ONE, TWO, TestNode, down, run, settings, up};

/// Node 1, which knows node 2 by a name.
fn one_with(resolver: Resolver, two: &TestNode) -> TestNode {
    let one = TestNode::start(PeerSettings {
        resolver,
        ..settings(ONE)
    });
    two.knows(ONE, one.address);
    one.peers.introduce(TWO, "two.test:7071");
    one
}

#[test]
fn links_come_up_although_dns_takes_longer_than_a_session() {
    run(async {
        let two = TestNode::start(settings(TWO));
        let (address, delay) = (two.address, 2 * settings(ONE).timing.silent_after);
        let slow = Resolver::new(move |_| {
            std::thread::sleep(delay);
            Ok(vec![address])
        });
        let one = one_with(slow, &two);
        up(&one.peer(TWO)).await;
        one.end();
        two.end();
    });
}

#[test]
fn the_end_and_the_return_of_a_peer_are_noticed_while_dns_fails() {
    run(async {
        let two = TestNode::start(settings(TWO));
        let (address, has_answered) = (two.address, AtomicBool::new(false));
        let once = Resolver::new(move |_| match has_answered.swap(true, Ordering::Relaxed) {
            false => Ok(vec![address]),
            true => Err(io::Error::other("no name server answers")),
        });
        let one = one_with(once, &two);
        up(&one.peer(TWO)).await;
        two.kill();
        down(one.peer(TWO).control(), Down::Refused).await;
        let two = TestNode::start_at(settings(TWO), address);
        two.knows(ONE, one.address);
        up(&one.peer(TWO)).await;
        one.end();
        two.end();
    });
}
