//! `INSERT INTO topic VALUES …`: writes a record for each row.

use anyhow::{Context, Result, bail, ensure};
use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::arrow::datatypes::{Field, Fields};
use futures_util::TryStreamExt;
use indicatif::ProgressBar;
use klamm_client::{ProducerConfig, ProducerRecord};
use klamm_model::Operation;
use klamm_serdes::Encoder;
use klamm_sql_data::{self as data, Struct, TimeKind, Type, cast};
use klamm_sql_language::{Select, Target, resolve};
use klamm_sql_output::{json_object, text};
use klamm_sql_read::{Metadata, Source};

use super::Session;
use super::answer::Answer;
use super::select::Query;

/// A key and a value.
type Record = [Option<Vec<u8>>; 2];

/// Nothing is written unless all rows can be encoded.
pub async fn write_values(session: &Session, target: &Target, values: &Select) -> Result<Answer> {
    let (source, values) = (
        source_of(session, target).await?,
        &values.with_exact_values()?,
    );
    ensure!(
        source.written_by.is_none(),
        "{} is the result of a continuous query: insert into its input",
        source.topic
    );
    session
        .cluster
        .require(Operation::Write, &source.topic)
        .await?;
    let names = column_names(target, &source)?;
    let mut registry = session.cluster.schemas.registry.clone();
    let mut encoders = [None, None];
    for (encoder, (part, has_schema)) in encoders.iter_mut().zip([
        ("key", source.has_key_schema),
        ("value", source.has_value_schema),
    ]) {
        if has_schema {
            *encoder = Some(
                registry
                    .encoder(
                        &format!("{}-{part}", source.topic),
                        None,
                        Default::default(),
                    )
                    .await?,
            );
        }
    }
    let Answer::Rows(mut rows) = Query::new(session, values)
        .await?
        .run(&ProgressBar::hidden())
        .await?
    else {
        bail!("expected VALUES")
    };
    let mut records = Vec::new();
    while let Some(batch) = rows.batches.try_next().await? {
        let columns = Columns::new(&names, &batch, &source.value)?;
        for row in 0..batch.num_rows() {
            records.push(columns.encode(row, &encoders).with_context(|| {
                format!("row {} doesn't fit the topic's schema", records.len() + 1)
            })?);
        }
    }
    send(session, &source.topic, &records)
        .await
        .context("not all rows were written")?;
    let is_new = |name: &&String| {
        !source.value.fields.is_empty()
            && source.value.find(name, 0).is_none()
            && Metadata::named(name).is_none()
    };
    let notices = names
        .iter()
        .filter(is_new)
        .map(|it| format!("{it} is a new column of {}", source.topic));
    Ok(Answer::Written(records.len(), notices.collect()))
}

/// For each of the statement's columns, the topic's if it has that.
pub async fn known_columns(session: &Session, target: &Target) -> Result<Vec<Option<data::Field>>> {
    let source = source_of(session, target).await?;
    let known = |name: &String| Some(source.value.fields[source.value.find(name, 0)?].clone());
    Ok(column_names(target, &source)?.iter().map(known).collect())
}

async fn source_of(session: &Session, target: &Target) -> Result<Source> {
    let whole = Select::parse(&format!("SELECT * FROM \"{}\"", target.topic))?;
    let source = session
        .look_up(&whole)
        .await?
        .sources
        .into_values()
        .next()
        .context("it has a topic")?;
    Ok(source)
}

/// Spelled as the topic has them.
fn column_names(target: &Target, source: &Source) -> Result<Vec<String>> {
    let known = || source.value.fields.iter().map(|it| &*it.name);
    if target.columns.is_empty() {
        ensure!(
            known().next().is_some(),
            "{0} has no columns yet: name them, as in INSERT INTO {0} (id, city)",
            source.topic
        );
        return Ok(known().map(String::from).collect());
    }
    let names = Vec::from_iter(target.columns.iter().map(|it| {
        resolve(it, known().chain(["_key", "_value"]))
            .unwrap_or(it)
            .to_owned()
    }));
    ensure!(
        std::collections::BTreeSet::from_iter(&names).len() == names.len(),
        "it names a column twice"
    );
    Ok(names)
}

#[derive(Default)]
struct Columns {
    key: Option<ArrayRef>,
    /// `_value`, which takes the place of the fields.
    whole: Option<ArrayRef>,
    fields: Fields,
    values: Vec<ArrayRef>,
}

impl Columns {
    fn new(names: &[String], batch: &RecordBatch, known: &Struct) -> Result<Columns> {
        ensure!(
            names.len() == batch.num_columns(),
            "there are {} values for the columns {}",
            batch.num_columns(),
            names.join(", ")
        );
        let (mut columns, mut fields) = (Columns::default(), Vec::new());
        for (name, values) in names.iter().zip(batch.columns().iter().cloned()) {
            ensure!(
                !values.data_type().is_binary(),
                "{name} is binary: write such records with klamm produce"
            );
            match Metadata::named(name) {
                Some(Metadata::Key) => columns.key = Some(values),
                Some(Metadata::Value) => columns.whole = Some(values),
                Some(_) => bail!("{name} can't be set here: use klamm produce"),
                None => {
                    let column = known.find(name, 0).map(|it| &known.fields[it]);
                    let values = converted(&values, column)
                        .with_context(|| format!("can't write {name}"))?;
                    fields.push(Field::new(name, values.data_type().clone(), true));
                    columns.values.push(values);
                }
            }
        }
        ensure!(
            fields.is_empty() == columns.whole.is_some(),
            "it needs either fields or _value"
        );
        Ok(Columns {
            fields: fields.into(),
            ..columns
        })
    }

    fn encode(&self, row: usize, [for_keys, for_values]: &[Option<Encoder>; 2]) -> Result<Record> {
        let encode = |text: Option<String>, encoder: &Option<Encoder>| match encoder {
            Some(encoder) => text.map(|it| encoder.encode_text(&it)).transpose(),
            None => Ok(text.map(String::into_bytes)),
        };
        let key = self.key.as_ref().map_or(Ok(None), |it| text(it, row))?;
        let value = match &self.whole {
            Some(whole) => text(whole, row)?,
            None => Some(json_object(&self.fields, &self.values, row)?),
        };
        Ok([encode(key, for_keys)?, encode(value, for_values)?])
    }
}

/// In JSON, one value of another type would turn the whole column into text.
fn converted(values: &ArrayRef, column: Option<&data::Field>) -> Result<ArrayRef> {
    let own = Type::from_arrow(values.data_type()).context("a column can't have this type")?;
    let kind = match column.map(|it| &it.kind) {
        Some(Type::Bytes) if values.logical_null_count() < values.len() => {
            bail!("it is binary: write such records with klamm produce")
        }
        Some(Type::Interval) if values.logical_null_count() < values.len() => {
            bail!("it is an interval, which only a continuous query can write")
        }
        Some(kind)
            if values.data_type().is_null()
                || (own == Type::Text && !kind.to_arrow().is_nested()) =>
        {
            kind
        }
        Some(kind @ Type::Timestamp) if own == Type::Date => kind,
        Some(kind) if !is_similar(&own, kind) => bail!("it is {kind} in the topic, not {own}"),
        _ => &own,
    };
    let values = cast(values, &kind.to_arrow())?;
    match column.and_then(|it| it.time_kind) {
        // As text it gets no Z.
        Some(TimeKind::Local) => Ok(cast(&values, &Type::Text.to_arrow())?),
        _ => Ok(values),
    }
}

fn is_similar(value: &Type, column: &Type) -> bool {
    match (value, column) {
        (_, Type::Text | Type::Unknown) => true,
        (Type::List(value), Type::List(column)) | (Type::Map(value), Type::Map(column)) => {
            is_similar(value, column)
        }
        (Type::Struct(value), Type::Struct(column)) => value.fields.iter().all(|it| {
            column
                .find(&it.name, 0)
                .is_none_or(|at| is_similar(&it.kind, &column.fields[at].kind))
        }),
        _ => value == column || [value, column].iter().all(|it| it.to_arrow().is_numeric()),
    }
}

async fn send(session: &Session, topic: &str, records: &[Record]) -> Result<()> {
    let producer = session.cluster.client.producer(ProducerConfig::default());
    for [key, value] in records {
        drop(
            producer
                .send(ProducerRecord {
                    key: key.as_deref(),
                    value: value.as_deref(),
                    ..ProducerRecord::to(topic)
                })
                .await?,
        );
    }
    producer.close().await;
    producer.first_error().map_or(Ok(()), |it| Err(it.into()))
}
