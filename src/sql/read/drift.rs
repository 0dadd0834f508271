//! [`Drift`]: notices records that outgrow the columns that a sample has suggested.

use std::sync::{Arc, Mutex};

use klamm_model::lock;
use klamm_record::RecordView;
use klamm_schema::RecordPart;
use klamm_sql_data::{Field, Struct, Type};
use klamm_streams::format::FormatError;
use tokio::sync::watch;

use super::decoder::unframe;
use super::markers::is_result;
use super::{FIELDS_MAX, Sample, Schemas, Source};

/// The tasks of a continuous query make proposals, and wait for its runner to decide. Clones share their state.
#[derive(Clone, Default)]
pub struct Drift {
    proposal: watch::Sender<Option<Proposal>>,
    /// The last choice of each refused proposal, and the reason.
    refused: Arc<Mutex<Vec<(Source, String)>>>,
}

/// Other columns, with which a query could read a record that it now can't.
pub struct Proposal {
    /// The source as the query has it.
    pub current: Source,
    /// The best first: for the following records too, for this one, and for this one without its new fields.
    pub choices: Vec<(Source, NewFields)>,
}

/// What happens to the fields that a source has no columns for.
#[derive(Clone, Copy, PartialEq)]
pub enum NewFields {
    /// The fields become columns.
    Add,
    /// The query continues without the fields.
    Ignore,
}

impl Drift {
    /// Takes the error of the first record. Returns one that makes the task wait if the query may yet adapt.
    pub fn examine(
        &self,
        error: FormatError,
        source: &Source,
        records: &[RecordView<'_>],
        schemas: &Schemas,
    ) -> FormatError {
        let FormatError::Malformed(problem) = &error else {
            return error;
        };
        let widened = |mut wider: Source, records, new_fields| {
            if let Some((found, is_result)) = fields_of(source, records, schemas) {
                widen_fields(&mut wider.value, &found, new_fields, is_result);
            }
            (wider, new_fields)
        };
        let [more, least] = [NewFields::Add, NewFields::Ignore]
            .map(|it| widened(source.clone(), &records[..1], it));
        if least.0 == *source {
            return error;
        }
        if let Some((_, reason)) = lock(&self.refused).iter().find(|it| it.0 == least.0) {
            return FormatError::Malformed(format!(
                "{problem}. The query can't adapt, since {reason}"
            ));
        }
        let mut choices = vec![
            widened(more.0.clone(), records, NewFields::Add),
            more,
            least,
        ];
        choices.retain(|(it, _)| it != source);
        choices.dedup_by(|one, other| one.0 == other.0);
        self.proposal.send_replace(Some(Proposal {
            current: source.clone(),
            choices,
        }));
        FormatError::Unavailable("it needs other columns".into())
    }

    /// Waits until a task makes a proposal.
    pub async fn next_proposal(&self) -> Proposal {
        loop {
            _ = self.proposal.subscribe().wait_for(Option::is_some).await;
            if let Some(proposal) = self.proposal.send_replace(None) {
                return proposal;
            }
        }
    }

    /// Such records are malformed from now on.
    pub fn refuse(&self, mut proposal: Proposal, reason: String) {
        lock(&self.refused).extend(proposal.choices.pop().map(|(least, _)| (least, reason)));
    }
}

/// The fields of JSON without a schema, or of another query's result, which may have been widened itself. Also says which it is.
fn fields_of(
    source: &Source,
    records: &[RecordView<'_>],
    schemas: &Schemas,
) -> Option<(Vec<Field>, bool)> {
    let Some(framed) =
        unframe(RecordPart::Value, &records[0]).filter(|_| source.formats.value.is_none())
    else {
        let mut sample = Sample::new(source.formats);
        records.iter().for_each(|it| sample.add(it));
        return Some((sample.into_plain_fields()?, false));
    };
    let (schema, mut written) = (schemas.get(framed.schema).ok()?, Source::default());
    let name = schema.record_name(&[0])?;
    written.add_schema(&schema, &Default::default());
    is_result(&name).then_some((written.value.fields, true))
}

fn widen_fields(known: &mut Struct, found: &[Field], new_fields: NewFields, is_result: bool) {
    for field in found {
        match known.find(&field.name, 0) {
            Some(at) if known.fields[at].has_large_integers => {}
            Some(at) if known.fields[at].is_inferred && field.has_large_integers => {
                known.fields[at].has_large_integers = true
            }
            Some(at) if known.fields[at].is_inferred || is_result => {
                let known = &mut known.fields[at];
                known.is_widened |= widen(&mut known.kind, &field.kind, new_fields, is_result);
            }
            Some(_) => {}
            None if !known.is_closed || field.kind == Type::Unknown => {}
            None if new_fields == NewFields::Add && known.fields.len() >= FIELDS_MAX => {}
            None if new_fields == NewFields::Add => {
                let mut added = field.clone();
                close(&mut added.kind);
                known.fields.push(added);
            }
            None => known.is_closed = false,
        }
    }
}

/// Returns whether its own integers, or those of its items, have become doubles.
fn widen(known: &mut Type, found: &Type, new_fields: NewFields, is_result: bool) -> bool {
    match (known, found) {
        (known @ Type::Bigint, Type::Double) => {
            *known = Type::Double;
            true
        }
        (Type::List(known), Type::List(found)) => widen(known, found, new_fields, is_result),
        (Type::Struct(known), Type::Struct(found)) => {
            widen_fields(known, &found.fields, new_fields, is_result);
            false
        }
        _ => false,
    }
}

fn close(kind: &mut Type) {
    kind.accept_unknown();
    if let Some(inner) = kind.inner_struct() {
        inner.is_closed = true;
        inner.fields.iter_mut().for_each(|it| close(&mut it.kind));
    }
}
