//! A large group that loses a member.

use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use klamm_harness::Cluster;
use tokio::task::spawn_blocking;

use crate::members::{Board, GROUP, Member, ROLE, SESSION, TOPIC};
use crate::summary;

pub const MEMBERS: usize = 100;
pub const PARTITIONS: usize = 600;

pub async fn measure(leaves: usize, kills: usize) {
    let cluster = Cluster::start();
    let client = cluster.client().await;
    cluster
        .create_partitions(&client, TOPIC, PARTITIONS as i32)
        .await;
    let (bootstrap, board) = (cluster.bootstrap(), Board::default());
    let begun = Instant::now();
    let mut members = Vec::new();
    for number in 0..MEMBERS {
        members.push(Member::start(&bootstrap, number, &board).await);
    }
    await_even(&board, MEMBERS).await;
    let took = begun.elapsed().as_millis();
    println!(
        "| {MEMBERS} members share {PARTITIONS} partitions after they were started one by one | {took} ms |"
    );

    measure_leaves(leaves, &mut members, &bootstrap, &board).await;
    measure_kills(kills, &mut members, &bootstrap, &board).await;
    let described = client.admin().describe_group(GROUP).await.unwrap();
    assert_eq!(described.members.len(), MEMBERS);
    // All members leave at once, so that no session has to time out.
    let leaving = members
        .into_iter()
        .map(|member| tokio::spawn(member.leave()));
    for left in leaving.collect::<Vec<_>>() {
        tokio::time::timeout(Duration::from_secs(60), left)
            .await
            .unwrap()
            .unwrap();
    }
}

/// Prints how long the others take to get the partitions of a member that leaves. A new member replaces it.
async fn measure_leaves(leaves: usize, members: &mut Vec<Member>, bootstrap: &str, board: &Board) {
    let mut times = Vec::new();
    for round in 0..leaves {
        let leaving = members.swap_remove(round % members.len());
        let begun = leaving.leave().await;
        await_all(board).await;
        times.push(begun.elapsed());
        let number = MEMBERS + round;
        members.push(Member::start(bootstrap, number, board).await);
        await_even(board, MEMBERS).await;
    }
    if leaves > 0 {
        println!(
            "| one of {MEMBERS} members leaves: until others have all of {PARTITIONS} partitions, classic and cooperative | {} |",
            summary(times)
        );
    }
}

/// Prints how long the others take to get the partitions of a member whose process is killed.
async fn measure_kills(kills: usize, members: &mut Vec<Member>, bootstrap: &str, board: &Board) {
    let mut times = Vec::new();
    for _ in 0..kills {
        members.pop().expect("there are many").leave().await;
        await_all(board).await;
        let program = std::env::current_exe().unwrap();
        let mut alone = Command::new(program);
        let alone = alone.args([ROLE, bootstrap]).stdout(Stdio::piped());
        let mut alone = alone.spawn().unwrap();
        let mut printed = BufReader::new(alone.stdout.take().unwrap()).lines();
        // The others revoke its partitions before it receives them.
        let share = (PARTITIONS / MEMBERS).to_string();
        let listening = spawn_blocking(move || {
            let has_its_share = printed.any(|count| count.unwrap() == share);
            (has_its_share, printed)
        });
        // Keep its stdout open until it is killed.
        let (has_its_share, _printed) = listening.await.unwrap();
        assert!(has_its_share);
        await_even(board, members.len()).await;
        let begun = Instant::now();
        alone.kill().unwrap();
        alone.wait().unwrap();
        await_all(board).await;
        times.push(begun.elapsed());
        let number = 2 * MEMBERS + times.len();
        members.push(Member::start(bootstrap, number, board).await);
        await_even(board, MEMBERS).await;
    }
    if kills > 0 {
        println!(
            "| a member's process is killed, its session is {} s: until others have its partitions | {} |",
            SESSION.as_secs(),
            summary(times)
        );
    }
}

/// Waits until `members` members of this process have equal shares of the partitions.
async fn await_even(board: &Board, members: usize) {
    let share = PARTITIONS / MEMBERS;
    board
        .wait_until("they share evenly", |counts, _| {
            counts.len() == members && counts.iter().all(|count| *count == share)
        })
        .await;
}

/// Waits until the members of this process have all partitions.
async fn await_all(board: &Board) {
    board
        .wait_until("they have all", |_, all| all == PARTITIONS)
        .await;
}
