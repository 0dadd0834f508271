//! The metadata after a restart, a copy of the directory or `kill -9`.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::time::{Duration, Instant};

use async_raft::RaftStorage;
use async_raft::storage::HardState;
use tempfile::TempDir;
use uuid::Uuid;

use super::{copy, create, image, lead, open_storage, register, settings, start, start_with};
use crate::RaftSettings;
use klamm_model::TopicId;
use klamm_storage::meta::MetaStore;

#[tokio::test]
async fn the_image_is_the_same_after_a_restart() {
    let dir = TempDir::new().unwrap();
    let raft = start(dir.path()).await;
    let proposed = raft.propose(vec![register(), create(1), create(2)]).await;
    let proposed = proposed.unwrap();
    assert_eq!(proposed.topic_count(), 2);
    assert_eq!(image(&raft), proposed);
    raft.shutdown().await;

    let raft = start(dir.path()).await;
    assert_eq!(image(&raft), proposed);
    let more = raft.propose(vec![create(3)]).await.unwrap();
    assert_eq!(more.topic_count(), 3);
    raft.shutdown().await;
}

#[tokio::test]
async fn the_applied_metadata_are_known_before_a_restarted_node_leads() {
    let dir = TempDir::new().unwrap();
    let raft = start(dir.path()).await;
    raft.propose(vec![create(1)]).await.unwrap();
    // Each entry also stores which earlier ones are applied.
    let before = raft.propose(vec![create(2)]).await.unwrap();
    raft.barrier().await.unwrap();
    raft.shutdown().await;

    let raft = start_with(dir.path(), settings());
    assert_eq!(image(&raft), before);
    raft.shutdown().await;
}

#[tokio::test]
async fn the_store_is_released_when_shutdown_returns() {
    let dir = TempDir::new().unwrap();
    for round in 0..20 {
        let raft = start(dir.path()).await;
        raft.propose(vec![create(round)]).await.unwrap();
        raft.shutdown().await;
        let store = MetaStore::open(dir.path());
        assert!(store.is_ok(), "round {round}: {store:?}");
    }
}

#[tokio::test]
async fn a_restart_leads_within_a_fifth_of_a_second() {
    let dir = TempDir::new().unwrap();
    let raft = start(dir.path()).await;
    raft.propose(vec![create(1)]).await.unwrap();
    raft.shutdown().await;
    let mut best = Duration::MAX;
    for _ in 0..5 {
        let begin = Instant::now();
        let raft = start(dir.path()).await;
        best = best.min(begin.elapsed());
        raft.shutdown().await;
    }
    assert!(best < Duration::from_millis(200), "{best:?}");
}

#[tokio::test]
async fn acknowledged_changes_are_in_any_later_copy_of_the_directory() {
    let dir = TempDir::new().unwrap();
    let settings = RaftSettings {
        snapshot_every_bytes: 20_000,
        ..settings()
    };
    let raft = start_with(dir.path(), settings.clone());
    lead(&raft).await;
    for round in 0..12 {
        let mut writers = tokio::task::JoinSet::new();
        for number in 0..40 {
            let raft = raft.clone();
            writers.spawn(async move { raft.propose(vec![create(round * 100 + number)]).await });
        }
        for _ in 0..20 {
            writers.join_next().await.unwrap().unwrap().unwrap();
        }
        let acknowledged = image(&raft);
        // The other writes continue while the files are copied.
        let from = dir.path().to_path_buf();
        let crashed = tokio::task::spawn_blocking(move || copy(&from))
            .await
            .unwrap();
        while let Some(written) = writers.join_next().await {
            written.unwrap().unwrap();
        }
        let again = start_with(crashed.path(), settings.clone());
        lead(&again).await;
        let found = image(&again);
        for topic in acknowledged.topics() {
            assert_eq!(found.topic(topic.id), Some(topic), "round {round}");
        }
        again.shutdown().await;
    }
    raft.shutdown().await;
}

/// The data directory of the child process.
const CHILD_DIR: &str = "KLAMM_TEST_RAFT_CHILD_DIR";

/// Proposes changes until it is killed, and prints those that were acknowledged.
#[tokio::test]
#[ignore = "not a test, but the process that another test kills"]
async fn run_proposer() {
    let dir = std::env::var(CHILD_DIR).unwrap();
    let raft = start(Path::new(&dir)).await;
    for number in 0..=u128::MAX {
        raft.propose(vec![create(number)]).await.unwrap();
        println!("acknowledged {number}");
    }
}

#[tokio::test]
async fn acknowledged_changes_survive_kill_9() {
    let dir = TempDir::new().unwrap();
    for round in 1..=5u128 {
        let child = "tests::restarts::run_proposer";
        let mut child = std::process::Command::new(std::env::current_exe().unwrap())
            .args(["--exact", child, "--ignored", "--nocapture"])
            .env(CHILD_DIR, dir.path())
            .stdout(std::process::Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let numbers = lines.map_while(|line| {
            let line = line.ok()?;
            Some(
                line.strip_prefix("acknowledged ")
                    .and_then(|n| n.parse::<u128>().ok()),
            )
        });
        let mut last = 0;
        for number in numbers.flatten() {
            last = number;
            if number >= 40 * round {
                // Writes continue until the signal arrives.
                child.kill().unwrap();
            }
        }
        child.wait().unwrap();
        let raft = start(dir.path()).await;
        let image = image(&raft);
        for number in 0..=last {
            let id = TopicId(Uuid::from_u128(number + 1));
            assert!(
                image.topic(id).is_some(),
                "round {round}: {number} of {last}"
            );
        }
        raft.shutdown().await;
    }
}

#[tokio::test]
async fn a_thousand_topics_on_disk_are_read_within_a_second() {
    let dir = TempDir::new().unwrap();
    let raft = start(dir.path()).await;
    raft.propose((0..1_000).map(create).collect())
        .await
        .unwrap();
    let before = image(&raft);
    raft.shutdown().await;
    let begin = Instant::now();
    let raft = start(dir.path()).await;
    let took = begin.elapsed();
    assert_eq!(image(&raft), before);
    assert!(took < Duration::from_secs(1), "{took:?}");
    raft.shutdown().await;
}

#[tokio::test]
async fn a_node_that_stopped_between_its_first_term_and_its_first_entry_starts() {
    let dir = TempDir::new().unwrap();
    let storage = open_storage(dir.path());
    let voted = HardState {
        current_term: 1,
        voted_for: Some(1),
    };
    storage.save_hard_state(&voted).await.unwrap();
    drop(storage);
    let raft = start(dir.path()).await;
    raft.propose(vec![create(1)]).await.unwrap();
    raft.shutdown().await;
}
