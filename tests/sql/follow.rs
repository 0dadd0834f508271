//! `SELECT … EMIT CHANGES`.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use klamm_harness::sql::{PATIENCE, klamm_sql};

use crate::server::{Server, numbers, record};

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn the_current_rows_come_first_and_then_their_changes() {
    let server = Server::start();
    server.create("t", 2);
    let lines = numbers(0..1000);
    server.write(
        lines
            .iter()
            .zip(0..)
            .map(|(line, n)| record("t", line).partition(n % 2)),
    );
    let query = "SELECT count(*), sum(b._partition) AS s FROM t a JOIN t b ON a.n / 2 = b.n / 2 EMIT CHANGES LIMIT 3";
    let mut command = server.command("timeout");
    command
        .arg(PATIENCE.as_secs().to_string())
        .arg(klamm_sql())
        .args([query, "--output=csv"]);
    let mut follower = command.stdout(Stdio::piped()).spawn().unwrap();
    let mut printed = BufReader::new(follower.stdout.take().unwrap())
        .lines()
        .map(Result::unwrap);
    assert_eq!(
        Vec::from_iter(printed.by_ref().take(2)),
        ["change,count(*),s", "+,2000,1000"]
    );
    server.send("t", &numbers([0]));
    assert_eq!(Vec::from_iter(printed), ["-,2000,1000", "+,2005,1001"]);
    assert!(follower.wait().unwrap().success());

    assert_eq!(
        server.run("SELECT n FROM t WHERE n = 999 EMIT CHANGES LIMIT 1"),
        "  n\n999\n"
    );
    server
        .sql(&["SELECT DISTINCT n FROM t EMIT CHANGES", "--memory=10KiB"])
        .assert_refused(&["--memory"]);
    server
        .sql(&["SELECT 1 / (n - 3) FROM t EMIT CHANGES"])
        .assert_refused(&["offset 1", "t-1"]);
}
