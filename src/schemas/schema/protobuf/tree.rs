//! The parts of a `.proto` file as they are written, without comments. Messages come before enums, as in the stored
//! text.

/// A whole file.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct File {
    /// `proto2` or `proto3`, if the file says it.
    pub syntax: Option<String>,
    pub package: Option<String>,
    pub imports: Vec<Import>,
    pub options: Vec<Setting>,
    pub messages: Vec<Message>,
    pub enums: Vec<Enum>,
    pub extends: Vec<Extend>,
    pub services: Vec<Service>,
}

/// In the order in which the text has them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ImportKind {
    Plain,
    Public,
    Weak,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Import {
    pub kind: ImportKind,
    pub path: String,
}

/// A message, or the body of a group.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Message {
    pub name: String,
    pub reserved: Vec<Reserved>,
    pub options: Vec<Setting>,
    pub fields: Vec<Field>,
    pub oneofs: Vec<Oneof>,
    pub groups: Vec<Group>,
    pub extensions: Vec<Extensions>,
    pub extends: Vec<Extend>,
    pub messages: Vec<Message>,
    pub enums: Vec<Enum>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Field {
    pub label: Option<Label>,
    pub kind: FieldType,
    pub name: String,
    pub number: i32,
    /// With `default` and `json_name` at the end.
    pub options: Vec<Setting>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Label {
    Optional,
    Required,
    Repeated,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FieldType {
    /// A scalar, or the name of a message or an enum as it is written.
    Named(String),
    Map {
        key: String,
        value: String,
    },
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Oneof {
    pub name: String,
    pub options: Vec<Setting>,
    pub fields: Vec<Field>,
    pub groups: Vec<Group>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Group {
    pub label: Option<Label>,
    pub number: i32,
    pub options: Vec<Setting>,
    pub body: Message,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Extend {
    /// The name of the extended message as it is written.
    pub message: String,
    pub fields: Vec<Field>,
    pub groups: Vec<Group>,
}

/// A `reserved` statement.
#[derive(Clone, Debug, PartialEq)]
pub struct Reserved {
    pub items: Vec<ReservedItem>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReservedItem {
    Numbers(Numbers),
    Name(String),
}

/// An `extensions` statement.
#[derive(Clone, Debug, PartialEq)]
pub struct Extensions {
    pub ranges: Vec<Numbers>,
    pub options: Vec<Setting>,
}

/// Both ends belong to the range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Numbers {
    pub first: i32,
    pub last: i32,
    /// `5 to 5` is written so in the stored text.
    pub is_range: bool,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Enum {
    pub name: String,
    pub reserved: Vec<Reserved>,
    pub options: Vec<Setting>,
    pub values: Vec<EnumValue>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct EnumValue {
    pub name: String,
    pub number: i32,
    pub options: Vec<Setting>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Service {
    pub name: String,
    pub options: Vec<Setting>,
    pub methods: Vec<Method>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Method {
    pub name: String,
    pub input: MethodType,
    pub output: MethodType,
    pub options: Vec<Setting>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MethodType {
    pub is_stream: bool,
    pub message: String,
}

/// An option with its value, such as `(company.rule).max = 5`.
#[derive(Clone, Debug, PartialEq)]
pub struct Setting {
    /// `(company.rule)` and `max`.
    pub name: Vec<NamePart>,
    pub value: Value,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NamePart {
    pub name: String,
    /// Written in parentheses.
    pub is_extension: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// Without the quotes and escapes. Bytes, because escapes can make any.
    Text(Vec<u8>),
    /// As it is written.
    Number(String),
    /// `true`, `false` or the name of an enum's value.
    Word(String),
    List(Vec<Value>),
    /// Keys that are there several times have one list.
    Map(Vec<(String, Value)>),
}

/// The highest number that a field can have.
pub const MAX_FIELD_NUMBER: i32 = 536_870_911;

impl File {
    /// Adds an import unless the file has it.
    pub fn import(&mut self, path: &str) {
        if !self.imports.iter().any(|import| import.path == path) {
            self.imports.push(Import {
                kind: ImportKind::Plain,
                path: path.to_owned(),
            });
        }
    }
}

impl Message {
    /// With those of its oneofs.
    pub fn all_fields(&mut self) -> impl Iterator<Item = &mut Field> {
        let in_oneofs = self.oneofs.iter_mut().flat_map(|oneof| &mut oneof.fields);
        self.fields.iter_mut().chain(in_oneofs)
    }
}

impl Setting {
    /// An option of Protobuf's own.
    pub fn standard(name: &str, value: Value) -> Setting {
        let name = vec![NamePart {
            name: name.to_owned(),
            is_extension: false,
        }];
        Setting { name, value }
    }

    /// An option whose name is written in parentheses.
    pub fn extension(name: &str, value: Value) -> Setting {
        let mut setting = Setting::standard(name, value);
        setting.name[0].is_extension = true;
        setting
    }

    /// Whether neither Protobuf nor Confluent defines it.
    pub fn is_custom(&self) -> bool {
        let first = &self.name[0];
        first.is_extension && !first.name.trim_start_matches('.').starts_with("confluent.")
    }

    /// Whether it is the option of Protobuf's own with this name.
    pub fn is_standard(&self, name: &str) -> bool {
        matches!(&self.name[..], [part] if !part.is_extension && part.name == name)
    }
}

impl Numbers {
    /// A single number if both ends are the same.
    pub fn shortest(first: i32, last: i32) -> Numbers {
        Numbers {
            first,
            last,
            is_range: first != last,
        }
    }
}

/// Whole numbers that no integer type holds get an exponent, without which they would be no valid number.
pub fn print_float(number: f64) -> String {
    if number.abs() < 1e18 {
        number.to_string()
    } else {
        format!("{number:e}")
    }
}

impl Value {
    /// The values of a list, or else the value itself.
    pub fn into_items(self) -> Vec<Value> {
        match self {
            Value::List(values) => values,
            single => vec![single],
        }
    }

    /// A number if it begins like one.
    pub fn from_word(word: String) -> Value {
        if word.starts_with(|first: char| first.is_ascii_digit() || matches!(first, '-' | '.')) {
            Value::Number(word)
        } else {
            Value::Word(word)
        }
    }
}
