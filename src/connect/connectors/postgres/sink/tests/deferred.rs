//! Only the records that violate a deferred constraint are rejected.

use super::*;

const TABLE: &str =
    "CREATE TABLE a (id int PRIMARY KEY, note int REFERENCES a DEFERRABLE INITIALLY DEFERRED)";

/// Records such as `1>2` for a row and its parent, and `1` for a tombstone.
fn links(text: &str) -> impl Iterator<Item = Record> + '_ {
    text.split(' ').map(|link| match link.split_once('>') {
        Some((id, parent)) => note("a", id.parse().unwrap(), parent),
        None => tombstone("a", link.parse().unwrap()),
    })
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_orphan_takes_no_valid_record_with_it() {
    let server = PostgreSql::start();
    server.sql(TABLE);
    let cases: [(_, &[i64], _); 6] = [
        ("2>3 1>2 5>3 9>99 3>4 4>4 5>4", &[3], "1|2 2|3 3|4 4|4 5|4"),
        ("1>2 9>99 2>1 8>9 7>99", &[1, 3, 4], "1|2 2|1"),
        ("5>3 3>3 9>99 5>5 3", &[2], "5|5"),
        // The later of two records that exclude each other is to blame.
        ("3>3 4>3 1>2 3 2>1", &[3], "1|2 2|1 3|3 4|3"),
        ("3>3 3 1>2 4>3 2>1", &[3], "1|2 2|1"),
        ("1>2 2>3 3>99", &[0, 1, 2], ""),
    ];
    for (records, rejected, expected) in cases {
        server.sql("TRUNCATE a");
        let rejected: Vec<_> = rejected.iter().map(|&it| (it, "foreign key")).collect();
        let reports = write(&server, UPSERT, links(records)).await;
        assert_eq!(rows(&server, "a"), expected, "{records}");
        reports.assert_rejected(&rejected);
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_record_never_overwrites_a_later_one_with_an_equal_key() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE EXTENSION citext;
         CREATE TABLE a (id citext PRIMARY KEY,
             note citext REFERENCES a DEFERRABLE INITIALLY DEFERRED)",
    );
    let records = [("x", "y"), ("z", "none"), ("y", "y"), ("X", "x")].map(|(id, parent)| {
        to("a", 0, row([("note", text(), parent.into())])).with_key(Data::new(&text(), id))
    });
    let reports = write(&server, UPSERT, records).await;
    assert_eq!(rows(&server, "a"), "x|x y|y");
    reports.assert_rejected(&[(1, "foreign key")]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn an_orphan_is_found_even_if_errors_dont_show_keys() {
    let server = PostgreSql::start();
    server.sql(&format!(
        "{TABLE}; CREATE USER blind PASSWORD 'secret';
         GRANT INSERT ON a TO blind; GRANT CREATE ON SCHEMA public TO blind"
    ));
    let reports = write(&server, "connection.user=blind", links("2>3 9>99 1>2 3>3")).await;
    assert_eq!(rows(&server, "a"), "1|2 2|3 3|3");
    reports.assert_rejected(&[(1, "foreign key")]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_batch_without_parents_isnt_written_again_for_each_orphan() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE TABLE parents (id int PRIMARY KEY); INSERT INTO parents VALUES (0);
         CREATE TABLE a (id int, note int REFERENCES parents DEFERRABLE INITIALLY DEFERRED,
             attempt serial)",
    );
    let records = (0..100).map(|id| note("a", id, &id.to_string()));
    let orphans: Vec<_> = (1..100).map(|id| (id, "foreign key")).collect();
    write(&server, "", records).await.assert_rejected(&orphans);
    assert_eq!(server.sql("SELECT id, attempt < 500 FROM a"), "0|t");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn only_the_last_claim_to_a_unique_value_is_rejected() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE TABLE a (id int PRIMARY KEY, note int UNIQUE DEFERRABLE INITIALLY DEFERRED);
         INSERT INTO a VALUES (1, 10), (2, 20)",
    );
    let reports = write(&server, UPSERT, links("1>20 2>10 3>20")).await;
    assert_eq!(rows(&server, "a"), "1|20 2|10");
    reports.assert_rejected(&[(2, "unique")]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_change_that_its_batch_corrects_isnt_rejected() {
    let server = PostgreSql::start();
    server.sql(
        "CREATE TABLE parents (id int PRIMARY KEY); INSERT INTO parents VALUES (1);
         CREATE TABLE a (id int PRIMARY KEY,
             note int REFERENCES parents DEFERRABLE INITIALLY DEFERRED)",
    );
    let cases: [(_, &[i64], _); 3] = [
        ("1>98 1>1 2>99", &[2], "1|1"),
        ("1>98 1>1 2>98", &[2], "1|1"),
        ("1>98 1>99 2>1", &[0, 1], "2|1"),
    ];
    for (records, rejected, expected) in cases {
        server.sql("TRUNCATE a");
        let rejected: Vec<_> = rejected.iter().map(|&it| (it, "foreign key")).collect();
        let reports = write(&server, UPSERT, links(records)).await;
        assert_eq!(rows(&server, "a"), expected, "{records}");
        reports.assert_rejected(&rejected);
    }
}
