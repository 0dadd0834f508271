//! The last steps of a plan, which give its rows the fields and the key of its result.

use anyhow::Result;
use datafusion::arrow::datatypes::Schema;
use datafusion::common::DFSchema;
use klamm_sql_data::Field;
use klamm_sql_language::{Encoding, Kind, Options, Select};
use klamm_sql_operators::{Step, Upsert};
use klamm_sql_read::Metadata;
use klamm_sql_topology::{Branch, Flow, KeyChoice, Operator, Origin, Results};

use super::columns::Selected;
use super::{Plan, Planner, columns_of};

impl Planner<'_> {
    pub(super) fn add_result(
        mut self,
        Plan { logical, flow, .. }: Plan<()>,
        select: &Select,
        options: &Options,
    ) -> Result<Plan> {
        let schema = logical.schema();
        let mut selected = Selected::new(self.kind, schema, select, options.target.as_ref())?;
        let key_column = schema.fields().find("_key").map(|(index, _)| index);
        let may_keep_keys = self.kind == Kind::Stream
            && options.key.is_none()
            && (key_column.is_none() || !self.dialect.is_first());
        let key_topics = if may_keep_keys {
            key_topics(&flow, key_column)
        } else {
            Vec::new()
        };
        selected.key.take_if(|_| !key_topics.is_empty());
        let local_times = match &options.target {
            Some(stream) => stream.local_times.clone(),
            None => select.local_times(self.sources)?,
        };
        let key = match &options.key {
            Some(names) => KeyChoice::Fields(selected.find_key(names)?),
            None if selected.key.is_some() => KeyChoice::Selected,
            None => KeyChoice::Default,
        };
        let encoding = options.format.unwrap_or(Encoding::Avro);
        let results = Results::new(self.kind, encoding, &selected.fields, key, &local_times)?;
        selected.values.extend(selected.key);
        let mut flow = flow.then(self.projection(&selected.values, schema)?);
        if let Some(key) = results.key_fields() {
            flow = self.with_key(flow, key, &selected.fields)?;
        }
        let flow = flow.checked(&[results.to_check()]);
        Ok(Plan {
            logical,
            results,
            key_topics,
            layout: self.layout,
            delay: self.delay,
            clocks: self.clocks,
            values: selected.values,
            dialect: self.dialect,
            is_in_one_task: options.consistent == Some(true) && flow.has_state(),
            flow,
        })
    }

    fn with_key(&mut self, rows: Flow, key: &[usize], fields: &[Field]) -> Result<Flow> {
        let schema = DFSchema::try_from(Schema::new(Vec::from_iter(
            fields.iter().map(Field::to_arrow),
        )))?;
        let mut columns = Vec::from_iter(key.iter().flat_map(|it| columns_of(&schema).nth(*it)));
        if self.kind == Kind::Stream || is_grouped_by(&rows, key) {
            self.layout.add_input(&columns, key.len(), &schema)?;
            return Ok(rows);
        }
        columns.extend(columns_of(&schema));
        let operator = Operator::Upsert(Upsert {
            rows_change: rows.rows_change(),
        });
        let input = self.keyed(rows, &columns, key.len(), &schema)?;
        Ok(self.stateful(
            operator,
            key.len(),
            vec![input],
            &schema,
            Some("a key's row does"),
        ))
    }
}

/// Whether these columns are exactly those of `GROUP BY`, so that each row has its own key for good.
fn is_grouped_by(flow: &Flow, columns: &[usize]) -> bool {
    let [
        Branch {
            origin: Origin::State(state),
            steps,
        },
    ] = &flow.branches[..]
    else {
        return false;
    };
    let mut origins = Vec::from_iter(
        columns
            .iter()
            .map(|it| steps.steps.iter().try_rfold(*it, column_before)),
    );
    origins.sort();
    matches!(state.operator, Operator::Aggregate(..))
        && origins.into_iter().eq((0..state.keys).map(Some))
        && !steps
            .steps
            .iter()
            .any(|it| matches!(it, Step::Unnest { .. }))
}

/// The topics whose keys pass through unchanged. `selected` is the column `_key`, if the rows have one.
fn key_topics(flow: &Flow, selected: Option<usize>) -> Vec<String> {
    let topics = flow
        .branches
        .iter()
        .map(|branch| key_topic(branch, selected));
    topics.collect::<Option<_>>().unwrap_or_default()
}

fn key_topic(branch: &Branch, selected: Option<usize>) -> Option<String> {
    let Origin::Scan(scan) = &branch.origin else {
        return None;
    };
    let source = scan.source.project(scan.columns.as_deref());
    let is_key = |column| {
        let scanned = branch.steps.steps.iter().try_rfold(column, column_before);
        let field = scanned.and_then(|index| source.columns().nth(index));
        field.is_some_and(|it| Metadata::named(&it.name) == Some(Metadata::Key))
    };
    selected.is_none_or(is_key).then_some(source.topic)
}

/// `None` if the step computes it.
fn column_before(column: usize, step: &Step) -> Option<usize> {
    match step {
        Step::Project(columns) => columns[column].column,
        _ => Some(column),
    }
}
