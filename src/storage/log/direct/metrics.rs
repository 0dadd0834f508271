//! Counts the bytes that bypass the page cache.

use std::sync::LazyLock;

use prometheus::{IntCounter, register_int_counter};

static WRITTEN: LazyLock<Option<IntCounter>> = LazyLock::new(|| {
    register(
        "klamm_direct_write_bytes_total",
        "Records that were written to the disk without the page cache",
    )
});

static READ: LazyLock<Option<IntCounter>> = LazyLock::new(|| {
    register(
        "klamm_tail_cache_read_bytes_total",
        "Records that were read from the tail cache, for consumers and followers",
    )
});

fn register(name: &str, help: &str) -> Option<IntCounter> {
    register_int_counter!(name, help)
        .inspect_err(|error| log::error!("can't register {name}: {error}"))
        .ok()
}

pub(super) fn count_written(bytes: u64) {
    if let Some(counter) = &*WRITTEN {
        counter.inc_by(bytes);
    }
}

pub(in super::super) fn count_read(bytes: u64) {
    if let Some(counter) = &*READ {
        counter.inc_by(bytes);
    }
}
