//! Headers, errors, limits and large payloads.

use super::*;
use crate::{FRAME_BYTES_MAX, Records, Request, produce, update_features};

/// Version 0 has only a flag, and allows no more than a downgrade that loses nothing.
#[test]
fn the_upgrade_type_is_converted_for_each_version() {
    let upgrade_type = |version, update: &[u8]| {
        let body = [&b"\0\0\0\x01\x02\x02f\0\x01"[..], update].concat();
        let frame = request_frame(ApiKey::UpdateFeatures, version, &body);
        match decode_request(&frame.into()).unwrap() {
            (_, Request::UpdateFeatures(request)) => request.feature_updates[0].upgrade_type,
            other => panic!("another API: {other:?}"),
        }
    };
    assert_eq!(upgrade_type(0, b"\0\0\0"), update_features::UPGRADE);
    assert_eq!(
        upgrade_type(0, b"\x01\0\0"),
        update_features::SAFE_DOWNGRADE
    );
    assert_eq!(
        upgrade_type(1, b"\x03\0\0\0"),
        update_features::UNSAFE_DOWNGRADE
    );
}

#[test]
fn all_forms_of_the_header_are_decoded() {
    // ApiVersions 3: a flexible header with a tagged field that isn't known, a null client id.
    let frame = b"\0\x12\0\x03\0\0\0\x09\xff\xff\x01\x05\x02ab\x03me\x041.0\0";
    let (header, request) = decode_request(&Bytes::from_static(frame)).unwrap();
    let expected = KafkaHeader {
        api: ApiKey::ApiVersions,
        version: 3,
        correlation_id: 9,
        client_id: None,
    };
    assert_eq!(header, expected);
    let Request::ApiVersions(request) = request else {
        panic!("another API: {request:?}");
    };
    assert_eq!(request.client_software_name, "me");
    assert_eq!(request.client_software_version, "1.0");

    // Metadata 0: nothing but the client id, and an empty list, which asks for all.
    let frame = b"\0\x03\0\0\0\0\0\x09\0\x04rust\0\0\0\0";
    let (header, request) = decode_request(&Bytes::from_static(frame)).unwrap();
    assert_eq!(header.client_id.as_deref(), Some("rust"));
    let Request::Metadata(request) = request else {
        panic!("another API: {request:?}");
    };
    assert_eq!(request.topics, None);
    assert!(request.allow_auto_topic_creation, "as before version 4");
}

#[test]
fn errors_name_the_api_the_version_and_the_field() {
    let body = b"\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\x07\0\0\0\xff";
    let frame = request_frame(
        ApiKey::Produce,
        3,
        &[&b"\xff\xff\0\x01\0\0\0\x05"[..], body].concat(),
    );
    let error = decode_request(&frame.into()).unwrap_err().to_string();
    for part in [
        "Produce",
        "version 3",
        "topic_data[0].partition_data[0].records",
        "255",
    ] {
        assert!(error.contains(part), "{part}: {error}");
    }
}

#[test]
fn bytes_after_the_body_are_ignored() {
    for_each_version(|api, version| {
        let mut frame = request_frame(api, version, &[]);
        frame.truncate(frame.len() - 1);
        assert!(
            decode_request(&frame.into()).is_err(),
            "{} {version}",
            api.name()
        );
    });
    // As librdkafka 2.12 asks for all topics: null, and three bytes of an array's fixed length.
    let frame = request_frame(ApiKey::Metadata, 13, b"\0\0\0\0\x01\0\0");
    let (_, Request::Metadata(request)) = decode_request(&frame.into()).unwrap() else {
        panic!("it is another API's");
    };
    assert_eq!(request.topics, None);
}

#[test]
fn invalid_lengths_and_varints_are_refused() {
    let refused = |version, body: &[u8]| {
        let frame = request_frame(ApiKey::Metadata, version, body);
        decode_request(&frame.into()).unwrap_err().to_string()
    };
    // i32::MAX topics, -2 topics.
    assert!(refused(8, b"\x7f\xff\xff\xff\0").contains("only 1 byte left"));
    assert!(refused(8, b"\xff\xff\xff\xfe\0").contains("-2"));
    // A name of -3 bytes, one that isn't UTF-8, one that is null.
    assert!(refused(8, b"\0\0\0\x01\xff\xfd\0\0\0").contains("-3"));
    assert!(refused(8, b"\0\0\0\x01\0\x01\xff\0\0\0").contains("UTF-8"));
    assert!(refused(8, b"\0\0\0\x01\xff\xff\0\0\0").contains("null"));
    // A compact name of 32,768 bytes.
    let long = [&b"\x02\x81\x80\x02"[..], &[b'a'; 0x8000], b"\0\0\0\0\0"].concat();
    assert!(refused(9, &long).contains("32767"), "{}", refused(9, &long));
    // Varints of six bytes, and above 32 bits.
    assert!(refused(9, b"\xff\xff\xff\xff\xff\x01").contains("5 bytes"));
    assert!(refused(9, b"\xff\xff\xff\xff\x1f\x01").contains("32 bits"));
    // Tagged fields out of order, and one that is longer than what is there.
    assert!(refused(9, b"\x01\0\0\0\x02\x05\0\x05\0").contains("comes after"));
    assert!(refused(9, b"\x01\0\0\0\x01\x05\x7f").contains("size 127"));
}

fn varint(value: u32) -> Vec<u8> {
    let mut out = Encoder::new();
    out.put_unsigned_varint(value);
    out.finish().unwrap().to_bytes()[4..].to_vec()
}

#[test]
fn decoded_messages_have_a_memory_limit() {
    // Topics with null names in version 10 take 18 bytes each, and more than twice as much when decoded.
    let count = 300_000u32;
    let mut body = varint(count + 1);
    body.extend([0; 18].repeat(count as usize));
    body.extend([0, 0, 0]);
    let frame = request_frame(ApiKey::Metadata, 10, &body);
    let error = decode_request(&frame.into()).unwrap_err().to_string();
    assert!(error.contains("when decoded"), "{error}");
    // A million unknown tagged fields.
    let mut body = vec![1, 0, 0, 0, 0xc0, 0x84, 0x3d];
    for tag in 0..1_000_000u32 {
        body.extend(varint(tag));
        body.push(0);
    }
    let frame = request_frame(ApiKey::Metadata, 9, &body);
    let error = decode_request(&frame.into()).unwrap_err().to_string();
    assert!(error.contains("unknown tagged fields"), "{error}");
}

#[test]
fn large_payloads_are_not_copied() {
    let records = Bytes::from(vec![7u8; 100_000]);
    let request = produce::Request {
        acks: -1,
        topic_data: vec![produce::TopicProduceData {
            name: "t".into(),
            partition_data: vec![produce::PartitionProduceData {
                index: 0,
                records: Records(records.clone()),
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    let mut out = Encoder::new();
    out.set_version(9, true);
    request.encode(&mut out);
    let segments = out.finish().unwrap();
    assert!(segments.len() < FRAME_BYTES_MAX);
    let mut pieces = segments.pieces().iter();
    let own = pieces.find(|piece| piece.len() == records.len());
    assert_eq!(
        own.unwrap().as_ptr(),
        records.as_ptr(),
        "encoding hands it out"
    );

    let body = segments.to_bytes().slice(4..);
    let frame = Bytes::from(request_frame(ApiKey::Produce, 9, &body));
    let (_, Request::Produce(request)) = decode_request(&frame).unwrap() else {
        panic!("another API");
    };
    let decoded = &request.topic_data[0].partition_data[0].records.0;
    assert!(
        frame.as_ptr_range().contains(&decoded.as_ptr()),
        "decoding slices"
    );
    assert_eq!(*decoded, records);
}

#[test]
fn unsupported_api_versions_are_answered_in_version_0() {
    let frame = request_frame(ApiKey::ApiVersions, 99, b"\x05whatever");
    let error = decode_request(&frame.into()).unwrap_err();
    let answer = error.encode().unwrap().to_bytes();
    let body = answer.slice(8..);
    assert_eq!(
        &answer[4..8],
        7i32.to_be_bytes(),
        "the correlation id, and no tagged fields"
    );
    let response: crate::api_versions::Response =
        decode_body(ApiKey::ApiVersions, 0, &body).unwrap();
    assert_eq!(
        response.error_code,
        klamm_model::ErrorCode::UnsupportedVersion
    );
    assert!(response.api_keys.iter().any(|api| api.api_key == 18));
    let produce = &response.api_keys[0];
    assert_eq!(
        (produce.api_key, produce.min_version),
        (0, 0),
        "see the list of APIs"
    );

    let other = request_frame(ApiKey::Metadata, 99, &[]);
    assert!(
        decode_request(&other.into())
            .unwrap_err()
            .encode()
            .is_none()
    );
}
