//! A leader whose producer seems to be pipelining.

use tokio::time::timeout;

use super::*;

/// Syncs at once, so that the next append usually comes early enough for a pause.
struct InstantSyncer;

impl Syncer for InstantSyncer {
    fn submit(&self, job: SyncJob, done: SyncDone) {
        done(job.run().map(|()| job.covers()));
    }
}

#[actix_rt::test]
async fn a_pause_ends_although_the_producer_sends_nothing_more() {
    let fs = FaultyFs::new(1);
    create_dir_durably(&fs, "/logs".as_ref()).unwrap();
    let (syncer, log) = (Arc::new(InstantSyncer), empty_log(&fs, 0));
    let leader = lead_by(CommitRule::Synced, 2 * WAIT_MAX, syncer, log, 0);
    let (sender, mut results) = unbounded_channel();
    for offset in 0..200 {
        leader.append(vec![AppendItem {
            urgency: Urgency::Pipelined,
            ..item(batch(), &sender)
        }]);
        let result = timeout(WAIT_MAX, results.recv()).await.unwrap().unwrap();
        assert_eq!(result.unwrap().base_offset, Offset(offset));
    }
}
