//! The loss of all disks, and the restore of a new cluster.

use std::process::Stdio;

use klamm::model::Timestamp;
use klamm_harness::Connect;
use klamm_harness::connect::append;
use klamm_harness::process::Process;
use klamm_harness::rng::Rng;

use super::actions::{ALLOWED, is_allowed};
use super::checks::{check_at_rest, check_cluster};
use super::damage::{OF_PARTITIONS, damage};
use super::mistakes::expire;
use super::model::{NEVER, Promise, unique_number};
use super::pace;
use super::site::{HAS_POINTS, Life, Site};
use super::workload::Workload;
use crate::Output;

/// What may happen around a disaster, in the order of [`lose_and_restore`].
pub const CIRCUMSTANCES: [&str; 6] = [
    "grow-file",
    "expire-accounts",
    "interrupt-backup",
    "damage-afterwards",
    "restore-latest",
    "describe-group",
];

pub fn lose_and_restore(site: &mut Site, workload: Workload, rng: &mut Rng) {
    let is_alone = |name| std::env::var(ALLOWED).is_ok_and(|allowed| allowed == name);
    let happen = CIRCUMSTANCES.map(|name| (rng.one_in(4) || is_alone(name)) && is_allowed(name));
    let names = CIRCUMSTANCES.iter().zip(happen).filter(|(_, does)| *does);
    println!(
        "== disaster: {:?}",
        Vec::from_iter(names.map(|(name, _)| name))
    );
    let [
        grows_file,
        expires,
        interrupts,
        damages,
        rehearses,
        describes,
    ] = happen;

    let pause = grows_file.then(|| workload.pause());
    if let Some(pause) = &pause {
        // Only the connector has anything to lose then.
        check_at_rest(site, pause);
        site.back_up();
        for _ in 0..3 {
            append(site.file(), format!("{}\n", unique_number()));
            pace(rng);
        }
    }
    let mut mistake = NEVER;
    if expires && !site.life.forgets_soon {
        // Two points, since the second shows that the first was complete before the mistake.
        site.back_up();
        site.back_up();
        mistake = Timestamp::now();
        expire(site, "accounts");
        pace(rng);
    }
    let backup = interrupts.then(|| {
        let mut command = Connect::of_cluster(&site.brokers).klamm(&["backup", "now"]);
        command.stdout(Stdio::null());
        let backup = Process::start(command, false);
        std::thread::sleep(rng.duration_below(super::PACE / 4));
        backup
    });
    site.brokers.kill_all();
    drop((pause, backup));
    drop(workload);

    let mut lost = site.replace_cluster(rng);
    let (options, promise) = choose_point(site, &lost, mistake, &mut Rng::new(rng.number()));
    if rehearses && *HAS_POINTS && mistake == NEVER && lost.intact.is_empty() {
        restore(site, &lost, "--latest").expect(0, "");
        check_cluster(site, &Promise::all_before(promise.from));
        site.replace_cluster(rng);
    }
    if damages {
        let objects = site.objects(&lost.cluster, &OF_PARTITIONS);
        let object = rng.pick(&Vec::from_iter(&objects)).unwrap();
        lost.intact.push(damage(site, &lost.cluster, object, rng));
        lost.repaired = NEVER;
    }
    if !lost.intact.is_empty() && !options.is_empty() {
        // Nobody has looked for flipped bits in the earlier points.
        site.verify(&lost.cluster, &options);
    }
    if describes {
        site.try_run("group describe billers");
    }
    if restore(site, &lost, &options).code != 0 {
        assert!(promise.from < lost.repaired, "an intact point is refused");
        restore_partly(site, &lost, &options, &promise);
        lost.intact.iter().rev().for_each(|object| object.restore());
        site.verify(&lost.cluster, "");
        site.verify(&lost.cluster, &options);
        site.replace_cluster(rng);
        restore(site, &lost, &options).expect(0, "");
    }
    site.begin_life();
    site.life.original = Some(lost.cluster);
    let present = check_cluster(site, &promise);
    let written = site.model().writes.len();
    println!("{} of {written} writes are restored", present.len());
    site.model().continue_with(&present);
    site.run("connect resume source");
}

/// Chooses a point before the mistake, and returns its restore options and its promise.
fn choose_point(site: &Site, lost: &Life, mistake: Timestamp, rng: &mut Rng) -> (String, Promise) {
    let points = site.points(lost);
    let backups = lost.backups.lock().unwrap();
    let promised_by = |time| {
        let earlier = backups.iter().filter(|backup| backup.end <= time);
        earlier
            .map(|backup| backup.start)
            .fold(lost.began, Ord::max)
    };
    let mut promise = Promise::all_before(promised_by(NEVER));
    promise.is_consistent = true;
    let mut options = String::new();
    let mut chosen = points.last();
    let mut pairs = Vec::from_iter(points.windows(2));
    pairs.retain(|pair| pair[1].time < mistake);
    let earlier = match mistake {
        NEVER => rng.pick(&pairs).filter(|_| rng.one_in(2)),
        _ => pairs.pop(),
    };
    if let Some([point, next]) = earlier {
        (promise.from, promise.until) = (promised_by(point.time), next.time);
        (options, chosen) = (point.option.clone(), Some(point));
    }
    if let Some(point) = chosen {
        promise.from = promise.from.max(point.time);
    }
    println!("{} points; {promise:?}", points.len());
    (options, promise)
}

fn restore(site: &Site, lost: &Life, options: &str) -> Output {
    let command = format!(
        "cluster restore --cluster {} --stall-timeout 30s {options}",
        lost.cluster
    );
    let output = site.try_run(&command);
    // Only a topic with a mistyped retention has records that would expire.
    match output.code != 0 && output.text.contains("--drop-expired") {
        true => site.try_run(&format!("{command} --keep-expired")),
        false => output,
    }
}

/// After a refusal, a partial restore must have everything outside of the gaps that it names.
fn restore_partly(site: &Site, lost: &Life, options: &str, promise: &Promise) {
    let topics = site.brokers.run("topic list");
    assert!(
        !topics.contains("accounts"),
        "a refused restore has left {topics}"
    );
    let partial = restore(site, lost, &format!("{options} --partial"));
    partial.expect(0, "");
    check_cluster(site, &promise.clone().with_gaps(&partial.text));
}
