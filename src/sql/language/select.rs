//! [`Select`]: a query with the topics and columns that it names.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use anyhow::{Context, Result, anyhow, ensure};
use datafusion::common::DFSchema;
use datafusion::logical_expr::ExprSchemable;
use datafusion::sql::sqlparser::ast::{
    self, Expr, Ident, ObjectName, SelectItem, TableFactor, VisitorMut,
};
use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;
use klamm_sql_data::{Field, Struct, Type};
use klamm_sql_read::{AFTER, Envelopes, Formats, Metadata, PAYLOAD, SCHEMA, Sample, Source};

use super::declared::{declare, have_same_name};
use super::exact::check_set_operations;
use super::statement::tokenize;
use super::walk::visit_mut;
use super::{Dialect, lateral, table_function, time, wildcards};

/// By the names that a query has for them.
pub type Sources = BTreeMap<String, Source>;

/// A query, with the topics and columns that it names.
#[derive(Clone)]
pub struct Select {
    /// The query as it was written.
    pub text: String,
    pub(super) statement: Box<ast::Statement>,
    /// The topics and columns that the query names.
    pub uses: Uses,
    /// The rules by which the query is planned.
    pub dialect: Dialect,
    /// The session's time zone, unless that is UTC. A stored query has none.
    pub zone: Option<String>,
}

/// The topics and columns that a query names.
#[derive(Clone, Default)]
pub struct Uses {
    /// The topics, by the names that the query has for them.
    pub tables: BTreeMap<String, Table>,
    /// For each query around the one that is being visited, the names after its `WITH`, and how many of them are defined so far.
    scopes: Vec<(Vec<Ident>, usize)>,
    /// Whether the query selects `*` anywhere.
    pub has_wildcard: bool,
    /// All words in lower case, those that occur without one of their fields, and those that occur with one.
    words: BTreeSet<String>,
    whole_words: BTreeSet<String>,
    outer_words: BTreeSet<String>,
}

/// What `FROM` says about a table.
#[derive(Clone)]
pub struct Table {
    /// The topic's name, as it was written.
    pub topic: Ident,
    /// The formats that the query names for the key and the value.
    pub formats: Formats,
    pub(super) has_change_events: bool,
    is_latest: Option<bool>,
    declared: Vec<Field>,
}

impl Table {
    /// Whether a continuous table's current rows are all that it needs.
    pub fn can_be_cached(&self) -> bool {
        self.is_latest != Some(false) && self.formats == Formats::default()
    }

    /// An empty sample that finds the table's columns.
    pub fn sample(&self) -> Sample {
        match self.has_change_events {
            true => Sample::of_change_events(self.formats),
            false => Sample::new(self.formats),
        }
    }

    /// Whether the source has the types that are declared.
    pub fn allows(&self, source: &Source) -> Result<bool> {
        let mut value = source.value.clone();
        self.declare_in(&mut value)?;
        Ok(value == source.value)
    }

    fn declare_in(&self, mut value: &mut Struct) -> Result<()> {
        if self.has_change_events {
            let row = value
                .fields
                .iter_mut()
                .find(|it| it.name == AFTER)
                .and_then(|it| it.kind.inner_struct());
            value = row.with_context(|| {
                format!(
                    "{} has no change event with a row in the field {}",
                    self.topic, AFTER
                )
            })?;
        }
        self.declared
            .iter()
            .try_for_each(|it| declare(&mut value.fields, it.clone()))
    }
}

impl Select {
    /// Parses one query, with or without `EXPLAIN`.
    pub fn parse(text: &str) -> Result<Select> {
        Select::new(text, Select::parse_syntax(text)?)
    }

    /// Only the syntax tree, for a caller that changes it before [`Select::new`].
    pub fn parse_syntax(text: &str) -> Result<ast::Statement> {
        let mut parser = parser(text)?;
        let statement = parser.parse_statement().map_err(|error| {
            match text.to_uppercase().contains("SYSTEM_TIME") {
                true => anyhow!(
                    "instead of FOR SYSTEM_TIME, write a ASOF JOIN b MATCH_CONDITION (a.time >= \
                     b.time) ON a.id = b.id"
                ),
                false => error.into(),
            }
        })?;
        ensure!(
            parser.peek_token() != Token::Minus,
            "a name with a hyphen needs double quotes, as in FROM \"page-views\""
        );
        parser.expect_token(&Token::EOF)?;
        ensure!(
            matches!(
                statement,
                ast::Statement::Query(_) | ast::Statement::Explain { .. }
            ),
            "the statements are SELECT, INSERT INTO, EXPLAIN, DESCRIBE, SHOW TABLES, and for \
             continuous queries CREATE, SHOW QUERIES, SHOW CREATE, PAUSE, RESUME, ALTER and DROP"
        );
        Ok(statement)
    }

    /// The statement may differ from the text, as long as it names the same columns.
    pub fn new(text: &str, mut statement: ast::Statement) -> Result<Select> {
        let (text, mut uses) = (text.to_owned(), Uses::default());
        uses.add_words(&text)?;
        match visit_mut(&mut statement, &mut uses) {
            ControlFlow::Break(error) => Err(error),
            ControlFlow::Continue(()) => Ok(Select {
                text,
                statement: statement.into(),
                uses,
                dialect: Dialect::Current,
                zone: None,
            }),
        }
    }

    /// Whether the query begins with `EXPLAIN`.
    pub fn is_explain(&self) -> bool {
        matches!(*self.statement, ast::Statement::Explain { .. })
    }
}

impl Uses {
    fn find_subquery(&self, name: &str) -> Option<&Ident> {
        let mut defined = self
            .scopes
            .iter()
            .rev()
            .flat_map(|(names, defined)| names.iter().take(*defined));
        defined.find(|it| it.value.to_lowercase() == name.to_lowercase())
    }

    /// Adapts what a sample has shown to this query.
    pub fn apply(&self, table: &Table, mut source: Source) -> Result<Source> {
        source.is_latest = table.is_latest.unwrap_or(source.is_latest);
        self.open_envelopes(&mut source, table);
        if let Some(layout) = &mut source.layout {
            layout.note_columns(&source.value, |name| self.has_wildcard || self.names(name));
        }
        self.close(&mut source.value, self.has_wildcard);
        table.declare_in(&mut source.value)?;
        let fields = &source.value.fields;
        let is_wanted = |it: &Metadata| {
            self.words.contains(&it.field().name) || (*it == Metadata::Value && fields.is_empty())
        };
        source.metadata = Metadata::ALL.into_iter().filter(is_wanted).collect();
        Ok(source)
    }

    fn names(&self, field: &str) -> bool {
        self.words.contains(&field.to_lowercase())
    }

    /// A query may name a payload's fields directly, unless it names the envelope's.
    fn open_envelopes(&self, source: &mut Source, table: &Table) {
        let fields = &mut source.value.fields;
        let payload = fields.iter().find(|it| it.name == PAYLOAD);
        let inner = payload.map_or(Vec::new(), |it| it.kind.clone().into_fields());
        let names_envelope =
            !table.has_change_events && (self.names(PAYLOAD) || self.outer_words.contains(SCHEMA));
        match source.envelopes {
            Envelopes::Removed if names_envelope => source.envelopes = Envelopes::Kept,
            Envelopes::Kept if !names_envelope && inner.iter().any(|it| self.names(&it.name)) => {
                let plain = fields
                    .drain(..)
                    .filter(|it| ![PAYLOAD, SCHEMA].contains(&&*it.name));
                let plain =
                    Vec::from_iter(plain.filter(|it| inner.iter().all(|own| own.name != it.name)));
                (*fields, source.envelopes) = ([inner, plain].concat(), Envelopes::Removed);
            }
            _ => {}
        }
    }

    fn close(&self, value: &mut Struct, is_whole: bool) {
        value.is_closed = is_whole;
        value
            .fields
            .retain(|it| it.current_name.is_none() || self.names(&it.name));
        for Field {
            name, kind, parts, ..
        } in &mut value.fields
        {
            if let Some(parts) = parts
                .take()
                .filter(|_| self.outer_words.contains(&name.to_lowercase()))
            {
                *kind = parts;
            }
            if !self.names(name) {
                kind.accept_unknown();
            }
            if let Some(inner) = kind.inner_struct() {
                self.close(
                    inner,
                    is_whole || self.whole_words.contains(&name.to_lowercase()),
                );
            }
        }
    }

    fn add_words(&mut self, text: &str) -> Result<()> {
        let tokens = Vec::from_iter(tokenize(text)?.into_iter().map(|it| it.token));
        for index in 0..tokens.len() {
            let (word, rest) = match &tokens[index..] {
                [Token::Word(word), rest @ ..] => (&word.value, rest),
                [Token::SingleQuotedString(word), Token::RBracket, rest @ ..] => (word, rest),
                _ => continue,
            };
            self.words.insert(word.to_lowercase());
            let words = match rest {
                [Token::Period, ..]
                | [Token::LBracket, Token::SingleQuotedString(_), ..]
                | [Token::LBracket, _, Token::RBracket, Token::Period, ..] => &mut self.outer_words,
                _ => &mut self.whole_words,
            };
            words.insert(word.to_lowercase());
        }
        Ok(())
    }

    /// Replaces `a.b` and `latest(a)` by a single name in quotes, and takes the declarations of columns out.
    fn add_table(&mut self, factor: &mut TableFactor) -> Result<()> {
        let TableFactor::Table {
            name,
            alias,
            args,
            sample,
            version,
            partitions,
            ..
        } = factor
        else {
            return Ok(());
        };
        ensure!(
            sample.is_none() && version.is_none() && partitions.is_empty(),
            "use WHERE to read only a part of {name}"
        );
        if let Some(subquery) = self
            .find_subquery(&joined(name).value)
            .filter(|_| args.is_none())
        {
            *name = vec![subquery.clone()].into();
            return Ok(());
        }
        let function = name.to_string().to_lowercase();
        let ((topic, formats), is_latest) = match (&args, &*function) {
            (None, _) => ((joined(name), Formats::default()), None),
            (Some(it), "debezium" | "latest" | "records") => (
                table_function::arguments(&function, &it.args)?,
                Some(function != "records"),
            ),
            _ => return Ok(()),
        };
        let written = match args.take() {
            Some(_) => Ident::with_quote('"', format!("{function}({}{formats})", topic.value)),
            None => topic.clone(),
        };
        if is_latest.is_some() || name.0.len() > 1 {
            let name = Ident::new(topic.value.rsplit('.').next().unwrap_or_default());
            alias.get_or_insert(ast::TableAlias {
                explicit: true,
                name,
                columns: Vec::new(),
                at: None,
            });
        }
        *name = vec![written.clone()].into();
        let has_change_events = is_latest.is_some() && function == "debezium";
        self.words.extend(has_change_events.then(|| AFTER.into()));
        let table = self.tables.entry(written.value).or_insert(Table {
            has_change_events,
            topic,
            is_latest,
            formats,
            declared: Vec::new(),
        });
        for column in alias
            .iter_mut()
            .flat_map(|it| it.columns.extract_if(.., |it| it.data_type.is_some()))
        {
            let written = column.data_type.context("it has a type")?;
            let kind = declared_type(&written)?;
            let field = Field {
                ignores_case: column.name.quote_style.is_none(),
                time_kind: time::kind_of_type(&written),
                ..Field::new(column.name.value, kind)
            };
            let differs = |it: &Field| have_same_name(it, &field) && it.kind != field.kind;
            ensure!(
                !table.declared.iter().any(differs),
                "{} is declared with two types",
                field.name
            );
            table.declared.push(field);
        }
        Ok(())
    }
}

impl VisitorMut for Uses {
    type Break = anyhow::Error;

    fn pre_visit_query(&mut self, query: &mut ast::Query) -> ControlFlow<Self::Break> {
        if let Some(fetch) = query.fetch.take_if(|it| !it.percent && !it.with_ties) {
            let clause = query
                .limit_clause
                .get_or_insert(ast::LimitClause::LimitOffset {
                    limit: None,
                    offset: None,
                    limit_by: Vec::new(),
                });
            match clause {
                ast::LimitClause::LimitOffset {
                    limit: limit @ None,
                    ..
                } => *limit = fetch.quantity.or_else(|| Some(time::fill("1", &[]))),
                _ => return ControlFlow::Break(anyhow!("it has both LIMIT and FETCH")),
            }
        }
        let subqueries = query.with.iter().flat_map(|it| &it.cte_tables);
        let is_recursive = query.with.as_ref().is_some_and(|it| it.recursive);
        self.scopes.push((
            subqueries.map(|it| it.alias.name.clone()).collect(),
            is_recursive.into(),
        ));
        check_set_operations(&query.body)
            .map_or_else(|it| ControlFlow::Break(it.into()), ControlFlow::Continue)
    }

    /// Those after `WITH` are visited before a query's other subqueries.
    fn post_visit_query(&mut self, _: &mut ast::Query) -> ControlFlow<Self::Break> {
        self.scopes.pop();
        if let Some((_, defined)) = self.scopes.last_mut() {
            *defined += 1;
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut ast::Select) -> ControlFlow<Self::Break> {
        if select.prewhere.is_some() {
            return ControlFlow::Break(anyhow!("use WHERE instead of PREWHERE"));
        }
        lateral::group_joins(&mut select.from);
        wildcards::exclude_selected_metadata(&mut select.projection);
        let is_wildcard = |it| {
            matches!(
                it,
                &SelectItem::Wildcard(_) | &SelectItem::QualifiedWildcard(..)
            )
        };
        self.has_wildcard |=
            select.projection.is_empty() || select.projection.iter().any(is_wildcard);
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Self::Break> {
        self.add_table(factor)
            .map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }

    /// The function `hop` returns a list, but a query wants a row for each window.
    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Self::Break> {
        match expr {
            Expr::Function(call) if call.name.to_string().eq_ignore_ascii_case("hop") => {
                let inner = ast::FunctionArg::Unnamed(ast::FunctionArgExpr::Expr(Expr::Function(
                    call.clone(),
                )));
                if let ast::FunctionArguments::List(list) = &mut call.args {
                    (list.args, call.name) = (vec![inner], vec![Ident::new("unnest")].into());
                }
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

pub fn parser(text: &str) -> Result<Parser<'static>> {
    Ok(Parser::new(&GenericDialect).try_with_sql(text)?)
}

/// A dot is a part of a topic's name.
pub fn joined(name: &ObjectName) -> Ident {
    let parts = Vec::from_iter(name.0.iter().filter_map(|it| it.as_ident()));
    let value = Vec::from_iter(parts.iter().map(|it| &*it.value)).join(".");
    Ident {
        quote_style: parts.iter().find_map(|it| it.quote_style),
        ..Ident::new(value)
    }
}

fn declared_type(written: &ast::DataType) -> Result<Type> {
    let (context, schema) = (
        super::context(Default::default(), Default::default()),
        DFSchema::empty(),
    );
    let kind = context
        .parse_sql_expr(&format!("CAST(NULL AS {written})"), &schema)?
        .get_type(&schema)?;
    Type::from_arrow(&kind).with_context(|| format!("a column can't have the type {written}"))
}
