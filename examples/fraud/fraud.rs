//! Flags cards that pay five times or more without a pause of over 30 seconds. `examples/fraud/run` shows it at work.

use std::time::Duration;

use klamm_streams::format::{Ignored, Json, Text};
use klamm_streams::{Client, Config, Sessions, Timestamp, Topic, Topology};
use serde::{Deserialize, Serialize};

#[derive(Clone, Serialize, Deserialize)]
struct Payment {
    card: String,
    cents: u64,
    time: Timestamp,
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Burst {
    payments: u32,
    cents: u64,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    env_logger::init_from_env(env_logger::Env::new().default_filter_or("warn"));
    let payments = Topic::new("payments", Ignored, Json).event_time(|it: &Payment| it.time);
    let closely = Sessions::with_gap(Duration::from_secs(30)).grace(Duration::from_secs(10));

    let topology = Topology::new();
    topology
        .stream(&payments)
        .map(|_, Payment { card, cents, .. }| (card, Burst { payments: 1, cents }))
        .sessions(closely)
        .reduce("bursts", |one, other| Burst {
            payments: one.payments + other.payments,
            cents: one.cents + other.cents,
        })
        .updates()
        .filter(|_, burst| burst.payments >= 5)
        .key_by(|session, _| session.key.clone())
        .to(&Topic::new("alerts", Text, Json));

    let address = std::env::var("KLAMM_BOOTSTRAP").unwrap_or("127.0.0.1:7070".into());
    let client = Client::connect(address.as_str()).await?;
    let config = Config::new("fraud").dead_letters("unreadable-payments");
    Ok(topology.run(&client, config).await?)
}
