//! [`Input`]: a topic's scans, with the steps that follow them. A record passes all of them, or is malformed.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use datafusion::common::Result;
use klamm_record::RecordView;
use klamm_streams::format::FormatError;
use klamm_streams::Record;

use super::expression::Failures;
use super::operators::Latest;
use super::plan::Scan;
use super::step::Steps;
use super::{check_key_size, Change};
use crate::data::{batch_of, value_at, with_plain_type, Row, Value};
use crate::read::{Decoder, Drift, Schemas};

/// About how large the results of one batch may be. With `unnest` or `hop`, a record has many.
const BATCH_BYTES: usize = 1 << 20;

/// What a stream's result can inherit.
#[derive(Clone)]
pub struct InputRecord {
    pub key: Option<Vec<u8>>,
    pub is_tombstone: bool,
}

/// A record, and its changes with the index of their scan. `None` if it has neither a change nor a time.
type Read = Result<Option<Record<InputRecord, Vec<(usize, Change)>>>, FormatError>;

pub struct Input {
    scans: Vec<(Scan, Decoder, Steps)>,
    schemas: Schemas,
    drift: Option<Drift>,
    /// How many records the next batch may have.
    batch_records: AtomicUsize,
}

/// What the scans have made of a record.
#[derive(Default)]
struct Scanned {
    changes: Vec<(usize, Change)>,
    earliest_micros: Option<i64>,
    error: Option<FormatError>,
}

impl Scanned {
    fn add(&mut self, scan: usize, id: Row, row: Result<Row, FormatError>) {
        if self.changes.is_empty() {
            self.changes = Vec::with_capacity(1);
        }
        match row {
            Ok(row) => self.changes.push((
                scan,
                Change {
                    id,
                    old: None,
                    new: Some(row),
                },
            )),
            Err(error) => self.fail(error),
        }
    }

    fn fail(&mut self, error: FormatError) {
        self.error.get_or_insert(error);
    }
}

impl Input {
    pub fn new(schemas: Schemas, drift: Option<Drift>) -> Input {
        Input {
            scans: Vec::new(),
            schemas,
            drift,
            batch_records: AtomicUsize::new(1),
        }
    }

    pub fn add(&mut self, scan: &Scan, steps: &Steps) {
        let mut decoder = Decoder::new(&scan.source, scan.columns.as_deref(), self.schemas.clone());
        decoder.reports_large_integers = self.drift.is_some();
        self.scans.push((scan.clone(), decoder, steps.clone()));
    }

    /// Reads some of the first records.
    pub fn read(&self, records: &[RecordView<'_>], partition: i32) -> Vec<Read> {
        let limit = self.batch_records.load(Relaxed);
        let mut scanned = Vec::from_iter(records.iter().take(limit).map(|_| Scanned::default()));
        for index in 0..self.scans.len() {
            if let Err(error) = self.scan(index, records, partition, &mut scanned) {
                return vec![Err(FormatError::Unavailable(error.to_string()))];
            }
        }
        let bytes: usize = scanned
            .iter()
            .flat_map(|it| &it.changes)
            .map(|(_, it)| it.size())
            .sum();
        let fitting = BATCH_BYTES * scanned.len() / bytes.max(1);
        self.batch_records
            .store(fitting.clamp(1, 2 * limit), Relaxed);
        records
            .iter()
            .zip(scanned)
            .map(|(record, it)| self.finish(record, it))
            .collect()
    }

    fn scan(
        &self,
        index: usize,
        records: &[RecordView<'_>],
        partition: i32,
        scanned: &mut [Scanned],
    ) -> Result<()> {
        let (scan, decoder, steps) = &self.scans[index];
        let id_of = |at: usize| [partition.into(), records[at].offset.0].map(Value::Integer);
        let mut cells = Vec::with_capacity(scanned.len() * steps.input.fields().len());
        let mut decoded = Vec::with_capacity(scanned.len());
        for (at, record) in records[..scanned.len()]
            .iter()
            .enumerate()
            .filter(|(_, it)| scan.bounds.admit(it, partition))
        {
            let outcome = match scan.source.is_latest {
                true => latest_input(record, partition, decoder)
                    .map(|row| scanned[at].add(index, id_of(at).into(), Ok(row))),
                false => decoder
                    .append(record, partition, &mut cells)
                    .map(|()| decoded.push(at)),
            };
            if let Err(mut error) = outcome {
                if let Some(drift) = &self.drift {
                    error = drift.examine(error, &scan.source, &records[at..], &self.schemas);
                }
                match error {
                    error @ FormatError::Malformed(_) => scanned[at].fail(error),
                    // The task stops at this record.
                    error => {
                        scanned[at].error = Some(error);
                        break;
                    }
                }
            }
        }
        let batch = batch_of(&steps.input, &cells, decoded.len())?;
        if let Some(clock) = &scan.clock {
            let times = with_plain_type(&clock.evaluate(&batch, &mut Failures::new())?);
            for (row, at) in decoded.iter().enumerate() {
                let earliest = &mut scanned[*at].earliest_micros;
                *earliest = value_at(&times, row)?
                    .as_integer()
                    .into_iter()
                    .chain(*earliest)
                    .min();
            }
        }
        for produced in steps.run(batch)? {
            let at = decoded[produced.input];
            let mut id = Row::from(id_of(at));
            id.extend(produced.id_suffix);
            scanned[at].add(index, id, produced.row.map_err(FormatError::Malformed));
        }
        Ok(())
    }

    fn finish(
        &self,
        record: &RecordView<'_>,
        Scanned {
            changes,
            earliest_micros,
            error,
        }: Scanned,
    ) -> Read {
        error.map_or(Ok(()), Err)?;
        let scans = || self.scans.iter().map(|(scan, ..)| scan);
        let timestamp = match earliest_micros {
            // A partition isn't idle while it skips old records.
            None if scans().any(|it| it.bounds.are_ahead_of(record)) => 0,
            None | Some(..0) if changes.is_empty() => return Ok(None),
            Some(micros) => micros.div_euclid(1000),
            None if scans().any(|it| it.clock.is_some()) => 0,
            None => record.timestamp.0.max(0),
        };
        let input = InputRecord {
            key: record.key.map(Vec::from),
            is_tombstone: record.value.is_none(),
        };
        Ok(Some(Record::new(input, changes, timestamp)))
    }
}

fn latest_input(
    record: &RecordView<'_>,
    partition: i32,
    decoder: &Decoder,
) -> Result<Row, FormatError> {
    let key = record.key.ok_or_else(Decoder::missing_key)?;
    let row = record
        .value
        .map(|_| decoder.row(record, partition))
        .transpose()?;
    let input = Latest::input(key, partition, record.timestamp.0, row);
    check_key_size(&input[..1]).map_err(FormatError::Malformed)?;
    Ok(input)
}
