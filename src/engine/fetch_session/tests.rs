//! Tests of `fetch_session`.

use super::*;

const ROOM: usize = 10;

fn key(partition: i32) -> FetchKey {
    FetchKey {
        topic: "t".into(),
        topic_id: TopicId::NONE,
        partition,
        known_as: None,
    }
}

fn ask(offset: i64) -> PartitionFetch {
    PartitionFetch {
        current_leader_epoch: LeaderEpoch::NONE,
        fetch_offset: Offset(offset),
        partition_max_bytes: 1000,
    }
}

fn request(id: i32, epoch: i32, wanted: &[(i32, i64)], forgotten: &[i32]) -> SessionRequest {
    SessionRequest {
        session_id: id,
        session_epoch: epoch,
        wanted: wanted.iter().map(|(p, o)| (key(*p), ask(*o))).collect(),
        forgotten: forgotten.iter().map(|p| key(*p)).collect(),
    }
}

fn partition_result(high_watermark: i64, has_records: bool) -> PartitionResult {
    PartitionResult {
        error_code: ErrorCode::None,
        high_watermark: Offset(high_watermark),
        last_stable_offset: Offset(0),
        log_start_offset: Offset(0),
        has_records,
        has_preferred_replica: false,
    }
}

/// A session with partitions 0 to 2, which have been reported to the client without records.
fn session() -> FetchSession {
    let mut session = FetchSession::default();
    let wanted = [(0, 0), (1, 0), (2, 0)];
    let fetching = session
        .begin(request(0, 0, &wanted, &[]), || 7, ROOM)
        .unwrap();
    assert_eq!(fetching.session_id, 7);
    for partition in 0..3 {
        assert!(reports(&mut session, partition, partition_result(5, false)));
    }
    session
}

/// Whether the next response would contain a partition with this result, which then counts as reported.
fn reports(session: &mut FetchSession, partition: i32, result: PartitionResult) -> bool {
    let open = session.open.as_ref().unwrap();
    let is_news = open.partitions[&open.places[&key(partition)]].is_news(result);
    if is_news {
        session.report(7, &key(partition), result);
    }
    is_news
}

fn partitions(fetching: &FetchPlan) -> Vec<(i32, i64)> {
    let wanted = fetching.wanted.iter();
    wanted
        .map(|wanted| (wanted.key.partition, wanted.ask.fetch_offset.0))
        .collect()
}

#[test]
fn requests_and_answers_contain_only_changes() {
    let mut session = session();
    let fetching = session
        .begin(request(7, 1, &[(1, 9)], &[2]), || 8, ROOM)
        .unwrap();
    assert!(!fetching.wanted[0].is_news(partition_result(5, false)));
    assert_eq!(partitions(&fetching), [(0, 0), (1, 9)]);
    let mut must_report = |partition, result| reports(&mut session, partition, result);
    assert!(
        !must_report(0, partition_result(5, false)),
        "nothing is new"
    );
    assert!(
        must_report(1, partition_result(6, false)),
        "the high watermark is"
    );
    assert!(!must_report(1, partition_result(6, false)), "and was told");
    let trimmed = PartitionResult {
        log_start_offset: Offset(3),
        ..partition_result(6, false)
    };
    assert!(must_report(1, trimmed), "the log's start is");
    let elsewhere = PartitionResult {
        has_preferred_replica: true,
        ..trimmed
    };
    assert!(!must_report(1, trimmed));
    assert!(must_report(1, elsewhere), "where to read is");
    let stable = PartitionResult {
        last_stable_offset: Offset(4),
        ..trimmed
    };
    assert!(must_report(1, stable), "the last stable offset is");
}

#[test]
fn partitions_that_returned_records_move_to_the_end() {
    let mut session = session();
    assert!(reports(&mut session, 0, partition_result(5, true)));
    assert!(reports(&mut session, 1, partition_result(5, true)));
    let fetching = session.begin(request(7, 1, &[], &[]), || 8, ROOM).unwrap();
    assert_eq!(partitions(&fetching), [(2, 0), (0, 0), (1, 0)]);
}

#[test]
fn an_error_is_always_reported_and_so_is_its_end() {
    let mut session = session();
    let failed = PartitionResult {
        error_code: ErrorCode::NotLeaderOrFollower,
        ..partition_result(-1, false)
    };
    let mut must_report = |result| reports(&mut session, 0, result);
    assert!(must_report(failed));
    assert!(must_report(failed));
    assert!(must_report(partition_result(5, false)));
    assert!(!must_report(partition_result(5, false)));
}

#[test]
fn a_wrong_id_or_epoch_or_kind_of_name_is_refused() {
    let mut session = session();
    let refused = |session: &mut FetchSession, request| {
        session.begin(request, || 8, ROOM).map(drop).unwrap_err()
    };
    let not_found = refused(&mut session, request(8, 1, &[], &[]));
    assert_eq!(not_found, ErrorCode::FetchSessionIdNotFound);
    let epoch = refused(&mut session, request(7, 2, &[], &[]));
    assert_eq!(epoch, ErrorCode::InvalidFetchSessionEpoch);
    let mut by_id = request(7, 1, &[(0, 0)], &[]);
    by_id.wanted[0].0.topic = "".into();
    assert_eq!(
        refused(&mut session, by_id),
        ErrorCode::FetchSessionTopicIdError
    );
    let mut forgets_by_id = request(7, 1, &[], &[0]);
    forgets_by_id.forgotten[0].topic = "".into();
    assert_eq!(
        refused(&mut session, forgets_by_id),
        ErrorCode::FetchSessionTopicIdError
    );
    assert!(session.begin(request(7, 1, &[], &[]), || 8, ROOM).is_ok());
    assert!(session.begin(request(7, 2, &[], &[]), || 8, ROOM).is_ok());
}

#[test]
fn a_topic_with_an_id_is_the_same_under_another_name() {
    let id = TopicId(uuid::Uuid::from_u128(7));
    let named = |topic: &str| FetchKey {
        topic: topic.into(),
        topic_id: id,
        ..key(0)
    };
    let mut session = FetchSession::default();
    let asked = |epoch: i32, wanted: &[&str], forgotten: &[&str]| SessionRequest {
        wanted: wanted.iter().map(|name| (named(name), ask(0))).collect(),
        forgotten: forgotten.iter().map(|name| named(name)).collect(),
        ..request(7 * epoch.min(1), epoch, &[], &[])
    };
    session.begin(asked(0, &["a"], &[]), || 7, ROOM).unwrap();
    session.set_known_name(7, &named("a"), &"a".into());
    let again = session.begin(asked(1, &["b"], &[]), || 8, ROOM).unwrap();
    assert_eq!(again.wanted.len(), 1);
    assert_eq!(again.wanted[0].key.known_as.as_deref(), Some("a"));
    let none = session.begin(asked(2, &[], &["c"]), || 8, ROOM).unwrap();
    assert_eq!(none.wanted, []);
}

#[test]
fn a_session_is_closed_replaced_or_ends_when_nothing_is_left_in_it() {
    let mut closed = session();
    let last = closed
        .begin(request(7, -1, &[(0, 3)], &[]), || 8, ROOM)
        .unwrap();
    assert_eq!((last.session_id, closed.partition_count()), (NO_SESSION, 0));
    assert_eq!(partitions(&last), [(0, 3)]);

    let mut replaced = session();
    let first = replaced
        .begin(request(7, 0, &[(1, 0)], &[]), || 8, ROOM)
        .unwrap();
    assert_eq!((first.session_id, replaced.partition_count()), (8, 1));

    let mut emptied = session();
    let none = emptied
        .begin(request(7, 1, &[], &[0, 1, 2]), || 8, ROOM)
        .unwrap();
    assert_eq!((none.wanted.len(), emptied.partition_count()), (0, 0));
    assert_eq!(none.session_id, NO_SESSION, "the client must learn that");
}

#[test]
fn there_is_no_session_without_room() {
    let mut session = FetchSession::default();
    let fetching = session
        .begin(request(0, 0, &[(0, 0), (1, 0)], &[]), || 7, 1)
        .unwrap();
    assert_eq!(
        (fetching.session_id, fetching.wanted.len()),
        (NO_SESSION, 2)
    );
    let mut session = FetchSession::default();
    session
        .begin(request(0, 0, &[(0, 0)], &[]), || 7, 1)
        .unwrap();
    let grown = session.begin(request(7, 1, &[(1, 0)], &[]), || 8, 1);
    assert_eq!(grown.map(drop), Err(ErrorCode::FetchSessionIdNotFound));
    assert_eq!(session.partition_count(), 0);
}

#[test]
fn epochs_go_round_past_0() {
    assert_eq!(epoch_after(1), 2);
    assert_eq!(epoch_after(i32::MAX), 1);
}
