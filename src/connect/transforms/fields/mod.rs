//! The transforms of a record's key or value, which is a struct if it has a schema, and otherwise a map.

mod cast;
mod extract;
mod flatten;
mod header_from;
mod hoist;
mod insert;
mod maps;
mod mask;
mod metadata;
mod numbers;
mod replace;
pub mod structs;
mod timestamp;
mod value_to_key;

use std::mem::take;

use klamm_connect::{Data, Error, Record, Result, Settings, Text, Warnings};

use crate::transform::{Transform, Verdict};

pub use cast::Cast;
pub use extract::ExtractField;
pub use flatten::Flatten;
pub use header_from::HeaderFrom;
pub use hoist::HoistField;
pub use insert::InsertField;
pub use mask::MaskField;
pub use metadata::SetSchemaMetadata;
pub use replace::ReplaceField;
pub use timestamp::TimestampConverter;
pub use value_to_key::ValueToKey;

/// A transform whose class has the variants `$Key` and `$Value`.
pub trait PartTransform: Send {
    /// `data` has been taken out of the record, and the result takes its place.
    fn apply(&mut self, data: Data, record: &mut Record) -> Result<Data>;

    /// See [`Transform::set_warnings`].
    fn set_warnings(&mut self, _: Warnings) {}
}

#[derive(Clone, Copy)]
pub enum Part {
    Key,
    Value,
}

impl Part {
    fn of(self, record: &mut Record) -> &mut Data {
        match self {
            Part::Key => &mut record.key,
            Part::Value => &mut record.value,
        }
    }
}

/// One variant of a [`PartTransform`].
pub struct OnPart {
    pub part: Part,
    pub transform: Box<dyn PartTransform>,
}

impl Transform for OnPart {
    fn apply(&mut self, record: &mut Record) -> Result<Verdict> {
        let data = take(self.part.of(record));
        *self.part.of(record) = self.transform.apply(data, record)?;
        Ok(Verdict::Keep)
    }

    fn set_warnings(&mut self, warnings: Warnings) {
        self.transform.set_warnings(warnings);
    }
}

/// The items of a list, each once.
pub fn names(settings: &Settings, key: &str) -> Vec<Text> {
    let names: indexmap::IndexSet<_> = settings.list(key).collect();
    names.into_iter().map(Text::from).collect()
}

/// Puts a field's name before an error of its value.
fn in_field(name: &str) -> impl FnOnce(Error) -> Error + '_ {
    move |error| error.context(format_args!("field {name}"))
}
