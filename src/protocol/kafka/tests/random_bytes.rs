//! Random bytes never make a decoder panic.

use proptest::prelude::*;

use super::*;
use crate::api::{Api, ForEachApi, for_each_api};
use crate::arbitrary::message;

/// Decodes random frames with some changed bytes. Any result except a panic is fine.
struct Mutate<'a>(u64, &'a [(usize, u8)]);

impl ForEachApi for Mutate<'_> {
    fn visit<A: Api>(&mut self) {
        for version in A::KEY.kafka_versions().into_iter().flatten() {
            let request: A::Request = message(self.0);
            let mut bytes = request_frame(A::KEY, version, &encode_body(A::KEY, version, &request));
            for (at, byte) in self.1 {
                let at = at % bytes.len();
                bytes[at] = *byte;
            }
            let bytes = Bytes::from(bytes);
            let _ = decode_request(&bytes);
            let _ = decode_request(&bytes.slice(..bytes.len() / 2));
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn changed_bytes_never_panic(
        seed: u64,
        changes in proptest::collection::vec((any::<usize>(), any::<u8>()), 1..8),
    ) {
        for_each_api(&mut Mutate(seed, &changes));
    }

    /// Random bodies with valid headers.
    #[test]
    fn random_bodies_never_panic(body in proptest::collection::vec(any::<u8>(), 0..200)) {
        for_each_version(|api, version| {
            let _ = decode_request(&request_frame(api, version, &body).into());
        });
    }

    #[test]
    fn random_frames_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
        let _ = decode_request(&Bytes::from(bytes));
    }
}
