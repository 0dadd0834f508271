//! The CPU time for moving bytes between a socket and a file, and nothing else: lower limits for a broker.

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::os::fd::AsFd;
use std::path::Path;
use std::thread;

use rustix::time::ClockId;

use super::{
    ALL_ROUNDS_BYTES, MIB, ROUND_BYTES, join, loopback_pair, noise, receive_all_rounds, rounds,
    scratch_file, scratch_file_with,
};
use crate::perf::report::CpuCost;
use klamm_platform::{HUGE_PAGE_BYTES, platform};

pub fn socket_to_page_cache(dir: &Path) -> io::Result<CpuCost> {
    let mut file = scratch_file(dir, ALL_ROUNDS_BYTES)?;
    receiving_cost(|received| file.write_all(received))
}

/// `None` without direct I/O.
pub fn socket_to_disk(dir: &Path) -> io::Result<Option<CpuCost>> {
    let Ok(mut file) =
        scratch_file_with(dir, ALL_ROUNDS_BYTES, |path| platform().open_direct(path))
    else {
        return Ok(None);
    };
    let mut memory = Vec::<u8>::with_capacity(2 * HUGE_PAGE_BYTES);
    let start = memory.as_ptr().align_offset(HUGE_PAGE_BYTES);
    platform().prefer_huge_pages(&mut memory.spare_capacity_mut()[start..]);
    let cost = receiving_cost(|received| {
        memory.resize(start, 0);
        memory.extend_from_slice(received);
        file.write_all(&memory[start..])?;
        file.sync_data()
    });
    cost.map(Some)
}

/// The CPU time for reading bytes from a socket and storing them: a lower limit for a broker.
fn receiving_cost(mut store: impl FnMut(&[u8]) -> io::Result<()>) -> io::Result<CpuCost> {
    let (mut sender, mut receiver) = loopback_pair()?;
    let client = thread::spawn(move || {
        let block = noise(MIB);
        (0..ALL_ROUNDS_BYTES / MIB).try_for_each(|_| sender.write_all(&block))
    });
    let mut buffer = vec![0; MIB];
    let rounds = rounds(ClockId::ThreadCPUTime, MIB, || {
        receiver.read_exact(&mut buffer)?;
        store(&buffer)
    })?;
    join(client)?;
    Ok(CpuCost::of_rounds(ROUND_BYTES, &rounds))
}

/// The CPU time for sending cached bytes without looking at them: a lower limit for serving consumers. `None` without
/// `sendfile`, or if the page cache has no room.
pub fn page_cache_to_socket(dir: &Path) -> io::Result<Option<CpuCost>> {
    let open = |path: &Path| File::options().read(true).write(true).open(path);
    let mut file = scratch_file_with(dir, ROUND_BYTES, open)?;
    if !platform().prepare_sending(&file) {
        return Ok(None);
    }
    file.write_all(&noise(MIB).repeat(ROUND_BYTES / MIB))?;
    let (sender, receiver) = loopback_pair()?;
    let client = receive_all_rounds(receiver);
    let send_round = || send_cached(&file, ROUND_BYTES as u64, &sender);
    match rounds(ClockId::ThreadCPUTime, ROUND_BYTES, send_round) {
        Ok(rounds) => join(client).map(|()| Some(CpuCost::of_rounds(ROUND_BYTES, &rounds))),
        Err(error) if error.kind() == io::ErrorKind::WriteZero => Ok(None),
        Err(error) => Err(error),
    }
}

/// Fails with `WriteZero` if the bytes don't stay in the page cache.
fn send_cached(file: &File, bytes: u64, socket: &TcpStream) -> io::Result<()> {
    let mut position = 0;
    while position < bytes {
        let step = position..bytes.min(position + MIB as u64);
        match platform().send_cached(file, step, socket.as_fd())? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            sent => position += sent as u64,
        }
    }
    Ok(())
}
