//! [`Input`]: a topic's scans, with the steps that follow them. A record passes all of them, or is malformed.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use datafusion::common::Result;
use klamm_model::Timestamp;
use klamm_record::RecordView;
use klamm_sql_data::{ColumnReader, Row, Value, batch_of};
use klamm_sql_operators::{Change, Columnar, Failures, Latest, Output, Steps, check_key_size};
use klamm_sql_read::{Decoder, Drift, Schemas};
use klamm_streams::Record;
use klamm_streams::format::FormatError;

use super::flow::Scan;

/// About how large the results of one batch may be. With `unnest` or `hop`, a record has many.
const BATCH_BYTES: usize = 1 << 20;

/// What a stream's result can inherit.
#[derive(Clone, Default)]
pub struct InputRecord {
    pub key: Option<Vec<u8>>,
    pub is_tombstone: bool,
}

/// What the scans pass on.
#[derive(Clone)]
pub enum Rows {
    /// One record's changes, with the index of their scan.
    OfRecord(Vec<(usize, Change)>),
    OfBatch(Arc<Columnar>),
}

impl Rows {
    pub fn into_changes(self) -> Vec<(usize, Change)> {
        match self {
            Rows::OfRecord(changes) => changes,
            Rows::OfBatch(_) => unreachable!("batches take their own path"),
        }
    }

    pub fn into_batch(self) -> Option<Arc<Columnar>> {
        match self {
            Rows::OfRecord(_) => None,
            Rows::OfBatch(batch) => Some(batch),
        }
    }
}

/// `None` for records that have neither a change nor a time.
type Read = Result<Option<Record<InputRecord, Rows>>, FormatError>;

pub struct Input {
    scans: Vec<(Scan, Decoder, Steps)>,
    schemas: Schemas,
    drift: Option<Drift>,
    /// Whether its operator takes [`Rows::OfBatch`].
    pub is_columnar: bool,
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

    /// Whether nothing matters about it but the results of the steps.
    fn is_plain(&self) -> bool {
        self.error.is_none()
            && self.earliest_micros.is_none()
            && !self.is_skipped
            && self.changes.is_empty()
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
        Ok(Some(Record::new(
            self.input,
            Rows::OfRecord(self.changes),
            timestamp,
        )))
    }
}

impl Input {
    pub fn new(schemas: Schemas, drift: Option<Drift>) -> Input {
        Input {
            scans: Vec::new(),
            schemas,
            drift,
            is_columnar: false,
            batch_records: AtomicUsize::new(1),
        }
    }

    pub fn add(&mut self, scan: &Scan, steps: &Steps) {
        let mut decoder = Decoder::new(&scan.source, scan.columns.as_deref(), self.schemas.clone());
        decoder.reports_large_integers = self.drift.is_some();
        self.scans.push((scan.clone(), decoder, steps.clone()));
    }

    /// Reads some of the first records. Each outcome has the number of those that it stands for.
    pub fn read(
        &self,
        records: &[RecordView<'_>],
        partition: i32,
    ) -> impl Iterator<Item = (usize, Read)> + use<> {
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
        let whole = self.take_whole(records, &mut scanned, &mut outputs);
        whole.into_iter().chain(one_by_one(scanned, outputs))
    }

    /// Takes all records, if they can stay in columns.
    fn take_whole(
        &self,
        records: &[RecordView<'_>],
        scanned: &mut Vec<Scanned>,
        outputs: &mut Vec<Output>,
    ) -> Option<(usize, Read)> {
        let ([(Scan { clock: None, .. }, ..)], [output], true) =
            (&self.scans[..], &outputs[..], self.is_columnar)
        else {
            return None;
        };
        let (row_bytes_max, latest) = (
            output.row_bytes_max()?,
            output
                .inputs()
                .iter()
                .map(|it| scanned[*it].timestamp)
                .max()?,
        );
        let are_plain = scanned
            .iter()
            .zip(records)
            .all(|(it, raw)| it.is_plain() && raw.headers.is_empty());
        // A record from the future is counted.
        let rows = outputs.pop_if(|_| are_plain && latest <= Timestamp::now().0)?;
        let records = Vec::from_iter(scanned.drain(..).map(|it| (it.id, it.timestamp)));
        let (count, batch) = (
            records.len(),
            Columnar {
                rows,
                row_bytes_max,
                records,
            },
        );
        let record = Record::new(InputRecord::default(), Rows::OfBatch(batch.into()), latest);
        Some((count, Ok(Some(record))))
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
                true if klamm_sql_read::announces_deletes(record) => Ok(()),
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

impl Scan {
    /// The event times of the records that have one.
    pub fn times<'a>(
        &self,
        records: impl Iterator<Item = RecordView<'a>>,
        partition: i32,
        schemas: &Schemas,
    ) -> anyhow::Result<Vec<Timestamp>> {
        let Some(clock) = &self.clock else {
            return Ok(Vec::new());
        };
        let columns = self.columns.as_deref();
        let decoder = Decoder::new(&self.source, columns, schemas.clone());
        let (mut cells, mut rows) = (Vec::new(), 0);
        for record in records.filter(|record| self.bounds.admit(record, partition)) {
            match decoder.append(&record, partition, &mut cells) {
                Ok(()) => rows += 1,
                Err(FormatError::Malformed(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        let batch = batch_of(&self.source.project(columns).schema(), &cells, rows)?;
        let (column, mut times) = (clock.evaluate(&batch, &mut Failures::new())?, Vec::new());
        let column = ColumnReader::new(&column);
        for row in 0..rows {
            let micros = column.get(row)?.as_integer();
            times.extend(micros.map(|micros| Timestamp(micros.div_euclid(1000))));
        }
        Ok(times)
    }
}

/// Consecutive records without any effect are skipped together.
fn one_by_one(
    scanned: Vec<Scanned>,
    mut outputs: Vec<Output>,
) -> impl Iterator<Item = (usize, Read)> {
    let (count, mut rest) = (scanned.len(), scanned.into_iter());
    std::iter::from_fn(move || {
        let at = count - rest.len();
        let next_result = outputs
            .iter()
            .filter_map(Output::next_input)
            .fold(count, usize::min);
        let before = &rest.as_slice()[..next_result - at];
        if let skipped @ 1.. = before.iter().take_while(|it| it.is_plain()).count() {
            rest.nth(skipped - 1);
            return Some((skipped, Ok(None)));
        }
        let mut record = rest.next()?;
        for (index, output) in outputs.iter_mut().enumerate() {
            while let Some(it) = output.next_up_to(at) {
                record.add(index, it.id_suffix, it.row.map_err(FormatError::Malformed));
            }
        }
        Some((1, record.finish()))
    })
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
