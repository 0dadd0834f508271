//! `klamm perf`: benchmarks of a broker and of the machine.
//!
//! Broker and load usually share a machine, so the load has to be cheap: it pipelines requests over
//! blocking sockets ([`wire`]) and does only the necessary work for each record. It measures the
//! broker, not the client library.
//!
//! Figures that depend on the disk can be printed next to the disk's own throughput, measured
//! immediately before and after ([`machine`]). If the broker runs on this machine, its CPU and memory use are read
//! from `/proc` ([`broker`]).

mod batches;
mod broker;
mod connections;
mod consume;
mod latency;
mod machine;
mod offsets;
mod produce;
mod report;
mod request_loop;
mod socket;
mod spread;
mod target;
mod wire;
mod writing;

use clap::Subcommand;

use super::error::CliError;

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Measure this machine's disk, page cache and loopback, without a broker
    ///
    /// It writes about 2 GB, in temporary files of up to 400 MB.
    Machine(machine::Args),
    /// Measure write throughput
    Produce(produce::Args),
    Consume(consume::Args),
    Latency(latency::Args),
    Connections(connections::Args),
}

pub fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::Machine(args) => machine::run(args),
        Command::Produce(args) => produce::run(args),
        Command::Consume(args) => consume::run(args),
        Command::Latency(args) => latency::run(args),
        Command::Connections(args) => connections::run(args),
    }
}
