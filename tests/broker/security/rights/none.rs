//! A caller without rights is refused by every API, or is told nothing, and changes nothing.

use klamm::model::TopicId;
use klamm::protocol::api::Needs;
use klamm::protocol::{ApiKey, api_versions, describe_log_dirs, find_coordinator, metadata};
use klamm_harness::ENCODINGS;

use super::answers::{Answer, Asker, codes};
use super::probes::probe;
use super::world::{DELETED_BY_ID, LISTED, World};
use super::*;

const DENIALS: [ErrorCode; 4] = [
    ErrorCode::TopicAuthorizationFailed,
    ErrorCode::GroupAuthorizationFailed,
    ErrorCode::ClusterAuthorizationFailed,
    ErrorCode::TransactionalIdAuthorizationFailed,
];

/// The version of the metadata, and the sizes of all logs. Those of the coordinators are among them.
fn state(admin: &mut Wire) -> (i64, Vec<describe_log_dirs::DescribeLogDirsTopic>) {
    let versions = admin.call::<api_versions::Api>(&klamm_harness::wire::greeting());
    let mut dirs =
        admin.call::<describe_log_dirs::Api>(&with!(describe_log_dirs::Request, topics: None));
    (
        versions.finalized_features_epoch,
        dirs.results.remove(0).topics,
    )
}

fn check(api: ApiKey, answer: &Answer, world: &World) {
    let (request, response) = (answer.request.to_string(), answer.response.to_string());
    let label = &answer.label;
    let mut codes = codes(&answer.response);
    if answer.label.ends_with("by id") {
        codes.remove(&ErrorCode::UnknownTopicId.code());
    }
    // These are refused for everybody: the probe of PushTelemetry has no instance id.
    codes.remove(&ErrorCode::DelegationTokenAuthDisabled.code());
    if api == ApiKey::PushTelemetry {
        codes.remove(&ErrorCode::InvalidRequest.code());
    }
    let denials = BTreeSet::from(DENIALS.map(ErrorCode::code));
    assert!(codes.is_subset(&denials), "{label}: {response}");
    let is_refused = !codes.is_empty();
    assert!(
        is_refused || answer.is_listing || api.needs() == Needs::Nothing,
        "{label}: {response}"
    );
    let names = LISTED.into_iter().chain([DELETED_BY_ID]).map(str::to_owned);
    for secret in names.chain(world.ids.values().map(|id| id.0.to_string())) {
        assert!(
            request.contains(&secret) || !response.contains(&secret),
            "{label} tells {secret}: {response}"
        );
    }
    let summary = answer.summary(world);
    let has_contents = summary
        .replace("+brokers", "")
        .replace("+api_keys", "")
        .contains('+');
    assert!(!has_contents, "{label}: {summary}");
}

#[test]
fn every_api_refuses_or_tells_nothing_and_changes_nothing() {
    let (broker, mut admin) = start("acls");
    let mut alice = log_in(&broker, Encoding::Kafka);
    let empty = state(&mut admin);
    for keys in [vec![], vec!["g".into()]] {
        alice.call::<find_coordinator::Api>(
            &with!(find_coordinator::Request, coordinator_keys: keys),
        );
    }
    let names = ["t", "__consumer_offsets"].map(|name| metadata::MetadataRequestTopic {
        topic_id: TopicId::NONE,
        name: Some(name.into()),
    });
    alice.call::<metadata::Api>(
        &with!(metadata::Request, topics: Some(names.into()), allow_auto_topic_creation: true),
    );
    assert_eq!(state(&mut admin), empty, "no topic is created");

    let mut world = World::new(admin);
    let before = state(&mut world.admin);
    for encoding in ENCODINGS {
        let mut asker = Asker::new(log_in(&broker, encoding), encoding);
        let is_served =
            |api: &&ApiKey| encoding != Encoding::Kafka || api.kafka_versions().is_some();
        for api in ApiKey::ALL.iter().filter(is_served) {
            probe(*api, &mut asker, &world);
            for answer in asker.answers.drain(..) {
                check(*api, &answer, &world);
            }
            assert_eq!(state(&mut world.admin), before, "after {}", api.name());
        }
    }
    let line = broker.wait_for_log("may not write topic p-orders");
    let expected = "Produce from 127.0.0.1 is denied: User:alice may not write topic p-orders; \
                    see: klamm acl explain --user alice write topic p-orders";
    assert!(line.ends_with(expected), "{line}");
    broker.wait_for_log("Fetch from 127.0.0.1 is denied: User:alice may not read topic p-orders");
    broker.wait_for_log(
        "DescribeAcls from 127.0.0.1 is denied: User:alice may not describe the cluster",
    );
    let log = broker.log();
    assert_eq!(log.matches(expected).count(), 1, "a denial is logged once");
    assert!(!log.contains("ListGroups from"), "questions are not logged");
}
