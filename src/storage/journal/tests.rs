//! The journal with plain files. `log/tests/power_loss.rs` tests it with a log.

use std::assert_matches;
use std::io::IoSlice;
use std::sync::mpsc::{Receiver, channel};

use super::*;
use crate::data_dir::{DataDir, Identity};
use crate::fs::{FaultyFs, create_dir_durably, parent_of, read_all, replace_file};
use klamm_model::{BrokerId, ClusterId, Incarnation};

const DATA: &str = "/data";
const SEEDS: u64 = 20;

struct Rig {
    disk: FaultyFs,
    dir: DataDir,
    fs: Arc<dyn FileSystem>,
    journal: Arc<Journal>,
}

fn path(number: usize) -> PathBuf {
    format!("{DATA}/logs/{number}/segment").into()
}

impl Rig {
    fn open(disk: FaultyFs) -> Result<Rig, DataDirError> {
        let dir = DataDir::open(Arc::new(disk.clone()), Path::new(DATA))?;
        check_damage(&disk, Path::new(DATA))?;
        Ok(Rig {
            disk,
            fs: dir.file_system(),
            journal: dir.journal(),
            dir,
        })
    }

    /// With empty files.
    fn new(seed: u64, files: usize) -> Rig {
        let rig = Rig::open(FaultyFs::new(seed)).unwrap();
        (0..files).for_each(|number| rig.put(number, ""));
        rig
    }

    /// With one file, in a directory that belongs to a node.
    fn claimed() -> Rig {
        let mut rig = Rig::new(1, 1);
        let identity = Identity {
            node_id: BrokerId(1),
            cluster_id: ClusterId("c".into()),
        };
        rig.dir.claim(&identity).unwrap();
        rig
    }

    /// Replaces a file behind the journal's back.
    fn put(&self, number: usize, text: &str) {
        create_dir_durably(&self.disk, parent_of(&path(number))).unwrap();
        replace_file(&self.disk, &path(number), text.as_bytes()).unwrap();
    }

    fn append(&self, number: usize, text: &str) -> Receiver<bool> {
        let (path, bytes) = (path(number), Vec::from(text));
        let file = self.fs.open(&path).unwrap();
        let position = file.len().unwrap();
        file.write_vectored_at(&[IoSlice::new(&bytes)], position)
            .unwrap();
        let (sender, outcome) = channel();
        let waiter = move |is_committed| sender.send(is_committed).unwrap();
        self.journal.add(
            Appended {
                file,
                path: path.into(),
                position,
                bytes,
            },
            Box::new(waiter),
        );
        outcome
    }

    fn commit(&self, number: usize, text: &str) {
        let outcome = self.append(number, text);
        self.journal.commit().unwrap();
        assert_eq!(outcome.try_recv(), Ok(true));
    }

    fn crash(&self) -> Rig {
        Rig::open(self.disk.crash()).unwrap()
    }

    fn read(&self, path: &Path) -> String {
        String::from_utf8_lossy(&read_all(&self.disk, path).unwrap()).into()
    }

    fn journal_files(&self) -> Vec<PathBuf> {
        let names = self.disk.list(&self.journal.dir()).unwrap();
        names
            .iter()
            .map(|name| self.journal.dir().join(name))
            .collect()
    }
}

#[test]
fn one_sync_covers_many_files() {
    let rig = Rig::new(1, 100);
    let syncs = rig.disk.syncs();
    let outcomes = Vec::from_iter((0..100).map(|number| rig.append(number, "text")));
    assert!(outcomes.iter().all(|it| it.try_recv().is_err()));
    rig.journal.commit().unwrap();
    assert!(outcomes.iter().all(|it| it.try_recv() == Ok(true)));
    assert_eq!(rig.disk.syncs(), syncs + 1);
    let rig = rig.crash().crash();
    assert!((0..100).all(|number| rig.read(&path(number)) == "text"));
}

#[test]
fn a_replay_restores_nothing_that_was_replaced_even_if_the_disk_was_full() {
    let changes: [fn(&dyn FileSystem) -> io::Result<()>; 8] = [
        |fs| fs.open(&path(1))?.set_len(2),
        |fs| fs.create(&path(1)).map(drop),
        |fs| fs.remove(&path(1)).map(drop),
        |fs| fs.rename(&path(1).with_extension("new"), &path(1)),
        |fs| fs.replace(&path(1).with_extension("new"), &path(1)),
        |fs| fs.rename(&path(1), &path(1).with_extension("old")),
        |fs| fs.rename("/data/logs/1".as_ref(), "/data/logs/old".as_ref()),
        |fs| fs.remove_dir_all("/data/logs/1".as_ref()),
    ];
    for (index, change) in changes.iter().enumerate() {
        for seed in 0..SEEDS {
            let rig = Rig::new(seed, 11);
            rig.disk.create(&path(1).with_extension("new")).unwrap();
            rig.commit(1, "old");
            // It uses up the journal's zeros.
            let long = "a".repeat(70_000);
            rig.commit(10, &long);
            rig.disk
                .limit_capacity((seed % 2 == 0).then(|| rig.disk.used_bytes()));
            change(&*rig.fs).unwrap();
            rig.disk.limit_capacity(None);
            rig.put(1, "new");
            rig.commit(1, "er");
            let rig = rig.crash();
            assert_eq!(rig.read(&path(1)), "newer", "change {index}, seed {seed}");
            assert!(rig.read(&path(10)) == long, "change {index}, seed {seed}");
        }
    }
}

#[test]
fn a_commit_that_fails_is_reported_and_harms_no_other() {
    for seed in 0..SEEDS {
        let rig = Rig::new(seed, 2);
        rig.commit(0, "before");
        let outcome = rig.append(1, &"a".repeat(100_000));
        rig.disk.limit_capacity(Some(rig.disk.used_bytes() + 100));
        assert!(!is_failed_sync(&rig.journal.commit().unwrap_err()));
        assert_eq!(outcome.try_recv(), Ok(false));
        rig.disk.limit_capacity(None);
        rig.commit(0, " and after");
        assert_eq!(rig.crash().read(&path(0)), "before and after");
    }
}

#[test]
fn copies_outlive_a_failed_sync_of_their_file_and_repair_it() {
    let rig = Rig::new(1, 1);
    rig.commit(0, "text");
    rig.disk.fail_syncs();
    assert!(is_failed_sync(
        &rig.journal.close_unused_files().unwrap_err()
    ));
    assert!(is_failed_sync(&rig.journal.trim().unwrap_err()));
    let restarted = Rig::open(rig.disk.restart()).unwrap();
    assert_eq!(restarted.crash().read(&path(0)), "text");
}

#[test]
fn a_flipped_bit_is_reported_or_changes_nothing() {
    let mut reported = 0;
    for position in 0..150 {
        let rig = Rig::new(1, 1);
        rig.commit(0, "old");
        rig.fs.remove(&path(0)).unwrap();
        rig.put(0, "new");
        rig.disk.flip_bit(&rig.journal_files()[0], position, 0);
        match Rig::open(rig.disk.crash()) {
            Ok(rig) => assert_eq!(rig.read(&path(0)), "new", "byte {position}"),
            Err(DataDirError::JournalDamaged { .. }) => reported += 1,
            Err(error) => panic!("{error}"),
        }
    }
    assert!(reported > 50, "{reported}");
}

#[test]
fn a_lost_block_is_reported_or_changes_nothing() {
    for (size, block) in (0..8_000)
        .step_by(40)
        .flat_map(|size| [(size, 1), (size, 2)])
    {
        let rig = Rig::new(1, 2);
        rig.commit(0, "old");
        rig.commit(1, &"a".repeat(size));
        rig.fs.remove(&path(0)).unwrap();
        rig.put(0, "new");
        let file = rig.disk.open(&rig.journal_files()[0]).unwrap();
        file.write_vectored_at(&[IoSlice::new(&[0; 4096])], block * 4096)
            .unwrap();
        file.sync_data().unwrap();
        match Rig::open(rig.disk.crash()) {
            Ok(rig) => assert_eq!(rig.read(&path(0)), "new", "size {size}, block {block}"),
            Err(error) => assert!(
                matches!(error, DataDirError::JournalDamaged { .. }),
                "{error}"
            ),
        }
    }
}

#[test]
fn copies_for_a_missing_file_are_kept_but_never_replayed() {
    let rig = Rig::new(1, 1);
    rig.commit(0, "the only copy");
    rig.disk.remove(&path(0)).unwrap();
    rig.disk.sync_dir(parent_of(&path(0))).unwrap();
    let rig = rig.crash();
    rig.put(0, "new");
    let rig = rig.crash();
    assert_eq!(rig.read(&path(0)), "new");
    assert!(
        rig.journal_files()
            .iter()
            .any(|file| rig.read(file).contains("the only copy"))
    );
}

#[test]
fn a_broker_that_has_lost_copies_stops_vouching_for_its_records_until_it_registers_again() {
    let losses: [fn(&Rig); 3] = [
        |rig| rig.disk.remove_dir_all(&rig.journal.dir()).unwrap(),
        |rig| {
            rig.disk.remove(&path(0)).unwrap();
            rig.disk.sync_dir(parent_of(&path(0))).unwrap();
        },
        |rig| {
            let file = &rig.journal_files()[0];
            rig.disk.flip_bit(file, 30, 0);
            Rig::open(rig.disk.clone()).err().expect("it is damaged");
            accept_damage(&rig.disk, Path::new(DATA)).unwrap();
        },
    ];
    let is_durable = |rig: &Rig| rig.dir.registration().unwrap().is_durable.unwrap();
    for (number, lose) in losses.iter().enumerate() {
        let mut rig = Rig::claimed();
        rig.dir.save_registration(1, true).unwrap();
        rig.commit(0, "one");
        rig = rig.crash();
        assert!(is_durable(&rig));

        rig.commit(0, " two");
        rig.commit(0, " three");
        rig.disk = rig.disk.crash();
        lose(&rig);
        rig.disk.sync_dir(Path::new(DATA)).unwrap();
        rig = rig.crash().crash();
        assert!(!is_durable(&rig), "loss {number}");

        rig.dir.save_registration(2, true).unwrap();
        assert!(is_durable(&rig.crash()), "loss {number}");
    }
}

#[test]
fn the_layout_keeps_earlier_releases_out_until_a_clean_shutdown() {
    let rig = Rig::claimed();
    let properties = |rig: &Rig| rig.read("/data/meta.properties".as_ref());
    let plain = properties(&rig);
    rig.commit(0, "one");
    let rig = rig.crash();
    assert!(properties(&rig).starts_with("version=2\nnode.id=1\n"));
    rig.commit(0, " two");
    rig.dir.mark_clean(Incarnation::random()).unwrap();
    assert!(rig.journal_files().is_empty());
    let rig = rig.crash();
    assert_eq!(
        (properties(&rig), rig.read(&path(0))),
        (plain, "one two".into())
    );
}

#[test]
fn commits_continue_while_another_thread_trims() {
    for seed in 0..SEEDS {
        let rig = Rig::new(seed, 4);
        rig.disk.before_each_io(|_| std::thread::yield_now());
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| (0..100).for_each(|n| rig.commit(n % 4, "x")));
            while !writer.is_finished() {
                rig.journal.close_unused_files().unwrap();
                rig.journal.trim().unwrap();
            }
        });
        let rig = rig.crash();
        assert!((0..4).all(|number| rig.read(&path(number)) == "x".repeat(25)));
    }
}

#[test]
fn damage_to_any_commit_is_reported_until_it_is_accepted_and_costs_no_other_commit() {
    let rig = Rig::new(1, 2);
    rig.commit(0, "text");
    rig.commit(1, "text");
    (0..2).for_each(|number| rig.put(number, ""));
    let file = &rig.journal_files()[0];
    let content = read_all(&rig.disk, file).unwrap();
    let last = content.iter().rposition(|byte| *byte != 0).unwrap();
    for position in 0..last {
        let disk = rig.disk.restart();
        disk.flip_bit(file, position as u64, 0);
        for _ in 0..2 {
            let error = Rig::open(disk.clone()).err();
            assert_matches!(
                error,
                Some(DataDirError::JournalDamaged { .. }),
                "byte {position}"
            );
        }
        accept_damage(&disk, Path::new(DATA)).unwrap();
        let intact = path(usize::from(position <= last / 2));
        assert_eq!(Rig::open(disk).unwrap().read(&intact), "text");
    }
}

#[test]
fn an_unreadable_block_is_damage_and_costs_no_earlier_commit() {
    let rig = Rig::new(1, 2);
    rig.commit(0, "text");
    rig.commit(1, &"x".repeat(5_000));
    rig.put(0, "");
    let disk = rig.disk.restart();
    disk.fail_reads_at(&rig.journal_files()[0], 4_096);
    let error = Rig::open(disk.clone()).err();
    assert_matches!(error, Some(DataDirError::JournalDamaged { .. }));
    accept_damage(&disk, Path::new(DATA)).unwrap();
    assert_eq!(Rig::open(disk).unwrap().read(&path(0)), "text");
}

#[test]
fn an_unreadable_segment_does_not_stop_the_replay_of_others() {
    let rig = Rig::new(1, 2);
    (0..2).for_each(|number| rig.commit(number, "text"));
    rig.put(1, "");
    let disk = rig.disk.restart();
    disk.fail_reads_at(&path(0), 0);
    assert_eq!(Rig::open(disk).unwrap().read(&path(1)), "text");
}

#[test]
fn a_later_start_restores_the_logs_that_still_wait_once_a_read_error_is_gone() {
    let rig = Rig::new(1, 2);
    (0..2).for_each(|number| rig.commit(number, "text"));
    for number in 0..2 {
        rig.put(number, "t");
        rig.disk.fail_reads_at(&path(number), 0);
    }
    let [waiting, accepted] = ["0", "1"].map(|log| incomplete_flag(Path::new(DATA), log.as_ref()));
    let rig = rig.crash().crash();
    assert!(rig.journal_files().contains(&waiting));

    rig.disk.mend_reads(&path(0));
    rig.disk.remove(&accepted).unwrap();
    rig.put(1, "newer");
    let rig = Rig::open(rig.disk.restart()).unwrap().crash();
    assert_eq!([0, 1].map(|it| rig.read(&path(it))), ["text", "newer"]);
    assert!(!rig.journal_files().contains(&waiting));
}
