//! [`Kinds`]: whether an expression is an instant or a local time, as far as its syntax and the sources show.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    self, BinaryOperator, DataType, Expr, FunctionArg, FunctionArgExpr, FunctionArguments,
    SelectItem, TimezoneInfo, Visitor,
};
use klamm_sql_data::TimeKind::{self, Instant, Local};
use klamm_sql_data::{Field, Type};
use klamm_sql_functions::is_utc;
use klamm_sql_read::Source;

use crate::walk::visit;
use crate::{Dialect, Sources};

#[derive(Default)]
pub struct Kinds {
    /// By the names of fields and aliases, in whichever scope. `None` if it is unknown, or differs between them.
    names: BTreeMap<String, Option<TimeKind>>,
    /// The names of the fields that are integers.
    integers: BTreeSet<String>,
    /// Then only schemas and `AT TIME ZONE` count, since `TIMESTAMP` and JSON without an offset are often meant as UTC.
    is_strict: bool,
    dialect: Dialect,
}

/// The names in a rewritten statement that are certain to stand for local times.
pub fn local_times(
    statement: &ast::Statement,
    sources: &Sources,
    dialect: Dialect,
) -> BTreeSet<String> {
    let names = Kinds::new(statement, sources, dialect, true)
        .names
        .into_iter();
    names
        .filter_map(|(name, kind)| (kind == Some(Local)).then_some(name))
        .collect()
}

impl Kinds {
    pub fn new(
        statement: &ast::Statement,
        sources: &Sources,
        dialect: Dialect,
        is_strict: bool,
    ) -> Kinds {
        let mut kinds = Kinds {
            is_strict,
            dialect,
            ..Kinds::default()
        };
        sources
            .values()
            .flat_map(Source::columns)
            .for_each(|mut it| kinds.add_field(&mut it));
        _ = visit(statement, &mut kinds);
        kinds
    }

    fn add_field(&mut self, field: &mut Field) {
        let kind = match field.kind {
            Type::Bigint => Some(Instant),
            _ if self.is_strict && (field.is_inferred || field.ignores_case) => None,
            _ => field.time_kind,
        };
        self.add(&field.name, kind);
        (self.integers).extend((field.kind == Type::Bigint).then(|| field.name.clone()));
        let inner = field
            .kind
            .inner_struct()
            .into_iter()
            .flat_map(|it| &mut it.fields);
        inner.for_each(|it| self.add_field(it));
    }

    fn add(&mut self, name: &str, kind: Option<TimeKind>) {
        let known = self.names.entry(name.into()).or_insert(kind);
        *known = known.filter(|it| Some(*it) == kind);
    }

    pub fn add_aliases(&mut self, query: &ast::SetExpr) {
        match query {
            ast::SetExpr::Select(select) => {
                for (name, kind) in self.aliases(select) {
                    self.add(&name, kind);
                }
            }
            ast::SetExpr::SetOperation { left, .. } => self.add_aliases(left),
            _ => {}
        }
    }

    fn aliases(&self, select: &ast::Select) -> Vec<(String, Option<TimeKind>)> {
        Vec::from_iter(select.projection.iter().filter_map(|item| match item {
            SelectItem::ExprWithAlias { expr, alias } => Some((alias.value.clone(), self.of(expr))),
            _ => None,
        }))
    }

    /// That of `time AT TIME ZONE zone`. For a column and UTC, in a session in UTC, it is an instant, since `DESCRIBE` calls both kinds `TIMESTAMP`.
    pub fn in_zone(&self, time: &Expr, zone: &Expr, is_in_utc: bool) -> Option<TimeKind> {
        let depends_on_column = Kinds::default().of(time).is_none();
        if is_in_utc && depends_on_column && text_of(zone).is_some_and(|it| is_utc(&it)) {
            return Some(Instant);
        }
        self.of(time)
            .map(|it| if it == Local { Instant } else { Local })
    }

    /// Whether it subtracts what is known to be a time.
    fn is_difference(&self, expr: &Expr) -> bool {
        match expr {
            Expr::Nested(inner) => self.is_difference(inner),
            Expr::BinaryOp {
                op: BinaryOperator::Minus,
                right,
                ..
            } => self.of(right).is_some(),
            _ => false,
        }
    }

    fn is_integer(&self, expr: &Expr) -> bool {
        match expr {
            Expr::Identifier(name) => self.integers.contains(&name.value),
            Expr::CompoundIdentifier(path) => path
                .last()
                .is_some_and(|name| self.integers.contains(&name.value)),
            Expr::Nested(inner) => self.is_integer(inner),
            Expr::Value(literal) => matches!(literal.value, ast::Value::Number(..)),
            Expr::BinaryOp { left, right, .. } => self.is_integer(left) && self.is_integer(right),
            _ => false,
        }
    }

    fn of(&self, expr: &Expr) -> Option<TimeKind> {
        match expr {
            Expr::Identifier(name) => *self.names.get(&name.value)?,
            Expr::CompoundIdentifier(path) => *self.names.get(&path.last()?.value)?,
            Expr::Nested(inner) => self.of(inner),
            Expr::Value(_) => Some(Instant),
            Expr::Cast {
                expr, data_type, ..
            } if self.is_strict => self
                .of(expr)
                .filter(|it| Some(*it) == kind_of_type(data_type)),
            Expr::Cast { data_type, .. } => kind_of_type(data_type),
            // Beside a date, an integer counts days, and is no time itself.
            Expr::BinaryOp {
                left,
                op: BinaryOperator::Plus,
                right,
            } if self.dialect == Dialect::Current && self.is_integer(left) => self.of(right),
            Expr::BinaryOp {
                left,
                op: BinaryOperator::Plus,
                right,
            } if self.dialect == Dialect::Current
                && may_be_span(left)
                && !matches!(**right, Expr::Value(_)) =>
            {
                self.of(right)
                    .or_else(|| self.of(left).filter(|_| !self.is_difference(left)))
            }
            Expr::BinaryOp {
                left,
                op: BinaryOperator::Plus | BinaryOperator::Minus,
                ..
            } => self.of(left),
            Expr::Function(call) => match (&*name_of(call), &arguments_of(call)[..]) {
                ("now" | "current_timestamp" | "from_unixtime" | "local_to_utc", _) => {
                    Some(Instant)
                }
                (name, _) if name.starts_with("to_timestamp") => Some(Instant),
                ("utc_to_local", _) => Some(Local),
                ("date_trunc" | "date_bin", [_, time, ..])
                | (
                    "min" | "max" | "lag" | "lead" | "tumble" | "hop" | "unnest"
                    | "check_timestamp",
                    [time, ..],
                ) => self.of(time),
                ("coalesce" | "greatest" | "least", [first, others @ ..]) => self
                    .of(first)
                    .filter(|kind| others.iter().all(|it| self.of(it) == Some(*kind))),
                _ => None,
            },
            _ => None,
        }
    }
}

/// Columns that are renamed by their position have no known kind.
impl Visitor for Kinds {
    type Break = ();

    fn pre_visit_query(&mut self, query: &ast::Query) -> ControlFlow<()> {
        for subquery in query.with.iter().flat_map(|it| &it.cte_tables) {
            subquery
                .alias
                .columns
                .iter()
                .for_each(|it| self.add(&it.name.value, None));
        }
        ControlFlow::Continue(())
    }

    /// A query's column hides a field with its name.
    fn post_visit_query(&mut self, query: &ast::Query) -> ControlFlow<()> {
        match &*query.body {
            _ if !self.is_strict => {}
            ast::SetExpr::Select(select) => self.names.extend(self.aliases(select)),
            body => self.add_aliases(body),
        }
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, table: &ast::TableFactor) -> ControlFlow<()> {
        if let ast::TableFactor::Derived { alias, .. } = table {
            alias
                .iter()
                .flat_map(|it| &it.columns)
                .for_each(|it| self.add(&it.name.value, None));
        }
        ControlFlow::Continue(())
    }
}

/// Whether it has the form of an interval, or of a difference of times.
fn may_be_span(expr: &Expr) -> bool {
    match expr {
        Expr::Nested(inner) => may_be_span(inner),
        Expr::Interval(_) | Expr::Value(_) => true,
        Expr::BinaryOp { left, op, right } => match op {
            BinaryOperator::Plus => may_be_span(left) && may_be_span(right),
            BinaryOperator::Minus => may_be_span(left) || !may_be_span(right),
            _ => false,
        },
        _ => false,
    }
}

pub fn kind_of_type(kind: &DataType) -> Option<TimeKind> {
    match kind {
        DataType::Timestamp(_, TimezoneInfo::Tz | TimezoneInfo::WithTimeZone) => Some(Instant),
        DataType::Timestamp(..) => Some(Local),
        _ => None,
    }
}

pub fn name_of(call: &ast::Function) -> String {
    call.name.to_string().to_lowercase()
}

/// A call's arguments, without the named ones and `*`.
pub fn arguments_of(call: &ast::Function) -> Vec<&Expr> {
    let FunctionArguments::List(list) = &call.args else {
        return Vec::new();
    };
    Vec::from_iter(list.args.iter().filter_map(|it| match it {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(argument)) => Some(argument),
        _ => None,
    }))
}

/// That of a literal.
pub fn text_of(expr: &Expr) -> Option<String> {
    match expr {
        Expr::Value(literal) => literal.clone().into_string(),
        _ => None,
    }
}
