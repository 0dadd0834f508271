//! Disasters: real nodes run a random workload while an operator makes random mistakes. Then all disks are lost, a new
//! cluster is restored and compared with a model, and the workload resumes there until the next disaster.
//!
//! **The rule:** exit code 0 means that everything asked for is there, and stays there. The status never claims more than
//! `verify` would find.
//!
//! | File | What it has |
//! |---|---|
//! | `workload` | the applications and their topics |
//! | `model` | what was written and acknowledged, and its comparison with what is read |
//! | `checks` | reads a cluster, and checks what the applications promise |
//! | `site` | a cluster with its bucket, its model and the operator's commands |
//! | `actions` | the list of all actions, and the actions on nodes and backups |
//! | `mistakes` | actions that remove a topic's records, and their restores |
//! | `damage` | actions that damage the bucket |
//! | `recovery` | the loss of all disks, and the restore |
//!
//! A seed chooses one chain of disasters: it repeats the actions, but not their exact times. The run continues with the
//! next seeds until `KLAMM_CHAOS_SECONDS` have passed. `KLAMM_DISASTER_ACTIONS` allows only the actions that it names,
//! separated by commas, or `none`.

mod actions;
mod checks;
mod damage;
mod mistakes;
mod model;
mod recovery;
mod site;
mod workload;

use std::time::{Duration, Instant};

use klamm_harness::env_number;
use klamm_harness::rng::Rng;

use actions::{ACTIONS, ALLOWED};
use site::Site;
use workload::Workload;

/// Its chain is short, and goes from one node to three.
const SEED: u64 = 10;
/// Each disaster after the first restores the backup of a restored cluster.
const DISASTERS_MIN: usize = 2;
const DISASTERS_MAX: usize = 4;
const ACTIONS_MAX: usize = 6;
/// The longest that the workload runs between two actions.
const PACE: Duration = Duration::from_millis(1500);

#[test]
fn a_restore_has_what_the_backup_has_promised() {
    let (begun, seconds) = (Instant::now(), env_number("KLAMM_CHAOS_SECONDS", 0));
    for seed in env_number("KLAMM_SEED", SEED).. {
        let _hint = RepeatHint(seed);
        println!("KLAMM_SEED={seed}");
        run_chain(&mut Rng::new(seed));
        if begun.elapsed().as_secs() >= seconds {
            break;
        }
    }
}

fn run_chain(rng: &mut Rng) {
    let mut site = Site::install(rng);
    let mut allowed = ACTIONS.to_vec();
    allowed.retain(|(name, _)| actions::is_allowed(name));
    for _ in 0..DISASTERS_MIN + rng.below(DISASTERS_MAX - DISASTERS_MIN + 1) {
        let workload = resume(&site);
        site.ensure_point();
        for _ in 0..=rng.below(ACTIONS_MAX) {
            pace(rng);
            if let Some((name, act)) = rng.pick(&allowed) {
                println!("== {name}");
                // With its own numbers, an action's timing can't change the later choices.
                act(&mut site, &workload, &mut Rng::new(rng.number()));
            }
            site.brokers.assert_running();
        }
        pace(rng);
        recovery::lose_and_restore(&mut site, workload, &mut Rng::new(rng.number()));
    }
    resume(&site);
}

/// Starts the applications, and checks their results once they have processed new input.
fn resume(site: &Site) -> Workload {
    let workload = Workload::start(site);
    checks::check_at_rest(site, &workload.pause());
    workload
}

/// Lets the workload run for a while.
fn pace(rng: &mut Rng) {
    std::thread::sleep(rng.duration_below(PACE));
}

/// Says how to repeat a chain that fails.
struct RepeatHint(u64);

impl Drop for RepeatHint {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let allowed = std::env::var(ALLOWED).map(|names| format!("{ALLOWED}={names} "));
            let (allowed, seed) = (allowed.unwrap_or_default(), self.0);
            eprintln!(
                "repeat the failure with: {allowed}KLAMM_SEED={seed} cargo test --test tier disaster"
            );
        }
    }
}
