//! Faults that leave a node running and answering, but badly.

use std::time::{Duration, Instant};

use klamm::model::BrokerId;
use klamm_harness::Wait;
use klamm_harness::network::others;
use klamm_harness::rng::Rng;
use tokio::time::sleep;

use crate::fault::{Meanwhile, Target, Testbed};

/// Long enough, most of the time, for the node to be found and left out.
const DURATION_MAX: Duration = Duration::from_secs(8);
const SYNC_MAX: Duration = Duration::from_secs(3);
const DELAY_MAX: Duration = Duration::from_millis(500);
/// Some of them belong to the node's reserve.
const DESCRIPTORS_MAX: usize = 60;
/// How long a starved process runs between two pauses.
const TIME_SLICE: Duration = Duration::from_millis(20);

#[derive(Clone, Debug)]
pub struct Sickness {
    target: Target,
    symptom: Symptom,
    meanwhile: Meanwhile,
    duration: Duration,
}

#[derive(Clone, Copy, Debug)]
enum Symptom {
    /// Each sync takes this much longer.
    SlowDisk(Duration),
    SlowLinks(Duration),
    /// The process is paused for this long, again and again.
    Starved(Duration),
    /// The number of files that the process can still open.
    FewDescriptors(u64),
}

impl Sickness {
    pub fn random(rng: &mut Rng) -> Sickness {
        Sickness {
            target: Target::random(rng),
            symptom: match rng.below(4) {
                0 => Symptom::SlowDisk(rng.duration_below(SYNC_MAX)),
                1 => Symptom::SlowLinks(rng.duration_below(DELAY_MAX)),
                2 => Symptom::Starved(rng.duration_below(DELAY_MAX)),
                _ => Symptom::FewDescriptors(rng.below(DESCRIPTORS_MAX) as u64),
            },
            meanwhile: match rng.one_in(3) {
                true => Meanwhile::KillAnother,
                false => Meanwhile::Nothing,
            },
            duration: rng.duration_below(DURATION_MAX),
        }
    }

    pub async fn inject(&self, testbed: &mut Testbed) {
        let node = self.target.find(testbed).await;
        let victim = matches!(self.meanwhile, Meanwhile::KillAnother).then(|| others(node)[0]);
        match self.symptom {
            Symptom::SlowDisk(delay) => slow_disk(testbed, node, delay).await,
            Symptom::SlowLinks(delay) => testbed.network.delay(node, delay),
            Symptom::Starved(_) => {}
            Symptom::FewDescriptors(more) => testbed.cluster.node(node).limit_open_files(more),
        }
        self.last_for_half(testbed, node).await;
        victim.inspect(|victim| testbed.cluster.node(*victim).kill());
        self.last_for_half(testbed, node).await;
        match self.symptom {
            Symptom::SlowDisk(_) => slow_disk(testbed, node, Duration::ZERO).await,
            Symptom::SlowLinks(_) => testbed.network.heal(),
            Symptom::Starved(_) => {}
            Symptom::FewDescriptors(_) => testbed.cluster.node(node).unlimit_open_files(),
        }
        testbed.cluster.restart(victim.as_slice());
    }

    async fn last_for_half(&self, testbed: &mut Testbed, node: BrokerId) {
        let Symptom::Starved(pause) = self.symptom else {
            return sleep(self.duration / 2).await;
        };
        let began = Instant::now();
        while began.elapsed() < self.duration / 2 {
            testbed.cluster.node(node).pause();
            sleep(pause).await;
            testbed.cluster.node(node).resume();
            sleep(TIME_SLICE).await;
        }
    }
}

/// A slow node turns its clients away for a while.
async fn slow_disk(testbed: &Testbed, node: BrokerId, delay: Duration) {
    let wait = Wait::begin();
    while let Err(error) = testbed.client.admin().slow_disk(Some(node), delay).await {
        wait.pause_async(error).await;
    }
}
