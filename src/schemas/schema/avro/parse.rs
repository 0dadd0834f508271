//! Turns JSON into types, with the checks of Java's Avro library.

use super::attributes::{
    FIELD_KEYS, SCHEMA_KEYS, aliases, order, properties, required, required_name,
};
use super::defaults;
use super::json::{Json, Properties};
use super::name::{Letters, Name, PRIMITIVES};
use super::place::{Place, shorten};
use super::read::read;
use super::types::{Enum, Field, Kind, Named, Record, Type, TypeId, Types};
use crate::{Checks, SchemaError};
use indexmap::{IndexMap, IndexSet};
use std::collections::{HashMap, HashSet};

type Parsed<T = TypeId> = Result<T, SchemaError>;

/// Parses texts, each of which may use the names that the earlier ones have defined.
pub struct Parser {
    checks: Checks,
    types: Types,
    names: HashMap<String, TypeId>,
    /// Records whose fields are being parsed, from the outermost on.
    open: Vec<String>,
    /// Names that were used before their definitions, in full and as in the text.
    undefined: IndexMap<(String, String), Undefined>,
    defaults: Vec<defaults::Place>,
}

struct Undefined {
    /// Stands for the type until the whole text is read.
    substitute: TypeId,
    /// The first use.
    place: String,
}

impl Parser {
    pub fn new(checks: Checks) -> Parser {
        Parser {
            checks,
            types: Types::new(),
            names: HashMap::new(),
            open: Vec::new(),
            undefined: IndexMap::new(),
            defaults: Vec::new(),
        }
    }

    /// All types so far.
    pub fn into_types(self) -> Types {
        self.types
    }

    /// The full name of a record, enum or fixed type.
    pub fn name_of(&self, id: TypeId) -> Option<&str> {
        let named = self.types.get(id).named.as_ref();
        named.map(|named| named.name.full())
    }

    /// Parses the next text.
    pub fn parse(&mut self, text: &str) -> Parsed {
        let first = self.types.len();
        let json = read(text)?;
        let root = self.any_type(&json, None, &Place::ROOT)?;
        let root = self.define_later_names(first, root)?;
        if self.checks == Checks::New {
            defaults::check(&self.types, &self.defaults)?;
        }
        self.defaults.clear();
        Ok(root)
    }

    /// Java allows a name before its definition too.
    fn define_later_names(&mut self, first: usize, root: TypeId) -> Parsed {
        let mut found = HashMap::with_capacity(self.undefined.len());
        for ((full, word), Undefined { substitute, place }) in self.undefined.drain(..) {
            let id = self.names.get(&full).or_else(|| self.names.get(&word));
            let id = id.ok_or_else(|| {
                let message =
                    format!("the type {full:?} is defined neither here nor in a reference");
                SchemaError::new(shorten(message), place)
            })?;
            found.insert(substitute, *id);
        }
        let defined = |id| found.get(&id).copied().unwrap_or(id);
        if !found.is_empty() {
            self.types.redirect(first, defined);
        }
        Ok(defined(root))
    }

    fn any_type(&mut self, json: &Json, space: Option<&str>, place: &Place) -> Parsed {
        match json {
            Json::Text(word) => Ok(self.find(word, space, place)),
            Json::Array(branches) => self.union(branches, space, place),
            Json::Object(_) => match json.get("type").and_then(Json::as_text) {
                Some("record" | "error") => self.record(json, space, place),
                Some("enum") => self.enumeration(json, space, place),
                Some("fixed") => self.fixed(json, space, place),
                Some("array") => self.container("items", Kind::Array, json, space, place),
                Some("map") => self.container("values", Kind::Map, json, space, place),
                Some(word) => Ok(self.name_in_object(word, json, space, place)),
                None => Err(place.error("\"type\" is missing or not a string")),
            },
            other => Err(place.error(format!("{} is not a valid schema", other.kind()))),
        }
    }

    /// A primitive type may have properties. Any other name in an object is the name alone, as before version 1.12 of Java's
    /// library.
    fn name_in_object(
        &mut self,
        word: &str,
        json: &Json,
        space: Option<&str>,
        place: &Place,
    ) -> TypeId {
        let plain = self.find(word, space, place);
        let properties = properties(json, SCHEMA_KEYS);
        if PRIMITIVES.contains(&word) && !properties.is_empty() {
            let kind = self.types.get(plain).kind.clone();
            self.types.add(Type::unnamed(kind, properties))
        } else {
            plain
        }
    }

    fn find(&mut self, word: &str, space: Option<&str>, place: &Place) -> TypeId {
        if let Some(id) = Types::primitive(word) {
            return id;
        }
        let name = Name::new(word, space);
        // A name without a namespace is the second choice, after that of a record around this place too.
        let is_around = || self.open.iter().any(|open| open == name.full());
        let spaceless = || self.names.get(word).filter(|_| !is_around());
        if let Some(id) = self.names.get(name.full()).or_else(spaceless) {
            return *id;
        }
        let used = (name.full().to_owned(), word.to_owned());
        if let Some(undefined) = self.undefined.get(&used) {
            return undefined.substitute;
        }
        let substitute = self.types.add(Type {
            branch: None,
            kind: Kind::Record(Record {
                fields: IndexMap::new(),
                is_error: false,
            }),
            named: Some(Box::new(Named {
                name,
                doc: None,
                aliases: IndexSet::new(),
            })),
            properties: Properties::new(),
        });
        let place = place.to_string();
        self.undefined.insert(used, Undefined { substitute, place });
        substitute
    }

    fn union(&mut self, branches: &[Json], space: Option<&str>, place: &Place) -> Parsed {
        let mut types = Vec::with_capacity(branches.len());
        for (index, branch) in branches.iter().enumerate() {
            let place = place.index(index);
            if matches!(branch, Json::Array(_)) {
                return Err(place.error("a union may not contain another union directly"));
            }
            types.push(self.any_type(branch, space, &place)?);
        }
        let mut names = HashSet::with_capacity(types.len());
        for (index, branch) in types.iter().enumerate() {
            let name = self.types.get(*branch).full_name();
            if !names.insert(name) {
                let message = format!("the union contains {name:?} twice");
                return Err(place.index(index).error(message));
            }
        }
        let union = Type::unnamed(Kind::Union(types), Properties::new());
        Ok(self.types.add(union))
    }

    fn container(
        &mut self,
        key: &str,
        kind: fn(TypeId) -> Kind,
        json: &Json,
        space: Option<&str>,
        place: &Place,
    ) -> Parsed {
        let part = required(json, key, place)?;
        let part = self.any_type(part, space, &place.key(key))?;
        Ok(self.add_container(kind(part), json))
    }

    fn add_container(&mut self, kind: Kind, json: &Json) -> TypeId {
        self.types
            .add(Type::unnamed(kind, properties(json, SCHEMA_KEYS)))
    }

    fn fixed(&mut self, json: &Json, space: Option<&str>, place: &Place) -> Parsed {
        let named = self.named(json, space, place)?;
        // Java can't have longer arrays.
        let size = json
            .get("size")
            .and_then(Json::as_i32)
            .filter(|size| (0..=i32::MAX - 8).contains(size))
            .ok_or_else(|| place.error("\"size\" is missing or not a valid length"))?;
        let properties = properties(json, SCHEMA_KEYS);
        self.define(named, Kind::Fixed(size), properties, place)
    }

    fn enumeration(&mut self, json: &Json, space: Option<&str>, place: &Place) -> Parsed {
        let named = self.named(json, space, place)?;
        let list = required(json, "symbols", place)?
            .as_array()
            .ok_or_else(|| place.key("symbols").error("symbols must be an array"))?;
        let mut symbols = IndexSet::with_capacity(list.len());
        for (index, symbol) in list.iter().enumerate() {
            let at = place.key("symbols");
            let at = at.index(index);
            let symbol = symbol.as_text().ok_or_else(|| {
                at.error(format!("a symbol must be a string, not {}", symbol.kind()))
            })?;
            self.check_letters(symbol, &at)?;
            if !symbols.insert(symbol.to_owned()) {
                return Err(at.error(format!("the symbol {symbol:?} appears twice")));
            }
        }
        let default = json.get("default").and_then(Json::as_text);
        if let Some(unknown) = default.filter(|default| !symbols.contains(*default)) {
            let message = format!("the default {unknown:?} is not one of the symbols");
            return Err(place.key("default").error(message));
        }
        let mut properties = properties(json, SCHEMA_KEYS);
        properties.shift_remove("default");
        let kind = Kind::Enum(Enum {
            replaced: Default::default(),
            symbols,
            default: default.map(str::to_owned),
        });
        self.define(named, kind, properties, place)
    }

    fn record(&mut self, json: &Json, space: Option<&str>, place: &Place) -> Parsed {
        let named = self.named(json, space, place)?;
        let list = required(json, "fields", place)?
            .as_array()
            .ok_or_else(|| place.key("fields").error("fields must be an array"))?;
        self.open.push(named.name.full().to_owned());
        let mut fields = IndexMap::with_capacity(list.len());
        for (index, field) in list.iter().enumerate() {
            let place = place.key("fields");
            let place = place.index(index);
            let field_type = self.field_type(field, named.name.space(), &place)?;
            self.add_field(&mut fields, field_type, field, &place)?;
        }
        self.open.pop();
        self.add_record(named, fields, json, place)
    }

    fn add_record(
        &mut self,
        named: Box<Named>,
        fields: IndexMap<String, Field>,
        json: &Json,
        place: &Place,
    ) -> Parsed {
        let has_default = |index: &usize| fields[*index].default.is_some();
        let with_default = Vec::from_iter((0..fields.len()).filter(has_default));
        let kind = Kind::Record(Record {
            fields,
            is_error: json.get("type").and_then(Json::as_text) == Some("error"),
        });
        let record = self.define(named, kind, properties(json, SCHEMA_KEYS), place)?;
        self.defaults
            .extend(with_default.into_iter().map(|field| defaults::Place {
                record,
                field,
                place: place.key("fields").index(field).key("default").to_string(),
            }));
        Ok(record)
    }

    fn field_type(&mut self, field: &Json, space: Option<&str>, place: &Place) -> Parsed {
        let json = required(field, "type", place)?;
        self.any_type(json, space, &place.key("type"))
    }

    fn add_field(
        &self,
        fields: &mut IndexMap<String, Field>,
        field_type: TypeId,
        json: &Json,
        place: &Place,
    ) -> Parsed<()> {
        let name = required_name(json, place)?;
        self.check_letters(name, &place.key("name"))?;
        let default = json.get("default").cloned();
        let field = Field {
            origin: Default::default(),
            field_type,
            doc: json.get("doc").and_then(Json::as_text).map(str::to_owned),
            default: default
                .map(|default| defaults::as_number(default, self.types.get(field_type))),
            order: order(json, place)?,
            aliases: aliases(json, place)?
                .into_iter()
                .map(str::to_owned)
                .collect(),
            properties: properties(json, FIELD_KEYS),
        };
        if fields.insert(name.to_owned(), field).is_some() {
            return Err(place.error(format!("the record has two fields named {name:?}")));
        }
        Ok(())
    }

    /// Name, namespace, aliases and text for people.
    fn named(&self, json: &Json, space: Option<&str>, place: &Place) -> Parsed<Box<Named>> {
        let space = json.get("namespace").and_then(Json::as_text).or(space);
        let name = Name::new(required_name(json, place)?, space);
        self.check_letters(name.short(), &place.key("name"))?;
        let mut parts = name.space().into_iter().flat_map(|space| space.split('.'));
        if let Some(part) =
            parts.find(|part| self.checks == Checks::New && !Letters::Ascii.allow(part))
        {
            let message = format!("{part:?} is not allowed in a namespace");
            return Err(place.error(message));
        }
        if PRIMITIVES.contains(&name.full()) {
            let message = format!("{:?} is a primitive type and can't be defined", name.full());
            return Err(place.key("name").error(message));
        }
        let mut known_as = IndexSet::new();
        for alias in aliases(json, place)? {
            let alias = Name::new(alias, name.space());
            if self.checks == Checks::New {
                self.check_letters(alias.short(), &place.key("aliases"))?;
            }
            known_as.insert(alias);
        }
        Ok(Box::new(Named {
            name,
            doc: json.get("doc").and_then(Json::as_text).map(str::to_owned),
            aliases: known_as,
        }))
    }

    fn define(
        &mut self,
        named: Box<Named>,
        kind: Kind,
        properties: Properties,
        place: &Place,
    ) -> Parsed {
        let name = named.name.full().to_owned();
        let new = self.types.add(Type {
            branch: None,
            kind,
            named: Some(named),
            properties,
        });
        match self.names.get(&name) {
            Some(known) if !self.types.is_repetition(*known, new) => Err(place.error(format!(
                "the type {name:?} is defined twice, with different definitions"
            ))),
            Some(_) => Ok(new),
            None => {
                self.names.insert(name, new);
                Ok(new)
            }
        }
    }

    fn check_letters(&self, name: &str, place: &Place) -> Parsed<()> {
        let (letters, allowed) = match self.checks {
            Checks::New => (Letters::Ascii, "A-Z, a-z, 0-9 and _"),
            Checks::Stored => (Letters::Any, "letters, digits and _"),
        };
        if letters.allow(name) {
            return Ok(());
        }
        let message = format!(
            "{name:?} is not a valid name: it may contain only {allowed}, and can't start with a digit"
        );
        Err(place.error(message))
    }
}
