//! `column.mask.with.N.chars` and `column.truncate.to.N.chars`. As in Debezium, they change rows, but not keys.

use klamm_connect::{ConfigError, Error, Result, Schema, Settings, Text, Type, Value};
use klamm_transforms::Pattern;

use super::names;
use super::types::DataType;

const LENGTH_MAX: usize = 10 << 20;
/// What the modifier of `varchar(n)` and `char(n)` adds to n.
const HEADER_BYTES: i32 = 4;

#[derive(Clone)]
pub enum Mask {
    Replace(Text),
    Truncate(usize),
}

/// The first that matches a column applies.
pub struct Masks(Vec<(Pattern, Mask)>);

impl Masks {
    pub fn new(settings: &Settings) -> Result<Masks, ConfigError> {
        let replace: fn(usize) -> Mask = |length| Mask::Replace("*".repeat(length).into());
        let mut masks = Vec::new();
        for (prefix, mask) in [
            ("column.mask.with.", replace),
            ("column.truncate.to.", Mask::Truncate),
        ] {
            for rest in settings.with_prefix(prefix).keys() {
                let key = format!("{prefix}{rest}");
                let length = rest.strip_suffix(".chars").and_then(|it| it.parse().ok());
                let message =
                    format!("must have the form {prefix}N.chars, with N up to {LENGTH_MAX}");
                let mask = mask(
                    length
                        .filter(|it| *it <= LENGTH_MAX)
                        .ok_or_else(|| ConfigError::new(&key, message))?,
                );
                for pattern in names::patterns(settings, &key)? {
                    masks.push((pattern, mask.clone()));
                }
            }
        }
        Ok(Masks(masks))
    }

    /// Whether the column with this full name has a mask.
    pub fn covers(&self, name: &str) -> Result<bool> {
        let mut matches = self.0.iter().map(|(pattern, _)| pattern.matches(name));
        matches.try_fold(false, |any, is_match| Ok(any | is_match?))
    }

    /// The mask of a column with this full name. It is noted in the schema of the column's field.
    pub fn choose(
        &self,
        name: &str,
        data_type: &DataType,
        schema: &mut Schema,
    ) -> Result<Option<Mask>> {
        let is_text = *schema.kind() == Type::String && schema.name().is_none();
        let is_bytes = *schema.kind() == Type::Bytes && schema.name().is_none();
        for (pattern, mask) in &self.0 {
            let (parameter, value) = match *mask {
                _ if !pattern.matches(name)? => continue,
                Mask::Replace(_) if is_text => ("masked", "true".into()),
                Mask::Replace(_) => {
                    return Err(Error::fatal(format!(
                        "{name} can't be masked, since it isn't text; put it in column.exclude.list"
                    )));
                }
                Mask::Truncate(length) => {
                    let declared = usize::try_from(data_type.modifier - HEADER_BYTES);
                    if !(is_bytes || *schema.kind() == Type::String)
                        || (data_type.name.ends_with("char")
                            && declared.is_ok_and(|it| it <= length))
                    {
                        break;
                    }
                    ("truncateLength", length.to_string())
                }
            };
            *schema = schema.clone().with_parameter(parameter, value);
            return Ok(Some(mask.clone()));
        }
        Ok(None)
    }
}

impl Mask {
    pub fn apply(&self, value: &mut Value) {
        match (self, value) {
            (Mask::Replace(text), value) => *value = text.clone().into(),
            (&Mask::Truncate(length), Value::Bytes(bytes)) => bytes.truncate(length),
            (&Mask::Truncate(length), Value::String(text)) => {
                if let Some((end, _)) = text.char_indices().nth(length) {
                    *text = text[..end].into();
                }
            }
            _ => {}
        }
    }
}
