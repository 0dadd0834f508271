//! The CPU time for moving bytes between a socket and a file, and nothing else: lower limits for a broker that works like Klamm.

use std::fs::File;
use std::hint::black_box;
use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::ops::Range;
use std::os::fd::AsFd;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::thread;

use rustix::time::ClockId;

use super::{
    ALL_ROUNDS_BYTES, MIB, ROUND_BYTES, join, loopback_pair, noise, receive_all_rounds, rounds,
    scratch_file, scratch_file_with,
};
use crate::perf::report::CpuCost;
use klamm_platform::{HUGE_PAGE_BYTES, platform};
use klamm_record::checksum::crc32c;

/// Small enough to stay in the CPU's cache.
const VERIFY_BYTES: usize = 128 << 10;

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

/// The CPU time for copying recent records to a consumer's socket. Like a broker's, they are too many for the CPU's cache.
pub fn memory_to_socket() -> io::Result<CpuCost> {
    let records = noise(MIB).repeat(ROUND_BYTES / MIB);
    sending_cost(|mut socket| {
        records
            .chunks(MIB)
            .try_for_each(|fetch| socket.write_all(fetch))
    })
}

/// What happens to a file's bytes before they are sent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Preparation {
    /// They are cached, and nothing looks at them.
    None,
    /// They are cached, and their checksum is computed.
    Verify,
    /// They are read from the disk into pages that were just freed, and their checksum is computed.
    LoadAndVerify,
}

/// The CPU time for serving older records. `None` without `sendfile`, or if the page cache has no room.
pub fn file_to_socket(dir: &Path, preparation: Preparation) -> io::Result<Option<CpuCost>> {
    let open = |path: &Path| File::options().read(true).write(true).open(path);
    let mut file = scratch_file_with(dir, ROUND_BYTES, open)?;
    if !platform().prepare_sending(&file) {
        return Ok(None);
    }
    file.write_all(&noise(MIB).repeat(ROUND_BYTES / MIB))?;
    file.sync_data()?;
    let mut buffer = vec![0; VERIFY_BYTES];
    let cost = sending_cost(|socket| {
        if preparation == Preparation::LoadAndVerify {
            platform().evict(&file, 0..ROUND_BYTES as u64);
        }
        for start in (0..ROUND_BYTES as u64).step_by(MIB) {
            let fetch = start..start + MIB as u64;
            if preparation != Preparation::None {
                verify(&file, fetch.clone(), &mut buffer)?;
            }
            send_cached(&file, fetch, socket)?;
        }
        Ok(())
    });
    match cost {
        Err(error) if error.kind() == io::ErrorKind::WriteZero => Ok(None),
        cost => cost.map(Some),
    }
}

fn sending_cost(mut send_round: impl FnMut(&TcpStream) -> io::Result<()>) -> io::Result<CpuCost> {
    let (sender, receiver) = loopback_pair()?;
    let client = receive_all_rounds(receiver);
    let rounds = rounds(ClockId::ThreadCPUTime, ROUND_BYTES, || send_round(&sender))?;
    join(client)?;
    Ok(CpuCost::of_rounds(ROUND_BYTES, &rounds))
}

fn verify(file: &File, range: Range<u64>, buffer: &mut [u8]) -> io::Result<()> {
    for position in range.step_by(buffer.len()) {
        file.read_exact_at(buffer, position)?;
        black_box(crc32c(buffer));
    }
    Ok(())
}

/// Fails with `WriteZero` if the bytes don't stay in the page cache.
fn send_cached(file: &File, mut range: Range<u64>, socket: &TcpStream) -> io::Result<()> {
    while !range.is_empty() {
        match platform().send_cached(file, range.clone(), socket.as_fd())? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            sent => range.start += sent as u64,
        }
    }
    Ok(())
}
