//! Actions that damage the bucket of a running cluster. The cluster must repair or report the damage.

use std::fs;
use std::path::Path;

use klamm::model::Timestamp;
use klamm_harness::damage::{Backup, Damage};
use klamm_harness::rng::Rng;

use super::checks::check_copy;
use super::mistakes::create_notes;
use super::model::Promise;
use super::pace;
use super::site::Site;
use super::workload::{TIERED, Workload};
use crate::topic::Topic;

pub const OF_PARTITIONS: [&str; 3] = ["data", "manifest", "page"];
const OF_CLUSTER: [&str; 2] = ["metadata", "point"];

/// The status must not claim more than `verify` finds, and `verify` must find no damage that nobody has done.
pub fn audit(site: &Site) {
    let began = Timestamp::now();
    let status = site.try_run("backup status");
    let verified = site.verify(&site.life.cluster, "");
    let is_excused = status.code != 0 && !site.life.intact.is_empty();
    assert!(verified.code == 0 || is_excused, "only verify finds damage");
    if status.code == 0 && status.text.contains("would lose no records.") {
        let mut backups = site.life.backups.lock().unwrap();
        backups.push(began..Timestamp::now());
    }
}

/// Damages an object of this cluster, and returns an intact copy. Only `verify` can find a flipped bit, so it runs then.
pub fn damage(site: &Site, cluster: &str, object: &Path, rng: &mut Rng) -> Backup {
    let intact = Backup::of(object);
    let kinds = [Damage::MissingFile, Damage::LostTail, Damage::FlippedBit];
    let kind = rng.pick(&kinds).unwrap();
    // The cluster may just have deleted the object.
    let size = fs::metadata(object).map_or(1, |file| file.len().max(1));
    let outcome = kind.apply(object, rng.number() % size);
    println!("{kind:?} in {object:?}: {outcome:?}");
    if kind == Damage::FlippedBit {
        site.verify(cluster, "");
    }
    intact
}

pub fn damage_object(site: &mut Site, _: &Workload, rng: &mut Rng) {
    let kinds = [&["data"][..], &OF_PARTITIONS, &OF_CLUSTER];
    let objects = site.objects(&site.life.cluster, rng.pick(&kinds).unwrap());
    if let Some(object) = rng.pick(&Vec::from_iter(&objects)) {
        let intact = damage(site, &site.life.cluster, object, rng);
        // Tiered records may have no other copy, so the operator puts the object back.
        if !try_repair(site, vec![intact], rng) {
            site.life.intact.last().unwrap().restore();
            site.verify(&site.life.cluster, "");
            site.life.repaired = Timestamp::now();
            site.back_up();
        }
    }
}

/// The records of this tiered object are still on the disks, so they must survive their eviction.
pub fn damage_local_object(site: &mut Site, _: &Workload, rng: &mut Rng) {
    let name = create_notes(site, TIERED, rng).leak();
    site.back_up();
    let topic = Topic::of(&site.brokers, name);
    let objects = site.bucket.objects(&topic, ".data");
    let object = rng.pick(&Vec::from_iter(&objects)).unwrap();
    let intact = damage(site, &site.life.cluster, object, rng);
    let is_repaired = try_repair(site, vec![intact], rng);
    site.brokers.evict(&topic);
    check_copy(
        site,
        topic.name,
        topic.name,
        &Promise::all_before(Timestamp::now()),
    );
    assert!(is_repaired, "local records weren't uploaded again");
}

pub fn delete_metadata(site: &mut Site, _: &Workload, rng: &mut Rng) {
    let objects = site.objects(&site.life.cluster, &OF_CLUSTER);
    let intact = objects.iter().map(|path| Backup::of(path)).collect();
    objects.iter().for_each(|path| drop(fs::remove_file(path)));
    assert!(
        try_repair(site, intact, rng),
        "the metadata weren't saved again"
    );
}

/// Returns whether `backup now` has succeeded. All later points must then be intact.
fn try_repair(site: &mut Site, intact: Vec<Backup>, rng: &mut Rng) -> bool {
    site.life.intact.extend(intact);
    // The scrub may notice the damage first.
    pace(rng);
    pace(rng);
    audit(site);
    let is_repaired = (0..2).any(|_| {
        site.life.repaired = Timestamp::now();
        site.try_back_up("backup now")
    });
    audit(site);
    is_repaired
}
