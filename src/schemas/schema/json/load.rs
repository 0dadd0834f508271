//! Turns a schema's text into a [`Graph`] and checks its keywords on the way.

use std::collections::{HashMap, VecDeque};

use super::document::{Form, NodeId, Value, shorten};
use super::graph::{Criterion, Graph, Kind, Member, Schema, SchemaId};
use super::keywords::{Draft, Keyword, Keywords, OF_ARRAYS, OF_NUMBERS, OF_OBJECTS, OF_STRINGS};
use super::library::{Library, Place, Target};
use crate::{Checks, SchemaError};
use klamm_model::Collect;

/// Only the parts that the schema uses are checked, as in Confluent's registry.
pub(super) fn load(library: &Library, checks: Checks) -> Result<Graph, SchemaError> {
    let mut loader = Loader {
        library,
        checks,
        graph: Graph::default(),
        ids: HashMap::new(),
        waiting: VecDeque::new(),
        references: Vec::new(),
        fingerprints: HashMap::new(),
    };
    loader.schema_at(Place::ROOT);
    while let Some((id, place)) = loader.waiting.pop_front() {
        let schema = loader.load(place)?;
        loader.graph.schemas[id as usize] = schema;
    }
    loader.shorten_references()?;
    Ok(loader.graph)
}

pub(super) struct Loader<'a> {
    pub(super) library: &'a Library,
    checks: Checks,
    graph: Graph,
    ids: HashMap<Place, SchemaId>,
    /// Subschemas that have a number, but no content yet.
    waiting: VecDeque<(SchemaId, Place)>,
    /// Each `$ref` that leads to a subschema.
    references: Vec<(SchemaId, Place)>,
    /// By the number of the text.
    fingerprints: HashMap<u32, Vec<u64>>,
}

/// A subschema that is an object.
pub(super) struct Source {
    pub(super) place: Place,
    pub(super) draft: Draft,
    pub(super) keywords: Keywords,
}

pub(super) type Loaded<T> = Result<T, SchemaError>;

impl<'a> Loader<'a> {
    /// The number of a subschema. Its content is loaded later, so nothing here goes deeper than one level.
    pub(super) fn schema_at(&mut self, place: Place) -> SchemaId {
        if let Some(id) = self.ids.get(&place) {
            return *id;
        }
        let id = self.add(Schema::default());
        self.ids.insert(place, id);
        self.waiting.push_back((id, place));
        id
    }

    fn add(&mut self, schema: Schema) -> SchemaId {
        self.graph.schemas.push(schema);
        self.graph.schemas.len() as SchemaId - 1
    }

    fn load(&mut self, place: Place) -> Loaded<Schema> {
        let library = self.library;
        let kind = match library.value(place) {
            Value::Bool(true) => Kind::Any,
            Value::Bool(false) => Kind::Never,
            Value::Object(object) => {
                let draft = library.text(place).draft;
                let source = Source {
                    place,
                    draft,
                    keywords: Keywords::new(object, draft),
                };
                return self.load_object(&source);
            }
            other => {
                let found = other.type_name();
                let message = format!("a schema must be an object or a boolean, not {found}");
                return Err(library.error(place, message));
            }
        };
        Ok(Schema {
            kind,
            ..Schema::default()
        })
    }

    fn load_object(&mut self, source: &Source) -> Loaded<Schema> {
        for keyword in [
            Keyword::OldId,
            Keyword::Id,
            Keyword::Title,
            Keyword::Description,
        ] {
            self.string(source, keyword)?;
        }
        self.flag(source, Keyword::ReadOnly)?;
        self.flag(source, Keyword::WriteOnly)?;
        let connect_type = source.keywords.get(Keyword::ConnectType);
        let is_bytes = connect_type.and_then(|it| self.value(source, it).as_str()) == Some("bytes");
        let kind = match source.keywords.get(Keyword::Ref) {
            Some(node) if source.draft <= Draft::V7 => self.reference(source, node)?,
            _ => self.combine(source)?,
        };
        Ok(Schema {
            kind,
            has_default: source.keywords.get(Keyword::Default).is_some(),
            is_bytes,
        })
    }

    /// A schema with keywords of several kinds is loaded like an `allOf` with one subschema for each kind.
    fn combine(&mut self, source: &Source) -> Loaded<Kind> {
        let mut kinds = Vec::new();
        for keyword in [Keyword::Ref, Keyword::RecursiveRef, Keyword::DynamicRef] {
            if let Some(node) = source.keywords.get(keyword) {
                kinds.push(self.reference(source, node)?);
            }
        }
        for keyword in [Keyword::Defs, Keyword::Definitions] {
            self.schemas(source, keyword)?;
        }
        self.values(source, &mut kinds)?;
        for (keyword, criterion) in [
            (Keyword::AllOf, Criterion::All),
            (Keyword::AnyOf, Criterion::Any),
            (Keyword::OneOf, Criterion::One),
        ] {
            if let Some(items) = self.items(source, keyword)? {
                let members = items.iter().map(|node| self.member(source, *node));
                kinds.push(Kind::Combined(criterion, members.collect()));
            }
        }
        if let Some(id) = self.schema(source, Keyword::Not) {
            kinds.push(Kind::Not(id));
        }
        self.types(source, &mut kinds)?;
        let conditions = [Keyword::If, Keyword::Then, Keyword::Else];
        if conditions.map(|keyword| self.schema(source, keyword)) != [None; 3] {
            kinds.push(Kind::Conditional);
        }
        Ok(match kinds.len() {
            0 => Kind::Any,
            1 => kinds.remove(0),
            _ => Kind::Combined(Criterion::All, self.parts(kinds)),
        })
    }

    /// Subschemas that have no text of their own. Those of the same kind get the same fingerprint.
    fn parts(&mut self, kinds: Vec<Kind>) -> Vec<Member> {
        let part = |(index, kind): (usize, Kind)| Member {
            fingerprint: match &kind {
                Kind::String(_) => 1,
                Kind::Number(numbers) => 2 + u64::from(numbers.is_integer),
                Kind::Object(_) => 4,
                Kind::Array(_) => 5,
                Kind::Enum(_) => 6,
                Kind::Const(_) => 7,
                Kind::Null => 8,
                Kind::Boolean => 9,
                _ => 10 + index as u64,
            },
            schema: self.add(Schema {
                kind,
                ..Schema::default()
            }),
        };
        kinds.into_iter().enumerate().map(part).collect()
    }

    fn values(&mut self, source: &Source, kinds: &mut Vec<Kind>) -> Loaded<()> {
        let document = &self.library.text(source.place).document;
        let text = |node: NodeId| Box::from(document.write(node, Form::Equal));
        if let Some(items) = self.items(source, Keyword::Enum)? {
            kinds.push(Kind::Enum(
                items.iter().map(|node| text(*node)).collect_set(),
            ));
        }
        if let Some(node) = source.keywords.get(Keyword::Const) {
            kinds.push(Kind::Const(text(node)));
        }
        Ok(())
    }

    /// One kind for each type, and one for each type that only has keywords.
    fn types(&mut self, source: &Source, kinds: &mut Vec<Kind>) -> Loaded<()> {
        let mut named = Vec::new();
        if let Some(node) = source.keywords.get(Keyword::Type) {
            if let Value::Array(types) = self.value(source, node) {
                let mut of_types = Vec::new();
                for node in types {
                    let name = self.type_name(source, *node)?;
                    if !named.contains(&name) {
                        named.push(name);
                        of_types.push(self.of_type(source, name)?);
                    }
                }
                kinds.push(Kind::Combined(Criterion::Any, self.parts(of_types)));
            } else {
                named.push(self.type_name(source, node)?);
                kinds.push(self.of_type(source, named[0])?);
            }
        }
        for (name, keywords) in [
            ("array", OF_ARRAYS),
            ("object", OF_OBJECTS),
            ("number", OF_NUMBERS),
            ("string", OF_STRINGS),
        ] {
            let is_named = named.contains(&name) || name == "number" && named.contains(&"integer");
            if !is_named && source.keywords.has_any(keywords) {
                kinds.push(self.of_type(source, name)?);
            }
        }
        Ok(())
    }

    fn type_name(&self, source: &Source, node: NodeId) -> Loaded<&'a str> {
        match self.value(source, node) {
            Value::String(name) => Ok(name),
            _ => Err(self.error(source, node, "type must be a string or an array of strings")),
        }
    }

    fn of_type(&mut self, source: &Source, name: &str) -> Loaded<Kind> {
        Ok(match name {
            "null" => Kind::Null,
            "boolean" => Kind::Boolean,
            "string" => Kind::String(self.strings(source)?),
            "number" => Kind::Number(Box::new(self.numbers(source, false)?)),
            "integer" => Kind::Number(Box::new(self.numbers(source, true)?)),
            "array" => Kind::Array(Box::new(self.arrays(source)?)),
            "object" => Kind::Object(Box::new(self.objects(source)?)),
            _ => {
                let node = source.node_of(Keyword::Type);
                return Err(self.error(source, node, format!("unknown type {:?}", shorten(name))));
            }
        })
    }

    fn member(&mut self, source: &Source, node: NodeId) -> Member {
        let text = source.place.text;
        let document = &self.library.text(source.place).document;
        let prints = self.fingerprints.entry(text);
        let fingerprint = prints.or_insert_with(|| document.fingerprints())[node as usize];
        Member {
            schema: self.schema_at(Place { text, node }),
            fingerprint,
        }
    }

    fn reference(&mut self, source: &Source, node: NodeId) -> Loaded<Kind> {
        let Value::String(address) = self.value(source, node) else {
            return Err(self.error(source, node, "a reference must be a string"));
        };
        match self.library.find(address, source.place) {
            Some(Target::Place(target)) => {
                let id = self.schema_at(target);
                self.references.push((id, source.at(node)));
                Ok(Kind::Reference(id))
            }
            Some(Target::Meta(address)) => Ok(Kind::Meta(address.into())),
            Some(Target::Remote) if self.checks == Checks::Stored => Ok(Kind::Any),
            Some(Target::Remote) | None => {
                let address = shorten(address);
                let message = format!(
                    "unknown reference {address:?}: neither the schema nor its references have it"
                );
                Err(self.error(source, node, message))
            }
        }
    }

    /// Lets references to references lead to the end, and refuses those that have none.
    fn shorten_references(&mut self) -> Loaded<()> {
        let schemas = &mut self.graph.schemas;
        let mut passed_for = vec![usize::MAX; schemas.len()];
        for (index, (target, place)) in self.references.iter().enumerate() {
            let mut passed = Vec::new();
            let mut end = *target;
            while let Kind::Reference(next) = schemas[end as usize].kind {
                if passed_for[end as usize] == index {
                    return Err(self.library.error(*place, "the references form a cycle"));
                }
                passed_for[end as usize] = index;
                passed.push(end);
                end = next;
            }
            for id in passed {
                schemas[id as usize].kind = Kind::Reference(end);
            }
        }
        for id in 0..schemas.len() {
            if let Kind::Reference(target) = schemas[id].kind
                && let Kind::Reference(end) = schemas[target as usize].kind
            {
                schemas[id].kind = Kind::Reference(end);
            }
        }
        Ok(())
    }
}
