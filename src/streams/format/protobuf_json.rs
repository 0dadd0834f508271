//! [`ProtobufJson`]: reads Protobuf's JSON into ordinary types.

use serde::de::value::{MapDeserializer, SeqDeserializer};
use serde::de::{Deserializer, IntoDeserializer, Visitor};
use serde_json::{Error, Result, Value};

/// That JSON has its field names in camel case, and 64-bit integers, infinite floats and the keys of maps as strings. This gives a
/// type the names and numbers that it asks for.
pub struct ProtobufJson(pub Value);

macro_rules! parse_strings {
    ($($method:ident $visit:ident),*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
            match self.0.as_str().and_then(|it| it.parse().ok()) {
                Some(parsed) => visitor.$visit(parsed),
                None => self.0.$method(visitor),
            }
        }
    )*};
}

impl<'de> Deserializer<'de> for ProtobufJson {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.deserialize_struct("", &[], visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        fields: &[&str],
        visitor: V,
    ) -> Result<V::Value> {
        match self.0 {
            Value::Array(items) => {
                SeqDeserializer::new(items.into_iter().map(Self)).deserialize_any(visitor)
            }
            Value::Object(members) => {
                let rename = |(name, value)| (Self(field_for(name, fields).into()), Self(value));
                MapDeserializer::new(members.into_iter().map(rename)).deserialize_any(visitor)
            }
            other => other.deserialize_any(visitor),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.0 {
            Value::Null => visitor.visit_none(),
            _ => visitor.visit_some(self),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        self.0.deserialize_enum(name, variants, visitor)
    }

    parse_strings! {
        deserialize_i32 visit_i32, deserialize_i64 visit_i64, deserialize_u32 visit_u32, deserialize_u64 visit_u64,
        deserialize_f32 visit_f32, deserialize_f64 visit_f64, deserialize_bool visit_bool
    }

    serde::forward_to_deserialize_any! {
        i8 i16 i128 u8 u16 u128 char str string bytes byte_buf unit unit_struct seq tuple tuple_struct map identifier ignored_any
    }
}

impl IntoDeserializer<'_, Error> for ProtobufJson {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

fn field_for(name: String, fields: &[&str]) -> String {
    let field = fields.iter().find(|it| camel_case(it).eq(name.chars()));
    field.map_or(name, |it| it.to_string())
}

fn camel_case(name: &str) -> impl Iterator<Item = char> + '_ {
    let before = std::iter::once(' ').chain(name.chars());
    before.zip(name.chars()).filter_map(|pair| match pair {
        (_, '_') => None,
        ('_', char) => Some(char.to_ascii_uppercase()),
        (_, char) => Some(char),
    })
}
