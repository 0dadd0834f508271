//! The limits of the audit, and what its events contain.

use std::collections::HashMap;
use std::net::Ipv4Addr;

use futures_util::FutureExt;
use klamm_engine::metadata::alter_configs::{ConfigChange, TopicConfigChanges};
use klamm_engine::metadata::alter_credentials::CredentialChange;
use klamm_engine::metadata::change::Change;
use klamm_engine::metadata::{ConfigKey, MetadataImage, TOPIC_CONFIG_KEYS};
use klamm_model::{ErrorCode, ScramCredential, ScramMechanism, TokenKey, TopicId};

use super::event::FIELDS_BYTES_MAX;
use super::repeats::{INTERVAL, ROWS_MAX, ROWS_OF_A_SOURCE_MAX};
use super::*;

const SMALLEST_QUEUE: usize = 256 * 1024;

fn audit(queue_bytes_max: usize) -> Audit {
    Audit::new(BrokerId(7), queue_bytes_max, vec![Principal::user("root")])
}

fn caller(name: &str) -> Caller {
    Caller::new(Principal::user(name), Ipv4Addr::LOCALHOST.into())
}

fn shared(audit: &Audit) -> &Shared {
    audit.0.as_ref().unwrap()
}

/// Empties the queue as the writer does.
fn written(audit: &Audit) -> Vec<Value> {
    let mut events = Vec::new();
    loop {
        let records = shared(audit).take_records();
        if records.is_empty() {
            return events;
        }
        audit.written(records.len());
        events.extend(
            records
                .iter()
                .map(|it| serde_json::from_str::<Value>(it).unwrap()),
        );
    }
}

fn end_interval(audit: &Audit) {
    let State { queue, repeats } = &mut *shared(audit).state();
    repeats.end_interval_if_due(queue, Instant::now() + INTERVAL);
}

fn fail_login(audit: &Audit, address: u32, reason: impl ToString) {
    audit.login(LoginEvent {
        listener: "kafka",
        address: Ipv4Addr::from(address).into(),
        method: "PLAIN",
        outcome: Err(reason.to_string()),
    });
}

fn change(audit: &Audit, caller: &Caller, details: Value) {
    let event = || [ChangeEvent::new("change", details.clone()).replacing(details)];
    audit
        .begin_changes(caller, "Api", event)
        .finish(Outcome::Done);
}

fn total(events: &[Value]) -> u64 {
    events.iter().map(|it| it["count"].as_u64().unwrap()).sum()
}

#[test]
fn equal_events_are_one_record_at_once_and_one_at_the_end_of_the_interval() {
    let audit = audit(SMALLEST_QUEUE);
    (0..500).for_each(|_| fail_login(&audit, 1, "wrong password"));
    let mut first = written(&audit);
    let time = first[0].as_object_mut().unwrap().remove("time").unwrap();
    assert!(time.as_str().unwrap().parse::<jiff::Timestamp>().is_ok());
    let expected = json!({
        "node": 7, "count": 1, "event": "login_failed", "principal": null, "address": "0.0.0.1",
        "details": { "listener": "kafka", "method": "PLAIN", "reason": "wrong password" },
    });
    assert_eq!(first, [expected]);
    end_interval(&audit);
    let rest = written(&audit);
    assert_eq!((rest.len(), total(&rest)), (1, 499));
}

#[test]
fn a_flood_is_counted_exactly_in_few_records_and_one_source_hides_no_other() {
    let audit = audit(32 << 20);
    (0..1_000).for_each(|attempt| fail_login(&audit, 1, attempt));
    fail_login(&audit, 2, "other");
    let mut events = written(&audit);
    assert_eq!(events.len(), ROWS_OF_A_SOURCE_MAX + 2);
    let [.., omitted, other] = &events[..] else {
        panic!()
    };
    assert_eq!(omitted["address"], "0.0.0.1");
    assert_eq!(omitted["details"], json!({ "omitted": true }));
    assert_eq!(other["details"]["reason"], "other");

    (3..3_003).for_each(|address| fail_login(&audit, address, "many"));
    end_interval(&audit);
    events.extend(written(&audit));
    assert_eq!((events.len(), total(&events)), (ROWS_MAX + 3, 4_001));
    assert_eq!(audit.counts().unwrap().lost, 0);
}

#[test]
fn a_full_queue_loses_only_the_flooding_class_and_says_how_much() {
    let (audit, alice) = (audit(SMALLEST_QUEUE), caller("alice"));
    (0..500).for_each(|address| fail_login(&audit, address, "flood"));
    (0..100).for_each(|number| change(&audit, &alice, number.into()));
    let lost = audit.counts().unwrap().lost;
    assert!(lost > 0);
    let events = written(&audit);
    let count = |name: &str| events.iter().filter(|it| it["event"] == name).count() as u64;
    assert_eq!((count("change"), count("login_failed")), (100, 500 - lost));
    assert_eq!(count("lost"), 1);
    assert_eq!(
        events.last().unwrap()["details"],
        json!({ "failed_logins": lost })
    );
    assert_eq!(audit.counts().unwrap().waiting, 0);
}

#[test]
fn a_flood_of_changes_hides_no_other_kind_and_no_other_principals_changes() {
    let (audit, flooder) = (audit(SMALLEST_QUEUE), caller("flooder"));
    let record = |class, name, details: Value| {
        let event = || [ChangeEvent::new(name, details)];
        let pending = audit.begin_changes(&flooder, "Api", event);
        pending.in_class(class).finish(Outcome::Done);
    };
    for number in 0..2_000 {
        record(Class::Changes, "delete_offsets", number.into());
        record(
            Class::OwnTokens,
            "create_token",
            json!({ "user": "flooder", "roles": [], "expires_ms": number }),
        );
    }
    record(Class::Changes, "delete_topic", "own".into());
    let of_admin = json!({ "user": "admin", "roles": [] });
    record(Class::Changes, "create_token", of_admin);
    change(&audit, &caller("alice"), "other".into());
    (0..400).for_each(|number| change(&audit, &caller("root"), number.into()));
    assert_eq!(audit.unwritten_changes(1).len(), 1);
    let mut events = written(&audit);
    assert!(audit.unwritten_changes(1).is_empty());
    end_interval(&audit);
    events.extend(written(&audit));
    assert_eq!((total(&events), audit.counts().unwrap().lost), (4_403, 0));
    assert!(events.len() < 1_000, "{}", events.len());
    for details in [
        json!("own"),
        json!("other"),
        json!(399),
        json!({ "user": "admin", "roles": [] }),
    ] {
        let mut others = events.iter().filter(|it| it["event"] != "delete_offsets");
        assert!(others.any(|it| it["details"] == details), "{details}");
    }
}

#[test]
fn padding_hides_no_config() {
    let padded = format!(
        "{}{}1{}",
        " ".repeat(5_000),
        "0".repeat(5_000),
        "\u{b}".repeat(5_000)
    );
    let set = |key: &ConfigKey| (key.name.to_owned(), ConfigChange::Set(padded.clone()));
    let altered = Change::AlterTopicConfigs(vec![TopicConfigChanges {
        topic: "t".into(),
        changes: TOPIC_CONFIG_KEYS.iter().map(set).collect(),
    }]);
    let event = metadata::describe(&MetadataImage::default(), &altered, 0).unwrap();
    let audit = audit(SMALLEST_QUEUE);
    change(&audit, &caller("alice"), event.details);
    let recorded = written(&audit).remove(0);
    let value = recorded["details"]["set"]["retention.ms"].as_str().unwrap();
    assert!(value.ends_with("001"), "{value}");
}

#[test]
fn any_text_stays_text_in_a_record_of_limited_size() {
    let audit = audit(SMALLEST_QUEUE);
    let injected = "a\",\"event\":\"login\n";
    change(&audit, &caller(injected), json!({ "topic": injected }));
    let long = "ä\u{1}".repeat(2_000);
    change(
        &audit,
        &caller(&long),
        json!({ "topic": "t", "all": vec![&long; 200] }),
    );
    let events = written(&audit);
    assert_eq!(events[0]["event"], "change");
    assert_eq!(events[0]["details"]["topic"], injected);
    assert!(events[1].to_string().len() < FIELDS_BYTES_MAX + 100);
    assert_eq!(events[1]["details"]["topic"], "t");
    assert!(events[1]["principal"].as_str().unwrap().contains("..."));
}

#[test]
fn a_change_whose_request_ends_early_has_an_unknown_outcome() {
    let (audit, alice) = (audit(SMALLEST_QUEUE), caller("alice"));
    let changes = || (0..4).map(|part| ChangeEvent::new("change", part.into()));
    let mut pending = audit.begin_changes(&alice, "Api", changes);
    pending.finish(ErrorCode::None);
    pending.finish(ErrorCode::InvalidConfig);
    pending.finish(ErrorCode::RequestTimedOut);
    drop(pending);
    audit.begin_changes(&alice, "Api", changes).withdraw();
    let outcomes: Vec<_> = written(&audit)
        .into_iter()
        .map(|mut it| it["outcome"].take())
        .collect();
    assert_eq!(outcomes, ["ok", "INVALID_CONFIG", "unknown", "unknown"]);
}

#[test]
fn an_access_is_recorded_once_an_hour_for_each_principal_operation_and_topic() {
    let audit = audit(SMALLEST_QUEUE);
    let mut seen = HashMap::<_, SeenTopics>::new();
    let (a, b) = (TopicId::random(), TopicId::random());
    for (hour, user, operation, topic, is_new) in [
        (1, "alice", Operation::Read, a, true),
        (1, "alice", Operation::Read, a, false),
        (1, "alice", Operation::Write, a, true),
        (1, "alice", Operation::Read, b, true),
        (1, "bob", Operation::Read, a, true),
        (2, "bob", Operation::Read, a, true),
        (2, "bob", Operation::Read, a, false),
    ] {
        let (caller, seen) = (caller(user), seen.entry(user).or_default());
        assert_eq!(seen.add(hour, operation, topic), is_new);
        shared(&audit).access(hour, &caller, operation, (topic, "t"));
        assert_eq!(written(&audit).len(), usize::from(is_new));
    }
}

#[test]
fn no_change_shows_a_secret() {
    let set = |name: &str, value: &str| (name.to_owned(), ConfigChange::Set(value.into()));
    let credential = ScramCredential {
        salt: vec![77; 16],
        iterations: 4096,
        stored_key: vec![77; 32],
        server_key: vec![77; 32],
    };
    let changes = [
        Change::AlterTopicConfigs(vec![TopicConfigChanges {
            topic: "t".into(),
            changes: vec![set("retention.ms", "5"), set("ssl.key.password", "77")],
        }]),
        Change::AlterCredentials(vec![CredentialChange {
            user: "alice".into(),
            mechanism: ScramMechanism::Sha256,
            credential: Some(credential),
        }]),
        Change::SetTokenKey {
            key: TokenKey::from([77; 32]),
            replace: true,
        },
    ];
    let describe = |change| metadata::describe(&MetadataImage::default(), &change, 0).unwrap();
    let expected = [
        json!({ "topic": "t", "set": { "retention.ms": "5", "ssl.key.password": "(hidden)" } }),
        json!({ "user": "alice", "mechanism": "SCRAM-SHA-256" }),
        json!({ "replace": true }),
    ];
    assert_eq!(changes.map(|change| describe(change).details), expected);
}

/// Updates the backlog's file as its service does.
fn save(audit: &Audit, file: &mut String) {
    let update = audit.next_update(true).now_or_never().unwrap();
    if update.replaces {
        file.clear();
    }
    file.push_str(&update.text);
    audit.finish_update(&update);
}

/// This field of each event that a start finds in the file.
fn recovered(file: &str, field: &str) -> Vec<Value> {
    let audit = audit(SMALLEST_QUEUE);
    audit.recover(file);
    written(&audit).iter().map(|it| it[field].clone()).collect()
}

#[tokio::test]
async fn a_change_is_in_the_file_from_before_it_begins_until_the_topic_has_it() {
    let (audit, alice, mut file) = (audit(SMALLEST_QUEUE), caller("alice"), String::new());
    let changes = || [ChangeEvent::new("change", "two\nlines".into())];
    let mut saving = Box::pin(audit.begin_changes(&alice, "Api", changes).saved());
    assert!((&mut saving).now_or_never().is_none());
    save(&audit, &mut file);
    assert_eq!(recovered(&file, "outcome"), ["unknown"]);

    let synced = file.len();
    saving.await.finish(Outcome::Done);
    save(&audit, &mut file);
    assert_eq!(recovered(&file, "outcome"), ["ok"]);
    for torn_at in synced..file.len() {
        assert_eq!(recovered(&file[..torn_at], "event")[0], "change");
    }
    assert_eq!(recovered(&file.replace("\"ok", "#ok"), "event"), ["lost"]);

    for _ in 0..1_000 {
        change(&audit, &caller("root"), Value::Null);
        written(&audit);
        save(&audit, &mut file);
    }
    assert!(recovered(&file, "event").is_empty() && file.len() < 70_000);
}
