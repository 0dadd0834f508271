//! `klamm perf machine`: measures disk, page cache and loopback, as a reference for the broker's
//! figures.
//!
//! It writes like the broker's log: it appends to a file whose space is allocated in advance. Each
//! figure comes from several rounds, since other virtual machines on the host make results vary.

mod copying;

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};
use serde::Serialize;

use self::copying::Preparation;
use super::report::{CpuCost, Latencies, Percentiles, Rate, lines};
use crate::error::CliError;
use crate::output::{Output, Text};
use klamm_platform::platform;

const MIB: usize = 1024 * 1024;
/// Data written or sent in each round.
const ROUND_BYTES: usize = 64 * MIB;
const ROUNDS: usize = 5;
/// Rounds that aren't counted. In a virtual machine, the first use of memory takes 2 to 3 ms per MiB.
const WARM_UP_ROUNDS: usize = 1;
const ALL_ROUNDS_BYTES: usize = (WARM_UP_ROUNDS + ROUNDS) * ROUND_BYTES;
/// Size and number of the small synced writes, and of the round trips.
const SMALL_SYNC_BYTES: usize = 4096;
const SMALL_SYNCS: usize = 300;
const ROUND_TRIP_BYTES: usize = 100;
const ROUND_TRIPS: usize = 5_000;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Directory for temporary files; choose one on the broker's disk
    #[arg(long, default_value = ".", value_name = "DIR")]
    dir: PathBuf,
    #[command(flatten)]
    output: Output,
}

/// The results for a machine.
#[derive(Clone, Debug, Serialize)]
pub struct Machine {
    /// Writes with an fdatasync after each MiB, and after each 4 MiB.
    pub disk_synced_1_mib: Rate,
    pub disk_synced_4_mib: Rate,
    pub disk_synced_4_kib_latency: Percentiles,
    pub page_cache: Rate,
    pub loopback: Rate,
    pub loopback_round_trip: Percentiles,
    /// CPU time for reading from a socket and writing to a file.
    pub taking_in: CpuCost,
    /// The same with direct writes and syncs, where the broker can use those.
    pub taking_in_directly: Option<CpuCost>,
    /// CPU time for sending a cached file to a socket, where the broker can use `sendfile`.
    pub sending_out: Option<CpuCost>,
    /// CPU time for computing a cached file's checksums and sending it.
    pub sending_out_verified: Option<CpuCost>,
    /// CPU time for reading a file from the disk, computing its checksums and sending it.
    pub sending_out_from_disk: Option<CpuCost>,
    /// CPU time for copying from memory to a socket.
    pub sending_out_from_memory: CpuCost,
}

/// The results for the disk alone, measured before and after a load.
#[derive(Clone, Debug, Serialize)]
pub struct Disk {
    pub synced_1_mib: Rate,
    pub synced_4_mib: Rate,
    pub synced_4_kib_latency: Percentiles,
}

pub fn run(args: Args) -> Result<(), CliError> {
    let disk = measure_disk(&args.dir)?;
    let (dir, loopback) = (&args.dir, |error| CliError::io("loopback", error));
    let receiving =
        |error| CliError::io(format!("copying from loopback to {}", dir.display()), error);
    let sending =
        |error| CliError::io(format!("sending from {} to loopback", dir.display()), error);
    let file_to_socket = |preparation| copying::file_to_socket(dir, preparation).map_err(sending);
    let machine = Machine {
        disk_synced_1_mib: disk.synced_1_mib,
        disk_synced_4_mib: disk.synced_4_mib,
        disk_synced_4_kib_latency: disk.synced_4_kib_latency,
        page_cache: sequential_write(dir, MIB, |_| Ok(())).map_err(failed_in(dir))?,
        loopback: loopback_throughput().map_err(loopback)?,
        loopback_round_trip: loopback_round_trips().map_err(loopback)?,
        taking_in: copying::socket_to_page_cache(dir).map_err(receiving)?,
        taking_in_directly: copying::socket_to_disk(dir).map_err(receiving)?,
        sending_out: file_to_socket(Preparation::None)?,
        sending_out_verified: file_to_socket(Preparation::Verify)?,
        sending_out_from_disk: file_to_socket(Preparation::LoadAndVerify)?,
        sending_out_from_memory: copying::memory_to_socket().map_err(loopback)?,
    };
    args.output.print(&machine, || text(&machine))
}

/// Measures only synced writes, which takes about a second on a fast disk.
pub fn measure_disk(dir: &Path) -> Result<Disk, CliError> {
    Ok(Disk {
        synced_1_mib: sequential_write(dir, MIB, File::sync_data).map_err(failed_in(dir))?,
        synced_4_mib: sequential_write(dir, 4 * MIB, File::sync_data).map_err(failed_in(dir))?,
        synced_4_kib_latency: small_syncs(dir).map_err(failed_in(dir))?,
    })
}

fn failed_in(dir: &Path) -> impl Fn(io::Error) -> CliError + '_ {
    |error| CliError::io(format!("can't write in {}", dir.display()), error)
}

fn text(machine: &Machine) -> Text {
    let if_supported =
        |cost: &Option<CpuCost>| (cost.as_ref()).map_or("not supported here".into(), CpuCost::line);
    lines(&[
        ("disk, a sync each MiB", machine.disk_synced_1_mib.line()),
        ("disk, a sync each 4 MiB", machine.disk_synced_4_mib.line()),
        (
            "disk, 4 KiB and a sync",
            machine.disk_synced_4_kib_latency.line(),
        ),
        ("page cache, no sync", machine.page_cache.line()),
        ("loopback TCP, 1 MiB writes", machine.loopback.line()),
        (
            "loopback TCP, 100 B and back",
            machine.loopback_round_trip.line(),
        ),
        (
            "from loopback TCP to the page cache",
            machine.taking_in.line(),
        ),
        (
            "from loopback TCP directly to the disk",
            if_supported(&machine.taking_in_directly),
        ),
        (
            "from the page cache to loopback TCP",
            if_supported(&machine.sending_out),
        ),
        (
            "the same, with checksums",
            if_supported(&machine.sending_out_verified),
        ),
        (
            "with checksums, from the disk",
            if_supported(&machine.sending_out_from_disk),
        ),
        (
            "from memory to loopback TCP",
            machine.sending_out_from_memory.line(),
        ),
    ])
}

/// The time that each round takes by this clock. `step` handles `step_bytes`.
fn rounds(
    clock: ClockId,
    step_bytes: usize,
    mut step: impl FnMut() -> io::Result<()>,
) -> io::Result<Vec<Duration>> {
    let now = || {
        let time = clock_gettime(clock);
        Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
    };
    let mut rounds = Vec::new();
    for _ in 0..WARM_UP_ROUNDS + ROUNDS {
        let start = now();
        (0..ROUND_BYTES / step_bytes).try_for_each(|_| step())?;
        rounds.push(now().saturating_sub(start));
    }
    Ok(rounds.split_off(WARM_UP_ROUNDS))
}

fn latencies(steps: usize, mut step: impl FnMut() -> io::Result<()>) -> io::Result<Percentiles> {
    let mut latencies = Latencies::default();
    for _ in 0..steps {
        let start = Instant::now();
        step()?;
        latencies.record(start.elapsed());
    }
    Ok(latencies.percentiles())
}

fn sequential_write(
    dir: &Path,
    write_bytes: usize,
    sync: fn(&File) -> io::Result<()>,
) -> io::Result<Rate> {
    let (mut file, block) = (scratch_file(dir, ALL_ROUNDS_BYTES)?, noise(write_bytes));
    let write = || file.write_all(&block).and_then(|()| sync(&file));
    let rounds = rounds(ClockId::Monotonic, write_bytes, write)?;
    Ok(Rate::of_rounds(ROUND_BYTES, &rounds))
}

fn small_syncs(dir: &Path) -> io::Result<Percentiles> {
    let mut file = scratch_file(dir, SMALL_SYNCS * SMALL_SYNC_BYTES)?;
    let block = noise(SMALL_SYNC_BYTES);
    let write = || file.write_all(&block).and_then(|()| file.sync_data());
    latencies(SMALL_SYNCS, write)
}

fn loopback_throughput() -> io::Result<Rate> {
    let (mut sender, receiver) = loopback_pair()?;
    let reader = receive_all_rounds(receiver);
    let block = noise(MIB);
    let rounds = rounds(ClockId::Monotonic, MIB, || sender.write_all(&block))?;
    join(reader)?;
    Ok(Rate::of_rounds(ROUND_BYTES, &rounds))
}

fn receive_all_rounds(mut receiver: TcpStream) -> thread::JoinHandle<io::Result<()>> {
    thread::spawn(move || {
        let mut buffer = vec![0; MIB];
        (0..ALL_ROUNDS_BYTES / MIB).try_for_each(|_| receiver.read_exact(&mut buffer))
    })
}

fn loopback_round_trips() -> io::Result<Percentiles> {
    let (mut here, mut there) = loopback_pair()?;
    let mut buffer = [0; ROUND_TRIP_BYTES];
    let echo = thread::spawn(move || {
        (0..ROUND_TRIPS).try_for_each(|_| {
            there.read_exact(&mut buffer)?;
            there.write_all(&buffer)
        })
    });
    let latencies = latencies(ROUND_TRIPS, || {
        here.write_all(&buffer)?;
        here.read_exact(&mut buffer)
    })?;
    join(echo).map(|()| latencies)
}

fn loopback_pair() -> io::Result<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let here = TcpStream::connect(listener.local_addr()?)?;
    let (there, _) = listener.accept()?;
    let limit = Some(Duration::from_secs(60));
    for stream in [&here, &there] {
        stream.set_nodelay(true)?;
        // As the broker does within a machine. Where that isn't possible, the broker's sockets are paced too.
        let _ = platform().disable_pacing(stream.as_fd());
        stream.set_read_timeout(limit)?;
        stream.set_write_timeout(limit)?;
    }
    Ok((here, there))
}

/// A file with allocated space that is already unlinked, so that nothing is left behind.
fn scratch_file(dir: &Path, bytes: usize) -> io::Result<File> {
    scratch_file_with(dir, bytes, |path| File::options().write(true).open(path))
}

fn scratch_file_with(
    dir: &Path,
    bytes: usize,
    open: fn(&Path) -> io::Result<File>,
) -> io::Result<File> {
    let path = dir.join(format!(".klamm-perf-{}", std::process::id()));
    File::create_new(&path)?;
    let opened = open(&path);
    std::fs::remove_file(&path)?;
    let file = opened?;
    // Without this the figures are those of a growing file.
    if let Err(error) = platform().preallocate(&file, 0, bytes as u64) {
        log::debug!(
            "can't allocate space in advance in {}: {error}",
            dir.display()
        );
    }
    Ok(file)
}

/// Incompressible bytes from a xorshift generator.
pub fn noise(length: usize) -> Vec<u8> {
    let mut state = 0x9e37_79b9_7f4a_7c15_u64;
    let mut bytes = Vec::with_capacity(length + 8);
    while bytes.len() < length {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        bytes.extend_from_slice(&state.to_le_bytes());
    }
    bytes.truncate(length);
    bytes
}

fn join(thread: thread::JoinHandle<io::Result<()>>) -> io::Result<()> {
    let panicked = |_| Err(io::Error::other("a measuring thread panicked"));
    thread.join().unwrap_or_else(panicked)
}
