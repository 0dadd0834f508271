//! What a connection does differently in Kafka's encoding, which it uses only for the source of a mirror.

use std::collections::HashMap;
use std::ops::RangeInclusive;

use bytes::Bytes;

use klamm_protocol::{Answer, Api, ApiKey, EncodeError, Encoding, RequestHeader, Segments};
use klamm_protocol::{api_versions, codec, kafka};

/// The last versions in Kafka's encoding that name topics. Later ones have only ids, which not every cluster has.
const BY_NAME: [(ApiKey, i16); 3] = [
    (ApiKey::Fetch, 12),
    (ApiKey::TxnOffsetCommit, 5),
    (ApiKey::OffsetFetch, 9),
];

/// The versions of Metadata of Kafka 2.1 to 2.3, whose leader epochs may be outdated for good (KAFKA-9212). The one before
/// them has none.
const UNRELIABLE_EPOCHS: RangeInclusive<i16> = 7..=8;

/// The version of ApiVersions with which a connection begins. Every Kafka answers version 0.
pub(super) fn handshake_version(encoding: Encoding) -> i16 {
    match encoding {
        Encoding::MessagePack => *ApiKey::ApiVersions.versions().end(),
        Encoding::Kafka => 0,
    }
}

/// The highest version of each API that both sides support.
pub(super) fn common_versions(
    encoding: Encoding,
    response: &api_versions::Response,
) -> HashMap<ApiKey, i16> {
    let common = response.api_keys.iter().filter_map(|theirs| {
        let key = ApiKey::from_code(theirs.api_key)?;
        let (first, last) = match encoding {
            Encoding::MessagePack => key.versions().into_inner(),
            Encoding::Kafka => {
                let (first, last) = key.kafka_versions()?.into_inner();
                let by_name = BY_NAME.iter().find(|(api, _)| *api == key);
                (first, by_name.map_or(last, |(_, version)| *version))
            }
        };
        let mut version = theirs.max_version.min(last);
        if key == ApiKey::Metadata && UNRELIABLE_EPOCHS.contains(&version) {
            version = UNRELIABLE_EPOCHS.start() - 1;
        }
        (version >= theirs.min_version && version >= first).then_some((key, version))
    });
    common.collect()
}

pub(super) fn encode_request<A: Api>(
    encoding: Encoding,
    header: &RequestHeader,
    request: &A::Request,
) -> Result<Segments, EncodeError> {
    match encoding {
        Encoding::MessagePack => codec::encode_request::<A>(header, request),
        Encoding::Kafka => kafka::encode_request(A::KEY, header, &|out| {
            kafka::Field::encode(request, out);
        }),
    }
}

pub(super) fn correlation_id(encoding: Encoding, frame: &Bytes) -> Result<i32, String> {
    match encoding {
        Encoding::MessagePack => codec::response_correlation_id(frame).map_err(|it| it.to_string()),
        Encoding::Kafka => (frame.first_chunk().map(|id| i32::from_be_bytes(*id)))
            .ok_or_else(|| "a response has no correlation id".to_owned()),
    }
}

pub(super) fn decode_response<A: Api>(
    encoding: Encoding,
    version: i16,
    frame: &Bytes,
) -> Result<Answer<A::Response>, String> {
    match encoding {
        Encoding::MessagePack => (codec::decode_response::<A>(frame).map(|(_, answer)| answer))
            .map_err(|error| error.to_string()),
        Encoding::Kafka => kafka::response_body(A::KEY, version, frame)
            .and_then(|mut body| kafka::Field::decode(&mut body).map(Ok))
            .map_err(|error| error.to_string()),
    }
}
