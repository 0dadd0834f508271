//! The jobs of `benches/compare-streams.sh` in `klamm-streams`, and their load. `Jobs.java` has the same jobs.
//!
//! ```text
//! stream-jobs run JOB STATE_DIRECTORY
//! stream-jobs load JOB FIRST COUNT     writes these records, and waits until the results add up
//! stream-jobs latency JOB COUNT        writes 1,000 a second, and times each result
//! stream-jobs rows BYTES FIRST COUNT   writes rows of the join's table
//! ```

mod load;

use std::time::Duration;

use klamm_streams::format::{BigEndian, Ignored, Json, Text};
use klamm_streams::{Client, Config, Topic, Topology, Windows};
use serde::{Deserialize, Serialize};

#[derive(Clone, Serialize, Deserialize)]
struct Payment {
    id: u64,
    cents: u64,
    shop: String,
}

#[derive(Clone, Serialize, Deserialize)]
struct Customer {
    name: String,
}

#[derive(Clone, Serialize, Deserialize)]
struct Bill {
    payment: Payment,
    customer: Customer,
}

fn topology(job: &str) -> Topology {
    let topology = Topology::new();
    let (input, output) = (format!("{job}-in"), format!("{job}-out"));
    let payments: Topic<_, Payment> = Topic::new(&input, Text, Json);
    match job {
        "words" => topology
            .stream(&Topic::new(input, Ignored, Text))
            .flat_map_values(|line| Vec::from_iter(line.split(' ').map(str::to_owned)))
            .map(|_, word| (word, ()))
            .count("counts")
            .to(&Topic::new(output, Text, BigEndian)),
        "window" => topology
            .stream(&payments)
            .windows(Windows::tumbling(Duration::from_secs(60)))
            .aggregate("sums", 0, |sum, payment| *sum += payment.cents)
            .updates()
            .key_by(|window, _| format!("{}@{}", window.key, window.start.0))
            .to(&Topic::new(output, Text, BigEndian)),
        _ => topology
            .stream(&payments)
            .join_table(
                "customers",
                &topology.table(&Topic::new("customers", Text, Json)),
            )
            .map_values(|(payment, customer)| Bill { payment, customer })
            .to(&Topic::new(output, Text, Json)),
    }
    topology
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    env_logger::init();
    let client = Client::connect(std::env::var("KLAMM_BOOTSTRAP")?.as_str()).await?;
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let range = |first: &str, count: &str| {
        anyhow::Ok(first.parse()?..first.parse::<u64>()? + count.parse::<u64>()?)
    };
    match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        ["run", job, state] => {
            let config = Config::new(job).state_dir(state).instance_id("only");
            Ok(topology(job).run(&client, config).await?)
        }
        ["load", job, first, count] => load::all_at_once(&client, job, range(first, count)?).await,
        ["latency", job, count] => load::paced(&client, job, count.parse()?).await,
        ["rows", bytes, first, count] => {
            load::rows(&client, bytes.parse()?, range(first, count)?).await
        }
        _ => anyhow::bail!("see benches/compare-streams.sh"),
    }
}
