//! Each record is written once. The tables have no keys, so a second write would show.

use super::*;

fn notes(ids: std::ops::Range<i32>) -> Vec<Record> {
    ids.map(|id| note("log", id, "")).collect()
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn through_a_zombie_a_killed_database_and_a_failed_batch() {
    let mut server = PostgreSql::start();
    server.sql(
        "CREATE TABLE log (id int, note text CHECK (note = '')); ALTER SYSTEM SET \
         synchronous_commit = off",
    );
    server.restart();
    let (mut zombie, start) = open(&server, "", context()).await;
    assert_eq!(start, None);
    zombie.put(notes(0..2)).await.unwrap();

    let (mut sink, start) = open(&server, "batch.size=2", context()).await;
    assert_eq!(start, Some(2));
    assert_eq!(
        zombie.put(notes(2..4)).await.unwrap_err().kind(),
        ErrorKind::Retriable
    );
    sink.put(notes(2..5)).await.unwrap();

    server.kill();
    assert_eq!(
        sink.put(notes(5..6)).await.unwrap_err().kind(),
        ErrorKind::Retriable
    );
    server.restart();
    let (mut sink, start) = open(&server, "", context()).await;
    assert_eq!(start, Some(5));
    let error = sink
        .put(vec![note("log", 5, ""), note("log", 6, "refused")])
        .await
        .unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Data);
    drop(sink);

    assert_eq!(open(&server, "", context()).await.1, Some(5));
    assert_eq!(rows(&server, "log"), "0| 1| 2| 3| 4|");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_successor_waits_for_a_transaction_that_is_under_way() {
    let server = PostgreSql::start();
    let (mut zombie, _) = open(&server, "", context()).await;
    let positions = Positions::from([(partition("t", 0), 7)]);
    let connection = &mut zombie.connection;
    transaction::begin(connection, Constraints::AsDeclared)
        .await
        .unwrap();
    zombie
        .offsets
        .advance(connection, &positions)
        .await
        .unwrap();
    let commit_when_awaited = async {
        while connection
            .query("SELECT FROM pg_locks WHERE NOT granted")
            .await
            .unwrap()
            .is_empty()
        {}
        transaction::commit(connection).await.unwrap()
    };
    let ((_, start), _) = tokio::join!(open(&server, "", context()), commit_when_awaited);
    assert_eq!(start, Some(7));
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn offsets_belong_to_one_connector_and_topic_and_can_be_forgotten() {
    let server = PostgreSql::start();
    let (first, second) = (partition("t", 0), partition("t", 1));
    let recreated = TopicPartition {
        topic_id: 2,
        ..first.clone()
    };
    let all = [first.clone(), second.clone(), recreated];
    let (mut sink, _) = open(&server, "", context()).await;
    sink.open(&all).await.unwrap();
    let mut positions = Positions::from([(first.clone(), 5), (second.clone(), 9)]);
    sink.flush(&mut positions).await.unwrap();
    assert_eq!(sink.open(&all).await.unwrap(), positions);

    let (mut other, settings) = (context(), settings(server.port(), ""));
    other.connector = "it's another".into();
    assert_eq!(open(&server, "", other.clone()).await.1, None);
    PostgresSink::forget_offsets(&settings, None, other)
        .await
        .unwrap();
    PostgresSink::forget_offsets(&settings, Some(&[first]), context())
        .await
        .unwrap();
    assert_eq!(sink.open(&all).await.unwrap(), [(second, 9)].into());
    PostgresSink::forget_offsets(&settings, None, context())
        .await
        .unwrap();
    assert_eq!(sink.open(&all).await.unwrap(), [].into());
}
