//! Measures compaction: `cargo bench --bench compaction [-- log | broker]`.
//!
//! Compacts 1 GiB of 1,024-byte values with 100,000 keys: in a log alone (`log`), and in a broker under write load
//! (`broker`). The data is in the temporary directory (`TMPDIR`), which must be on a real disk.

mod broker;
mod log;

use std::error::Error;

use klamm_harness::rng::Rng;

const BYTES: u64 = 1 << 30;
const KEYS: u64 = 100_000;
const VALUE_BYTES: usize = 1_024;
const SEGMENT_BYTES: u64 = 128 << 20;

fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let is_asked = |name: &str| {
        let mut parts = args
            .iter()
            .filter(|arg| ["log", "broker"].contains(&&arg[..]));
        parts.clone().count() == 0 || parts.any(|arg| arg == name)
    };
    if is_asked("log") {
        log::measure()?;
    }
    if is_asked("broker") {
        broker::measure()?;
    }
    Ok(())
}

/// The next record's key, and its value, half of which can be compressed.
fn next_record(rng: &mut Rng, value: &mut [u8]) -> [u8; 8] {
    for word in value[..VALUE_BYTES / 2].chunks_mut(8) {
        word.copy_from_slice(&rng.number().to_le_bytes());
    }
    (rng.number() % KEYS).to_be_bytes()
}
