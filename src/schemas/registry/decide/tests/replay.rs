//! A registry that starts anew knows the same, also after the topic was compacted.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

use super::{Topic, schema};
use crate::{Record, Registry};

const SUBJECTS: [&str; 4] = ["a", "b", ":.x:a", ":.y:b"];

fn request() -> impl Strategy<Value = (String, String)> {
    let subject = prop::sample::select(&SUBJECTS[..]);
    let text = prop::sample::select(&[r#""int""#, r#""long""#, r#""string""#, r#""bytes""#][..]);
    let version = prop::sample::select(&["1", "2", "3", "latest"][..]);
    let mode = prop::sample::select(&["READWRITE", "READONLY", "IMPORT"][..]);
    let id = prop_oneof![3 => Just(None), 1 => (1..6u32).prop_map(Some)];
    (0..10u8, subject, text, version, mode, id, any::<bool>()).prop_map(
        |(kind, subject, text, version, mode, id, permanent)| {
            let id = id.map(|id| format!(",\"id\":{id}")).unwrap_or_default();
            match kind {
                0..=4 => (
                    format!("POST /subjects/{subject}/versions"),
                    schema(text, &id),
                ),
                5 => (
                    format!("DELETE /subjects/{subject}?permanent={permanent}"),
                    String::new(),
                ),
                6 | 7 => {
                    let path =
                        format!("/subjects/{subject}/versions/{version}?permanent={permanent}");
                    (format!("DELETE {path}"), String::new())
                }
                8 => (
                    format!("PUT /config/{subject}"),
                    r#"{"compatibility":"NONE"}"#.to_owned(),
                ),
                _ => (
                    format!("PUT /mode/{subject}?force={permanent}"),
                    format!("{{\"mode\":\"{mode}\"}}"),
                ),
            }
        },
    )
}

/// The last record of each key, in their order, without those that delete.
fn compact(records: &[Record]) -> Vec<Record> {
    let last: BTreeMap<&[u8], usize> = records
        .iter()
        .enumerate()
        .map(|(place, record)| (record.key.as_slice(), place))
        .collect();
    let kept = records
        .iter()
        .enumerate()
        .filter(|(place, record)| last[record.key.as_slice()] == *place);
    kept.map(|(_, record)| record.clone())
        .filter(|record| record.value.is_some())
        .collect()
}

fn replayed(records: &[Record]) -> Topic {
    let mut topic = Topic::default();
    records
        .iter()
        .for_each(|record| topic.append(record.clone()));
    topic
}

/// All that a client can see.
fn seen(topic: &mut Topic) -> Vec<(u16, String)> {
    let mut requests = vec![
        "GET /contexts".to_owned(),
        "GET /schemas?subjectPrefix=:*:&deleted=true".to_owned(),
    ];
    for subject in SUBJECTS {
        requests.push(format!("GET /config/{subject}"));
        requests.push(format!("GET /mode/{subject}"));
    }
    for id in 1..12 {
        for context in [".", "x", "y"] {
            requests.push(format!(
                "GET /contexts/{context}/schemas/ids/{id}/versions?deleted=true"
            ));
        }
    }
    requests
        .iter()
        .map(|request| topic.ask(request, ""))
        .collect()
}

#[test]
fn the_records_hold_everything() {
    let config = Config {
        cases: 300,
        failure_persistence: None,
        ..Config::default()
    };
    let random = TestRng::from_seed(RngAlgorithm::ChaCha, &[7; 32]);
    let mut runner = TestRunner::new_with_rng(config, random);
    let requests = prop::collection::vec(request(), 1..40);
    let outcome = runner.run(&requests, |requests| {
        let mut topic = Topic::default();
        for (request, body) in requests {
            topic.ask(&request, &body);
        }
        let anew = replayed(&topic.records);
        prop_assert_eq!(state(&anew.registry), state(&topic.registry));
        let mut compacted = replayed(&compact(&topic.records));
        prop_assert_eq!(seen(&mut compacted), seen(&mut topic));
        Ok(())
    });
    outcome.unwrap();
}

fn state(registry: &Registry) -> &crate::state::State {
    &registry.state
}
