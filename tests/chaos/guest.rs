//! A fourth node joins, the balancer moves replicas to it, and it leaves again. Other faults happen in the middle of each.

use std::time::{Duration, Instant};

use klamm::model::BrokerId;
use klamm::protocol::describe_balance::{BrokerLoad, Response};
use klamm_harness::binary::klamm;
use klamm_harness::rng::Rng;
use tokio::task::{block_in_place, spawn_blocking};
use tokio::time::sleep;

use crate::fault::{DURATION_MAX, Fault, Testbed};

pub const GUEST: BrokerId = BrokerId(4);
/// Late in a long run, hundreds of megabytes move through the proxies.
const MOVES_WAIT_MAX: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Each fault begins so long after what it disturbs.
#[derive(Clone, Debug)]
pub struct Visit {
    while_joining: (Duration, Fault),
    departure: Departure,
}

#[derive(Clone, Debug)]
enum Departure {
    /// With `klamm cluster remove`.
    Removal(Duration, Fault),
    /// It is killed, and the balancer rebuilds its replicas elsewhere.
    Death,
}

impl Visit {
    pub fn random(rng: &mut Rng) -> Visit {
        let departure = match rng.one_in(3) {
            true => Departure::Death,
            false => Departure::Removal(
                rng.duration_below(DURATION_MAX / 3),
                Fault::random_brief(rng),
            ),
        };
        Visit {
            while_joining: (rng.duration_below(DURATION_MAX), Fault::random_brief(rng)),
            departure,
        }
    }

    pub async fn happen(&self, testbed: &mut Testbed) {
        testbed.cluster.begin_join_through(&mut testbed.network);
        let (delay, fault) = &self.while_joining;
        sleep(*delay).await;
        fault.inject(testbed).await;
        let replicas = await_rest(testbed, |state, _| state == "active").await;
        println!("          node {GUEST} has {replicas} replicas");
        testbed.balanced += replicas;
        testbed.cluster.assert_running();

        let bootstrap = testbed.cluster.bootstrap();
        if let Departure::Removal(delay, fault) = &self.departure {
            let bootstrap = bootstrap.clone();
            // If the fault gets the guest fenced, the command removes it at once.
            let removal = spawn_blocking(move || remove_until(&bootstrap, &[DRAINED, GONE]));
            sleep(*delay).await;
            fault.inject(testbed).await;
            removal.await.unwrap();
        }
        testbed.cluster.discard_last();
        testbed.network.remove(GUEST);
        if matches!(self.departure, Departure::Death) {
            await_rest(testbed, |_, replicas| replicas == 0).await;
        }
        block_in_place(|| remove_until(&bootstrap, &[GONE]));
    }
}

/// Waits until nothing moves or is planned, and the condition holds for the guest's state and its number of replicas.
/// Returns that number.
async fn await_rest(testbed: &Testbed, holds: impl Fn(&str, u64) -> bool) -> u64 {
    let is_at_rest = |plan: &&Response| {
        let has_reported = |broker: &BrokerLoad| {
            broker.disk_percent >= 0 || broker.broker_id == GUEST && broker.state != "active"
        };
        plan.moving == 0 && plan.moves.is_empty() && plan.brokers.iter().all(has_reported)
    };
    let began = Instant::now();
    loop {
        let plan = testbed.client.admin().describe_balance().await;
        let brokers = plan.iter().filter(is_at_rest).flat_map(|it| &it.brokers);
        let mut guest = brokers.filter(|it| it.broker_id == GUEST);
        if let Some(guest) = guest.find(|it| holds(&it.state, it.replicas)) {
            return guest.replicas;
        }
        assert!(
            began.elapsed() < MOVES_WAIT_MAX,
            "the balancer doesn't rest: {plan:#?}"
        );
        sleep(POLL_INTERVAL).await;
    }
}

/// What `klamm cluster remove` says of a guest that still runs without replicas, and of one that it has removed before.
const DRAINED: &str = "stop node 4 now";
const GONE: &str = "there is no broker 4";

/// The command may fail during a fault, and is then repeated.
fn remove_until(bootstrap: &str, expected: &[&str]) {
    let began = Instant::now();
    loop {
        let arguments = ["cluster", "remove", "4", "--bootstrap", bootstrap];
        let output = klamm().args(arguments).output().unwrap();
        let said = [&output.stdout[..], &output.stderr].concat();
        let said = String::from_utf8_lossy(&said);
        if expected.iter().any(|text| said.contains(text)) {
            return;
        }
        assert!(began.elapsed() < MOVES_WAIT_MAX, "{output:?}");
        std::thread::sleep(POLL_INTERVAL);
    }
}
