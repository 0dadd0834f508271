//! The names of tables and columns. They are always quoted in SQL, so any text is a name and nothing else.

use std::fmt;

use klamm_connect::{ConfigError, Error, Result, Settings};

use crate::postgres::connection::identifier;

/// PostgreSQL cuts longer names, so that two of them could mean the same table or column.
const NAME_BYTES_MAX: usize = 63;
const TOPIC: &str = "${topic}";
/// The remedy for names that differ only in their case, for either sink.
pub const KEEP_CASE: &str =
    "set quote.identifiers=true, or quote.sql.identifiers=always in Confluent's sink";

/// A name that PostgreSQL stores as it is. `Display` quotes it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Name(String);

impl Name {
    pub fn new(text: String) -> Result<Name> {
        let fault = match text.len() {
            0 => "is empty".into(),
            1..=NAME_BYTES_MAX if !text.contains('\0') => return Ok(Name(text)),
            1..=NAME_BYTES_MAX => "has a NUL character".into(),
            _ => format!("is longer than PostgreSQL's {NAME_BYTES_MAX} bytes"),
        };
        let start: String = text.chars().take(300).collect();
        Err(Error::data(format!("the name {start:?} {fault}")))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&identifier(&self.0))
    }
}

/// A table, in a schema or on the search path. `Display` quotes it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct TableName {
    schema: Option<Name>,
    table: Name,
}

impl TableName {
    /// A table in the same schema.
    pub fn sibling(&self, table: &str) -> Result<TableName> {
        Ok(TableName {
            schema: self.schema.clone(),
            table: Name::new(table.into())?,
        })
    }
}

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.schema {
            Some(schema) => write!(f, "{schema}.{}", self.table),
            None => self.table.fmt(f),
        }
    }
}

/// Derives names from topics and fields.
pub struct Naming {
    format: String,
    default_schema: Option<Name>,
    splits_topics: bool,
    folds_case: bool,
}

impl Naming {
    /// `schema` is the URL's `currentSchema`, which is written as in SQL.
    pub fn new(settings: &Settings, schema: Option<String>) -> Result<Naming, ConfigError> {
        let default_schema = schema.map(|text| match text.strip_prefix('"') {
            _ if text.contains(',') => Err(Error::data("currentSchema must be one schema")),
            Some(quoted) => Name::new(quoted.trim_end_matches('"').into()),
            None => Name::new(text.to_ascii_lowercase()),
        });
        let naming = Naming {
            format: settings.text("table.name.format").into(),
            default_schema: (default_schema.transpose())
                .map_err(|error| ConfigError::new("connection.url", error))?,
            splits_topics: settings.boolean("klamm.topic.names.schema"),
            folds_case: settings.text("quote.sql.identifiers") == "never",
        };
        (naming.table("t")).map_err(|error| ConfigError::new("table.name.format", error))?;
        Ok(naming)
    }

    pub fn name(&self, text: &str) -> Result<Name> {
        Name::new(match self.folds_case {
            true => text.to_ascii_lowercase(),
            false => text.to_owned(),
        })
    }

    /// Whether two different texts give the same name.
    pub fn confuses(&self, text: &str, other: &str) -> bool {
        self.folds_case && text != other && text.eq_ignore_ascii_case(other)
    }

    /// The table for a topic. Only the format's own dots separate names, unless the config says otherwise.
    pub fn table(&self, topic: &str) -> Result<TableName> {
        match self.splits_topics {
            true => self.table_by_dots(topic),
            false => self.qualified(self.format.split('.').map(|it| it.replace(TOPIC, topic))),
        }
    }

    /// The table that Java's connector takes for a topic.
    pub fn table_by_dots(&self, topic: &str) -> Result<TableName> {
        self.configured(&self.format.replace(TOPIC, topic))
    }

    /// Reads `table`, `schema.table` or `database.schema.table`.
    pub fn configured(&self, text: &str) -> Result<TableName> {
        self.qualified(text.split('.').map(str::to_owned))
    }

    fn qualified(&self, parts: impl Iterator<Item = String>) -> Result<TableName> {
        let (schema, table) = match &parts.collect::<Vec<_>>()[..] {
            [table] => (self.default_schema.clone(), self.name(table)?),
            [schema, table] | [_, schema, table] => (Some(self.name(schema)?), self.name(table)?),
            _ => return Err(Error::data("a table's name has more than two dots")),
        };
        Ok(TableName { schema, table })
    }
}
