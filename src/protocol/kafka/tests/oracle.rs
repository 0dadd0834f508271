//! An independent codec (the oracle) reads our messages and writes messages for us. Versions that it lacks are
//! compared with the bytes that Kafka's files ask for.

use bytes::BytesMut;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{ApiKey as OracleKey, RequestKind, ResponseKind};
use proptest::prelude::*;

use super::*;
use crate::api::{Api, ForEachApi, for_each_api};
use crate::arbitrary::message;
use crate::{add_raft_voter, describe_log_dirs, describe_quorum, offset_commit, offset_fetch};
use klamm_model::{BrokerId, DirectoryId, ErrorCode, LeaderEpoch, Offset, TopicId};

fn oracle_key(api: ApiKey) -> OracleKey {
    OracleKey::try_from(api as i16).expect("the oracle knows each API of Kafka")
}

/// The version that the oracle uses for a request. It was made from Kafka 4.1. Some later versions have the
/// layout of an earlier one; the others are tested field by field below, or with Java's clients and tools.
fn request_version_of_oracle(api: ApiKey, version: i16) -> Option<i16> {
    match (api, version) {
        (ApiKey::Fetch, 18) => Some(17),
        (ApiKey::ListOffsets, 11) => Some(10),
        (ApiKey::DescribeLogDirs, 5) => Some(4),
        (ApiKey::OffsetCommit | ApiKey::OffsetFetch, 10)
        | (ApiKey::AddRaftVoter, 1)
        | (ApiKey::WriteTxnMarkers | ApiKey::ShareFetch | ApiKey::ShareAcknowledge, 2) => None,
        (ApiKey::DescribeShareGroupOffsets, 1) => Some(0),
        (ApiKey::DeleteGroups, 3) => Some(2),
        (ApiKey::ApiVersions, 5) | (ApiKey::TxnOffsetCommit, 6) => None,
        _ if is_unknown_to_oracle(api) => None,
        _ => Some(version),
    }
}

/// The same for a response.
fn response_version_of_oracle(api: ApiKey, version: i16) -> Option<i16> {
    match (api, version) {
        (ApiKey::Fetch, 18) => Some(17),
        (ApiKey::ListOffsets, 11) => Some(10),
        (ApiKey::AddRaftVoter, 1) => Some(0),
        (ApiKey::WriteTxnMarkers, 2) => Some(1),
        (ApiKey::ShareFetch, 2) => Some(1),
        (ApiKey::ApiVersions, 5) => Some(4),
        (ApiKey::DeleteGroups, 3) | (ApiKey::TxnOffsetCommit, 6) => None,
        // Klamm never sends a token, and doesn't have its fields.
        (ApiKey::DescribeDelegationToken, _) => None,
        _ if is_unknown_to_oracle(api) => None,
        (ApiKey::DescribeLogDirs, 5)
        | (ApiKey::ShareAcknowledge, 2)
        | (ApiKey::DescribeShareGroupOffsets, 1) => None,
        _ => Some(version),
    }
}

fn is_unknown_to_oracle(api: ApiKey) -> bool {
    matches!(
        api,
        ApiKey::StreamsGroupHeartbeat | ApiKey::StreamsGroupDescribe | ApiKey::UnregisterController
    )
}

/// Lets the oracle decode a whole body and encode it again.
macro_rules! through_oracle {
    ($kind:ident, $api:expr, $version:expr, $body:expr) => {{
        let (api, version): (ApiKey, i16) = ($api, $version);
        let mut left: Bytes = $body.clone();
        let decoded = $kind::decode(oracle_key(api), &mut left, version)
            .unwrap_or_else(|error| panic!("{} {version}: {error:#}", api.name()));
        let left = left.len();
        assert_eq!(left, 0, "{} {version}: bytes left over", api.name());
        let mut again = BytesMut::new();
        decoded.encode(&mut again, version).unwrap();
        again.freeze()
    }};
}

/// Sends random messages of every version through the oracle and back.
struct ThroughOracle(u64);

impl ForEachApi for ThroughOracle {
    fn visit<A: Api>(&mut self) {
        for version in A::KEY.kafka_versions().into_iter().flatten() {
            self.request::<A>(version);
            self.response::<A>(version);
        }
    }
}

impl ThroughOracle {
    fn request<A: Api>(&self, version: i16) {
        let request: A::Request = message(self.0);
        let ours = encode_body(A::KEY, version, &request);
        let theirs = match request_version_of_oracle(A::KEY, version) {
            Some(version) => through_oracle!(RequestKind, A::KEY, version, ours),
            None => ours.clone(),
        };
        assert_eq!(
            ours,
            theirs,
            "{} request {version}: {request:?}",
            A::KEY.name()
        );
        let back: A::Request = decode_body(A::KEY, version, &theirs)
            .unwrap_or_else(|error| panic!("{} {version}: {error}", A::KEY.name()));
        assert_eq!(encode_body(A::KEY, version, &back), ours);
    }

    fn response<A: Api>(&self, version: i16) {
        let response: A::Response = message(self.0);
        let ours = encode_body(A::KEY, version, &response);
        let theirs = match response_version_of_oracle(A::KEY, version) {
            Some(version) => through_oracle!(ResponseKind, A::KEY, version, ours),
            None => ours.clone(),
        };
        assert_eq!(
            ours,
            theirs,
            "{} response {version}: {response:?}",
            A::KEY.name()
        );
        let back: A::Response = decode_body(A::KEY, version, &theirs)
            .unwrap_or_else(|error| panic!("{} {version}: {error}", A::KEY.name()));
        assert_eq!(encode_body(A::KEY, version, &back), ours);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn an_independent_codec_agrees_on_every_version(seed: u64) {
        for_each_api(&mut ThroughOracle(seed));
    }
}

/// Field by field, as Kafka's `OffsetCommitRequest.json` and `OffsetFetchRequest.json` have them.
#[test]
fn requests_that_the_oracle_lacks_match_kafkas_files() {
    let topic_id = TopicId(uuid::Uuid::from_bytes(*b"0123456789abcdef"));
    let commit = offset_commit::Request {
        group_id: "g".into(),
        generation_id_or_member_epoch: 7,
        member_id: "m".into(),
        topics: vec![offset_commit::OffsetCommitRequestTopic {
            name: "not sent".into(),
            topic_id,
            partitions: vec![offset_commit::OffsetCommitRequestPartition {
                partition_index: 1,
                committed_offset: Offset(5),
                committed_leader_epoch: LeaderEpoch(2),
                committed_metadata: None,
            }],
        }],
        ..Default::default()
    };
    let expected = [
        &b"\x02g\0\0\0\x07\x02m\0\x020123456789abcdef\x02\0\0\0\x01"[..],
        b"\0\0\0\0\0\0\0\x05\0\0\0\x02\0\0\0\0",
    ];
    let body = encode_body(ApiKey::OffsetCommit, 10, &commit);
    assert_eq!(body, expected.concat());

    let fetch = offset_fetch::Request {
        groups: vec![offset_fetch::OffsetFetchRequestGroup {
            group_id: "g".into(),
            member_id: None,
            member_epoch: -1,
            topics: Some(vec![offset_fetch::OffsetFetchRequestTopic {
                name: "not sent".into(),
                topic_id,
                partition_indexes: vec![3],
            }]),
        }],
        require_stable: true,
        ..Default::default()
    };
    let expected = [
        &b"\x02\x02g\0\xff\xff\xff\xff\x020123456789abcdef"[..],
        b"\x02\0\0\0\x03\0\0\x01\0",
    ];
    let body = encode_body(ApiKey::OffsetFetch, 10, &fetch);
    assert_eq!(body, expected.concat());
}

/// Field by field, as Kafka's `AddRaftVoterRequest.json` and `DescribeLogDirsResponse.json` have them.
#[test]
fn versions_that_the_oracle_lacks_match_kafkas_files() {
    let add = add_raft_voter::Request {
        cluster_id: Some("c".into()),
        timeout_ms: 3,
        voter_id: BrokerId(4),
        voter_directory_id: DirectoryId(uuid::Uuid::from_bytes(*b"0123456789abcdef")),
        listeners: vec![describe_quorum::Listener {
            name: "L".into(),
            host: "h".into(),
            port: 9093,
        }],
        ack_when_committed: true,
    };
    let expected = [
        &b"\x02c\0\0\0\x03\0\0\0\x040123456789abcdef"[..],
        b"\x02\x02L\x02h\x23\x85\0\x01\0",
    ];
    let body = encode_body(ApiKey::AddRaftVoter, 1, &add);
    assert_eq!(body, expected.concat());

    let dirs = describe_log_dirs::Response {
        results: vec![describe_log_dirs::DescribeLogDirsResult {
            log_dir: "/d".into(),
            total_bytes: 2,
            usable_bytes: 1,
            is_cordoned: true,
            ..Default::default()
        }],
        ..Default::default()
    };
    let expected = [
        &b"\0\0\0\0\0\0\x02\0\0\x03/d\x01"[..],
        b"\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x01\x01\0\0",
    ];
    let body = encode_body(ApiKey::DescribeLogDirs, 5, &dirs);
    assert_eq!(body, expected.concat());
}

/// The oracle lacks the codes that Kafka 4.4 has added.
#[test]
fn every_error_code_has_kafkas_number_name_and_retriability() {
    for number in -1..ErrorCode::GroupDeletionFailed.code() {
        let ours = ErrorCode::from(number);
        match ResponseError::try_from_code(number) {
            None => assert_eq!(ours, ErrorCode::None),
            Some(ResponseError::Unknown(_)) => assert_eq!(ours, ErrorCode::UnknownServerError),
            Some(theirs) => {
                let name = theirs.to_string();
                assert_eq!(format!("{ours:?}"), name);
                assert_eq!(ours.name().replace('_', ""), name.to_uppercase());
                // Unlike the oracle, Kafka 4.3 counts this one as retriable.
                let is_retriable =
                    theirs.is_retriable() || ours == ErrorCode::ConcurrentTransactions;
                assert_eq!(ours.is_retriable(), is_retriable, "{ours}");
            }
        }
    }
}
