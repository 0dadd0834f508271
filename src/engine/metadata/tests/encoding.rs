//! The bytes of every command, pinned: a log that an earlier build wrote must read the same.

use std::collections::BTreeSet;
use std::fmt::Write;

use super::*;
use crate::metadata::remote::{RemoteCommand, Snapshot};
use crate::metadata::voters::Voter;
use crate::tier::{
    Claim, ClusterRestore, KeyId, Loan, Manifest, ObjectKind, ObjectName, PointId, Purpose,
};
use klamm_model::{
    DirectoryId, LeaderEpoch, Offset, PartitionId, QuotaEntity, QuotaKind, ScramMechanism,
    Timestamp, TokenKey,
};

/// A command and the name of its line in `commands.golden`.
type Named = (&'static str, MetadataCommand);

/// In the order of `commands.golden`.
fn every_command() -> Vec<Named> {
    let mut commands = startup_commands();
    commands.extend(topic_commands());
    commands.extend(broker_commands());
    commands.extend(versioned_config_commands());
    commands.extend(access_commands());
    commands.extend(quota_and_role_commands());
    let id_of_version_8 = 0x8000_8000_0000_0000_0003;
    commands.push((
        "CreateConnectTopic",
        create("_klamm_connect", id_of_version_8, &[&[1, 2]]),
    ));
    let (group, set, removed) = (
        "g".into(),
        [("a".into(), "b".into())].into(),
        ["c".into()].into(),
    );
    commands.push((
        "SetGroupConfigs",
        MetadataCommand::SetGroupConfigs {
            group,
            set,
            removed,
        },
    ));
    commands.extend(remote_commands().map(|(name, it)| (name, MetadataCommand::Remote(it))));
    commands.push((
        "SetMetricsSubscription",
        MetadataCommand::SetMetricsSubscription {
            name: "s".into(),
            set: [("a".into(), "b".into())].into(),
            removed: ["c".into()].into(),
        },
    ));
    commands
}

fn startup_commands() -> Vec<Named> {
    use MetadataCommand as C;
    vec![
        (
            "BootstrapCluster",
            C::BootstrapCluster {
                cluster_id: ClusterId("c".into()),
                metadata_version: 1,
            },
        ),
        (
            "RegisterBroker",
            C::RegisterBroker {
                id: BrokerId(1),
                incarnation: Incarnation(Uuid::from_u128(2)),
                endpoints: vec![endpoint(7070)],
                rack: Some("r".into()),
                state: BrokerState::Unfenced,
                metadata_version_max: None,
            },
        ),
        (
            "RegisterBrokerThatSaysWhatItKnows",
            C::RegisterBroker {
                id: BrokerId(1),
                incarnation: Incarnation(Uuid::from_u128(2)),
                endpoints: Vec::new(),
                rack: None,
                state: BrokerState::Fenced,
                metadata_version_max: Some(5),
            },
        ),
    ]
}

fn topic_commands() -> Vec<Named> {
    use MetadataCommand as C;
    vec![
        ("CreateTopic", create("t", 3, &[&[1, 2]])),
        ("DeleteTopic", C::DeleteTopic { id: topic_id(3) }),
        (
            "AddPartitions",
            C::AddPartitions {
                id: topic_id(3),
                first: 1,
                partitions: vec![brokers(&[1])],
            },
        ),
        (
            "SetTopicConfigs",
            C::SetTopicConfigs {
                id: topic_id(3),
                set: BTreeMap::from([("a".into(), "b".into())]),
                removed: ["c".into()].into(),
            },
        ),
        (
            "ChangePartitionLeader",
            C::ChangePartitionLeader {
                partition: PartitionId {
                    topic_id: topic_id(3),
                    partition: 0,
                },
                leader: BrokerId(1),
                leader_epoch: LeaderEpoch(4),
            },
        ),
    ]
}

fn broker_commands() -> Vec<Named> {
    use MetadataCommand as C;
    vec![
        (
            "AllocateProducerIds",
            C::AllocateProducerIds {
                broker: BrokerId(1),
                broker_epoch: BrokerEpoch(5),
                up_to: 1_000,
            },
        ),
        (
            "ReadmitVoter",
            C::ReadmitVoter {
                voter: BrokerId(2),
                directory: DirectoryId(uuid::Uuid::from_u128(7)),
            },
        ),
        (
            "SetVoters",
            C::SetVoters {
                voters: [(
                    BrokerId(2),
                    Voter {
                        directory: DirectoryId(uuid::Uuid::from_u128(7)),
                        address: Some("a:1".into()),
                    },
                )]
                .into(),
                retired: Some(DirectoryId(uuid::Uuid::from_u128(8))),
            },
        ),
        ("ReserveNodeId", C::ReserveNodeId { id: BrokerId(4) }),
        (
            "SetBrokerConfigs",
            C::SetBrokerConfigs {
                broker: Some(BrokerId(2)),
                set: BTreeMap::from([("a".into(), "b".into())]),
                removed: ["c".into()].into(),
            },
        ),
        (
            "UnregisterBroker",
            C::UnregisterBroker {
                id: BrokerId(2),
                epoch: BrokerEpoch(5),
            },
        ),
    ]
}

/// Topic configs that need a later metadata version than their command does.
fn versioned_config_commands() -> Vec<Named> {
    use MetadataCommand as C;
    vec![
        (
            "SetTopicConfigsWithoutCleanup",
            C::SetTopicConfigs {
                id: topic_id(3),
                set: BTreeMap::from([("cleanup.policy".into(), String::new())]),
                removed: BTreeSet::new(),
            },
        ),
        (
            "SetTopicConfigsWithSchemaValidation",
            C::SetTopicConfigs {
                id: topic_id(3),
                set: BTreeMap::from([("confluent.value.schema.validation".into(), "true".into())]),
                removed: BTreeSet::new(),
            },
        ),
        (
            "CreateTransactionsTopic",
            create("__transaction_state", 3, &[&[1, 2]]),
        ),
    ]
}

fn access_commands() -> Vec<Named> {
    use MetadataCommand as C;
    let acl = access::acl("a", "t");
    vec![
        (
            "SetCredential",
            C::SetCredential {
                user: "a".into(),
                mechanism: ScramMechanism::Sha256,
                credential: access::credential(1),
            },
        ),
        (
            "DeleteCredential",
            C::DeleteCredential {
                user: "a".into(),
                mechanism: ScramMechanism::Sha512,
            },
        ),
        ("CreateAcl", C::CreateAcl { acl: acl.clone() }),
        ("DeleteAcls", C::DeleteAcls { acls: vec![acl] }),
    ]
}

fn quota_and_role_commands() -> Vec<Named> {
    use MetadataCommand as C;
    let quotas = |entity, kinds: &[QuotaKind]| C::SetQuotas {
        entity,
        thousandths: kinds.iter().copied().zip([Some(1000), None]).collect(),
    };
    let (kinds, name) = (QuotaKind::ALL, || Some("a".to_owned()));
    let address = |text: &str| QuotaEntity::Address(text.parse().ok());
    let change = quotas_and_roles::role("r", "a", true);
    let (key, replace) = (TokenKey::from([1; 32]), true);
    vec![
        ("SetQuotasOfUser", quotas(QuotaEntity::User(name()), &kinds)),
        (
            "SetQuotasOfClient",
            quotas(QuotaEntity::Client(None), &kinds[2..]),
        ),
        (
            "SetQuotasOfBoth",
            quotas(QuotaEntity::UserAndClient(None, name()), &[]),
        ),
        ("SetQuotasOfIpv4", quotas(address("10.0.0.1"), &kinds[4..])),
        ("SetQuotasOfIpv6", quotas(address("::1"), &[])),
        ("ChangeRole", C::ChangeRole { change }),
        ("SetTokenKey", C::SetTokenKey { key, replace }),
    ]
}

fn remote_commands() -> [(&'static str, RemoteCommand); 16] {
    use RemoteCommand as C;
    let (broker, topic, epoch, at, key) = (
        BrokerId(1),
        topic_id(3),
        LeaderEpoch(4),
        Timestamp(5),
        KeyId(6),
    );
    let partition = PartitionId {
        topic_id: topic,
        partition: 0,
    };
    let name = ObjectName {
        sequence: 7,
        epoch,
        random: 8,
        kind: ObjectKind::Manifest,
    };
    let manifest = Manifest {
        end: Offset(9),
        complete_at: at,
        ..Manifest::default()
    };
    let loan = Loan {
        name,
        purpose: Purpose::Backup,
        cluster: ClusterId("c".into()),
        topic,
        restore: Some(ClusterRestore {
            cluster: ClusterId("c".into()),
            point: Some(PointId { version: 7, at }),
            until: Some(at),
            includes_removed: true,
        }),
        gaps: vec!["g".into()],
        manifests: vec![name],
        offsets: Offset::ZERO..Offset(9),
        open_transactions: vec![(1, Offset(2))],
        lost: vec![name],
        last_timestamp: Some(at),
    };
    let manifest = loan.manifest([manifest]);
    let manifest = Some(manifest.summary(name).into());
    [
        (
            "RegisterBucket",
            C::Register {
                broker,
                marker: 2,
                key: Some(key),
            },
        ),
        ("UnregisterBucket", C::Unregister { broker }),
        (
            "Commit",
            C::Commit {
                partition,
                epoch,
                sequence: 7,
                manifest,
            },
        ),
        (
            "DeleteRecords",
            C::DeleteRecords {
                partition,
                epoch,
                before: Offset(9),
            },
        ),
        (
            "Restore",
            C::Restore {
                partition,
                manifest: None,
                loan: None,
            },
        ),
        (
            "RestoreByLoan",
            C::Restore {
                partition,
                manifest: None,
                loan: Some(loan.into()),
            },
        ),
        (
            "NoteOffsets",
            C::NoteOffsets {
                topic,
                offsets: vec![Offset(1)..Offset(9), Offset(0)..Offset(2)],
            },
        ),
        (
            "KeepPoints",
            C::KeepPoints {
                oldest: 7,
                manifests: vec![(partition, name)],
            },
        ),
        ("AddPoint", C::AddPoint(PointId { version: 7, at })),
        ("SuspectBackup", C::SuspectBackup),
        ("Snapshot", C::Snapshot(Snapshot { name, at, key })),
        ("ForgetSnapshot", C::ForgetSnapshot),
        (
            "Claim",
            C::Claim(Claim {
                broker,
                run: 2,
                number: 3,
            }),
        ),
        ("Suspect", C::Suspect { partition: None }),
        ("DateDeletion", C::DateDeletion { topic, at }),
        ("Forget", C::Forget { topic }),
    ]
}

#[test]
fn the_bytes_of_every_command_are_as_they_were() {
    let mut written = String::new();
    for (name, command) in every_command() {
        let bytes = rmp_serde::to_vec_named(&command).unwrap();
        assert_eq!(
            rmp_serde::from_slice::<MetadataCommand>(&bytes).unwrap(),
            command
        );
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        writeln!(written, "{name} {hex}").unwrap();
    }
    assert_eq!(written, include_str!("commands.golden"));
}

#[test]
fn no_command_needs_a_later_version_than_this_build_supports() {
    let needed = every_command()
        .into_iter()
        .map(|(_, command)| command.needs());
    assert!(needed.max() <= Some(METADATA_VERSION));
}

/// Such as builds whose registrations didn't include the supported metadata version.
#[test]
fn a_registration_is_read_by_builds_that_do_not_know_all_its_fields() {
    #[derive(serde::Deserialize)]
    enum Earlier {
        RegisterBroker { id: BrokerId, state: BrokerState },
    }
    let (_, command) = &every_command()[2];
    let bytes = rmp_serde::to_vec_named(command).unwrap();
    let Earlier::RegisterBroker { id, state } = rmp_serde::from_slice(&bytes).unwrap();
    assert_eq!((id, state), (BrokerId(1), BrokerState::Fenced));
}

#[test]
fn a_command_that_this_build_does_not_know_is_not_read() {
    let unknown = std::collections::BTreeMap::from([("PaintTheTown", ("red",))]);
    let bytes = rmp_serde::to_vec_named(&unknown).unwrap();
    assert!(rmp_serde::from_slice::<MetadataCommand>(&bytes).is_err());
}
