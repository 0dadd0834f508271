//! Schemaless data, which Confluent's converter writes as a record with one optional field for each kind of value.

use bytes::Bytes;

use super::decode::{HERE, Input};
use super::encode::write_blocks;
use crate::fault::{Converted, Fault};
use crate::logical;
use klamm_connect::{Losses, Value};
use klamm_wire::varint;

pub const SCHEMA: &str = concat!(
    r#"{"type":"record","name":"Anything","namespace":"io.confluent.connect.avro","fields":["#,
    r#"{"name":"boolean","type":["null","boolean"],"default":null},"#,
    r#"{"name":"bytes","type":["null","bytes"],"default":null},"#,
    r#"{"name":"double","type":["null","double"],"default":null},"#,
    r#"{"name":"float","type":["null","float"],"default":null},"#,
    r#"{"name":"int","type":["null","int"],"default":null},"#,
    r#"{"name":"long","type":["null","long"],"default":null},"#,
    r#"{"name":"string","type":["null","string"],"default":null},"#,
    r#"{"name":"array","type":["null",{"type":"array","items":"Anything"}],"default":null},"#,
    r#"{"name":"map","type":["null",{"type":"array","items":{"type":"record","name":"MapEntry","fields":["#,
    r#"{"name":"key","type":"Anything"},{"name":"value","type":"Anything"}]}}],"default":null}]}"#,
);

/// The record's fields, in their order.
#[derive(Clone, Copy, PartialEq)]
enum Slot {
    Boolean,
    Bytes,
    Double,
    Float,
    Int,
    Long,
    String,
    Array,
    Map,
}

const SLOTS: [Slot; 9] = {
    use Slot::*;
    [Boolean, Bytes, Double, Float, Int, Long, String, Array, Map]
};

pub fn write(value: &Value, out: &mut Vec<u8>) -> Converted<()> {
    let value = &*value.rounded();
    for slot in SLOTS {
        let start = out.len();
        varint::append(out, 1);
        match (slot, value) {
            (Slot::Boolean, &Value::Boolean(value)) => out.push(value.into()),
            (Slot::Bytes, Value::Bytes(bytes)) => varint::append_bytes(out, bytes),
            (Slot::Double, Value::Float64(number)) => out.extend(number.to_le_bytes()),
            (Slot::Float, Value::Float32(number)) => out.extend(number.to_le_bytes()),
            (Slot::Int, &Value::Int8(number)) => varint::append(out, number.into()),
            (Slot::Int, &Value::Int16(number)) => varint::append(out, number.into()),
            (Slot::Int, &Value::Int32(number)) => varint::append(out, number.into()),
            (Slot::Long, &Value::Int64(number)) => varint::append(out, number),
            (Slot::String, Value::String(text)) => varint::append_bytes(out, text.as_bytes()),
            (Slot::Array, Value::Array(items)) => write_blocks(items, out, write)?,
            (Slot::Map, Value::Map(entries)) => write_blocks(entries, out, |(key, value), out| {
                write(key, out).and_then(|()| write(value, out))
            })?,
            (
                _,
                Value::Struct(_)
                | Value::Decimal(_)
                | Value::Date(_)
                | Value::Time(_)
                | Value::Timestamp(_),
            ) => {
                return Err(Fault::new(format!(
                    "{} needs a schema",
                    value.description()
                )));
            }
            // The union's other branch, which is null.
            _ => out[start] = 0,
        }
    }
    Ok(())
}

pub fn read(data: Bytes, losses: Losses<'_>) -> Converted<Value> {
    Input::whole(&data, losses, read_value)
}

fn read_value(input: &mut Input<'_>) -> Converted<Value> {
    input.nested(|input| {
        let mut value = Value::Null;
        for slot in SLOTS {
            match input.reader.long(HERE)? {
                0 => {}
                1 if value.is_null() => value = read_slot(slot, input)?,
                _ => {
                    return Err(Fault::new(
                        "a schemaless value has several types, or an invalid one",
                    ));
                }
            }
        }
        Ok(value)
    })
}

fn read_slot(slot: Slot, input: &mut Input<'_>) -> Converted<Value> {
    Ok(match slot {
        Slot::Boolean => input.reader.boolean(HERE)?.into(),
        Slot::Bytes => input.bytes()?.into(),
        Slot::Double => input.reader.double(HERE)?.into(),
        Slot::Float => input.reader.float(HERE)?.into(),
        Slot::Int => input.reader.int(HERE)?.into(),
        Slot::Long => input.reader.long(HERE)?.into(),
        Slot::String => input.string()?.into(),
        Slot::Array => input.blocks(read_value)?.into(),
        Slot::Map => {
            let entries = input.blocks(|it| Ok((read_value(it)?, read_value(it)?)))?;
            logical::map_of(entries, input.losses)
        }
    })
}
