//! [`Input`]: a topic's scans, with the steps that follow them. A record passes all of them, or is malformed.

use klamm_record::RecordView;
use klamm_streams::format::FormatError;
use klamm_streams::Record;

use super::operators::Latest;
use super::plan::Scan;
use super::step::{self, Step};
use super::Change;
use crate::data::{Row, Value};
use crate::read::{Decoder, Schemas};

/// What a stream's result can inherit.
#[derive(Clone)]
pub struct InputRecord {
    pub key: Option<Vec<u8>>,
    pub is_tombstone: bool,
}

/// A record, and its changes with the index of their scan.
pub type Read = Record<InputRecord, Vec<(usize, Change)>>;

#[derive(Default)]
pub struct Input(Vec<(Scan, Decoder, Vec<Step>)>);

impl Input {
    pub fn add(&mut self, scan: &Scan, steps: &[Step], schemas: &Schemas) {
        let decoder = Decoder::new(&scan.source, scan.columns.as_deref(), schemas.clone());
        self.0.push((scan.clone(), decoder, steps.into()));
    }

    /// `None` if the record has neither a change nor a time.
    pub fn read(
        &self,
        record: &RecordView<'_>,
        partition: i32,
    ) -> Result<Option<Read>, FormatError> {
        let (mut changes, mut outcomes, mut earliest) = (Vec::new(), Vec::new(), None);
        for (index, (scan, decoder, steps)) in self.0.iter().enumerate() {
            if !scan.bounds.admit(record, partition) {
                continue;
            }
            let row = row_of(record, partition, decoder)?;
            let micros = scan
                .clock
                .as_ref()
                .and_then(|it| it.evaluate(&row).ok()?.as_integer());
            earliest = micros.into_iter().chain(earliest).min();
            let id = vec![
                Value::Integer(partition.into()),
                Value::Integer(record.offset.0),
            ];
            step::run(
                steps,
                Change {
                    id,
                    old: None,
                    new: Some(row),
                },
                &mut outcomes,
            );
            for outcome in outcomes.drain(..) {
                changes.push((
                    index,
                    outcome.map_err(|it| FormatError::Malformed(it.reason))?,
                ));
            }
        }
        let timestamp = match earliest {
            // A partition isn't idle while it skips old records.
            None if self
                .0
                .iter()
                .any(|(scan, ..)| scan.bounds.are_ahead_of(record)) =>
            {
                0
            }
            None | Some(..0) if changes.is_empty() => return Ok(None),
            Some(micros) => micros.div_euclid(1000),
            None if self.0.iter().any(|(scan, ..)| scan.clock.is_some()) => 0,
            None => record.timestamp.0.max(0),
        };
        Ok(Some(Record::new(
            InputRecord {
                key: record.key.map(Vec::from),
                is_tombstone: record.value.is_none(),
            },
            changes,
            timestamp,
        )))
    }
}

fn row_of(record: &RecordView<'_>, partition: i32, decoder: &Decoder) -> Result<Row, FormatError> {
    if !decoder.source.is_latest {
        return decoder.row(record, partition);
    }
    let key = record.key.ok_or_else(Decoder::missing_key)?;
    let row = record
        .value
        .map(|_| decoder.row(record, partition))
        .transpose()?;
    Ok(Latest::input(key, partition, record.timestamp.0, row))
}
