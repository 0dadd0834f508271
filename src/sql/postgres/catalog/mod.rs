//! `pg_catalog` and `information_schema`, in which clients look for tables and columns.

mod empty;
mod functions;
mod narrowing;

use std::collections::{BTreeMap, HashMap};
use std::ops::ControlFlow;
use std::sync::LazyLock;

use anyhow::{Result, anyhow};
use datafusion::arrow::array::{AsArray, RecordBatch};
use datafusion::arrow::datatypes::Int64Type;
use datafusion::logical_expr::LogicalPlan;
use datafusion::prelude::{DataFrame, SessionConfig, SessionContext};
use datafusion::sql::sqlparser::ast::{self, Ident, ObjectName, TableFactor, VisitorMut};
use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::parser::Parser;
use futures_util::{StreamExt, TryStreamExt, stream};
use klamm_client::TopicMetadata;
use klamm_model::Operation;
use klamm_sql_data::{Row, TimeKind, Type, Value};
use klamm_sql_language::{Dialect, visit_expressions, visit_mut, visit_relations};
use klamm_sql_postgres_values::{PgType, modifier};
use klamm_sql_read::{Metadata, Source};
use klamm_sql_session::{Rows, Session, table_of};
use klamm_sql_tables::snapshot;

use super::dialect;
use super::variables::Variables;
use functions::{PRIVILEGE_TESTS, Rights};

/// Lower ones are those of PostgreSQL's own objects.
const FIRST_OID: i64 = 16_384;
const PARALLEL_SAMPLES: usize = 8;

const SETTINGS: [(&str, Type); 2] = [("name", Type::Text), ("setting", Type::Text)];
const TOPICS: [(&str, Type); 2] = [("oid", Type::Bigint), ("topic", Type::Text)];
const COLUMNS: [(&str, Type); 8] = [
    ("oid", Type::Bigint),
    ("topic", Type::Text),
    ("name", Type::Text),
    ("position", Type::Bigint),
    ("type", Type::Bigint),
    ("type_name", Type::Text),
    ("modifier", Type::Bigint),
    ("size", Type::Bigint),
];
const TYPES: [(&str, Type); 5] = [
    ("oid", Type::Bigint),
    ("name", Type::Text),
    ("size", Type::Bigint),
    ("item", Type::Bigint),
    ("of_array", Type::Bigint),
];

static VIEWS: LazyLock<HashMap<String, Box<ast::Query>>> = LazyLock::new(|| {
    let statements =
        Parser::parse_sql(&GenericDialect, include_str!("views.sql")).expect("the views are valid");
    HashMap::from_iter(
        statements
            .into_iter()
            .filter_map(|statement| match statement {
                ast::Statement::CreateView(view) => Some((view.name.to_string(), view.query)),
                _ => None,
            }),
    )
});

/// A query of system tables.
pub struct CatalogQuery {
    syntax: Box<ast::Statement>,
    /// Selects the topics whose columns it needs, since each takes a sample.
    sampled: Option<Box<ast::Statement>>,
    settings: RecordBatch,
    /// Each topic then takes two requests.
    asks_for_rights: bool,
}

/// asyncpg follows the types in a type recursively. Here only arrays contain another.
pub fn simplified(query: &str) -> &str {
    match query.starts_with("WITH RECURSIVE typeinfo_tree(") {
        true => {
            "SELECT oid, 'pg_catalog' AS ns, typname AS name, 'b'::bytea AS kind, NULL AS basetype, typelem AS elemtype, \
                 ','::bytea AS elemdelim, NULL AS range_subtype, NULL AS attrtypoids FROM pg_type WHERE oid = ANY($1::oid[])"
        }
        false => query,
    }
}

pub fn is_read_by(syntax: &ast::Statement) -> bool {
    let found = visit_relations(syntax, |table| {
        let name = name_of(table);
        let is_qualified = table.0.len() == 2
            && ["pg_catalog", "information_schema"]
                .contains(&&*table.0[0].to_string().to_lowercase());
        match is_qualified || VIEWS.contains_key(&name) || empty::has_no_rows(&name) {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    });
    found.is_break() || asks_for_rights(syntax)
}

fn asks_for_rights(syntax: &ast::Statement) -> bool {
    let found = visit_expressions(syntax, |expr| match expr {
        ast::Expr::Function(call) if PRIVILEGE_TESTS.contains(&&*name_of(&call.name)) => {
            ControlFlow::Break(())
        }
        _ => ControlFlow::Continue(()),
    });
    found.is_break()
}

/// In lower case, and without `pg_catalog`.
fn name_of(object: &ObjectName) -> String {
    object
        .to_string()
        .to_lowercase()
        .replace('"', "")
        .replace("pg_catalog.", "")
}

impl CatalogQuery {
    pub fn new(mut syntax: ast::Statement, variables: &Variables) -> Result<CatalogQuery> {
        empty::prune(&mut syntax);
        let translate = |mut syntax: ast::Statement| {
            visit_mut(&mut syntax, &mut Views)
                .break_value()
                .map_or(Ok(()), Err)?;
            functions::translate(&mut syntax)?;
            dialect::translate(&mut syntax, variables).map(|()| Box::new(syntax))
        };
        Ok(CatalogQuery {
            asks_for_rights: asks_for_rights(&syntax),
            sampled: narrowing::topics_with_columns(&syntax)
                .map(translate)
                .transpose()?,
            syntax: translate(syntax)?,
            settings: table_of(
                &SETTINGS,
                variables
                    .all()
                    .map(|(name, it)| vec![Value::text(name), Value::text(it.to_owned())]),
            )?,
        })
    }

    pub async fn outline(&self) -> Result<LogicalPlan> {
        let context = SessionContext::new();
        fill_context(&context, &self.settings, &BTreeMap::new(), Rights::new())?;
        context.register_batch("columns", table_of(&COLUMNS, [])?)?;
        Ok(plan(&context, &self.syntax).await?.into_unoptimized_plan())
    }

    pub async fn run(&self, session: &Session) -> Result<Rows> {
        let topics = by_oid(session.cluster.tables().await?);
        let context = SessionContext::new_with_config_rt(
            SessionConfig::new().with_target_partitions(1),
            session.runtime.clone(),
        );
        let asked = stream::iter(topics.iter().filter(|_| self.asks_for_rights));
        let rights = asked
            .map(|(oid, topic)| rights_on(session, *oid, topic))
            .buffered(PARALLEL_SAMPLES);
        fill_context(
            &context,
            &self.settings,
            &topics,
            rights.try_concat().await?,
        )?;
        let mut sampled = Vec::<i64>::new();
        if let Some(query) = &self.sampled {
            for batch in plan(&context, query).await?.collect().await? {
                sampled.extend(batch.column(0).as_primitive::<Int64Type>().values());
            }
        }
        let columns = stream::iter(sampled).map(|oid| columns_of(session, oid, &topics[&oid]));
        let columns: Vec<Row> = columns.buffered(PARALLEL_SAMPLES).try_concat().await?;
        context.register_batch("columns", table_of(&COLUMNS, columns)?)?;
        let batches = plan(&context, &self.syntax).await?.execute_stream().await?;
        Ok(Rows::new(batches.schema(), batches.err_into()))
    }
}

async fn plan(context: &SessionContext, syntax: &ast::Statement) -> Result<DataFrame> {
    let plan = Dialect::Current
        .plan(context, syntax.clone(), &Default::default(), None)
        .await?;
    Ok(DataFrame::new(context.state(), plan))
}

/// Adds everything but the columns.
fn fill_context(
    context: &SessionContext,
    settings: &RecordBatch,
    topics: &BTreeMap<i64, TopicMetadata>,
    rights: Rights,
) -> Result<()> {
    let rows = topics
        .iter()
        .map(|(oid, it)| vec![Value::Integer(*oid), Value::text(it.name.to_string())]);
    context.register_batch("topics", table_of(&TOPICS, rows)?)?;
    let types = PgType::all().map(|kind| {
        let other = |it: PgType| Value::Integer(if it == kind { 0 } else { it.oid().into() });
        vec![
            Value::Integer(kind.oid().into()),
            Value::text(kind.name()),
            Value::Integer(kind.size().into()),
            other(kind.item()),
            other(kind.array()),
        ]
    });
    context.register_batch("types", table_of(&TYPES, types)?)?;
    context.register_batch("settings", settings.clone())?;
    functions::register(context, topics, rights);
    Ok(())
}

/// A topic's OID comes from its id, so that it is the same in the client's next query.
fn by_oid(mut topics: Vec<TopicMetadata>) -> BTreeMap<i64, TopicMetadata> {
    topics.sort_by_key(|it| it.id);
    let mut numbered = BTreeMap::new();
    for topic in topics {
        let mut oid = FIRST_OID + i64::from(topic.id.0.as_fields().0 >> 2);
        while numbered.contains_key(&oid) {
            oid += 1;
        }
        numbered.insert(oid, topic);
    }
    numbered
}

async fn rights_on(session: &Session, oid: i64, topic: &TopicMetadata) -> Result<Rights> {
    let mut rights = Rights::new();
    for (operation, privilege) in [(Operation::Read, "select"), (Operation::Write, "insert")] {
        let denial = session.cluster.find_denial(operation, &topic.name).await?;
        rights.extend(denial.is_none().then(|| (oid, privilege.into())));
    }
    Ok(rights)
}

/// Those of `SELECT *`, or none if the user may not read the topic.
async fn columns_of(session: &Session, oid: i64, topic: &TopicMetadata) -> Result<Vec<Row>> {
    let cluster = &session.cluster;
    if cluster
        .find_denial(Operation::Read, &topic.name)
        .await?
        .is_some()
    {
        return Ok(Vec::new());
    }
    let source = cluster
        .sample(
            topic,
            Default::default(),
            &snapshot(&cluster.client, topic).await?,
            session.settings.sample,
        )
        .await?;
    let source = Source {
        metadata: Vec::from_iter(source.value.fields.is_empty().then_some(Metadata::Value)),
        ..source
    };
    let columns = source.columns().filter(|it| it.current_name.is_none());
    Ok(Vec::from_iter(columns.zip(1..).map(
        |(column, position)| {
            let arrow = column.kind.to_arrow();
            let kind = PgType::of(
                &arrow,
                column.time_kind == Some(TimeKind::Local) && !column.is_inferred,
            );
            vec![
                Value::Integer(oid),
                Value::text(topic.name.to_string()),
                Value::text(column.name),
                Value::Integer(position),
                Value::Integer(kind.oid().into()),
                Value::text(kind.name()),
                Value::Integer(modifier(&arrow).into()),
                Value::Integer(kind.size().into()),
            ]
        },
    )))
}

/// Replaces system tables by their definitions.
struct Views;

impl VisitorMut for Views {
    type Break = anyhow::Error;

    fn post_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Self::Break> {
        let TableFactor::Table {
            name,
            alias,
            args: None,
            ..
        } = table
        else {
            return ControlFlow::Continue(());
        };
        let key = name_of(name);
        if let Some(view) = VIEWS.get(&key) {
            let name = Ident::new(key.rsplit('.').next().unwrap_or_default());
            let alias = alias.take().or(Some(ast::TableAlias {
                explicit: true,
                name,
                columns: Vec::new(),
                at: None,
            }));
            *table = TableFactor::Derived {
                lateral: false,
                subquery: view.clone(),
                alias,
                sample: None,
            };
        } else if name.0.len() > 1 {
            return ControlFlow::Break(anyhow!(
                "{name} isn't among the system tables that Klamm has"
            ));
        }
        ControlFlow::Continue(())
    }
}
