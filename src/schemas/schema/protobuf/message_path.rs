//! The path that tells which message of a schema a record holds.
//!
//! A record has, between the schema's id and the data, the place of the message among the messages of the file, then
//! its place among those nested in that one, and so on. The numbers are variable in length, as Kafka writes them.

use super::names::join;
use super::tree::{File, Message};
use klamm_wire::varint;

/// The first message of a file, which has a short form.
const FIRST: [i32; 1] = [0];

/// No message is nested deeper.
const MAX_LENGTH: i32 = 100;

/// The full name of the message at this path. An empty path leads to the first message.
pub fn name_at(file: &File, path: &[i32]) -> Option<String> {
    let path = if path.is_empty() { &FIRST } else { path };
    let mut messages = &file.messages;
    let mut name = file.package.clone().unwrap_or_default();
    for &place in path {
        let message: &Message = messages.get(usize::try_from(place).ok()?)?;
        name = join(&name, &message.name);
        messages = &message.messages;
    }
    Some(name)
}

/// The bytes that stand before a record's data. One byte for the first message of a file.
pub fn encode_message_path(path: &[i32]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(path.len() + 1);
    if path == FIRST {
        varint::append(&mut bytes, 0);
        return bytes;
    }
    varint::append(&mut bytes, path.len() as i64);
    for &place in path {
        varint::append(&mut bytes, place.into());
    }
    bytes
}

/// The path at the beginning of the bytes, and what follows it. `None` if the bytes are cut or hold no path.
pub fn decode_message_path(mut bytes: &[u8]) -> Option<(Vec<i32>, &[u8])> {
    let length = read_number(&mut bytes)?;
    if length == 0 {
        return Some((FIRST.to_vec(), bytes));
    }
    if !(1..=MAX_LENGTH).contains(&length) {
        return None;
    }
    let places = (0..length).map(|_| read_number(&mut bytes).filter(|&place| place >= 0));
    let path = places.collect::<Option<Vec<i32>>>()?;
    Some((path, bytes))
}

fn read_number(bytes: &mut &[u8]) -> Option<i32> {
    i32::try_from(varint::read_wrapping(bytes)?).ok()
}
