//! Arrays, `hstore` and pgvector's vectors.

use klamm_connect::{Field, Schema, Text, Type, Value, java};

use super::{Codec, DataType, Loss, semantic, structure};

pub fn array(element: Codec, data_type: &DataType) -> Codec {
    let (has_required_elements, delimiter) =
        (data_type.has_required_elements(), data_type.delimiter());
    let schema = if has_required_elements {
        element.schema.clone()
    } else {
        element.schema.clone().optional()
    };
    let losses = element.losses.clone();
    let codec = Codec::new(Schema::of(Type::Array(schema)), "{}", move |text| {
        let values = elements(text, delimiter)?
            .into_iter()
            .map(|text| text.map_or(Some(Value::Null), |text| element.parse(&text)));
        values.collect::<Option<_>>().map(Value::Array)
    });
    Codec { losses, ..codec }.with_loss(Loss::Bounds)
}

/// The elements of an array such as `[0:2]={1,NULL,"a b"}`, unless it has several dimensions.
pub fn elements(text: &Text, delimiter: char) -> Option<Vec<Option<Text>>> {
    let mut rest = text
        .split_once('{')?
        .1
        .strip_suffix('}')
        .filter(|rest| !rest.starts_with('{'))?;
    let mut elements = Vec::new();
    while !rest.is_empty() {
        elements.push(token(text, &mut rest, delimiter)?);
        rest = rest.strip_prefix(delimiter).unwrap_or(rest);
    }
    Some(elements)
}

/// Takes a quoted or a bare value from `rest`, which is a part of `text`.
fn token(text: &Text, rest: &mut &str, delimiter: char) -> Option<Option<Text>> {
    let Some(quoted) = rest.strip_prefix('"') else {
        let (bare, after) = rest.split_at(rest.find(delimiter).unwrap_or(rest.len()));
        *rest = after;
        return (!bare.is_empty()).then(|| (bare != "NULL").then(|| text.slice_ref(bare)));
    };
    let (mut value, mut characters) = (String::new(), quoted.chars());
    loop {
        match characters.next()? {
            '"' => break,
            '\\' => value.push(characters.next()?),
            other => value.push(other),
        }
    }
    *rest = characters.as_str();
    Some(Some(value.into()))
}

/// The entries of `"a"=>"1", "b"=>NULL`, in the order that Debezium has them in.
fn hstore(text: &Text) -> Option<Vec<(Value, Value)>> {
    let (mut rest, mut entries) = (&**text, Vec::new());
    while !rest.is_empty() {
        let key = token(text, &mut rest, ',')??;
        rest = rest.strip_prefix("=>")?;
        entries.push((key.into(), token(text, &mut rest, ',')?.into()));
        rest = rest.trim_start_matches([',', ' ']);
    }
    java::hash_map_order(&mut entries);
    Some(entries)
}

pub fn hstore_map() -> Codec {
    let schema = Schema::of(Type::Map(
        Schema::of(Type::String),
        Schema::of(Type::String).optional(),
    ));
    Codec {
        is_hstore: true,
        ..Codec::new(schema, "", |text| hstore(text).map(Value::Map))
    }
}

pub fn hstore_json() -> Codec {
    let codec = Codec::new(semantic(Type::String, "data.Json"), "", |text| {
        let json = |value: &Value| serde_json::Value::from(value.as_str());
        let entries: Vec<_> = hstore(text)?
            .iter()
            .map(|(key, value)| format!("{}:{}", json(key), json(value)))
            .collect();
        Some(format!("{{{}}}", entries.join(",")).into())
    });
    Codec {
        is_hstore: true,
        ..codec
    }
}

/// From `[1,2.5]`.
pub fn vector(name: &str, number: Codec) -> Codec {
    let schema = semantic(Type::Array(number.schema.clone()), name);
    Codec::new(schema, "[]", move |text| {
        let list = text.strip_prefix('[')?.strip_suffix(']')?;
        let parse = |it| number.parse(&text.slice_ref(it));
        let values: Option<_> = list.split_terminator(',').map(parse).collect();
        values.map(Value::Array)
    })
}

/// From `{1:1.5,3:2}/25`.
pub fn sparse_vector() -> Codec {
    let entries = Schema::of(Type::Map(
        Schema::of(Type::Int16),
        Schema::of(Type::Float64),
    ));
    let fields = vec![
        Field::new("dimensions", Schema::of(Type::Int16)),
        Field::new("vector", entries),
    ];
    let schema =
        semantic(Type::Struct(fields), "data.SparseDoubleVector").with_doc("Sparse double vector");
    Codec::new(schema.clone(), "{}/0", move |text| {
        let (entries, dimensions) = text.strip_prefix('{')?.split_once("}/")?;
        let entry = |entry: &str| {
            let (index, number) = entry.split_once(':')?;
            Some((
                Value::Int16(index.parse().ok()?),
                Value::Float64(number.parse().ok()?),
            ))
        };
        let mut entries: Vec<_> = entries
            .split_terminator(',')
            .map(entry)
            .collect::<Option<_>>()?;
        let capacity = entries.len();
        java::hash_map_order_with_capacity(&mut entries, capacity);
        let dimensions = Value::Int16(dimensions.parse().ok()?);
        Some(structure(&schema, [dimensions, Value::Map(entries)]))
    })
}
