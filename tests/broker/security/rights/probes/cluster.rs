//! Requests about the cluster as a whole.

use klamm::model::{Acl, AclFilter, BrokerId, Operation, Principal, Resource, ResourceType};
use klamm::protocol as api;
use klamm::protocol::Opaque;

use super::super::world::MISSING;
use super::*;

/// The user that probes create.
const BOB: &str = "bob";

/// The ACL that one probe creates, and the next one deletes.
fn acl() -> Acl {
    Acl::allow(
        Principal::user(BOB),
        Operation::Read,
        Resource::topic("r-topic"),
    )
}

pub fn api_versions(asker: &mut Asker, _: &World) {
    asker.ask::<api::api_versions::Api>("", klamm_harness::wire::greeting());
}

pub fn describe_cluster(asker: &mut Asker, _: &World) {
    use api::describe_cluster::*;
    asker.ask::<Api>(
        "",
        with!(Request, include_cluster_authorized_operations: true),
    );
}

pub fn describe_acls(asker: &mut Asker, _: &World) {
    asker.ask::<api::describe_acls::Api>("", (&AclFilter::from(&acl())).into());
}

pub fn create_acls(asker: &mut Asker, _: &World) {
    use api::create_acls::*;
    asker.ask::<Api>("", with!(Request, creations: vec![(&acl()).into()]));
}

pub fn delete_acls(asker: &mut Asker, _: &World) {
    use api::delete_acls::*;
    asker.ask::<Api>(
        "",
        with!(Request, filters: vec![(&AclFilter::from(&acl())).into()]),
    );
}

pub fn describe_user_scram_credentials(asker: &mut Asker, _: &World) {
    use api::describe_user_scram_credentials::*;
    asker.ask::<Api>(
        "",
        with!(Request, users: Some(each(&[super::super::ALICE], |name| UserName { name }))),
    );
}

pub fn alter_user_scram_credentials(asker: &mut Asker, _: &World) {
    use api::alter_user_scram_credentials::*;
    let bytes = || Opaque(vec![7; 32].into());
    asker.ask::<Api>(
        "",
        with!(Request, upsertions: vec![with!(ScramCredentialUpsertion, name: BOB.into(),
        mechanism: SCRAM_SHA_256, iterations: 4096, salt: bytes(), salted_password: bytes())]),
    );
}

pub fn describe_client_quotas(asker: &mut Asker, _: &World) {
    asker.ask::<api::describe_client_quotas::Api>("", Default::default());
}

pub fn alter_client_quotas(asker: &mut Asker, _: &World) {
    use api::alter_client_quotas::*;
    let entity = vec![with!(EntityData, entity_type: "user".into(), entity_name: Some(BOB.into()))];
    let ops = vec![with!(OpData, key: "producer_byte_rate".into(), remove: true)];
    asker.ask::<Api>("", with!(Request, entries: vec![EntryData { entity, ops }]));
}

pub fn alter_replica_log_dirs(asker: &mut Asker, _: &World) {
    use api::alter_replica_log_dirs::*;
    let topics = each(
        &[ORDERS],
        |name| with!(AlterReplicaLogDirTopic, name: name, partitions: vec![0]),
    );
    asker.ask::<Api>(
        "",
        with!(Request, dirs: vec![with!(AlterReplicaLogDir, path: "/none".into(), topics: topics)]),
    );
}

pub fn describe_log_dirs(asker: &mut Asker, _: &World) {
    use api::describe_log_dirs::*;
    asker.list::<Api>(with!(Request, topics: None));
}

pub fn elect_leaders(asker: &mut Asker, _: &World) {
    use api::elect_leaders::*;
    let topics = each(
        &[ORDERS],
        |name| with!(TopicPartitions, topic: name, partitions: vec![0]),
    );
    asker.ask::<Api>("", with!(Request, topic_partitions: Some(topics)));
}

pub fn alter_partition_reassignments(asker: &mut Asker, _: &World) {
    use api::alter_partition_reassignments::*;
    let partitions = || vec![with!(ReassignablePartition, replicas: Some(vec![BrokerId(1)]))];
    let topics = each(
        &[MISSING],
        |name| with!(ReassignableTopic, name: name, partitions: partitions()),
    );
    asker.ask::<Api>("", with!(Request, topics: topics));
}

pub fn list_partition_reassignments(asker: &mut Asker, _: &World) {
    use api::list_partition_reassignments::*;
    asker.ask::<Api>("", with!(Request, topics: None));
}

pub fn describe_quorum(asker: &mut Asker, _: &World) {
    use api::describe_quorum::*;
    let topics = each(
        &[METADATA_TOPIC],
        |name| with!(TopicData, topic_name: name, partitions: vec![Default::default()]),
    );
    asker.ask::<Api>("", Request { topics });
}

pub fn update_features(asker: &mut Asker, _: &World) {
    use api::update_features::*;
    let updates = vec![with!(FeatureUpdateKey, feature: "none".into(), max_version_level: 1)];
    asker.ask::<Api>("", with!(Request, feature_updates: updates));
}

pub fn unregister_broker(asker: &mut Asker, _: &World) {
    use api::unregister_broker::*;
    asker.ask::<Api>("", with!(Request, broker_id: BrokerId(9)));
}

pub fn list_config_resources(asker: &mut Asker, _: &World) {
    use api::list_config_resources::*;
    asker.list::<Api>(with!(Request, resource_types: vec![api::describe_configs::RESOURCE_TOPIC]));
}

pub fn add_raft_voter(asker: &mut Asker, _: &World) {
    use api::add_raft_voter::*;
    asker.ask::<Api>("", with!(Request, cluster_id: Some("other".into())));
}

pub fn remove_raft_voter(asker: &mut Asker, _: &World) {
    use api::remove_raft_voter::*;
    asker.ask::<Api>("", with!(Request, cluster_id: Some("other".into())));
}

pub fn describe_actors(asker: &mut Asker, _: &World) {
    asker.list::<api::describe_actors::Api>(Default::default());
}

pub fn describe_integrity(asker: &mut Asker, _: &World) {
    asker.ask::<api::describe_integrity::Api>("", Default::default());
}

pub fn describe_remote(asker: &mut Asker, _: &World) {
    asker.list::<api::describe_remote::Api>(Default::default());
}

pub fn start_backup(asker: &mut Asker, _: &World) {
    asker.ask::<api::start_backup::Api>("", Default::default());
}

pub fn restore(asker: &mut Asker, _: &World) {
    asker.ask::<api::restore::Api>("", Default::default());
}

pub fn describe_backup(asker: &mut Asker, _: &World) {
    asker.ask::<api::describe_backup::Api>("", Default::default());
}

pub fn list_restore_points(asker: &mut Asker, _: &World) {
    asker.ask::<api::list_restore_points::Api>("", Default::default());
}

pub fn check_backup(asker: &mut Asker, _: &World) {
    asker.ask::<api::check_backup::Api>("", Default::default());
}

pub fn erase_backup(asker: &mut Asker, _: &World) {
    asker.ask::<api::erase_backup::Api>("", Default::default());
}

pub fn restore_backup(asker: &mut Asker, _: &World) {
    asker.ask::<api::restore_backup::Api>("", Default::default());
}

pub fn choose_leader(asker: &mut Asker, _: &World) {
    asker.ask::<api::choose_leader::Api>("", Default::default());
}

pub fn verify_log(asker: &mut Asker, _: &World) {
    asker.ask::<api::verify_log::Api>("", Default::default());
}

pub fn describe_balance(asker: &mut Asker, _: &World) {
    asker.ask::<api::describe_balance::Api>("", Default::default());
}

pub fn inject_fault(asker: &mut Asker, _: &World) {
    use api::inject_fault::*;
    asker.ask::<Api>(
        "",
        with!(Request, kind: "disk".into(), fault: "free".into()),
    );
}

pub fn readmit_voter(asker: &mut Asker, _: &World) {
    use api::readmit_voter::*;
    asker.ask::<Api>(
        "",
        with!(Request, voter: BrokerId(1), directory: uuid::Uuid::max().to_string()),
    );
}

pub fn explain_access(asker: &mut Asker, _: &World) {
    use api::explain_access::*;
    asker.ask::<Api>(
        "",
        with!(Request, principal: Some(format!("User:{BOB}")), operation: Operation::Read.code(),
        resource_type: ResourceType::Topic.code(), resource_name: ORDERS.into()),
    );
}

pub fn alter_roles(asker: &mut Asker, _: &World) {
    use api::alter_roles::*;
    let alteration = RoleAlteration {
        role: "ops".into(),
        member: format!("User:{BOB}"),
        is_member: true,
    };
    asker.ask::<Api>("", with!(Request, alterations: vec![alteration]));
}

pub fn describe_roles(asker: &mut Asker, _: &World) {
    asker.ask::<api::describe_roles::Api>("", Default::default());
}

pub fn list_denials(asker: &mut Asker, _: &World) {
    asker.ask::<api::list_denials::Api>("", Default::default());
}

pub fn create_token(asker: &mut Asker, _: &World) {
    use api::create_token::*;
    asker.ask::<Api>("", with!(Request, user: Some(BOB.into())));
    asker.ask::<Api>("with a role", with!(Request, roles: vec!["ops".into()]));
}

pub fn revoke_tokens(asker: &mut Asker, _: &World) {
    asker.ask::<api::revoke_tokens::Api>("", Default::default());
}
