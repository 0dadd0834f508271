//! Queries with tiered storage and backups.

use klamm_harness::eventually;
use klamm_harness::sql::stop;

use crate::server::{Server, numbers};

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_query_reads_the_bucket_and_continues_in_a_restored_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let [bucket, key] = ["bucket", "key"].map(|it| directory.path().join(it).display().to_string());
    std::fs::write(&key, "k".repeat(32)).unwrap();
    let settings = [
        ("KLAMM__REMOTE__URL", &*bucket),
        ("KLAMM__REMOTE__BACKUP_KEY_FILE", &key),
        ("KLAMM__LOG__RETENTION_CHECK_INTERVAL_MS", "100"),
    ];
    let run = |server: &Server, line: &str| {
        server
            .klamm(&Vec::from_iter(line.split(' ')), "")
            .stdout()
            .to_owned()
    };

    let original = Server::start_with(&settings);
    original.fill("t", &numbers(1..=3));
    run(&original, "backup now");
    run(
        &original,
        "topic alter t -c remote.storage.enable=true -c local.retention.bytes=0",
    );
    eventually("only the bucket has the records", || {
        run(&original, "topic describe t -o json").contains(r#""local_start": 3"#)
    });
    original.run("CREATE TABLE total AS SELECT sum(n) AS n FROM t");
    let worker = original.worker("state");
    original.await_rows("SELECT n FROM total", &["6"]);
    stop(worker);
    run(&original, "backup now");
    drop(original);

    let restored = Server::start_with(&settings);
    run(&restored, "cluster restore");
    restored.send("t", &numbers([10]));
    let _worker = restored.worker("state");
    restored.await_rows("SELECT n FROM total", &["16"]);
    restored.await_rows("SELECT sum(n) FROM t", &["16"]);
}
