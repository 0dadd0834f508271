//! PostgreSQL's geometric types and those of PostGIS. Most become well-known binary (WKB).

use bytes::Bytes;
use klamm_connect::{Field, Schema, Struct, Type, Value};

use super::{Codec, semantic, structure};

const LITTLE_ENDIAN: u8 = 1;
const POINT: u32 = 1;
const LINE_STRING: u32 = 2;
const POLYGON: u32 = 3;
/// In PostGIS's extended form, this bit of the type says that the id of a coordinate system follows.
const HAS_SRID: u32 = 0x2000_0000;
const EMPTY_COLLECTION: &str = "010700000000000000";

pub fn codec(name: &str) -> Option<Codec> {
    Some(match name {
        "point" => {
            let schema = point_schema();
            Codec::new(schema.clone(), "(0,0)", move |text| {
                Some(point(&schema, numbers(text)?.first_chunk()?))
            })
        }
        "circle" => {
            let center = point_schema();
            let fields = vec![Field::new("center", center.clone()), double("radius")];
            let schema = shape("Circle", "Geometry (CIRCLE)", fields).optional();
            Codec::new(schema.clone(), "<(0,0),0>", move |text| {
                let [x, y, radius] = *numbers(text)?.first_chunk()?;
                Some(structure(&schema, [point(&center, &[x, y]), radius.into()]))
            })
        }
        "line" => {
            let fields = ["a", "b", "c"].map(double).into();
            let schema = shape("Line", "Geometry (LINE)", fields).optional();
            Codec::new(schema.clone(), "{0,1,0}", move |text| {
                let coefficients = numbers(text)?.first_chunk::<3>()?.map(Value::from);
                Some(structure(&schema, coefficients))
            })
        }
        "box" => figure("box", "(0,0),(1,1)", |numbers| {
            let [x1, y1, x2, y2] = *numbers.first_chunk()?;
            let ring = [x1, y1, x1, y2, x2, y2, x2, y1, x1, y1];
            Some(wkb(POLYGON, &[1, 5], &ring))
        }),
        "lseg" => figure("lseg", "(0,0),(1,0)", line_string),
        "path" => figure("path", "0,0,1,0", line_string),
        "polygon" => figure("polygon", "(0,0),(1,0),(0,1)", |mut ring| {
            if ring.first_chunk::<2>() != ring.last_chunk() {
                ring.extend_from_within(..2);
            }
            Some(wkb(POLYGON, &[1, ring.len() as u32 / 2], &ring))
        }),
        "geometry" => postgis(geometry_schema()),
        "geography" => {
            let fields = vec![Field::new("wkb", Schema::of(Type::Bytes)), srid()];
            postgis(shape("Geography", "Geography", fields).optional())
        }
        _ => return None,
    })
}

fn shape(name: &str, doc: &str, fields: Vec<Field>) -> Schema {
    semantic(Type::Struct(fields), &format!("data.geometry.{name}")).with_doc(doc)
}

fn double(name: &str) -> Field {
    Field::new(name, Schema::of(Type::Float64))
}

fn srid() -> Field {
    Field::new("srid", Schema::of(Type::Int32).optional())
}

fn point_schema() -> Schema {
    let wkb = Field::new("wkb", Schema::of(Type::Bytes).optional());
    let fields = vec![double("x"), double("y"), wkb, srid()];
    shape("Point", "Geometry (POINT)", fields)
}

fn geometry_schema() -> Schema {
    let string = Schema::of(Type::String);
    let extensions = Schema::of(Type::Map(string.clone(), string)).optional();
    let fields = vec![
        Field::new("wkb", Schema::of(Type::Bytes)),
        srid(),
        Field::new("extensions", extensions),
    ];
    shape("Geometry", "Geometry", fields)
        .with_version(2)
        .optional()
}

fn point(schema: &Schema, &[x, y]: &[f64; 2]) -> Value {
    let wkb = wkb(POINT, &[], &[x, y]);
    structure(schema, [x.into(), y.into(), wkb.into(), Value::Null])
}

fn line_string(numbers: Vec<f64>) -> Option<Bytes> {
    Some(wkb(LINE_STRING, &[numbers.len() as u32 / 2], &numbers))
}

/// A type that WKB lacks. It becomes the nearest shape, with its own name in the field `extensions`.
fn figure(name: &'static str, zero: &'static str, to_wkb: fn(Vec<f64>) -> Option<Bytes>) -> Codec {
    let schema = geometry_schema();
    Codec::new(schema.clone(), zero, move |text| {
        let mut extensions = vec![("type".into(), name.into())];
        if name == "path" && text.starts_with(['(', '[']) {
            extensions.push(("closed".into(), text.starts_with('(').to_string().into()));
        }
        let (wkb, extensions) = (to_wkb(numbers(text)?)?, Value::Map(extensions));
        Some(structure(&schema, [wkb.into(), Value::Null, extensions]))
    })
}

/// From extended WKB in hexadecimal.
fn postgis(schema: Schema) -> Codec {
    Codec::new(schema.clone(), EMPTY_COLLECTION, move |text| {
        let bytes = hex::decode(text.as_bytes()).ok()?;
        let read = if *bytes.first()? == LITTLE_ENDIAN {
            u32::from_le_bytes
        } else {
            u32::from_be_bytes
        };
        let word = |at: usize| Some(read(*bytes.get(at..)?.first_chunk()?));
        let srid = word(5).filter(|_| word(1).is_some_and(|kind| kind & HAS_SRID != 0));
        let mut values = vec![Bytes::from(bytes).into(), srid.map(|it| it as i32).into()];
        values.resize(schema.fields().len(), Value::Null);
        Some(Struct::new(&schema, values).into())
    })
}

fn numbers(text: &str) -> Option<Vec<f64>> {
    const BRACKETS: [char; 8] = ['(', ')', '[', ']', '<', '>', '{', '}'];
    let numbers = text.split(',').map(|it| it.trim_matches(BRACKETS));
    numbers.map(|it| it.parse().ok()).collect()
}

fn wkb(kind: u32, counts: &[u32], coordinates: &[f64]) -> Bytes {
    let mut bytes = vec![LITTLE_ENDIAN];
    bytes.extend(kind.to_le_bytes());
    bytes.extend(counts.iter().flat_map(|count| count.to_le_bytes()));
    bytes.extend(coordinates.iter().flat_map(|number| number.to_le_bytes()));
    bytes.into()
}
