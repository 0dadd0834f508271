//! Random schemas and changes to them. One seed always gives the same.

use crate::protobuf::tree::{
    Enum, EnumValue, Extend, Extensions, Field, FieldType, File, Group, Label, Message, Numbers,
    Oneof, Reserved, ReservedItem, Setting, Value,
};

const SCALARS: [&str; 15] = [
    "double", "float", "int32", "int64", "uint32", "uint64", "sint32", "sint64", "fixed32",
    "fixed64", "sfixed32", "sfixed64", "bool", "string", "bytes",
];

/// A small generator (SplitMix64).
pub struct Random(pub u64);

impl Random {
    pub fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % limit as u64) as usize
    }

    pub fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.below(items.len())]
    }

    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for place in (1..items.len()).rev() {
            items.swap(place, self.below(place + 1));
        }
    }
}

/// Makes names that are there only once, so that none hides another.
pub struct Maker {
    pub random: Random,
    is_proto3: bool,
    package: Option<String>,
    names: usize,
    messages: Vec<String>,
    enums: Vec<String>,
}

impl Maker {
    pub fn new(seed: u64) -> Maker {
        let mut random = Random(seed);
        Maker {
            is_proto3: !random.one_in(3),
            package: random.one_in(2).then(|| "shop.orders".to_owned()),
            random,
            names: 0,
            messages: Vec::new(),
            enums: Vec::new(),
        }
    }

    pub fn file(&mut self) -> File {
        let count = 1 + self.random.below(4);
        let mut messages: Vec<Message> = (0..count).map(|_| self.outline("", 0)).collect();
        let enums = vec![self.enumeration("")];
        messages.iter_mut().for_each(|message| self.fill(message));
        let mut extends = Vec::new();
        if !self.is_proto3 {
            messages[0].extensions.push(Extensions {
                ranges: vec![Numbers {
                    first: 500,
                    last: 600,
                    is_range: true,
                }],
                options: Vec::new(),
            });
            extends.push(Extend {
                message: messages[0].name.clone(),
                fields: vec![self.field(500, true)],
                groups: Vec::new(),
            });
        }
        File {
            syntax: Some(if self.is_proto3 { "proto3" } else { "proto2" }.to_owned()),
            package: self.package.clone(),
            messages,
            enums,
            extends,
            ..File::default()
        }
    }

    fn name(&mut self, start: &str) -> String {
        self.names += 1;
        format!("{start}{}", self.names)
    }

    /// Types first, because fields may have the type of any message.
    fn outline(&mut self, outer: &str, depth: usize) -> Message {
        let name = self.name("M");
        let path = format!("{outer}{name}");
        self.messages.push(path.clone());
        let inner = format!("{path}.");
        let nested = if depth < 3 { self.random.below(3) } else { 0 };
        Message {
            messages: (0..nested)
                .map(|_| self.outline(&inner, depth + 1))
                .collect(),
            enums: (0..self.random.below(2))
                .map(|_| self.enumeration(&inner))
                .collect(),
            name,
            ..Message::default()
        }
    }

    fn enumeration(&mut self, outer: &str) -> Enum {
        let name = self.name("E");
        self.enums.push(format!("{outer}{name}"));
        let values = (0..1 + self.random.below(4)).map(|number| EnumValue {
            name: self.name("V"),
            number: number as i32,
            options: self.deprecated(),
        });
        let values = values.collect();
        let reserved = if self.random.one_in(3) {
            reserved(700, 800)
        } else {
            Vec::new()
        };
        Enum {
            name,
            reserved,
            options: Vec::new(),
            values,
        }
    }

    fn fill(&mut self, message: &mut Message) {
        let mut numbers: Vec<i32> = (1..1 + self.random.below(9) as i32).collect();
        self.random.shuffle(&mut numbers);
        while let Some(number) = numbers.pop() {
            if self.random.one_in(5) {
                let mut fields = vec![self.oneof_field(number)];
                fields.extend(numbers.pop().map(|number| self.oneof_field(number)));
                message.oneofs.push(Oneof {
                    name: self.name("o"),
                    options: Vec::new(),
                    fields,
                    groups: Vec::new(),
                });
            } else {
                message.fields.push(self.field(number, false));
            }
        }
        if !self.is_proto3 && self.random.one_in(4) {
            let body = Message {
                name: self.name("G"),
                ..Message::default()
            };
            message.groups.push(Group {
                label: Some(Label::Optional),
                number: 90,
                options: Vec::new(),
                body,
            });
        }
        if self.random.one_in(3) {
            message.reserved = reserved(100, 100 + self.random.below(3) as i32);
        }
        message.options = self.deprecated();
        message
            .messages
            .iter_mut()
            .for_each(|nested| self.fill(nested));
    }

    fn oneof_field(&mut self, number: i32) -> Field {
        let mut field = self.field(number, true);
        field.label = None;
        field
    }

    /// With a label that the syntax allows.
    pub fn field(&mut self, number: i32, is_single: bool) -> Field {
        let kind = match self.random.below(8) {
            0 if !is_single => FieldType::Map {
                key: "string".to_owned(),
                value: self.type_name(),
            },
            _ => FieldType::Named(self.type_name()),
        };
        let label = match kind {
            FieldType::Map { .. } => None,
            _ if !is_single && self.random.one_in(4) => Some(Label::Repeated),
            _ if !self.is_proto3 || self.random.one_in(4) => Some(Label::Optional),
            _ => None,
        };
        let mut options = self.deprecated();
        if !self.is_proto3
            && label == Some(Label::Optional)
            && kind == FieldType::Named("string".to_owned())
        {
            options.push(Setting::standard(
                "default",
                Value::Text("\"é\"\n\u{1}\\".into()),
            ));
        }
        if self.random.one_in(5) {
            options.push(Setting::standard(
                "json_name",
                Value::Text(self.name("j").into()),
            ));
        }
        Field {
            label,
            kind,
            name: self.name("f_"),
            number,
            options,
        }
    }

    pub fn type_name(&mut self) -> String {
        match self.random.below(6) {
            0 => self.random.pick(&self.enums).clone(),
            1 => match &self.package {
                Some(package) => format!(".{package}.{}", self.random.pick(&self.messages)),
                None => format!(".{}", self.random.pick(&self.messages)),
            },
            2 => self.random.pick(&self.messages).clone(),
            _ => (*self.random.pick(&SCALARS)).to_owned(),
        }
    }

    fn deprecated(&mut self) -> Vec<Setting> {
        let is_deprecated = self.random.one_in(6);
        let option = Setting::standard("deprecated", Value::Word("true".to_owned()));
        is_deprecated.then_some(option).into_iter().collect()
    }
}

fn reserved(first: i32, last: i32) -> Vec<Reserved> {
    let range = Numbers {
        first,
        last,
        is_range: first != last,
    };
    let items = [
        ReservedItem::Numbers(range),
        ReservedItem::Name("gone".to_owned()),
    ];
    items.map(|item| Reserved { items: vec![item] }).into()
}
