//! [`Selected`]: which of a query's columns become which fields of its result.

use anyhow::{Context, Result, ensure};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::{Expr, ExprSchemable, lit};
use klamm_sql_data::{Field, Type};
use klamm_sql_language::{Kind, Select, Target, resolve, visible_name};
use klamm_sql_read::Metadata;
use klamm_sql_topology::identifier;

#[derive(Default)]
pub struct Selected {
    pub fields: Vec<Field>,
    /// One for each field, with its type.
    pub values: Vec<Expr>,
    /// A stream's column `_key`.
    pub key: Option<Expr>,
}

/// One of the query's.
struct Column<'a> {
    name: &'a str,
    kind: &'a DataType,
    value: Expr,
}

impl Selected {
    pub fn new(
        kind: Kind,
        schema: &DFSchema,
        select: &Select,
        target: Option<&Target>,
    ) -> Result<Selected> {
        let (mut selected, mut columns) = (Selected::default(), Vec::new());
        for (table, field) in schema.iter() {
            let (name, value) = (visible_name(field.name()), Expr::from((table, field)));
            match Metadata::named(name) {
                Some(Metadata::Key) if kind == Kind::Stream && selected.key.is_none() => {
                    let kind = Type::from_arrow(field.data_type()).filter(|it| *it == Type::Bytes);
                    selected.key =
                        Some(value.cast_to(&kind.unwrap_or(Type::Text).to_arrow(), schema)?);
                }
                // `_value` may be all that a record has.
                Some(it) if it != Metadata::Value && select.is_implicit(name) => {}
                _ => columns.push(Column {
                    name,
                    kind: field.data_type(),
                    value,
                }),
            }
        }
        match target {
            Some(target) => selected.fill(target, columns, select)?,
            None => columns
                .into_iter()
                .try_for_each(|it| selected.add(it, kind, select))?,
        }
        for (value, field) in selected.values.iter_mut().zip(&selected.fields) {
            *value = value.clone().cast_to(&field.kind.to_arrow(), schema)?;
        }
        Ok(selected)
    }

    fn add(
        &mut self,
        Column { name, kind, value }: Column<'_>,
        result: Kind,
        select: &Select,
    ) -> Result<()> {
        let is_reserved =
            Metadata::named(name).is_some_and(|it| it != Metadata::Key || result == Kind::Stream);
        ensure!(
            select.uses.has_wildcard || identifier(name) == name || !select.is_implicit(name),
            "{name} needs a name: use AS"
        );
        ensure!(
            !is_reserved && self.fields.iter().all(|it| it.name != name),
            "the result would have two columns {name}: give this one another name with AS"
        );
        let kind = Type::of_result(kind).with_context(|| {
            format!("a result has no type for {name}, which is {kind}: cast it")
        })?;
        self.fields.push(Field::new(name, kind));
        self.values.push(value);
        Ok(())
    }

    /// Gives an existing stream's fields their values. The others are null.
    fn fill(&mut self, target: &Target, columns: Vec<Column<'_>>, select: &Select) -> Result<()> {
        self.fields = target.fields.clone();
        self.values = vec![lit(ScalarValue::Null); self.fields.len()];
        let indexes = match &target.columns[..] {
            // The order of JSON's fields means nothing.
            [] if select.uses.has_wildcard => self.find_all(columns.iter().map(|it| it.name))?,
            [] => {
                let is_moved = |(index, it): (_, &Column<'_>)| {
                    self.find(it.name).is_ok_and(|found| found != index)
                };
                ensure!(
                    !columns.iter().enumerate().any(is_moved),
                    "{0} has these columns in another order: list them, as in INSERT INTO {0} (a, b)",
                    target.topic
                );
                (0..self.fields.len()).collect()
            }
            names => self.find_all(
                names
                    .iter()
                    .map(String::as_str)
                    .filter(|it| self.key.is_none() || *it != "_key"),
            )?,
        };
        ensure!(
            indexes.len() == columns.len(),
            "it selects {} columns for {} of {}",
            columns.len(),
            indexes.len(),
            target.topic
        );
        for (index, column) in indexes.into_iter().zip(columns) {
            let Field { name, kind, .. } = &self.fields[index];
            ensure!(
                fits(column.kind, kind),
                "{name} is {kind} in {}: cast {} to that",
                target.topic,
                column.name
            );
            self.values[index] = column.value;
        }
        Ok(())
    }

    pub fn find_key(&self, names: &[String]) -> Result<Vec<usize>> {
        ensure!(
            self.key.is_none(),
            "it has both the option key and a column _key"
        );
        let indexes = self.find_all(names.iter().map(String::as_str))?;
        ensure!(
            indexes
                .iter()
                .all(|it| !self.fields[*it].kind.to_arrow().is_nested()),
            "a key can't have a list, a map or a struct"
        );
        Ok(indexes)
    }

    fn find_all<'a>(&self, names: impl Iterator<Item = &'a str>) -> Result<Vec<usize>> {
        let mut indexes = Vec::new();
        for name in names {
            let index = self.find(name)?;
            ensure!(
                !indexes.contains(&index),
                "it names the column {name} twice"
            );
            indexes.push(index);
        }
        Ok(indexes)
    }

    fn find(&self, written: &str) -> Result<usize> {
        let names = || self.fields.iter().map(|it| &*it.name);
        let found = resolve(written, names()).and_then(|name| names().position(|it| it == name));
        found.with_context(|| {
            format!(
                "the result has no column {written}, only {}",
                Vec::from_iter(names()).join(", ")
            )
        })
    }
}

/// Whether a cast keeps all of a value's parts.
fn fits(value: &DataType, field: &Type) -> bool {
    match (Type::of_result(value), field) {
        (Some(Type::Bigint), Type::Double | Type::Decimal(..))
        | (Some(Type::Date), Type::Timestamp) => true,
        (Some(Type::Decimal(_, scale)), Type::Decimal(_, kept)) => scale <= *kept,
        (kind, _) => value.is_null() || kind.as_ref() == Some(field),
    }
}
