//! The messages between the members of a classic consumer group: Kafka's `ConsumerProtocolSubscription` and
//! `ConsumerProtocolAssignment`. Each begins with its version, and a newer version starts with the fields of the older
//! ones. Clients exchange them, and the broker takes the leader's part for classic members of a KIP-848 group.
//!
//! Decoding returns `None` for an invalid message, without details: only the members could use them.

use bytes::{BufMut, Bytes};

use crate::fields::{Reader, put_bytes, put_nullable, put_string};

/// The protocol type of Kafka's consumers.
pub const CONSUMER: &str = "consumer";
/// The latest version of both messages.
pub const VERSION: i16 = 3;
/// The generation of a member without partitions.
pub const NO_GENERATION: i32 = -1;

/// Partitions, grouped by topic name.
pub type NamedPartitions<'a> = Vec<(&'a str, Vec<i32>)>;

/// The metadata that a joining member sends to the group's leader.
#[derive(Debug, PartialEq)]
pub struct Subscription<'a> {
    /// The version of the message.
    pub version: i16,
    /// The subscribed topics.
    pub topics: Vec<&'a str>,
    /// Empty unless the member rebalances cooperatively. Since version 1 (KIP-429).
    pub owned: NamedPartitions<'a>,
    /// The generation in which it owned these partitions. Since version 2 (KIP-792); before, `cooperative-sticky`
    /// had it in the user data.
    pub generation: i32,
    /// The member's rack. Since version 3 (KIP-881).
    pub rack: Option<&'a str>,
}

impl Subscription<'_> {
    /// Writes the generation in the user data too, for members that don't know version 2.
    pub fn encode(&self) -> Bytes {
        let mut out = self.version.to_be_bytes().to_vec();
        put_array(&mut out, &self.topics, |out, topic| put_string(out, topic));
        put_bytes(&mut out, &self.generation.to_be_bytes());
        if self.version >= 1 {
            put_partitions(&mut out, &self.owned);
        }
        if self.version >= 2 {
            out.put_i32(self.generation);
        }
        if self.version >= 3 {
            put_nullable(&mut out, self.rack);
        }
        out.into()
    }

    /// Decodes any version.
    pub fn decode(bytes: &[u8]) -> Option<Subscription<'_>> {
        let mut input = Reader(bytes);
        let version = version(&mut input)?;
        let topics = array(&mut input, topic)?;
        let length = usize::try_from(input.i32("user_data").ok()?).unwrap_or(0);
        let user_data = input.take(length, "user_data").ok()?;
        // kafka-go omits this field in version 1.
        let owned = match version {
            1.. if !input.0.is_empty() => partitions(&mut input)?,
            _ => Vec::new(),
        };
        let generation = match version {
            2.. => input.i32("generation").ok()?,
            _ => user_data
                .try_into()
                .map_or(NO_GENERATION, i32::from_be_bytes),
        };
        // The rack is only a hint, so a member with an unreadable one still gets partitions.
        let rack = match version {
            3.. => input.nullable_str("rack").ok().flatten(),
            _ => None,
        };
        Some(Subscription {
            version,
            topics,
            owned,
            generation,
            rack,
        })
    }
}

/// Decodes only the topics of a subscription, whatever its version and its other fields.
pub fn subscribed_topics(bytes: &[u8]) -> Option<Vec<&str>> {
    array(&mut Reader(bytes.get(size_of::<i16>()..)?), topic)
}

/// Encodes an assignment for a member that knows this version.
pub fn encode_assignment(version: i16, partitions: &NamedPartitions<'_>) -> Bytes {
    let mut out = version.min(VERSION).to_be_bytes().to_vec();
    put_partitions(&mut out, partitions);
    // The user data is null.
    out.put_i32(-1);
    out.into()
}

/// Decodes an assignment. An empty message means no partitions.
pub fn decode_assignment(bytes: &[u8]) -> Option<NamedPartitions<'_>> {
    if bytes.is_empty() {
        return Some(Vec::new());
    }
    let mut input = Reader(bytes);
    version(&mut input)?;
    partitions(&mut input)
}

fn put_array<E>(out: &mut Vec<u8>, elements: &[E], put: impl Fn(&mut Vec<u8>, &E)) {
    out.put_i32(elements.len() as i32);
    elements.iter().for_each(|element| put(out, element));
}

fn put_partitions(out: &mut Vec<u8>, partitions: &NamedPartitions<'_>) {
    put_array(out, partitions, |out, (topic, numbers)| {
        put_string(out, topic);
        put_array(out, numbers, |out, number| out.put_i32(*number));
    });
}

fn version(input: &mut Reader<'_>) -> Option<i16> {
    input.i16("version").ok().filter(|version| *version >= 0)
}

fn topic<'a>(input: &mut Reader<'a>) -> Option<&'a str> {
    input.nullable_str("topic").ok()?
}

/// The vector grows with the elements read, not with the length that the input claims.
fn array<'a, E>(
    input: &mut Reader<'a>,
    read: impl Fn(&mut Reader<'a>) -> Option<E>,
) -> Option<Vec<E>> {
    let count = usize::try_from(input.i32("length").ok()?).ok()?;
    (0..count).map(|_| read(input)).collect()
}

fn partitions<'a>(input: &mut Reader<'a>) -> Option<NamedPartitions<'a>> {
    array(input, |input| {
        let topic = topic(input)?;
        Some((topic, array(input, |input| input.i32("partition").ok())?))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subscriptions_of_all_versions_are_read() {
        let topics = b"\0\0\0\x02\0\x01t\0\x01u\xff\xff\xff\xff";
        let owned = b"\0\0\0\x01\0\x01t\0\0\0\x02\0\0\0\x01\0\0\0\x02";
        let whole = [&b"\0\x03"[..], topics, owned, b"\0\0\0\x07\0\x01r"].concat();
        let read = Subscription::decode(&whole).unwrap();
        assert_eq!(read.topics, ["t", "u"]);
        assert_eq!(read.owned, [("t", vec![1, 2])]);
        assert_eq!((read.generation, read.rack), (7, Some("r")));
        let first = [&b"\0\0"[..], topics].concat();
        let read = Subscription::decode(&first).unwrap();
        assert_eq!((read.version, read.owned.len(), read.rack), (0, 0, None));
        let without_rack = &whole[..whole.len() - 3];
        assert_eq!(Subscription::decode(without_rack).unwrap().rack, None);
        for length in 0..without_rack.len() {
            assert_eq!(Subscription::decode(&whole[..length]), None, "{length}");
        }
    }

    #[test]
    fn an_assignment_reads_back() {
        let partitions = vec![("t", vec![3, 4]), ("u", vec![])];
        let bytes = encode_assignment(1, &partitions);
        assert_eq!(&bytes[..2], b"\0\x01");
        assert_eq!(decode_assignment(&bytes), Some(partitions));
        assert_eq!(decode_assignment(b""), Some(Vec::new()));
        assert_eq!(decode_assignment(b"x"), None);
    }
}
