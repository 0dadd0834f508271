//! [`Latest`]: turns a topic's records into the changes of each key's value.

use klamm_sql_data::{Row, Value};
use klamm_sql_read::Versions;
use klamm_streams::{MapProcessor, MapScope};

use super::change::Outcome;
use super::{Result, emit};

/// Turns a topic's records into the changes of each key's value.
pub struct Latest;

impl Latest {
    /// Its input for a record. A tombstone has no row.
    pub fn input(key: &[u8], partition: i32, timestamp: i64, row: Option<Row>) -> Row {
        let key = match str::from_utf8(key) {
            Ok(text) => Value::text(text.to_owned()),
            // In a list, so that it differs in JSON from the text of its hexadecimal digits.
            Err(_) => Value::List(vec![Value::bytes(key)]),
        };
        vec![
            key,
            Value::Integer(partition.into()),
            Value::Integer(timestamp),
            row.map_or(Value::Null, Value::List),
        ]
    }
}

impl MapProcessor for Latest {
    type Key = Row;
    type Input = Row;
    type Output = Outcome;

    fn process(&self, input: Row, scope: &mut MapScope<'_, '_, Self>) -> Result {
        let [
            Value::Integer(partition),
            Value::Integer(timestamp),
            ref row,
        ] = input[..]
        else {
            unreachable!("it is what follows the key in `Latest::input`");
        };
        let mut versions: Versions<Option<Row>> = scope.get(&[])?.unwrap_or_default();
        let old = versions.latest().cloned().flatten();
        versions.set(
            partition as i32,
            timestamp,
            (!row.is_null()).then(|| row.items().into()),
        );
        scope.set(&[], Some(&versions))?;
        emit(
            scope,
            scope.key().clone(),
            old,
            versions.latest().cloned().flatten(),
        )
    }
}
