//! Each record is in exactly one file.

use std::cell::Cell;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::task::{Context, Poll, Waker};

use futures_util::FutureExt;
use futures_util::future::LocalBoxFuture;
use object_store::ObjectStoreExt;

use super::*;

const RECORDS: i64 = 40;

struct Dice(Cell<u64>);

impl Dice {
    fn below(&self, limit: usize) -> usize {
        let mut hasher = DefaultHasher::new();
        self.0.get().hash(&mut hasher);
        self.0.set(hasher.finish());
        (self.0.get() % limit as u64) as usize
    }
}

/// One life of a task, with a config of its own, in which files also end at random. `group` is the group's offset.
async fn task(bucket: &Bucket, dice: &Dice, group: &Cell<i64>, log: Vec<i64>) -> Result<()> {
    let layout = match dice.below(4) {
        0 => String::new(),
        1 => "topics.dir=other".into(),
        field => format!("partitioner.class={BY_FIELD} partition.field.name=by{field}"),
    };
    let mut sink = bucket.sink(
        &format!("flush.size={} {layout}", 1 + dice.below(12)),
        context(),
    );
    let orders = partition("orders", 0);
    let stored = sink.open(std::slice::from_ref(&orders)).await?;
    let start = stored.get(&orders).copied().unwrap_or(group.get());
    for offset in log.into_iter().filter(|offset| *offset >= start) {
        let fields = [("n", offset), ("by2", offset % 2), ("by3", offset % 3)];
        let value = object(fields.map(|(name, number)| (name, number.into())));
        sink.put(vec![record_at(&orders, offset, value)]).await?;
        if dice.below(8) == 0 {
            rotate(&mut sink).await?;
        }
        if dice.below(4) == 0 {
            let mut positions = Positions::from([(orders.clone(), offset + 1)]);
            sink.flush(&mut positions).await?;
            group.set(positions[&orders]);
        }
    }
    rotate(&mut sink).await
}

/// Tasks are killed or frozen at any request, and up to three believe that the partition is theirs. Compaction removes
/// records between their starts.
#[tokio::test]
async fn through_kills_zombies_changed_configs_and_compaction() {
    for seed in 0..100 {
        let (bucket, dice, group) = (Bucket::default(), Dice(seed.into()), Cell::new(0));
        let mut log: Vec<i64> = (0..RECORDS).collect();
        let mut tasks: [Option<LocalBoxFuture<'_, Result<()>>>; 3] = Default::default();
        let poll = |task: &mut Option<LocalBoxFuture<'_, Result<()>>>| {
            let context = &mut Context::from_waker(Waker::noop());
            if let Some(Poll::Ready(result)) = task.as_mut().map(|it| it.poll_unpin(context)) {
                assert!(
                    !result.is_err_and(|it| it.kind() != ErrorKind::Retriable),
                    "seed {seed}"
                );
                *task = None;
            }
        };
        for _ in 0..30 {
            let chosen = &mut tasks[dice.below(3)];
            if chosen.is_none() || dice.below(4) == 0 {
                log.retain(|_| dice.below(80) != 0);
                *chosen = Some(task(&bucket, &dice, &group, log.clone()).boxed_local());
            }
            (0..dice.below(12)).for_each(|_| poll(chosen));
        }
        task(&bucket, &dice, &group, log.clone()).await.unwrap();
        for zombie in &mut tasks {
            while zombie.is_some() {
                poll(zombie);
            }
        }

        let files = bucket.files().await;
        let mut counts = [0; RECORDS as usize];
        for line in files.values().flat_map(|text| text.lines()) {
            let value: serde_json::Value = serde_json::from_str(line).unwrap();
            counts[value["n"].as_u64().unwrap() as usize] += 1;
        }
        for (offset, count) in (0..).zip(counts) {
            let is_right = count == 1 || (count == 0 && !log.contains(&offset));
            assert!(
                is_right,
                "seed {seed}: {offset} is in {count} of {files:#?}"
            );
        }
    }
}

#[tokio::test]
async fn a_recreated_topic_starts_over_and_replaces_no_file() {
    let (bucket, old) = (Bucket::default(), partition("orders", 0));
    let new = TopicPartition {
        topic_id: 2,
        ..old.clone()
    };
    let (mut sink, _) = bucket.open("", &old).await;
    sink.put(numbers(&old, 0..6)).await.unwrap();

    let (mut sink, start) = bucket.open("", &new).await;
    assert_eq!(start, None);
    sink.put(numbers(&new, 0..3)).await.unwrap();
    let files: Vec<_> = bucket.files().await.into_iter().collect();
    assert_eq!(files.len(), 3, "{files:?}");
    assert!(
        files[0]
            .0
            .starts_with("topics/orders/partition=0/orders+0+0000000000-")
    );
    assert_eq!(files[0].1, files[1].1);

    // A zombie that still has the old topic doesn't make the journal forget the new one.
    let (mut zombie, start) = bucket.open("", &old).await;
    assert_eq!(start, Some(6));
    zombie.put(numbers(&old, 6..9)).await.unwrap();
    assert_eq!(bucket.open("", &new).await.1, Some(3));
}

#[tokio::test]
async fn the_group_stays_before_open_files_and_the_journal_passes_filtered_records() {
    let (bucket, orders) = (Bucket::default(), partition("orders", 0));
    let (mut sink, _) = bucket.open("", &orders).await;
    let mut flush = async |records, position| {
        sink.put(records).await.unwrap();
        let mut positions = Positions::from([(orders.clone(), position)]);
        sink.flush(&mut positions).await.unwrap();
        (positions[&orders], bucket.open("", &orders).await.1)
    };
    assert_eq!(flush(numbers(&orders, [1, 2, 3, 5]), 7).await, (5, Some(4)));
    assert_eq!(flush(numbers(&orders, [7, 8]), 20).await, (20, Some(20)));

    // The next commit without files has to wait.
    assert_eq!(flush(Vec::new(), 30).await, (20, Some(20)));
    let (mut position, later) = (30, Instant::now() + EMPTY_COMMIT_INTERVAL);
    let partition = sink.partitions.get_mut(&orders).unwrap();
    partition.flush(Some(&mut position), later).await.unwrap();
    assert_eq!((position, partition.journal.position()), (30, Some(30)));
}

#[tokio::test]
async fn a_lost_partition_leaves_nothing_behind() {
    let (bucket, orders) = (Bucket::default(), [partition("orders", 0)]);
    let (mut sink, _) = bucket.open("", &orders[0]).await;
    sink.put(numbers(&orders[0], 0..2)).await.unwrap();
    sink.close(&orders).await.unwrap();
    assert_eq!(sink.buffered_bytes, 0);
    sink.open(&orders).await.unwrap();
    sink.put(numbers(&orders[0], 0..3)).await.unwrap();
    assert!(bucket.files().await.values().eq(["0\n1\n2\n"]));
}

#[tokio::test]
async fn after_a_reset_the_same_file_is_recognised_and_another_is_kept_apart() {
    let (bucket, orders) = (Bucket::default(), partition("orders", 0));
    for (flush_size, files) in [(3, 1), (3, 1), (2, 2)] {
        let (mut sink, start) = bucket
            .open(&format!("flush.size={flush_size}"), &orders)
            .await;
        assert_eq!(start, None);
        sink.put(numbers(&orders, 0..3)).await.unwrap();
        assert_eq!(bucket.files().await.len(), files);
        sink.journals.forget(None, &context()).await.unwrap();
    }
}

#[tokio::test]
async fn files_that_the_store_denies_wait_in_the_journal_until_the_offsets_are_reset() {
    let (bucket, orders) = (Bucket::default(), [partition("orders", 0)]);
    let deny = |directory| *bucket.denied.lock().unwrap() = directory;
    let fail_to_put = async |offsets| {
        let (mut sink, _) = bucket.open("", &orders[0]).await;
        deny(Some("topics"));
        let error = sink.put(numbers(&orders[0], offsets)).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Fatal);
        sink
    };
    fail_to_put(0..3).await;
    deny(None);
    let (sink, reports) = (fail_to_put(3..6).await, Arc::<Reports>::default());
    sink.journals
        .forget(Some(&orders), &reports.context())
        .await
        .unwrap();
    assert_eq!(reports.warnings.lock().unwrap().len(), 1);
    assert_eq!(bucket.open("", &orders[0]).await.1, None);
    assert!(bucket.files().await.values().eq(["0\n1\n2\n"]));
}

#[tokio::test]
async fn a_store_without_conditions_has_to_be_declared() {
    let bucket = Bucket {
        ignores_conditions: true,
        ..Bucket::default()
    };
    let error = bucket
        .sink("", context())
        .journals
        .check_store()
        .await
        .unwrap_err();
    assert!(
        error.to_string().contains("enable.conditional.writes"),
        "{error}"
    );

    let (declared, orders) = ("enable.conditional.writes=false", partition("orders", 0));
    let (mut first, _) = bucket.open(declared, &orders).await;
    let (mut second, _) = bucket.open(declared, &orders).await;
    first.journals.check_store().await.unwrap();
    first.put(numbers(&orders, 0..6)).await.unwrap();
    let error = second.put(numbers(&orders, 1..4)).await.unwrap_err();
    assert_eq!(
        (error.kind(), bucket.files().await.len()),
        (ErrorKind::Retriable, 2)
    );
}

#[tokio::test]
async fn reads_the_first_format_of_journals_and_refuses_what_it_cant_read() {
    let (bucket, orders) = (Bucket::default(), partition("orders", 0));
    let journal = concat!(
        r#"{"format":1,"sequence":7,"unknown":0,"#,
        r#""positions":[{"topic_id":"00000000000000000000000000000001","next_offset":2}],"#,
        r#""files":[{"stem":"a/b","extension":".json","id":"0123456789abcdef","size":4}]}"#,
        "\n0\n1\n",
    );
    let open = async |text: String| {
        let path = "_klamm/test/orders/0.journal".into();
        bucket.objects.put(&path, text.into()).await.unwrap();
        let mut sink = bucket.sink("", context());
        sink.open(std::slice::from_ref(&orders)).await
    };
    for (text, cause) in [
        (
            journal.replace("\"format\":1", "\"format\":2"),
            "later release",
        ),
        (journal.replace("\"size\":4", "\"size\":5"), "incomplete"),
    ] {
        assert!(open(text).await.unwrap_err().to_string().contains(cause));
    }
    assert_eq!(open(journal.into()).await.unwrap()[&orders], 2);
    assert_eq!(bucket.files().await["a/b.json"], "0\n1\n");
}
