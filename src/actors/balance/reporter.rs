//! Reports the sizes and the traffic of this node's replicas to the active controller.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use crate::log_dir::LogDir;
use crate::partition::{PartitionHandle, Partitions};
use crate::status::State;
use klamm_engine::balance::{Disk, LoadReport, PartitionLoad};
use klamm_engine::supervision::Role;
use klamm_model::{Collect, PartitionId, Uptime, lock};

/// A disk with less room for records is reported as completely full, since the next push may not fit.
const ROOM_BYTES_MIN: u64 = 2 << 20;

/// The source of one node's reports.
pub struct LoadReporter {
    partitions: Partitions,
    log_dir: LogDir,
    reported_at: Mutex<Uptime>,
}

impl LoadReporter {
    /// The first report covers the time from now on.
    pub fn new(partitions: Partitions, log_dir: LogDir) -> LoadReporter {
        LoadReporter {
            partitions,
            log_dir,
            reported_at: Mutex::new(Uptime::now()),
        }
    }

    /// Sleeping replicas don't change, so they are left out unless the controller asks for everything.
    pub(super) async fn report(
        self: Arc<Self>,
        has_everything: bool,
    ) -> Result<LoadReport, String> {
        let report = actix_rt::task::spawn_blocking(move || self.collect(has_everything)).await;
        report.map_err(|panic| panic.to_string())?
    }

    pub(super) fn awake(&self) -> BTreeSet<PartitionId> {
        let directory = self.partitions.current();
        let awake = directory.partitions().filter(|it| is_awake(it));
        awake.map(PartitionHandle::id).collect_set()
    }

    /// The partitions in which share groups have held records since the last call.
    pub(super) async fn locked(&self) -> Vec<PartitionId> {
        let directory = Arc::clone(&self.partitions.current());
        let locked = actix_rt::task::spawn_blocking(move || {
            let locked = directory
                .partitions()
                .filter(|it| it.gauges().take_had_locks());
            Vec::from_iter(locked.map(PartitionHandle::id))
        });
        locked.await.unwrap_or_default()
    }

    fn collect(&self, has_everything: bool) -> Result<LoadReport, String> {
        let mut space = self.log_dir.space().map_err(|error| error.to_string())?;
        if space.room_for_records() < ROOM_BYTES_MIN {
            space.usable_bytes = 0;
        }
        let load = |replica: &PartitionHandle| {
            let is_wanted = has_everything || is_awake(replica);
            let leads = is_wanted && replica.role() == Some(Role::Leader);
            let load = PartitionLoad {
                partition: replica.id(),
                size_bytes: leads.then(|| replica.gauges().size_bytes()),
                traffic_bytes: replica.gauges().take_traffic(),
            };
            (leads || load.traffic_bytes > 0).then_some(load)
        };
        let (directory, now) = (Arc::clone(&self.partitions.current()), Uptime::now());
        Ok(LoadReport {
            disk: Disk {
                total_bytes: space.used_bytes.saturating_add(space.usable_bytes),
                used_bytes: space.used_bytes,
            },
            elapsed_ms: now - std::mem::replace(&mut lock(&self.reported_at), now),
            has_everything,
            partitions: directory.partitions().filter_map(load).collect(),
        })
    }
}

fn is_awake(replica: &PartitionHandle) -> bool {
    replica.status().state() != State::Sleeping
}
