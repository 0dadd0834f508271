//! `klamm fault`: injects faults into a broker, for chaos tests. Only builds with the feature `chaos`
//! have it.

use std::time::Duration;

use klamm_model::BrokerId;

use super::connection::Bootstrap;
use super::error::CliError;
use super::output::print;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Stop an actor, as if it had ended by itself
    Stop(Actor),
    /// Make an actor panic while it handles a message
    Panic(Actor),
    /// Block an actor for a while, so that its mailbox fills
    Stall(Stall),
    /// Simulate a full disk
    FillDisk(FillDisk),
    /// End the simulation of a full disk
    FreeDisk(Broker),
    /// Simulate a slow disk
    SlowDisk(SlowDisk),
    /// Set the wall clock of the broker's process, until it restarts
    SetClock(SetClock),
}

#[derive(Debug, clap::Args)]
pub struct Broker {
    /// The broker's ID [default: the broker that --bootstrap connects to]
    #[arg(long = "broker", value_name = "ID")]
    id: Option<i32>,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

#[derive(Debug, clap::Args)]
pub struct Actor {
    /// The actor's kind, as `klamm actors` lists it
    kind: String,
    /// The actor's name, as `klamm actors` lists it
    name: String,
    #[command(flatten)]
    broker: Broker,
}

#[derive(Debug, clap::Args)]
pub struct Stall {
    #[command(flatten)]
    actor: Actor,
    /// Duration in milliseconds
    #[arg(long, default_value_t = 1000, value_name = "MS")]
    ms: u64,
}

#[derive(Debug, clap::Args)]
pub struct FillDisk {
    #[command(flatten)]
    broker: Broker,
    /// Number of bytes that still fit
    #[arg(long, default_value_t = 0, value_name = "BYTES")]
    room: u64,
}

#[derive(Debug, clap::Args)]
pub struct SlowDisk {
    #[command(flatten)]
    broker: Broker,
    /// How much longer each sync takes; 0 ends the simulation
    #[arg(long, value_name = "MS")]
    ms: u64,
}

#[derive(Debug, clap::Args)]
pub struct SetClock {
    #[command(flatten)]
    broker: Broker,
    /// How far it is ahead of the machine's clock; negative for behind
    #[arg(long, allow_negative_numbers = true, value_name = "MS")]
    ahead_ms: i64,
}

pub async fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::Stop(actor) => inject(actor, "stop", Duration::ZERO).await,
        Command::Panic(actor) => inject(actor, "panic", Duration::ZERO).await,
        Command::Stall(Stall { actor, ms }) => {
            inject(actor, "stall", Duration::from_millis(ms)).await
        }
        Command::FillDisk(FillDisk { broker, room }) => fill_disk(broker, Some(room)).await,
        Command::FreeDisk(broker) => fill_disk(broker, None).await,
        Command::SlowDisk(SlowDisk { broker, ms }) => slow_disk(broker, ms).await,
        Command::SetClock(SetClock { broker, ahead_ms }) => set_clock(broker, ahead_ms).await,
    }
}

async fn inject(actor: Actor, fault: &str, stall: Duration) -> Result<(), CliError> {
    let Actor { kind, name, broker } = actor;
    let admin = broker.bootstrap.admin().await?;
    let id = broker.id.map(BrokerId);
    admin.inject_fault(id, &kind, &name, fault, stall).await?;
    print(&format!("{fault}: {kind} {name}"))
}

async fn fill_disk(broker: Broker, room_bytes: Option<u64>) -> Result<(), CliError> {
    let admin = broker.bootstrap.admin().await?;
    let id = broker.id.map(BrokerId);
    admin.fill_disk(id, room_bytes).await?;
    print(match room_bytes {
        Some(_) => "simulating a full disk",
        None => "stopped simulating a full disk",
    })
}

async fn slow_disk(broker: Broker, delay_ms: u64) -> Result<(), CliError> {
    let admin = broker.bootstrap.admin().await?;
    let delay = Duration::from_millis(delay_ms);
    admin.slow_disk(broker.id.map(BrokerId), delay).await?;
    print(&format!("each sync takes {delay_ms} ms longer"))
}

async fn set_clock(broker: Broker, ahead_ms: i64) -> Result<(), CliError> {
    let admin = broker.bootstrap.admin().await?;
    admin.set_clock(broker.id.map(BrokerId), ahead_ms).await?;
    print(&format!("the broker's clock is {ahead_ms} ms ahead"))
}
