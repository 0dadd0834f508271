//! Every kind of damage to every file that belongs to a log. It changes no answer, or it is reported.

use std::collections::BTreeSet;
use std::error::Error;
use std::ops::ControlFlow;

use super::*;
use crate::data_dir::DataDir;
use crate::fs::{Damage, Random};
use crate::replica_table::{ReplicaTable, StoredLog};
use klamm_model::{Marker, Outcome, PartitionId, ProducerIdentity, TopicId, TransactionVersion};

const ID: PartitionId = PartitionId {
    topic_id: TopicId(uuid::Uuid::from_u128(7)),
    partition: 0,
};
const TRANSACTIONS: i64 = 48;

struct Node {
    dir: DataDir,
    table: ReplicaTable,
}

impl Node {
    fn start(fs: &FaultyFs, run: i64) -> Node {
        let dir = DataDir::open(Arc::new(fs.clone()), Path::new("/data")).unwrap();
        dir.save_registration(run, true).unwrap();
        let table = ReplicaTable::open(&dir, run, &BTreeSet::new()).unwrap();
        Node { dir, table }
    }

    fn open(&self) -> Result<Log, LogError> {
        self.open_with(false)
    }

    fn open_with(&self, has_replicas: bool) -> Result<Log, LogError> {
        self.table.revoke(ID).unwrap();
        let config = LogConfig {
            segment_bytes: 4 << 10,
            index_interval_bytes: 300,
            ..config()
        };
        let (fs, location) = (self.dir.file_system(), self.dir.log_location(&ID));
        let expected = Expected {
            has_replicas,
            ..Expected::after(Shutdown::Unclean)
        };
        let mut log = Log::open_expecting(fs, &location, config, expected, NOW, Lease::none())?;
        log.set_high_watermark(log.end_offset());
        Ok(log)
    }

    /// Writes a transaction, and syncs it through the journal if that is possible.
    fn write(&self, log: &mut Log, id: i64, epoch: LeaderEpoch) {
        let (mut builder, at) = (BatchBuilder::default(), Timestamp(NOW.0 + id));
        builder.append(at, None, Some(&[b'a' + epoch.0 as u8; 150]), &[]);
        let batch = builder
            .build_transactional(Codec::None, stamp(id, 0))
            .unwrap();
        log.append(&[Batch::parse(batch).unwrap()], epoch, at)
            .unwrap();
        let marker = Marker {
            producer: ProducerIdentity { id, epoch: 0 },
            outcome: Outcome::from_committed(id % 3 == 0),
            coordinator_epoch: 0,
        };
        log.append_marker(&marker, TransactionVersion::V1, epoch, at)
            .unwrap()
            .unwrap();
        let mut job = log.begin_sync().unwrap();
        if let Some(appended) = job.take_small_append() {
            self.dir.journal().add(appended, Box::new(drop));
            self.dir.journal().commit().unwrap();
            log.complete_sync(job.covers().by_journal());
        }
        sync(log);
    }

    fn sleep(&self, mut log: Log) {
        log.set_high_watermark(log.end_offset());
        let summary = log.summary().unwrap().unwrap();
        log.close().unwrap();
        self.table.summarize(ID, summary).unwrap();
    }
}

/// A disk, and its earlier states.
fn history(seed: u64) -> (FaultyFs, Vec<FaultyFs>) {
    let (fs, mut earlier) = (FaultyFs::new(seed), Vec::new());
    let node = Node::start(&fs, 1);
    for round in 0..4 {
        let mut log = node.open().unwrap();
        for id in round * TRANSACTIONS / 4..(round + 1) * TRANSACTIONS / 4 {
            let end = log.end_offset();
            node.write(&mut log, id, LeaderEpoch((id / 5) as i32));
            // The next leader has other records there.
            if id % 5 == 4 {
                earlier.push(fs.restart());
                log.truncate_to(end).unwrap();
                node.write(&mut log, id, LeaderEpoch((id / 5 + 1) as i32));
            }
        }
        node.sleep(log);
        earlier.push(fs.restart());
    }
    (fs, earlier)
}

/// Everything that a client or another replica can find out.
fn answers(fs: &FaultyFs) -> Result<(Vec<u8>, String), LogError> {
    let node = Node::start(fs, 2);
    let (stored, log) = (node.table.get(ID), node.open()?);
    let (all, end) = (read_all_from(&log, Offset(0))?, log.end_offset());
    let summary = match stored {
        StoredLog::Summarized(summary) => Some(summary),
        _ => log.summary()?,
    };
    let producers = log.active_producers().into_iter();
    let producers = BTreeSet::from_iter(producers.map(|it| (it.producer.id, it.last_sequence)));
    let aborted = log.aborted_transactions().overlapping(Offset(0), end);
    let mut text = format!("{summary:?} {producers:?} {aborted:?}");
    for n in (0..TRANSACTIONS).rev() {
        let (offset, found) = (
            Offset(2 * n),
            log.find_timestamp(Timestamp(NOW.0 + n), end)?,
        );
        let read = log.plan_read(offset, end, 1, FirstBatch::Always)?.read()?;
        text += &format!("{found:?} {:?} {:?}", log.epoch_of(offset), read.get(..21));
    }
    assert!(!node.dir.log_location(&ID).marker.is_missing(fs).unwrap());
    Ok((all, text))
}

fn files_in(fs: &FaultyFs, path: PathBuf) -> Vec<PathBuf> {
    if !fs.is_dir(&path).unwrap() {
        return vec![path];
    }
    let names = fs.list(&path).unwrap().into_iter();
    names
        .flat_map(|name| files_in(fs, path.join(name)))
        .collect()
}

#[test]
fn damage_to_any_file_changes_no_answer_or_is_reported() {
    let (mut wrong, mut seen) = (Vec::new(), String::new());
    for seed in 0..8 {
        let ((fs, earlier), mut random) = (history(seed), Random::new(seed));
        let expected = answers(&fs.restart()).unwrap();
        let fs = if seed % 2 == 0 { fs.crash() } else { fs };
        for path in files_in(&fs, "/data".into()) {
            let name = path.display().to_string();
            for damage in Damage::ALL {
                let fs = fs.restart();
                damage.apply(
                    &fs,
                    &path,
                    &earlier[seed as usize % earlier.len()],
                    &mut random,
                );
                let has_records = name.ends_with(".log") || name.ends_with(".journal");
                match answers(&fs) {
                    Ok(answers) if answers == expected => {}
                    Err(LogError::Corrupt { .. } | LogError::Incomplete { .. }) if has_records => {}
                    other => {
                        wrong.push(format!("seed {seed}, {damage:?} {name}: {:?}", other.err()))
                    }
                }
            }
            seen += &name;
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    for kind in ".log .index .timeindex .snapshot checkpoint .journal witnesses replica-table .seal"
        .split(' ')
    {
        assert!(seen.contains(kind), "there was no {kind}");
    }
}

/// Starts a node, uses its log in every way, and returns the first error.
fn use_log(fs: &FaultyFs, expected: &[u8]) -> Result<(), Box<dyn Error>> {
    let dir = DataDir::open(Arc::new(fs.clone()), Path::new("/data"))?;
    dir.save_registration(2, true)?;
    assert!(dir.lost_logs()?.is_empty());
    let table = ReplicaTable::open(&dir, 2, &BTreeSet::new())?;
    table.revoke(ID)?;
    let node = Node { dir, table };
    let mut log = node.open()?;
    assert!(read_all_from(&log, Offset(0))? == expected);
    let middle = Timestamp(NOW.0 + TRANSACTIONS / 2);
    let found = log.find_timestamp(middle, log.end_offset())?;
    assert_eq!(found.map(|found| found.offset), Some(Offset(TRANSACTIONS)));
    let files = LogFiles::new(node.dir.file_system(), node.dir.log_location(&ID), || {
        Known::Epoch(LeaderEpoch(i32::MAX))
    });
    let survey = files.survey(|_| ControlFlow::Continue(()))?;
    assert_eq!(survey.unwrap().flaw(), None);
    Ok(log.begin_close()?.run()?)
}

#[test]
fn a_lack_of_descriptors_at_any_open_is_no_damage_and_changes_no_answer() {
    let (written, _) = history(1);
    let expected = answers(&written.restart()).unwrap();
    for fs in [written.restart(), written.crash()] {
        let counting = fs.restart();
        use_log(&counting, &expected.0).unwrap();
        let opens = counting.fail_some_opens(0..0);
        for failing in (0..opens).flat_map(|first| [first..first + 1, first..u64::MAX]) {
            let fs = fs.restart();
            fs.fail_some_opens(failing.clone());
            if let Err(error) = use_log(&fs, &expected.0) {
                let is_named = error.to_string().contains("Too many open files");
                let of_log = error.downcast_ref::<LogError>();
                let is_lack = of_log.is_none_or(LogError::is_lack_of_resources);
                assert!(is_named && is_lack, "opens {failing:?}: {error}");
            }
            assert!(
                answers(&fs.restart()).unwrap() == expected,
                "opens {failing:?}"
            );
        }
    }
}

#[test]
fn an_earlier_copy_of_the_journal_does_not_bring_truncated_records_back() {
    let fs = FaultyFs::new(1);
    let node = Node::start(&fs, 1);
    let mut log = node.open().unwrap();
    (0..3).for_each(|id| node.write(&mut log, id, LeaderEpoch(0)));
    let earlier = fs.restart();
    log.truncate_to(Offset(4)).unwrap();
    node.write(&mut log, 2, LeaderEpoch(1));
    let fs = fs.restart();
    let journal = files_in(&fs, "/data/journal".into()).remove(0);
    Damage::EarlierCopy.apply(&fs, &journal, &earlier, &mut Random::new(1));
    assert_eq!(
        Node::start(&fs, 2).open_with(true).unwrap().latest_epoch(),
        Some(LeaderEpoch(1))
    );
}

#[test]
fn the_journal_or_the_checkpoint_overrules_a_flipped_bit_in_the_last_leader_epoch() {
    for (bit, has_journal) in (0..32).flat_map(|bit| [(bit, true), (bit, false)]) {
        let fs = FaultyFs::new(1);
        let node = Node::start(&fs, 1);
        let mut log = node.open().unwrap();
        (0..3).for_each(|id| node.write(&mut log, id, LeaderEpoch(2)));
        if !has_journal {
            log.checkpoint().run().unwrap();
            node.dir.journal().trim().unwrap();
        }
        let last = log.active.size - read_all_from(&log, Offset(5)).unwrap().len() as u64;
        let fs = fs.restart();
        fs.flip_bit(&log.active.path, last + 15 - bit / 8, bit as u8);
        let log = Node::start(&fs, 2).open().unwrap();
        assert_eq!(log.latest_epoch(), Some(LeaderEpoch(2)), "bit {bit}");
        assert_eq!(read_all_from(&log, Offset(0)).is_ok(), has_journal);
    }
}

#[test]
fn a_log_that_the_journal_could_not_restore_needs_other_replicas_or_an_operator() {
    for is_journal_damaged in [true, false] {
        let fs = FaultyFs::new(1);
        let node = Node::start(&fs, 1);
        let mut log = node.open().unwrap();
        node.write(&mut log, 0, EPOCH);
        let kept = if is_journal_damaged {
            log.active.size
        } else {
            0
        };
        node.write(&mut log, 1, EPOCH);
        let fs = fs.restart();
        fs.open(&log.active.path).unwrap().set_len(kept).unwrap();
        if is_journal_damaged {
            fs.flip_bit(&files_in(&fs, "/data/journal".into())[0], 30, 0);
        }
        drop(Node::start(&fs, 2));
        crate::journal::accept_damage(&fs, Path::new("/data")).unwrap();
        let fs = fs.crash();

        let replicated = fs.restart();
        Node::start(&replicated, 3).open_with(true).unwrap();
        Node::start(&replicated.crash(), 4).open().unwrap();

        let node = Node::start(&fs, 3);
        let Err(LogError::Incomplete { flag }) = node.open() else {
            panic!("the loss wasn't reported");
        };
        assert!(node.open().unwrap_err().is_damage());
        fs.remove(&flag).unwrap();
        node.open().unwrap();
    }
}

#[test]
fn a_damaged_journal_keeps_no_sleeping_log_offline() {
    let fs = FaultyFs::new(1);
    let node = Node::start(&fs, 1);
    let mut log = node.open().unwrap();
    (0..3).for_each(|id| node.write(&mut log, id, EPOCH));
    node.sleep(log);
    let fs = fs.restart();
    fs.flip_bit(&files_in(&fs, "/data/journal".into())[0], 30, 0);
    assert_eq!(Node::start(&fs, 2).open().unwrap().end_offset(), Offset(6));
}
