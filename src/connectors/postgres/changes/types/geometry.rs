//! PostgreSQL's geometric types and those of PostGIS. Most become well-known binary (WKB).

use bytes::Bytes;
use klamm_connect::{Field, Schema, Struct, Type, Value};

use super::{semantic, Codec};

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
            let schema = shape(
                "Circle",
                "Geometry (CIRCLE)",
                vec![Field::new("center", center.clone()), double("radius")],
            )
            .optional();
            Codec::new(schema.clone(), "<(0,0),0>", move |text| {
                let [x, y, radius] = *numbers(text)?.first_chunk()?;
                Some(Struct::new(&schema, vec![point(&center, &[x, y]), radius.into()]).into())
            })
        }
        "line" => {
            let schema = shape(
                "Line",
                "Geometry (LINE)",
                ["a", "b", "c"].map(double).into(),
            )
            .optional();
            Codec::new(schema.clone(), "{0,1,0}", move |text| {
                Some(
                    Struct::new(
                        &schema,
                        numbers(text)?.first_chunk::<3>()?.map(Value::from).into(),
                    )
                    .into(),
                )
            })
        }
        "box" => figure("box", "(0,0),(1,1)", |numbers| {
            let [x1, y1, x2, y2] = *numbers.first_chunk()?;
            Some(wkb(
                POLYGON,
                &[1, 5],
                &[x1, y1, x1, y2, x2, y2, x2, y1, x1, y1],
            ))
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
        "geography" => postgis(
            shape(
                "Geography",
                "Geography",
                vec![Field::new("wkb", Schema::of(Type::Bytes)), srid()],
            )
            .optional(),
        ),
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
    shape(
        "Point",
        "Geometry (POINT)",
        vec![
            double("x"),
            double("y"),
            Field::new("wkb", Schema::of(Type::Bytes).optional()),
            srid(),
        ],
    )
}

fn geometry_schema() -> Schema {
    let extensions = Schema::of(Type::Map(
        Schema::of(Type::String),
        Schema::of(Type::String),
    ))
    .optional();
    let fields = vec![
        Field::new("wkb", Schema::of(Type::Bytes)),
        srid(),
        Field::new("extensions", extensions),
    ];
    shape("Geometry", "Geometry", fields)
        .with_version(2)
        .optional()
}

fn point(schema: &Schema, [x, y]: &[f64; 2]) -> Value {
    Struct::new(
        schema,
        vec![
            (*x).into(),
            (*y).into(),
            wkb(POINT, &[], &[*x, *y]).into(),
            Value::Null,
        ],
    )
    .into()
}

fn line_string(numbers: Vec<f64>) -> Option<Bytes> {
    Some(wkb(LINE_STRING, &[numbers.len() as u32 / 2], &numbers))
}

/// A type that `extensions` names, since WKB has none like it.
fn figure(name: &'static str, zero: &'static str, to_wkb: fn(Vec<f64>) -> Option<Bytes>) -> Codec {
    let schema = geometry_schema();
    Codec::new(schema.clone(), zero, move |text| {
        let mut extensions = vec![("type".into(), name.into())];
        if name == "path" && text.starts_with(['(', '[']) {
            extensions.push(("closed".into(), text.starts_with('(').to_string().into()));
        }
        Some(
            Struct::new(
                &schema,
                vec![
                    to_wkb(numbers(text)?)?.into(),
                    Value::Null,
                    Value::Map(extensions),
                ],
            )
            .into(),
        )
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
    text.split(',')
        .map(|number| {
            number
                .trim_matches(['(', ')', '[', ']', '<', '>', '{', '}'])
                .parse()
                .ok()
        })
        .collect()
}

fn wkb(kind: u32, counts: &[u32], coordinates: &[f64]) -> Bytes {
    let mut bytes = vec![LITTLE_ENDIAN];
    bytes.extend(
        [kind]
            .iter()
            .chain(counts)
            .flat_map(|word| word.to_le_bytes()),
    );
    bytes.extend(coordinates.iter().flat_map(|number| number.to_le_bytes()));
    bytes.into()
}
