//! [`Input`]: a topic's scans, with the steps that follow them. A record passes all of them, or is malformed.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use datafusion::common::Result;
use klamm_record::RecordView;
use klamm_streams::format::FormatError;
use klamm_streams::Record;

use super::expression::Failures;
use super::operators::Latest;
use super::plan::Scan;
use super::step::{Output, Steps};
use super::{check_key_size, Change};
use crate::data::{batch_of, ColumnReader, Row, Value};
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
struct Scanned {
    input: InputRecord,
    id: [i64; 2],
    /// For changes without an event time.
    timestamp: i64,
    /// Whether it is older than a scan's first record.
    is_skipped: bool,
    changes: Vec<(usize, Change)>,
    earliest_micros: Option<i64>,
    error: Option<FormatError>,
}

impl Scanned {
    fn add(&mut self, scan: usize, id_suffix: Row, row: Result<Row, FormatError>) {
        let mut id = Row::from(self.id.map(Value::Integer));
        id.extend(id_suffix);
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

    fn finish(self) -> Read {
        self.error.map_or(Ok(()), Err)?;
        let timestamp = match self.earliest_micros {
            // A partition isn't idle while it skips old records.
            None if self.is_skipped => 0,
            None | Some(..0) if self.changes.is_empty() => return Ok(None),
            Some(micros) => micros.div_euclid(1000),
            None => self.timestamp,
        };
        Ok(Some(Record::new(self.input, self.changes, timestamp)))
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
    pub fn read(
        &self,
        records: &[RecordView<'_>],
        partition: i32,
    ) -> impl Iterator<Item = Read> + use<> {
        let limit = self.batch_records.load(Relaxed);
        let mut scanned = Vec::from_iter(
            records
                .iter()
                .take(limit)
                .map(|it| self.begin(it, partition)),
        );
        let outputs =
            (0..self.scans.len()).map(|index| self.scan(index, records, partition, &mut scanned));
        let mut outputs = outputs.collect::<Result<Vec<_>>>().unwrap_or_else(|error| {
            scanned.truncate(1);
            scanned[0].error = Some(FormatError::Unavailable(error.to_string()));
            Vec::new()
        });
        let changes = scanned.iter().flat_map(|it| &it.changes);
        let bytes: usize = changes
            .map(|(_, it)| it.size())
            .chain(outputs.iter().map(Output::bytes))
            .sum();
        let fitting = BATCH_BYTES * scanned.len() / bytes.max(1);
        self.batch_records
            .store(fitting.clamp(1, 2 * limit), Relaxed);
        scanned
            .into_iter()
            .enumerate()
            .map(move |(at, mut record)| {
                for (index, output) in outputs.iter_mut().enumerate() {
                    while let Some(it) = output.next_up_to(at) {
                        record.add(index, it.id_suffix, it.row.map_err(FormatError::Malformed));
                    }
                }
                record.finish()
            })
    }

    fn begin(&self, record: &RecordView<'_>, partition: i32) -> Scanned {
        let scans = || self.scans.iter().map(|(scan, ..)| scan);
        Scanned {
            input: InputRecord {
                key: record.key.map(Vec::from),
                is_tombstone: record.value.is_none(),
            },
            id: [partition.into(), record.offset.0],
            timestamp: match scans().any(|it| it.clock.is_some()) {
                true => 0,
                false => record.timestamp.0.max(0),
            },
            is_skipped: scans().any(|it| it.bounds.are_ahead_of(record)),
            changes: Vec::new(),
            earliest_micros: None,
            error: None,
        }
    }

    fn scan(
        &self,
        index: usize,
        records: &[RecordView<'_>],
        partition: i32,
        scanned: &mut [Scanned],
    ) -> Result<Output> {
        let (scan, decoder, steps) = &self.scans[index];

        let mut cells = Vec::with_capacity(scanned.len() * steps.input.fields().len());
        let mut decoded = Vec::with_capacity(scanned.len());
        for (at, record) in records[..scanned.len()]
            .iter()
            .enumerate()
            .filter(|(_, it)| scan.bounds.admit(it, partition))
        {
            let outcome = match scan.source.is_latest {
                true => latest_input(record, partition, decoder)
                    .map(|row| scanned[at].add(index, Row::new(), Ok(row))),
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
            let times = ColumnReader::new(&clock.evaluate(&batch, &mut Failures::new())?);
            for (row, at) in decoded.iter().enumerate() {
                let earliest = &mut scanned[*at].earliest_micros;
                *earliest = times
                    .get(row)?
                    .as_integer()
                    .into_iter()
                    .chain(*earliest)
                    .min();
            }
        }
        steps.run(batch, decoded)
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
