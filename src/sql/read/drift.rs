//! [`Drift`]: notices records that outgrow the columns that a sample has suggested.

use std::sync::{Arc, Mutex};

use klamm_model::lock;
use klamm_record::RecordView;
use klamm_schema::RecordPart;
use klamm_streams::format::FormatError;
use tokio::sync::watch;

use super::decoder::unframe;
use super::{Sample, Schemas, Source, FIELDS_MAX};
use crate::continuous::{STREAM_NAMESPACE, TABLE_NAMESPACE};
use crate::data::{Field, Struct, Type};

/// The tasks of a continuous query make proposals, and wait for its runner to decide. Clones share their state.
#[derive(Clone, Default)]
pub struct Drift {
    proposal: watch::Sender<Option<Proposal>>,
    refused: Arc<Mutex<Vec<Proposal>>>,
}

#[derive(Clone, PartialEq)]
pub struct Proposal {
    pub current: Source,
    /// The best first: with the record's new fields, and then with only its wider types.
    pub choices: Vec<Source>,
}

#[derive(Clone, Copy, PartialEq)]
enum NewFields {
    Add,
    Ignore,
}

impl Drift {
    /// For a record that can't be read. Returns another error if the query may yet adapt to it.
    pub fn examine(
        &self,
        source: &Source,
        record: &RecordView<'_>,
        schemas: &Schemas,
    ) -> Option<FormatError> {
        let (found, is_result) = fields_of(source, record, schemas)?;
        let widened = |new_fields| {
            let mut wider = source.clone();
            widen_fields(&mut wider.value, &found, new_fields, is_result);
            wider
        };
        let mut choices = Vec::from([NewFields::Add, NewFields::Ignore].map(widened));
        choices.dedup();
        let proposal = Proposal {
            current: source.clone(),
            choices,
        };
        // New fields aren't why a proposal is refused.
        let is_refused = lock(&self.refused)
            .iter()
            .any(|it| it.choices.last() == proposal.choices.last());
        if is_refused || proposal.choices[0] == *source {
            return None;
        }
        self.proposal.send_replace(Some(proposal));
        Some(FormatError::Unavailable("it needs other columns".into()))
    }

    pub async fn next_proposal(&self) -> Proposal {
        loop {
            _ = self.proposal.subscribe().wait_for(Option::is_some).await;
            if let Some(proposal) = self.proposal.send_replace(None) {
                return proposal;
            }
        }
    }

    /// Such records are malformed from now on.
    pub fn refuse(&self, proposal: Proposal) {
        lock(&self.refused).push(proposal);
    }
}

/// The fields of JSON without a schema, or of another query's result, which may have been widened itself. Also says which it is.
fn fields_of(
    source: &Source,
    record: &RecordView<'_>,
    schemas: &Schemas,
) -> Option<(Vec<Field>, bool)> {
    let Some(framed) =
        unframe(RecordPart::Value, record).filter(|_| source.formats.value.is_none())
    else {
        let mut sample = Sample::new(source.formats);
        sample.add(record);
        return Some((sample.into_plain_fields()?, false));
    };
    let (schema, mut written) = (schemas.get(framed.schema).ok()?, Source::default());
    let name = schema.record_name(&[0])?;
    written.add_schema(&schema, &Default::default());
    [STREAM_NAMESPACE, TABLE_NAMESPACE]
        .iter()
        .any(|it| name.starts_with(it))
        .then_some((written.value.fields, true))
}

fn widen_fields(known: &mut Struct, found: &[Field], new_fields: NewFields, is_result: bool) {
    for field in found {
        match known.find(&field.name, 0) {
            Some(at) if known.fields[at].is_inferred || is_result => widen(
                &mut known.fields[at].kind,
                &field.kind,
                new_fields,
                is_result,
            ),
            Some(_) => {}
            None if !known.is_closed || field.kind == Type::Unknown => {}
            None if new_fields == NewFields::Add && known.fields.len() < FIELDS_MAX => {
                let mut added = field.clone();
                close(&mut added.kind);
                known.fields.push(added);
            }
            None => known.is_closed = false,
        }
    }
}

fn widen(known: &mut Type, found: &Type, new_fields: NewFields, is_result: bool) {
    match (known, found) {
        (known @ Type::Bigint, Type::Double) => *known = Type::Double,
        (Type::List(known), Type::List(found)) => widen(known, found, new_fields, is_result),
        (Type::Struct(known), Type::Struct(found)) => {
            widen_fields(known, &found.fields, new_fields, is_result)
        }
        _ => {}
    }
}

fn close(kind: &mut Type) {
    if let Some(inner) = kind.inner_struct() {
        inner.is_closed = true;
        inner.fields.iter_mut().for_each(|it| close(&mut it.kind));
    }
}
