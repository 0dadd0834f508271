//! Seeded random data.

use klamm_connect::{Data, Decimal, Field, Schema, Struct, Type, Value};

const TEXTS: [&str; 12] = [
    "",
    "a",
    "Aa",
    "BB",
    "order id",
    "quote\" and \\",
    "tab\tline\n\u{1}\u{7f}",
    "Zürich",
    "日本語\u{2028}",
    "🦀",
    "</x>",
    "a longer text, which fills several words",
];

pub struct Random {
    state: u64,
    /// Java has no text for bytes.
    pub has_bytes: bool,
}

impl Random {
    pub fn new(seed: u64) -> Random {
        Random {
            state: seed,
            has_bytes: true,
        }
    }

    /// SplitMix64.
    pub fn bits(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.state ^ (self.state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    pub fn below(&mut self, end: usize) -> usize {
        (self.bits() % end as u64) as usize
    }

    pub fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    /// It may have any size and sign.
    fn integer(&mut self) -> i64 {
        self.bits() as i64 >> self.below(64)
    }

    /// A struct.
    pub fn record(&mut self) -> Data {
        let schema = self.fields(2);
        Data::new(&schema, self.present(&schema))
    }

    pub fn data(&mut self) -> Data {
        if !self.one_in(4) {
            return self.record();
        }
        let schema = self.schema(1);
        Data::new(&schema, self.value(&schema))
    }

    fn fields(&mut self, depth: usize) -> Schema {
        let fields =
            (0..=self.below(4)).map(|index| Field::new(format!("f{index}"), self.schema(depth)));
        let schema = Schema::of_struct(Vec::from_iter(fields));
        let name = self.pick(&[None, Some("Row"), Some("shop.Row"), Some("shop.Part")]);
        name.into_iter().fold(schema, Schema::with_name)
    }

    fn schema(&mut self, depth: usize) -> Schema {
        let primitives = [
            Type::Boolean,
            Type::Int8,
            Type::Int16,
            Type::Int32,
            Type::Int64,
            Type::Float32,
            Type::Float64,
        ];
        let mut schema = match self.below(if depth == 0 { 10 } else { 16 }) {
            0 if self.has_bytes => Schema::of(Type::Bytes),
            0..=2 => Schema::of(Type::String),
            3 => Schema::decimal(self.pick(&[-2, 0, 2, 9])),
            4 => self.pick(&[Schema::date(), Schema::time(), Schema::timestamp()]),
            5..=9 => Schema::of(self.pick(&primitives)),
            10 | 11 => self.fields(depth - 1),
            12 | 13 => Schema::of(Type::Array(self.schema(depth - 1))),
            _ => {
                let keys =
                    Schema::of(self.pick(&[Type::String, Type::String, Type::Int32, Type::Int64]));
                Schema::of(Type::Map(keys, self.schema(depth - 1)))
            }
        };
        if self.one_in(8) {
            schema = schema
                .with_doc(self.pick(&TEXTS))
                .with_parameter("p", self.pick(&TEXTS));
        }
        if self.one_in(3) {
            schema = schema.optional();
        }
        if !matches!(
            schema.kind(),
            Type::Struct(_) | Type::Array(_) | Type::Map(..)
        ) && self.one_in(5)
        {
            let default = self.present(&schema);
            schema = schema.with_default(default);
        }
        schema
    }

    fn value(&mut self, schema: &Schema) -> Value {
        match schema.is_optional() && self.one_in(3) {
            true => Value::Null,
            false => self.present(schema),
        }
    }

    fn present(&mut self, schema: &Schema) -> Value {
        // All versions of Java print these alike.
        let fraction = (self.below(20_001) as f64 - 10_000.0) / self.pick(&[1.0, 8.0, 100.0, 1e7]);
        match (
            schema.kind(),
            schema.name().and_then(|name| name.rsplit('.').next()),
        ) {
            (_, Some("Decimal")) => {
                let digits = i128::from(self.integer()) * i128::from(self.integer());
                Decimal::new(digits, schema.parameter("scale").unwrap().parse().unwrap())
                    .unwrap()
                    .into()
            }
            (_, Some("Date")) => Value::Date(self.below(100_000) as i32),
            (_, Some("Time")) => Value::Time(self.below(86_400_000) as i32),
            (_, Some("Timestamp")) => Value::Timestamp((self.bits() >> 22) as i64),
            (Type::Boolean, _) => self.one_in(2).into(),
            (Type::Int8, _) => (self.integer() as i8).into(),
            (Type::Int16, _) => (self.integer() as i16).into(),
            (Type::Int32, _) => (self.integer() as i32).into(),
            (Type::Int64, _) => self.integer().into(),
            (Type::Float32, _) => (fraction as f32).into(),
            (Type::Float64, _) => fraction.into(),
            (Type::String, _) => [self.pick(&TEXTS), self.pick(&TEXTS)].concat().into(),
            (Type::Bytes, _) => {
                Value::Bytes(self.bits().to_le_bytes()[self.below(9)..].to_vec().into())
            }
            (Type::Array(items), _) => {
                Value::Array((0..self.below(4)).map(|_| self.value(items)).collect())
            }
            (Type::Map(keys, values), _) => {
                let count = if values.fields().is_empty() {
                    self.pick(&[0, 1, 3, 14])
                } else {
                    2
                };
                let mut entries =
                    Vec::from_iter((0..count).map(|_| (self.value(keys), self.value(values))));
                klamm_connect::java::hash_map_order(&mut entries);
                Value::Map(entries)
            }
            (Type::Struct(fields), _) => Struct::new(
                schema,
                fields.iter().map(|it| self.value(&it.schema)).collect(),
            )
            .into(),
        }
    }
}
