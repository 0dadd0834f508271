//! Subscriptions and assignments as the sets that the assignors use. `klamm_wire` has their encoding.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use klamm_model::Collect;
use klamm_wire::consumer_protocol::{self as wire, NamedPartitions, VERSION};

use super::TopicPartition;

pub(super) use wire::{CONSUMER as PROTOCOL_TYPE, NO_GENERATION};

/// The metadata that a joining member sends to the group's leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Subscription {
    pub topics: BTreeSet<Arc<str>>,
    /// Empty unless the member rebalances cooperatively.
    pub owned: BTreeSet<TopicPartition>,
    /// The generation in which it owned these partitions.
    pub generation: i32,
}

impl Subscription {
    pub fn encode(&self) -> Bytes {
        let subscription = wire::Subscription {
            version: VERSION,
            topics: self.topics.iter().map(AsRef::as_ref).collect(),
            owned: by_topic(&self.owned),
            generation: self.generation,
            rack: None,
        };
        subscription.encode()
    }

    /// `None` if the message is invalid.
    pub fn decode(bytes: &[u8]) -> Option<Subscription> {
        let sent = wire::Subscription::decode(bytes)?;
        Some(Subscription {
            topics: sent.topics.into_iter().map(Arc::from).collect_set(),
            owned: to_set(sent.owned),
            generation: sent.generation,
        })
    }
}

pub(super) fn encode_assignment(partitions: &BTreeSet<TopicPartition>) -> Bytes {
    wire::encode_assignment(VERSION, &by_topic(partitions))
}

/// `None` if the message is invalid.
pub(super) fn decode_assignment(bytes: &[u8]) -> Option<BTreeSet<TopicPartition>> {
    wire::decode_assignment(bytes).map(to_set)
}

fn by_topic(partitions: &BTreeSet<TopicPartition>) -> NamedPartitions<'_> {
    let all = Vec::from_iter(partitions);
    let topics = all.chunk_by(|a, b| a.0 == b.0);
    let topics = topics.map(|same| (&*same[0].0, same.iter().map(|it| it.1).collect()));
    topics.collect()
}

fn to_set(partitions: NamedPartitions<'_>) -> BTreeSet<TopicPartition> {
    let mut set = BTreeSet::new();
    for (topic, numbers) in partitions {
        let topic = Arc::<str>::from(topic);
        set.extend(numbers.into_iter().map(|number| (topic.clone(), number)));
    }
    set
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::{BufMut, BytesMut};
    use kafka_protocol::messages::consumer_protocol_assignment as theirs_assignment;
    use kafka_protocol::messages::consumer_protocol_subscription as theirs_subscription;
    use kafka_protocol::messages::{
        ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicName,
    };
    use kafka_protocol::protocol::{Decodable, Encodable, StrBytes};
    use proptest::prelude::*;

    fn partitions(of: &[(&str, i32)]) -> BTreeSet<TopicPartition> {
        let partitions = of.iter();
        partitions.map(|(t, p)| ((*t).into(), *p)).collect()
    }

    fn subscription() -> Subscription {
        Subscription {
            topics: ["orders".into(), "bills".into()].into(),
            owned: partitions(&[("orders", 3), ("orders", 1), ("bills", 0)]),
            generation: 7,
        }
    }

    fn name(text: &str) -> TopicName {
        TopicName(StrBytes::from_string(text.to_owned()))
    }

    #[test]
    fn the_encoding_is_kafkas_byte_for_byte() {
        let owned = |topic, partitions: &[i32]| {
            theirs_subscription::TopicPartition::default()
                .with_topic(name(topic))
                .with_partitions(partitions.to_vec())
        };
        let theirs = ConsumerProtocolSubscription::default()
            .with_topics(["bills", "orders"].map(StrBytes::from_static_str).to_vec())
            .with_user_data(Some(Bytes::copy_from_slice(&7i32.to_be_bytes())))
            .with_owned_partitions(vec![owned("bills", &[0]), owned("orders", &[1, 3])])
            .with_generation_id(7)
            .with_rack_id(None);
        let mut bytes = BytesMut::new();
        bytes.put_i16(VERSION);
        theirs.encode(&mut bytes, VERSION).unwrap();
        assert_eq!(subscription().encode(), bytes);

        let theirs = ConsumerProtocolAssignment::default().with_assigned_partitions(vec![
            theirs_assignment::TopicPartition::default()
                .with_topic(name("orders"))
                .with_partitions(vec![1, 3]),
        ]);
        let mut bytes = BytesMut::new();
        bytes.put_i16(VERSION);
        theirs.encode(&mut bytes, VERSION).unwrap();
        let ours = encode_assignment(&partitions(&[("orders", 1), ("orders", 3)]));
        assert_eq!(ours, bytes);
        let mut rest = ours.slice(2..);
        let read = ConsumerProtocolAssignment::decode(&mut rest, VERSION).unwrap();
        assert_eq!(read, theirs);
    }

    #[test]
    fn every_version_is_decoded() {
        let bytes = subscription().encode();
        assert_eq!(Subscription::decode(&bytes), Some(subscription()));
        let mut newer = bytes.to_vec();
        newer[..2].copy_from_slice(&9i16.to_be_bytes());
        newer.extend_from_slice(b"and what we don't know");
        assert_eq!(Subscription::decode(&newer), Some(subscription()));
        // Version 1 has its generation in the user data, version 0 has no owned partitions.
        let mut first = bytes.slice(..bytes.len() - 6).to_vec();
        first[..2].copy_from_slice(&1i16.to_be_bytes());
        assert_eq!(Subscription::decode(&first), Some(subscription()));
        first[..2].copy_from_slice(&0i16.to_be_bytes());
        let read = Subscription::decode(&first).unwrap();
        assert_eq!((read.owned.len(), read.generation), (0, 7));
        // Version 1 from kafka-go ends before the owned partitions.
        let owns_nothing = Subscription {
            owned: BTreeSet::new(),
            ..subscription()
        };
        let bytes = owns_nothing.encode();
        let mut short = bytes.slice(..bytes.len() - 10).to_vec();
        short[..2].copy_from_slice(&1i16.to_be_bytes());
        assert_eq!(Subscription::decode(&short), Some(owns_nothing));
        assert_eq!(decode_assignment(b""), Some(BTreeSet::new()));
    }

    proptest! {
        #[test]
        fn invalid_messages_are_refused_without_large_allocations(
            bytes in proptest::collection::vec(any::<u8>(), 0..200),
            len in any::<i32>(),
        ) {
            let _ = Subscription::decode(&bytes);
            let _ = decode_assignment(&bytes);
            let mut lying = VERSION.to_be_bytes().to_vec();
            lying.extend(len.to_be_bytes());
            lying.extend(&bytes[..bytes.len().min(8)]);
            let _ = Subscription::decode(&lying);
            let _ = decode_assignment(&lying);
        }
    }
}
