//! A broker compacts a topic of 1 GiB while a producer writes to another one at a fixed rate.

use std::error::Error;
use std::time::{Duration, Instant};

use klamm::client::{Client, ClientConfig, NewTopic, ProducerConfig, ProducerRecord, Resource};
use klamm::protocol::incremental_alter_configs::AlterConfigOp;
use klamm_harness::Node;
use klamm_harness::paced_writer::PacedWriter;
use klamm_harness::rng::Rng;
use tokio::time::sleep;

use crate::{BYTES, SEGMENT_BYTES, VALUE_BYTES, next_record};

const COMPACTED: &str = "compacted";
const LIVE: &str = "live";
const ROUNDS: usize = 3;
/// How long to write without compaction, as a baseline.
const CALM: Duration = Duration::from_secs(10);
/// Longer than the benchmark, so nothing is compacted until the topic's config changes.
const LAG_MS: &str = "3600000";
/// An upper bound on the size after compaction, apart from the active segment.
const CLEANED_BYTES: u64 = 320 << 20;
const WAIT_MAX: Duration = Duration::from_secs(120);

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
pub async fn measure() -> Result<(), Box<dyn Error>> {
    for _ in 0..ROUNDS {
        let broker = Node::start_with(&[("KLAMM__LOG__CLEANER_BACKOFF_MS", "500")]);
        let client = Client::connect(ClientConfig::from(broker.address.as_str())).await?;
        compact(&broker, &client).await?;
    }
    Ok(())
}

async fn compact(broker: &Node, client: &Client) -> Result<(), Box<dyn Error>> {
    let admin = client.admin();
    let segment_bytes = SEGMENT_BYTES.to_string();
    let configs = [
        ("cleanup.policy", "compact"),
        ("segment.bytes", &segment_bytes),
        ("min.compaction.lag.ms", LAG_MS),
    ];
    for (name, configs) in [(COMPACTED, &configs[..]), (LIVE, &[])] {
        let configs = configs
            .iter()
            .map(|(key, value)| (key.to_string(), value.to_string()));
        let topic = NewTopic {
            name: name.into(),
            partitions: Some(1),
            configs: configs.collect(),
            ..NewTopic::default()
        };
        admin.create_topic(&topic).await?;
    }
    fill(client).await?;

    let calm = PacedWriter::start(client, LIVE);
    sleep(CALM).await;
    calm.stop("before").await;
    broker.reset_peak_resident_bytes();
    let before = broker.logs_bytes();
    let busy = PacedWriter::start(client, LIVE);
    let begun = Instant::now();
    let lag = "min.compaction.lag.ms".into();
    let soon = [(lag, AlterConfigOp::Set, Some("0".into()))];
    let topic = Resource::Topic(COMPACTED.into());
    admin.alter_configs(&topic, &soon).await?;
    while broker.logs_bytes() > CLEANED_BYTES {
        if begun.elapsed() > WAIT_MAX {
            return Err(format!("{} bytes are left", broker.logs_bytes()).into());
        }
        sleep(Duration::from_millis(20)).await;
    }
    let seconds = begun.elapsed().as_secs_f64();
    busy.stop("while it was compacted").await;
    println!(
        "{} MiB became {} in {seconds:.1} s (of which up to 0.5 s until it was begun): {:.0} MB/s; the broker took {} MiB at most",
        before >> 20,
        broker.logs_bytes() >> 20,
        before as f64 / 1e6 / seconds,
        broker.peak_resident_bytes() >> 20
    );
    Ok(())
}

async fn fill(client: &Client) -> Result<(), Box<dyn Error>> {
    let producer = client.producer(ProducerConfig::default());
    let mut rng = Rng::new(1);
    let mut value = vec![0; VALUE_BYTES];
    for _ in 0..BYTES / VALUE_BYTES as u64 {
        let key = next_record(&mut rng, &mut value);
        let record = ProducerRecord::to(COMPACTED).key(&key).value(&value);
        // The results of all sends are checked below.
        drop(producer.send(record).await?);
    }
    producer.close().await;
    producer
        .first_error()
        .map_or(Ok(()), |error| Err(error.into()))
}
