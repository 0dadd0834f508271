//! [`Steps`]: operators without state, which work on Arrow's batches.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, RecordBatch, RecordBatchOptions, UInt32Array,
};
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::common::Result;
use klamm_sql_data::{ColumnReader, Row, Value, batch_of};

use super::change::{Change, Failure, KEY_BYTES_MAX, Outcome, check_key_size};
use super::expression::{Expression, Failures};

/// What happens to rows between a scan or an operator, and the next operator or the result.
#[derive(Clone)]
pub struct Steps {
    /// The columns before the first step.
    pub input: SchemaRef,
    /// The steps, in the order in which they run.
    pub steps: Vec<Step>,
    /// What each row must meet after the last step.
    pub checks: Vec<Check>,
    /// An aggregate's row for no input. If that fails, as in `100 / count(*)`, it is only left out.
    pub empty_row: Option<Row>,
}

/// An operator without state.
#[derive(Clone)]
pub enum Step {
    /// Keeps the rows for which the condition is true.
    Filter(Expression),
    /// Replaces the columns by these expressions.
    Project(Vec<Expression>),
    /// A row for each item of the list in this column.
    Unnest {
        /// The index of the list's column.
        column: usize,
        /// Whether a null list gives one row with null, instead of none.
        keeps_null: bool,
    },
    /// Tells apart the rows of a union's inputs.
    Tag(i64),
}

/// What the next operator requires of a row.
#[derive(Clone)]
pub enum Check {
    /// These columns together fit into a store's key.
    Key(Range<usize>),
    /// This column has a time.
    Time(usize),
    /// The result's format can hold the row.
    Fits(Arc<FormatRule>),
}

/// Fails with the reason why a format can't hold a row.
type FormatRule = dyn Fn(&Row) -> Result<(), String> + Send + Sync;

/// One result of the row with the index `input`.
pub struct Produced {
    /// The number that [`Steps::run`] was given for the input row.
    pub input: usize,
    /// What its id has after that of the input.
    pub id_suffix: Row,
    /// The result, or the reason why it can't be computed.
    pub row: Result<Row, String>,
}

impl Steps {
    /// Steps without any checks.
    pub fn new(input: SchemaRef, steps: Vec<Step>) -> Steps {
        Steps {
            input,
            steps,
            checks: Vec::new(),
            empty_row: None,
        }
    }

    /// `inputs` has an ascending number for each row, by which the results name it.
    pub fn run(&self, batch: RecordBatch, inputs: Vec<usize>) -> Result<Output> {
        let mut rows = Rows {
            inputs,
            batch,
            id_suffixes: Vec::new(),
            failed: Vec::new(),
        };
        for step in &self.steps {
            rows.apply(step)?;
        }
        rows.failed.sort_by_key(|it| it.input);
        rows.failed.reverse();
        Ok(Output {
            columns: rows.batch.columns().iter().map(ColumnReader::new).collect(),
            checks: self.checks.clone(),
            rows,
            next: 0,
        })
    }

    /// `cells` has one row after the other.
    pub(crate) fn run_cells(&self, cells: Row, rows: usize) -> Result<Output> {
        self.run(batch_of(&self.input, &cells, rows)?, (0..rows).collect())
    }

    /// Returns each outcome with the index of its change. A row that fails is absent from then on, so only its arrival is reported.
    pub fn run_changes(&self, changes: Vec<Change>) -> Result<Vec<(usize, Outcome)>> {
        let count = changes.len();
        let (mut ids, mut inputs) = (Vec::with_capacity(count), Vec::with_capacity(2 * count));
        let mut cells = Vec::with_capacity(2 * count * self.input.fields().len());
        for (index, Change { id, old, new }) in changes.into_iter().enumerate() {
            ids.push((id, new != self.empty_row));
            for (row, is_new) in [(old, false), (new, true)] {
                inputs.extend(row.is_some().then_some((index, is_new)));
                cells.append(&mut row.unwrap_or_default());
            }
        }
        let mut produced = Vec::with_capacity(inputs.len());
        produced.extend(self.run_cells(cells, inputs.len())?);
        let compare = |a: &Produced, b: &Produced| {
            (inputs[a.input].0, &a.id_suffix).cmp(&(inputs[b.input].0, &b.id_suffix))
        };
        produced.sort_by(compare);
        let mut outcomes = Vec::with_capacity(count);
        for versions in produced.chunk_by_mut(|a, b| compare(a, b).is_eq()) {
            let (index, _) = inputs[versions[0].input];
            let (id, reports_failure) = &mut ids[index];
            let id = match &versions[0].id_suffix[..] {
                // It is the only result of its change.
                [] if !self.steps.iter().any(Step::extends_ids) => std::mem::take(id),
                suffix => [id, suffix].concat(),
            };
            let (mut old, mut new) = (None, None);
            for version in versions {
                match (&mut version.row, inputs[version.input].1) {
                    (Ok(row), false) => old = Some(std::mem::take(row)),
                    (Ok(row), true) => new = Some(std::mem::take(row)),
                    (Err(reason), true) if *reports_failure => {
                        outcomes.push((index, Err(Failure::new(&id, reason))))
                    }
                    (Err(_), _) => {}
                }
            }
            outcomes.extend(Change::of(id, old, new).map(|it| (index, Ok(it))));
        }
        Ok(outcomes)
    }
}

/// A batch's results in the order of their inputs. Each is made a row only when it is taken, and so is still in the processor's
/// cache when it is used.
pub struct Output {
    /// Its failures are in reverse order.
    rows: Rows,
    pub(crate) columns: Vec<ColumnReader>,
    checks: Vec<Check>,
    next: usize,
}

impl Output {
    /// An estimate of its memory.
    pub fn bytes(&self) -> usize {
        self.rows.batch.get_array_memory_size() + self.rows.inputs.len() * size_of::<Produced>()
    }

    /// A bound for the size of its rows. `None` unless it is certain without taking them that none fails.
    pub fn row_bytes_max(&self) -> Option<usize> {
        let only_size_matters =
            self.rows.failed.is_empty() && self.checks.iter().all(|it| matches!(it, Check::Key(_)));
        let bytes: Option<usize> = self.columns.iter().map(ColumnReader::value_bytes_max).sum();
        bytes.filter(|it| only_size_matters && *it <= KEY_BYTES_MAX)
    }

    /// For each row that hasn't failed.
    pub fn inputs(&self) -> &[usize] {
        &self.rows.inputs
    }

    pub(crate) fn id_suffix(&self, row: usize) -> impl Iterator<Item = i64> + '_ {
        self.rows.id_suffixes.iter().map(move |it| it[row])
    }

    /// The input of the next result.
    #[inline]
    pub fn next_input(&self) -> Option<usize> {
        let failed = self.rows.failed.last().map(|it| it.input);
        self.rows
            .inputs
            .get(self.next)
            .copied()
            .into_iter()
            .chain(failed)
            .min()
    }

    /// The next result, unless it belongs to a later input.
    #[inline]
    pub fn next_up_to(&mut self, input: usize) -> Option<Produced> {
        let (index, next_input) = (
            self.next,
            self.rows.inputs.get(self.next).filter(|it| **it <= input),
        );
        if let Some(failed) = self
            .rows
            .failed
            .pop_if(|it| it.input <= *next_input.unwrap_or(&input))
        {
            return Some(failed);
        }
        next_input?;
        self.next += 1;
        Some(self.rows.produced(index, self.row_at(index)))
    }

    #[inline]
    fn row_at(&self, index: usize) -> Result<Row, String> {
        let mut row = Row::with_capacity(self.columns.len());
        for column in &self.columns {
            row.push(column.get(index).map_err(|it| it.message().into_owned())?);
        }
        self.checks.iter().try_for_each(|it| it.apply(&row))?;
        Ok(row)
    }
}

impl Iterator for Output {
    type Item = Produced;

    fn next(&mut self) -> Option<Produced> {
        self.next_up_to(usize::MAX)
    }
}

impl Step {
    fn extends_ids(&self) -> bool {
        matches!(self, Step::Unnest { .. } | Step::Tag(_))
    }
}

impl Check {
    fn apply(&self, row: &Row) -> Result<(), String> {
        match self {
            Check::Key(columns) => check_key_size(&row[columns.clone()]),
            Check::Time(column) if row[*column].is_null() => {
                Err("the time is null, so a grace can't apply".into())
            }
            Check::Time(_) => Ok(()),
            Check::Fits(rule) => rule(row),
        }
    }
}

/// A batch on its way through the steps, with the origin of each row.
struct Rows {
    batch: RecordBatch,
    inputs: Vec<usize>,
    /// A column for each step that extends the ids.
    id_suffixes: Vec<Vec<i64>>,
    failed: Vec<Produced>,
}

impl Rows {
    fn apply(&mut self, step: &Step) -> Result<()> {
        let (mut failures, all) = (Failures::new(), 0..self.inputs.len());
        let kept = match step {
            Step::Filter(condition) => {
                let holds = condition.evaluate(&self.batch, &mut failures)?;
                let holds = holds.as_boolean_opt();
                Vec::from_iter(
                    all.filter(|row| holds.is_some_and(|it| it.is_valid(*row) && it.value(*row))),
                )
            }
            Step::Project(columns) => {
                let columns = columns
                    .iter()
                    .map(|it| it.evaluate(&self.batch, &mut failures));
                self.set_columns(columns.collect::<Result<_>>()?)?;
                if failures.is_empty() {
                    return Ok(());
                }
                all.filter(|it| !failures.contains_key(it)).collect()
            }
            Step::Unnest { column, keeps_null } => return self.unnest(*column, *keeps_null),
            Step::Tag(tag) => {
                self.id_suffixes.push(vec![*tag; all.len()]);
                return Ok(());
            }
        };
        for (index, reason) in failures {
            self.failed.push(self.produced(index, Err(reason)));
        }
        match kept.len() < self.inputs.len() {
            true => self.select(&kept, None),
            false => Ok(()),
        }
    }

    fn unnest(&mut self, column: usize, keeps_null: bool) -> Result<()> {
        let lists = self.batch.column(column).as_list::<i32>();
        let (mut rows, mut items, mut positions) = (Vec::new(), Vec::new(), Vec::new());
        for (row, ends) in lists.value_offsets().windows(2).enumerate() {
            let count = if lists.is_valid(row) {
                ends[1] - ends[0]
            } else {
                keeps_null.into()
            };
            for position in 0..count {
                rows.push(row);
                items.push(lists.is_valid(row).then_some((ends[0] + position) as u32));
                positions.push(position.into());
            }
        }
        let items = take(lists.values(), &UInt32Array::from(items), None)?;
        self.select(&rows, Some((column, items)))?;
        self.id_suffixes.push(positions);
        Ok(())
    }

    /// Continues with these rows, and perhaps with other values in one column.
    fn select(&mut self, rows: &[usize], replaced: Option<(usize, ArrayRef)>) -> Result<()> {
        self.inputs = rows.iter().map(|it| self.inputs[*it]).collect();
        for suffix in &mut self.id_suffixes {
            *suffix = rows.iter().map(|it| suffix[*it]).collect();
        }
        let rows = UInt32Array::from_iter_values(rows.iter().map(|it| *it as u32));
        let columns =
            self.batch
                .columns()
                .iter()
                .enumerate()
                .map(|(index, column)| match &replaced {
                    Some((replaced, values)) if *replaced == index => Ok(values.clone()),
                    _ => take(column, &rows, None),
                });
        self.set_columns(columns.collect::<Result<_, _>>()?)
    }

    fn set_columns(&mut self, columns: Vec<ArrayRef>) -> Result<()> {
        let fields = Vec::from_iter(
            columns
                .iter()
                .map(|it| Field::new("", it.data_type().clone(), true)),
        );
        let options = RecordBatchOptions::new().with_row_count(Some(self.inputs.len()));
        self.batch =
            RecordBatch::try_new_with_options(Schema::new(fields).into(), columns, &options)?;
        Ok(())
    }

    #[inline]
    fn produced(&self, index: usize, row: Result<Row, String>) -> Produced {
        Produced {
            input: self.inputs[index],
            id_suffix: self
                .id_suffixes
                .iter()
                .map(|it| Value::Integer(it[index]))
                .collect(),
            row,
        }
    }
}
