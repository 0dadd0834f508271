//! `CROSS JOIN UNNEST(column)`, which DataFusion can plan but not run.

use std::ops::ControlFlow;

use datafusion::common::{Column, NullHandling, Result, TableReference, UnnestOptions, plan_err};
use datafusion::logical_expr::planner::{
    PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning,
};
use datafusion::logical_expr::{Expr, LogicalPlanBuilder, ident};
use datafusion::sql::sqlparser::ast::{
    self, Join, JoinConstraint, JoinOperator, TableFactor, TableWithJoins,
};

use super::walk::visit_expressions;

const ITEM: &str = "__item";
const CROSS_JOIN: JoinOperator = JoinOperator::CrossJoin(JoinConstraint::None);

/// Puts each such join into parentheses together with the tables before it, so that [`LateralUnnest`] gets both.
pub fn group_joins(from: &mut Vec<TableWithJoins>) {
    let mut tables = std::mem::take(from).into_iter();
    from.extend(tables.next());
    for TableWithJoins { relation, joins } in tables {
        match from.last_mut().filter(|_| is_lateral(&relation)) {
            Some(previous) => previous.joins.extend(
                [Join {
                    relation,
                    global: false,
                    join_operator: CROSS_JOIN,
                }]
                .into_iter()
                .chain(joins),
            ),
            None => from.push(TableWithJoins { relation, joins }),
        }
    }
    for table in from {
        for join in std::mem::take(&mut table.joins) {
            let ends_group = is_lateral(&join.relation);
            table.joins.push(join);
            if ends_group {
                *table = TableWithJoins {
                    relation: in_parentheses(table.clone()),
                    joins: Vec::new(),
                };
            }
        }
    }
}

fn in_parentheses(tables: TableWithJoins) -> TableFactor {
    TableFactor::NestedJoin {
        table_with_joins: tables.into(),
        alias: None,
    }
}

fn is_lateral(table: &TableFactor) -> bool {
    let find_column = |expr: &ast::Expr| match expr {
        ast::Expr::Identifier(_) | ast::Expr::CompoundIdentifier(_) => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    };
    matches!(table, TableFactor::UNNEST { .. }) && visit_expressions(table, find_column).is_break()
}

#[derive(Debug)]
pub struct LateralUnnest;

impl RelationPlanner for LateralUnnest {
    fn plan_relation(
        &self,
        relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        let mut tables = match relation {
            TableFactor::NestedJoin {
                table_with_joins: it,
                alias: None,
            } if it.joins.last().is_some_and(|it| is_lateral(&it.relation)) => *it,
            other => return Ok(RelationPlanning::Original(other.into())),
        };
        let Some((list, table, column)) = tables.joins.pop().and_then(list_and_names) else {
            return plan_err!("write CROSS JOIN UNNEST(list) AS name, or AS alias (name)");
        };
        let rows = context.plan(in_parentheses(tables))?;
        let list = context.sql_to_expr(list, rows.schema())?;
        let columns = Vec::from_iter(rows.schema().iter().map(Expr::from));
        let with_columns = |last: Expr| columns.iter().cloned().chain([last]);
        let plan = LogicalPlanBuilder::from(rows)
            .project(with_columns(list.alias(ITEM)))?
            .unnest_column_with_options(
                Column::from_name(ITEM),
                UnnestOptions::new().with_null_handling(NullHandling::Drop),
            )?
            .project(with_columns(
                ident(ITEM).alias_qualified(Some(TableReference::bare(table)), column),
            ))?;
        Ok(RelationPlanning::Planned(
            PlannedRelation::new(plan.build()?, None).into(),
        ))
    }
}

fn list_and_names(join: Join) -> Option<(ast::Expr, String, String)> {
    let TableFactor::UNNEST {
        alias: Some(alias),
        array_exprs,
        with_offset: false,
        with_ordinality: false,
        ..
    } = join.relation
    else {
        return None;
    };
    let [list] = array_exprs.try_into().ok()?;
    let column = alias
        .columns
        .first()
        .map_or(&alias.name, |it| &it.name)
        .value
        .clone();
    (join.join_operator == CROSS_JOIN && alias.columns.len() < 2).then_some((
        list,
        alias.name.value,
        column,
    ))
}
