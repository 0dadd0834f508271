//! A large cluster in one thread and in virtual time: `cargo run --release -p klamm-scale -- [NODES [PARTITIONS]]`.
//!
//! The metadata, the brokers' sessions, the balancer and each node's supervision are the broker's own state machines. Raft
//! and the links are function calls, a log is a counter, and all nodes share one image of the metadata. So it measures what
//! those state machines cost, and counts the messages that they ask for. It says nothing about sockets, disks or elections.

mod cluster;
mod controller;
mod metadata;
mod node;
mod scenario;

fn main() {
    let mut sizes = std::env::args()
        .skip(1)
        .map(|it| it.parse().expect("a number"));
    let nodes = sizes.next().unwrap_or(1_000);
    let partitions = sizes.next().unwrap_or(1_000 * nodes);
    println!("{}", metadata::measure(nodes, partitions));
    println!("{}", scenario::HEADINGS);
    scenario::run(nodes, partitions, |phase| println!("{phase}"));
}
