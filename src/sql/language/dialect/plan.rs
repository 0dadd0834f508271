//! Walks through a plan from its tables upwards, and keeps track of its columns' types and kinds.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef, Schema};
use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{Column, DFSchema, Result};
use datafusion::datasource::cte_worktable::CteWorkTable;
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{
    Distinct, Expr, LogicalPlan, LogicalPlanBuilder, RecursiveQuery, cast,
};
use datafusion::optimizer::AnalyzerRule;
use datafusion::optimizer::analyzer::resolve_grouping_function::ResolveGroupingFunction;
use datafusion::optimizer::analyzer::type_coercion::TypeCoercionRewriter;
use klamm_sql_data::Field;
use klamm_sql_read::Source;

use super::kind::Kind;
use super::operands::{Operand, sortable};
use super::scope::{Scope, children, with_outer_columns};
use super::untyped::type_columns;
use super::zone::{Zone, check_node};
use crate::Sources;

pub fn correct(
    plan: LogicalPlan,
    sources: &Sources,
    zone: Option<Zone<'_>>,
) -> Result<LogicalPlan> {
    if let LogicalPlan::Explain(_) | LogicalPlan::Analyze(_) = plan {
        return Ok(plan
            .map_children(|query| correct(query, sources, zone).map(Transformed::yes))?
            .data);
    }
    let mut fields = HashMap::new();
    sources
        .values()
        .flat_map(Source::columns)
        .for_each(|mut column| add_field(&mut column, &mut fields));
    // It finds the arguments of `grouping` among the expressions of `GROUP BY`, as long as both are unchanged.
    let plan = ResolveGroupingFunction::new().analyze(plan, &Default::default())?;
    let top = Scope {
        sources,
        fields: &fields,
        zone,
        schema: DFSchema::empty(),
        kinds: HashMap::new(),
        outer: None,
    };
    let (plan, kinds) = top.correct_query(plan)?;
    let Some(zone) = zone else { return Ok(plan) };
    let columns = plan
        .schema()
        .iter()
        .zip(kinds)
        .map(|((table, field), kind)| {
            let mut column = Operand {
                expr: Expr::from((table, field)),
                data_type: field.data_type().clone(),
                kind,
            };
            zone.label(&mut column);
            column.expr.alias_qualified(table.cloned(), field.name())
        });
    let columns = Vec::from_iter(columns);
    LogicalPlanBuilder::from(plan).project(columns)?.build()
}

fn add_field(field: &mut Field, fields: &mut HashMap<String, Kind>) {
    let inner = field
        .kind
        .inner_struct()
        .into_iter()
        .flat_map(|inner| &mut inner.fields);
    for inner in inner {
        fields.extend(Kind::of_field(inner).map(|kind| (inner.name.clone(), kind)));
        add_field(inner, fields);
    }
}

impl Scope<'_> {
    /// Corrects a query within this scope. Also returns the kinds of its columns.
    pub(super) fn correct_query(&self, node: LogicalPlan) -> Result<(LogicalPlan, Vec<Kind>)> {
        if let LogicalPlan::RecursiveQuery(query) = node {
            return self.correct_recursion(query);
        }
        let mut scope = Scope {
            schema: DFSchema::empty(),
            kinds: HashMap::new(),
            outer: Some(self),
            ..*self
        };
        let mut of_inputs = Vec::new();
        let node = node.map_children(|input| {
            // A lateral subquery reads the input before it.
            let around = if let LogicalPlan::Subquery(_) = input {
                &scope
            } else {
                self
            };
            let (input, kinds) = around.correct_query(input)?;
            scope.schema.merge(input.schema());
            scope.kinds.extend(
                input
                    .schema()
                    .columns()
                    .into_iter()
                    .zip(kinds.iter().copied()),
            );
            of_inputs.push(kinds);
            Ok(Transformed::yes(input))
        })?;
        if self.zone.is_some() {
            check_node(&node.data, &of_inputs)?;
        }
        let (node, computed) = scope.correct_expressions(node.data)?;
        let kinds = scope.kinds_of_columns(&node, &of_inputs, computed);
        Ok((node, kinds))
    }

    /// The recursive part reads the rows of the first part, whose types may have changed.
    fn correct_recursion(&self, query: RecursiveQuery) -> Result<(LogicalPlan, Vec<Kind>)> {
        let (first, kinds) = self.correct_query(LogicalPlan::clone(&query.static_term))?;
        let first = with_written_types(first, query.static_term.schema())?;
        let fields = first
            .schema()
            .fields()
            .iter()
            .map(|field| (**field).clone().with_nullable(true));
        let rows = provider_as_source(Arc::new(CteWorkTable::new(
            &query.name,
            Schema::new(Vec::from_iter(fields)).into(),
        )));
        let rest =
            LogicalPlan::clone(&query.recursive_term).transform_up_with_subqueries(|node| {
                match node {
                    LogicalPlan::TableScan(scan) if scan.table_name.table() == query.name => {
                        LogicalPlanBuilder::scan(scan.table_name, rows.clone(), None)?
                            .build()
                            .map(Transformed::yes)
                    }
                    other => Ok(Transformed::no(other)),
                }
            })?;
        let rest = with_written_types(
            self.correct_query(rest.data)?.0,
            query.recursive_term.schema(),
        )?
        .build()?;
        Ok((
            first
                .to_recursive_query(query.name, rest, query.is_distinct)?
                .build()?,
            kinds,
        ))
    }

    /// Also returns the kind of each expression.
    fn correct_expressions(&self, node: LogicalPlan) -> Result<(LogicalPlan, Vec<Kind>)> {
        let (names, mut kinds) = (NamePreserver::new(&node), Vec::new());
        // The positions of the expressions that aren't sorted by.
        let unsorted = match &node {
            LogicalPlan::Sort(_) => 0..0,
            LogicalPlan::Distinct(Distinct::On(on)) => {
                on.on_expr.len()..on.on_expr.len() + on.select_expr.len()
            }
            _ => 0..usize::MAX,
        };
        let mut correct = |expr: Expr| {
            let name = names.save(&expr);
            let mut corrected = self.correct_tree(expr)?;
            if !unsorted.contains(&kinds.len()) {
                sortable(&mut corrected);
            }
            kinds.push(corrected.kind);
            Ok(Transformed::yes(name.restore(corrected.expr)))
        };
        let node = node.map_expressions(|expr| match expr {
            Expr::GroupingSet(_) => expr.map_children(&mut correct),
            _ => correct(expr),
        })?;
        let node = match node.data {
            LogicalPlan::Union(mut union) => {
                type_columns(&mut union)?;
                TypeCoercionRewriter::coerce_union(union)?
            }
            LogicalPlan::Values(rows) => LogicalPlanBuilder::values(rows.values)?.build()?,
            LogicalPlan::Subquery(query) => LogicalPlan::Subquery(with_outer_columns(query)),
            other => other.recompute_schema()?,
        };
        Ok((node, kinds))
    }

    fn kinds_of_columns(
        &self,
        node: &LogicalPlan,
        of_inputs: &[Vec<Kind>],
        computed: Vec<Kind>,
    ) -> Vec<Kind> {
        let (schema, mut by_name) = (node.schema(), HashMap::new());
        let widest = |rows: &mut dyn Iterator<Item = &[Kind]>| {
            let mut kinds = vec![Kind::Other; schema.fields().len()];
            rows.for_each(|row| {
                kinds
                    .iter_mut()
                    .zip(row)
                    .for_each(|(widest, kind)| *widest = (*widest).max(*kind))
            });
            kinds
        };
        match node {
            LogicalPlan::Projection(_) => return computed,
            LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) => {
                return widest(&mut of_inputs.iter().map(Vec::as_slice));
            }
            LogicalPlan::Values(_) => return widest(&mut computed.chunks(schema.fields().len())),
            LogicalPlan::TableScan(scan) => {
                let fields = self
                    .sources
                    .get(scan.table_name.table())
                    .into_iter()
                    .flat_map(Source::columns);
                let column = |name: &str| Column::new(Some(scan.table_name.clone()), name);
                by_name.extend(
                    fields.filter_map(|field| Some((column(&field.name), Kind::of_field(&field)?))),
                );
            }
            _ => {
                let expressions = node.expressions();
                let members = expressions.iter().flat_map(|expr| match expr {
                    Expr::GroupingSet(_) => children(expr),
                    _ => vec![expr],
                });
                let names = members.map(Expr::qualified_name);
                let is_computed = matches!(
                    node,
                    LogicalPlan::Aggregate(_) | LogicalPlan::Window(_) | LogicalPlan::Distinct(_)
                );
                by_name.extend(
                    names
                        .map(|(table, name)| Column::new(table, name))
                        .zip(computed)
                        .filter(|_| is_computed),
                );
            }
        }
        let columns = schema.columns().into_iter().zip(schema.fields());
        let kind = |(column, field): (Column, &FieldRef)| {
            let known = by_name.get(&column).or(self.kinds.get(&column));
            known.copied().unwrap_or(Kind::of_type(field.data_type()))
        };
        columns.map(kind).collect()
    }
}

/// Both parts of a recursive query need the same types. So a decimal keeps its places, and a date plus an interval stays a date.
fn with_written_types(part: LogicalPlan, written: &DFSchema) -> Result<LogicalPlanBuilder> {
    let columns = part
        .schema()
        .iter()
        .zip(written.fields())
        .map(|((table, field), written)| {
            let kept = if let DataType::Decimal128(..) | DataType::Date32 = written.data_type() {
                written
            } else {
                field
            };
            cast(Expr::from((table, field)), kept.data_type().clone())
                .alias_qualified(table.cloned(), field.name())
        });
    let columns = Vec::from_iter(columns);
    LogicalPlanBuilder::from(part).project(columns)
}
