//! The types of a schema in one list, where they refer to each other by position, since they may be recursive.

#![expect(missing_docs, reason = "the names are those of Avro's specification")]

use super::json::{Json, Properties};
use super::name::{Name, PRIMITIVES};
use indexmap::{IndexMap, IndexSet};
use std::collections::BTreeMap;

/// The position of a type in [`Types`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct TypeId(u32);

impl TypeId {
    /// Whether it is a primitive type without properties. All uses of such a type share their id.
    pub fn is_shared(self) -> bool {
        self.position() < PRIMITIVES.len()
    }

    pub(super) fn shifted(self, by: u32) -> TypeId {
        TypeId(self.0 + by)
    }

    /// For lists with an element for each type.
    pub fn position(self) -> usize {
        self.0 as usize
    }
}

/// One type.
#[derive(Clone, Debug)]
pub struct Type {
    pub kind: Kind,
    /// Records, enums and fixed types have one.
    pub named: Option<Box<Named>>,
    /// Everything that Avro gives no meaning, and the logical type.
    pub properties: Properties,
    /// After resolution: the branch of the reader's union as which it is read, if that has several.
    pub branch: Option<Box<str>>,
}

#[derive(Clone, Debug)]
pub enum Kind {
    Primitive(Primitive),
    Array(TypeId),
    Map(TypeId),
    Union(Vec<TypeId>),
    Fixed(i32),
    Enum(Enum),
    Record(Record),
}

/// In the order of `PRIMITIVES`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Primitive {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
}

#[derive(Clone, Debug)]
pub struct Enum {
    pub symbols: IndexSet<String>,
    /// For symbols that a reader doesn't know.
    pub default: Option<String>,
    /// After resolution: the symbols that the reader lacks, with its default.
    pub replaced: BTreeMap<String, String>,
}

#[derive(Clone, Debug)]
pub struct Record {
    pub fields: IndexMap<String, Field>,
    /// Written `error` instead of `record`, for protocols.
    pub is_error: bool,
}

#[derive(Clone, Debug)]
pub struct Field {
    pub field_type: TypeId,
    pub doc: Option<String>,
    pub default: Option<Json>,
    pub order: Order,
    pub aliases: IndexSet<String>,
    pub properties: Properties,
    pub origin: Origin,
}

/// Where a field gets its value. Only resolution changes that.
#[derive(Clone, Debug, Default)]
pub enum Origin {
    #[default]
    Data,
    /// The data, whose writer had this name for it.
    Renamed(String),
    /// The data lacks it. This is the reader's default, encoded.
    Default(Vec<u8>),
}

/// How records are sorted by a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    Ascending,
    Descending,
    Ignore,
}

#[derive(Clone, Debug)]
pub struct Named {
    pub name: Name,
    pub doc: Option<String>,
    pub aliases: IndexSet<Name>,
}

/// All types of a schema and of its references.
#[derive(Clone, Debug)]
pub struct Types(Vec<Type>);

impl Types {
    /// The primitive types without properties, which come first in each list.
    pub(super) fn new() -> Types {
        use Primitive::*;
        let primitives = [Null, Boolean, Int, Long, Float, Double, Bytes, String];
        Types(
            primitives
                .map(|one| Type::unnamed(Kind::Primitive(one), Properties::new()))
                .into(),
        )
    }

    /// The id of a primitive type without properties.
    pub fn primitive(word: &str) -> Option<TypeId> {
        let position = PRIMITIVES.iter().position(|known| *known == word)?;
        u32::try_from(position).ok().map(TypeId)
    }

    /// Appends a type. A text is never so long that it has more than 4 billion.
    pub fn add(&mut self, new: Type) -> TypeId {
        self.0.push(new);
        TypeId(u32::try_from(self.0.len() - 1).unwrap_or(u32::MAX))
    }

    pub fn get(&self, id: TypeId) -> &Type {
        &self.0[id.position()]
    }

    pub(super) fn get_mut(&mut self, id: TypeId) -> &mut Type {
        &mut self.0[id.position()]
    }

    /// Appends another schema's types, and returns by how much their ids have shifted.
    pub(super) fn append(&mut self, other: &Types) -> u32 {
        let start = self.len();
        self.0.extend_from_slice(&other.0);
        self.redirect(start, |id| id.shifted(start as u32));
        start as u32
    }

    pub fn is_null(&self, id: TypeId) -> bool {
        matches!(self.get(id).kind, Kind::Primitive(Primitive::Null))
    }

    #[expect(
        clippy::len_without_is_empty,
        reason = "it always has the primitive types"
    )]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// With their ids. A type comes after those that it contains, unless one is recursive or used before its definition.
    pub fn iter(&self) -> impl Iterator<Item = (TypeId, &Type)> {
        (0..).map(TypeId).zip(&self.0)
    }

    /// Lets all types from a position on refer to others instead.
    pub fn redirect(&mut self, from: usize, new_id: impl Fn(TypeId) -> TypeId) {
        for id in self.0[from..].iter_mut().flat_map(Type::parts_mut) {
            *id = new_id(*id);
        }
    }

    /// Whether two definitions of a name agree, so that the second is only a repetition. Texts for people, aliases and the
    /// default of an enum don't count.
    pub fn is_repetition(&self, first: TypeId, second: TypeId) -> bool {
        let (first, second) = (self.get(first), self.get(second));
        first.properties == second.properties
            && match (&first.kind, &second.kind) {
                (Kind::Record(first), Kind::Record(second)) => {
                    first.fields.len() == second.fields.len()
                        && first.fields.iter().zip(&second.fields).all(|(a, b)| {
                            a.0 == b.0
                                && a.1.default == b.1.default
                                && a.1.order == b.1.order
                                && a.1.properties == b.1.properties
                                && self.is_same(a.1.field_type, b.1.field_type)
                        })
                }
                (Kind::Enum(first), Kind::Enum(second)) => first.symbols.iter().eq(&second.symbols),
                (Kind::Fixed(first), Kind::Fixed(second)) => first == second,
                _ => false,
            }
    }

    /// Named types with the same name agree already.
    fn is_same(&self, first: TypeId, second: TypeId) -> bool {
        if first == second {
            return true;
        }
        let (first, second) = (self.get(first), self.get(second));
        if let (Some(first), Some(second)) = (&first.named, &second.named) {
            return first.name == second.name;
        }
        first.properties == second.properties
            && match (&first.kind, &second.kind) {
                (Kind::Primitive(first), Kind::Primitive(second)) => first == second,
                (Kind::Array(first), Kind::Array(second))
                | (Kind::Map(first), Kind::Map(second)) => self.is_same(*first, *second),
                (Kind::Union(first), Kind::Union(second)) => {
                    first.len() == second.len()
                        && first.iter().zip(second).all(|(a, b)| self.is_same(*a, *b))
                }
                _ => false,
            }
    }
}

impl Type {
    pub fn unnamed(kind: Kind, properties: Properties) -> Type {
        Type {
            kind,
            named: None,
            branch: None,
            properties,
        }
    }

    /// The word that `type` has in a schema.
    pub fn word(&self) -> &'static str {
        match &self.kind {
            Kind::Primitive(primitive) => PRIMITIVES[*primitive as usize],
            Kind::Array(_) => "array",
            Kind::Map(_) => "map",
            Kind::Union(_) => "union",
            Kind::Fixed(_) => "fixed",
            Kind::Enum(_) => "enum",
            Kind::Record(_) => "record",
        }
    }

    /// The full name, or the word of a type that has no name. A union may have each only once.
    pub fn full_name(&self) -> &str {
        match &self.named {
            Some(named) => named.name.full(),
            None => self.word(),
        }
    }

    /// The types that this one contains.
    pub fn parts(&self) -> Vec<TypeId> {
        match &self.kind {
            Kind::Array(part) | Kind::Map(part) => vec![*part],
            Kind::Union(branches) => branches.clone(),
            Kind::Record(record) => record
                .fields
                .values()
                .map(|field| field.field_type)
                .collect(),
            Kind::Primitive(_) | Kind::Fixed(_) | Kind::Enum(_) => Vec::new(),
        }
    }

    fn parts_mut(&mut self) -> Vec<&mut TypeId> {
        match &mut self.kind {
            Kind::Array(part) | Kind::Map(part) => vec![part],
            Kind::Union(branches) => branches.iter_mut().collect(),
            Kind::Record(record) => {
                let fields = record.fields.values_mut();
                fields.map(|field| &mut field.field_type).collect()
            }
            Kind::Primitive(_) | Kind::Fixed(_) | Kind::Enum(_) => Vec::new(),
        }
    }
}
