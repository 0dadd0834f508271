//! How links break and come back.

use std::time::{Duration, Instant};

use klamm::actors::peer::{Down, LinkState, PushError};
use klamm::protocol::peer::Kind;
use klamm_harness::proxy::{DIRECTIONS, Direction};

use crate::harness::*;

#[test]
fn the_end_of_a_process_is_noticed_at_once() {
    run(async {
        let (one, two) = two().await;
        let begun = Instant::now();
        two.kill();
        let killed = begun.elapsed();
        let state = until(one.peer(TWO).control(), |state| {
            matches!(
                state,
                LinkState::Down {
                    lost: Down::Reset,
                    why: Down::Refused,
                    ..
                }
            )
        });
        state.await;
        let known = begun.elapsed();
        println!("killed within {killed:?}, known within {known:?}");
        assert!(known < killed + Duration::from_millis(200), "{known:?}");
        down(one.peer(TWO).data(), Down::Refused).await;
        assert_eq!(
            one.peer(TWO).push(Kind::PUSH, segments(b"")),
            Err(PushError::Down)
        );
    });
}

#[test]
fn a_restarted_process_is_linked_at_once_as_another_incarnation() {
    run(async {
        let (one, two) = two().await;
        let address = two.address;
        let before = until(one.peer(TWO).control(), |state| {
            matches!(state, LinkState::Up { .. })
        });
        let LinkState::Up { incarnation, .. } = before.await else {
            unreachable!()
        };
        two.kill();
        down(one.peer(TWO).control(), Down::Refused).await;
        let begun = Instant::now();
        let two = TestNode::start_at(settings(TWO), address);
        two.knows(ONE, one.address);
        until(
            one.peer(TWO).control(),
            |state| matches!(state, LinkState::Up { incarnation: now, .. } if *now != incarnation),
        )
        .await;
        let back = begun.elapsed();
        println!("back within {back:?}");
        assert!(back < Duration::from_millis(300), "{back:?}");
        up(&two.peer(ONE)).await;
        up(&one.peer(TWO)).await;
    });
}

#[test]
fn a_node_announces_that_it_stops() {
    run(async {
        let (one, two) = two().await;
        two.peers.close().await;
        let state = until(one.peer(TWO).control(), |state| {
            matches!(state, LinkState::Down { .. })
        });
        let LinkState::Down { lost, .. } = state.await else {
            unreachable!()
        };
        assert_eq!(lost, Down::Left);
    });
}

#[test]
fn a_silent_peer_is_noticed_whichever_way_is_cut_and_healed_links_are_back() {
    run(async {
        for ways in [
            &DIRECTIONS[..],
            &[Direction::ToTarget],
            &[Direction::FromTarget],
        ] {
            let (one, _two, proxy) = through_a_proxy().await;
            let begun = Instant::now();
            match ways {
                [way] => proxy.cut(*way),
                _ => proxy.cut_both(),
            }
            let silent_after = settings(ONE).timing.silent_after;
            let state = until(one.peer(TWO).control(), |state| {
                matches!(state, LinkState::Down { .. })
            });
            state.await;
            let known = begun.elapsed();
            println!("{ways:?}: known within {known:?}");
            // It last said something up to an interval before the cut.
            let alive_interval = settings(ONE).timing.alive_interval;
            assert!(known + 2 * alive_interval >= silent_after, "{known:?}");
            assert!(known < 4 * silent_after, "{known:?}");
            down(one.peer(TWO).control(), Down::Silent).await;
            proxy.heal();
            up(&one.peer(TWO)).await;
            let answer = one.peer(TWO).call(ECHO, segments(b"x"), TEST_TIMEOUT).await;
            assert_eq!(answer.unwrap(), &b"1: x"[..]);
        }
    });
}

#[test]
fn the_peers_just_lost_include_one_that_is_ending() {
    run(async {
        let (one, _two, proxy) = through_a_proxy().await;
        assert!(
            one.peers
                .just_lost(Instant::now().into(), TEST_TIMEOUT)
                .await
                .is_empty()
        );
        proxy.cut(Direction::FromTarget);
        let asked = one.peers.just_lost(Instant::now().into(), TEST_TIMEOUT);
        let (lost, ()) = tokio::join!(asked, async { proxy.kill() });
        assert_eq!(
            lost.iter().map(|peer| peer.node()).collect::<Vec<_>>(),
            [TWO]
        );
    });
}

#[test]
fn an_idle_link_stays() {
    run(async {
        let (one, _two, _proxy) = through_a_proxy().await;
        let mut control = one.peer(TWO).control();
        control.borrow_and_update();
        let several = 3 * settings(ONE).timing.data_silent_after;
        let change = tokio::time::timeout(several, control.changed()).await;
        assert!(change.is_err(), "{:?}", *control.borrow());
    });
}

#[test]
fn a_reset_is_dialed_at_once_and_a_refusal_until_somebody_listens() {
    run(async {
        let (one, _two, proxy) = through_a_proxy().await;
        proxy.kill();
        down(one.peer(TWO).control(), Down::Refused).await;
        down(one.peer(TWO).data(), Down::Refused).await;
        let begun = Instant::now();
        proxy.listen();
        up(&one.peer(TWO)).await;
        let back = begun.elapsed();
        println!("back within {back:?}");
        assert!(back < Duration::from_millis(500), "{back:?}");
    });
}

#[test]
fn links_and_connections_can_be_seen() {
    run(async {
        let (one, two) = two().await;
        one.peer(TWO)
            .call(ECHO, segments(b"x"), TEST_TIMEOUT)
            .await
            .unwrap();
        let link = one.registry.find("peer_link", "2-control").unwrap();
        let detail = link.detail();
        for part in [
            "up ",
            "incarnation",
            "in flight 0 bytes 0 calls",
            "connects 1",
        ] {
            assert!(detail.contains(part), "{detail}");
        }
        let connection = two.registry.find("peer_connection", "1-control").unwrap();
        assert!(
            connection.detail().contains("received"),
            "{}",
            connection.detail()
        );
        two.kill();
        down(one.peer(TWO).control(), Down::Refused).await;
        let detail = link.detail();
        assert!(
            detail.contains("down ") && detail.contains("refused"),
            "{detail}"
        );
    });
}
