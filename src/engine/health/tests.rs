//! What a node does about its own state. The simulator tests the verdicts.

use super::*;
use crate::metadata::MetadataImage;

const NODE: BrokerId = BrokerId(1);
const PEER: BrokerId = BrokerId(2);
const HANGING: DiskSigns = DiskSigns {
    is_thread_blocked: false,
    has_pending_syncs: true,
    has_synced: false,
    is_probe_running: true,
};

fn presence_after(conduct: &mut Conduct, seconds: i64, signs: DiskSigns, peer: Report) -> Presence {
    let (reports, image) = (Reports::from([(PEER, peer)]), MetadataImage::default());
    let tick = |_, _| {
        conduct.observe_disk(signs);
        conduct.decide(&reports, &image)
    };
    (0..seconds * 1_000 / TICK_MS).fold(Presence::Serving, tick)
}

#[test]
fn a_node_whose_disk_hangs_withdraws_until_a_sync_ends() {
    let mut conduct = Conduct::new(NODE);
    let mut after =
        |seconds, signs| presence_after(&mut conduct, seconds, signs, Report::default());
    assert_eq!(after(9, HANGING), Presence::Serving);
    assert_eq!(after(1, HANGING), Presence::Withdrawn);
    let syncing = DiskSigns {
        has_synced: true,
        ..HANGING
    };
    assert_eq!(after(1, syncing), Presence::Serving);
}

#[test]
fn a_node_stays_if_the_disks_of_its_peers_hang_too() {
    let peer = Report {
        probe_ms: Some(20_000),
        ..Report::default()
    };
    let presence = presence_after(&mut Conduct::new(NODE), 20, HANGING, peer);
    assert_eq!(presence, Presence::Serving);
}

#[test]
fn a_node_that_cannot_store_its_verdict_turns_its_clients_away() {
    let mut conduct = Conduct::new(NODE);
    let mut told = |metadata_version, slow_nodes: &[BrokerId]| {
        let peer = Report {
            metadata_version,
            slow_nodes: slow_nodes.iter().copied().collect(),
            ..Report::default()
        };
        presence_after(&mut conduct, 1, HANGING, peer)
    };
    assert_eq!(told(7, &[PEER]), Presence::Serving);
    assert_eq!(told(9, &[NODE]), Presence::TurningClientsAway);
    assert_eq!(told(8, &[]), Presence::TurningClientsAway);
    assert_eq!(told(10, &[]), Presence::Serving);
}
