//! Tags, which are a keyword of objects and their properties.
//!
//! A path names each subschema on the way by its kind, as in `object.items.array.oneof.1.object.id`. The numbers are those
//! of Confluent's registry, which sorts the branches first. It also reads a subschema of several kinds, or with a list of
//! types, as a combination of these. The steps for that may be left out.

use super::document::{Document, Form, Node, NodeId, Object, ROOT, Value};
use super::{JsonSchema, parse};
use crate::tags::{Entity, EntityType, PATH_BYTES_MAX, PROPERTY, Visitor};

/// Branches that are alike down to this level keep their order.
const COMPARED_LEVELS: usize = 8;

/// In the order in which branches are sorted.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Array,
    Boolean,
    /// With its keyword, which is `type` for a list of types.
    Combined(&'static str),
    Conditional,
    Const,
    Empty,
    Enum,
    False,
    Not,
    Null,
    Number,
    Object,
    Reference,
    String,
    True,
}

/// What branches are sorted by.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SortKey {
    kind: Kind,
    /// Title, description and default.
    annotations: [Option<String>; 3],
    /// The number and names of all properties, and of the required ones.
    names: [(usize, Vec<String>); 2],
    /// The number of subschemas, and their keys.
    parts: (usize, Vec<SortKey>),
}

/// The two ways to write a path, each empty or with a dot at its end.
#[derive(Clone, Default)]
struct Path {
    full: String,
    short: String,
}

impl Path {
    fn then(&self, step: &str) -> Path {
        Path {
            full: format!("{}{step}.", self.full),
            short: format!("{}{step}.", self.short),
        }
    }

    /// A step that the text doesn't have.
    fn then_implied(&self, combination: &str, index: usize) -> Path {
        Path {
            full: format!("{}{combination}.{index}.", self.full),
            short: self.short.clone(),
        }
    }

    fn entities(&self, entity_type: EntityType) -> [Entity; 2] {
        [&self.full, &self.short].map(|path| Entity {
            entity_path: path.strip_suffix('.').unwrap_or(path).to_owned(),
            entity_type,
        })
    }
}

impl JsonSchema {
    pub(crate) fn visit_tags(&self, visitor: Visitor) -> String {
        let Ok(mut document) = parse::parse(&self.text) else {
            // Never: the text was written by a document.
            return self.text.to_string();
        };
        let mut walk = Walk {
            text: Text(&document),
            visitor,
            changes: Vec::new(),
        };
        walk.subschema(ROOT, &Path::default(), Vec::new());
        for (node, tags) in walk.changes {
            set_tags(&mut document, node, tags);
        }
        document.write(ROOT, Form::Stored)
    }
}

struct Walk<'d, 'v> {
    text: Text<'d>,
    visitor: Visitor<'v>,
    changes: Vec<(NodeId, Vec<String>)>,
}

impl Walk<'_, '_> {
    /// `entities` name the subschema as a field, if it is one.
    fn subschema(&mut self, node: NodeId, path: &Path, mut entities: Vec<Entity>) {
        if path.full.len() > PATH_BYTES_MAX || self.text.0.value(node).as_object().is_none() {
            return;
        }
        let kinds = self.text.kinds_with_paths(node, path);
        if let Some((_, path)) = kinds.iter().find(|(kind, _)| *kind == Kind::Object) {
            entities.extend(path.then("object").entities(EntityType::Record));
        }
        if !entities.is_empty() {
            let before = self.text.strings(node, PROPERTY);
            let tags = (self.visitor)(&entities, &before);
            self.changes.extend(tags.map(|tags| (node, tags)));
        }
        for (kind, path) in &kinds {
            match kind {
                Kind::Object => self.object(node, &path.then("object")),
                _ => {
                    for (step, part) in self.text.parts(node, *kind) {
                        self.subschema(part, &path.then(&step), Vec::new());
                    }
                }
            }
        }
    }

    fn object(&mut self, node: NodeId, path: &Path) {
        for (name, property) in self.text.members(node, "properties") {
            let path = path.then(name);
            self.subschema(*property, &path, path.entities(EntityType::Field).into());
        }
        for keyword in ["definitions", "$defs"] {
            for (name, definition) in self.text.members(node, keyword) {
                self.subschema(*definition, &path.then(keyword).then(name), Vec::new());
            }
        }
    }
}

/// Reads the keywords of subschemas.
#[derive(Clone, Copy)]
struct Text<'d>(&'d Document);

impl<'d> Text<'d> {
    fn get(self, node: NodeId, keyword: &str) -> Option<NodeId> {
        self.0.value(node).as_object()?.get(keyword)
    }

    fn members(self, node: NodeId, keyword: &str) -> &'d [(Box<str>, NodeId)] {
        self.0.member(node, keyword).map_or(&[], Value::members)
    }

    fn items(self, node: NodeId, keyword: &str) -> &'d [NodeId] {
        let items = self.0.member(node, keyword).and_then(Value::as_array);
        items.unwrap_or_default()
    }

    fn strings(self, node: NodeId, keyword: &str) -> Vec<String> {
        Vec::from_iter(self.items(node, keyword).iter().map(|it| self.plain(*it)))
    }

    /// A string without its quotes, or another value's JSON.
    fn plain(self, node: NodeId) -> String {
        match self.0.value(node) {
            Value::String(text) => text.to_string(),
            _ => self.0.write(node, Form::Stored),
        }
    }

    /// Sorted, and at least one.
    fn kinds(self, node: NodeId) -> Vec<Kind> {
        let has = |keyword: &str| self.get(node, keyword).is_some();
        let by_type = match self.0.member(node, "type") {
            Some(Value::String(name)) => Some(kind_of_type(name)),
            Some(_) => Some(Kind::Combined("type")),
            None if has("properties") => Some(Kind::Object),
            None => has("items").then_some(Kind::Array),
        };
        let by_keyword = [
            ("allOf", Kind::Combined("allOf")),
            ("anyOf", Kind::Combined("anyOf")),
            ("oneOf", Kind::Combined("oneOf")),
            ("if", Kind::Conditional),
            ("const", Kind::Const),
            ("enum", Kind::Enum),
            ("not", Kind::Not),
        ];
        let by_keyword = by_keyword.into_iter().filter(|(keyword, _)| has(keyword));
        let mut kinds = Vec::from_iter(by_keyword.map(|(_, kind)| kind).chain(by_type));
        kinds.sort();
        match self.0.value(node) {
            Value::Bool(true) => vec![Kind::True],
            Value::Bool(false) => vec![Kind::False],
            _ if !kinds.is_empty() => kinds,
            _ if has("$ref") => vec![Kind::Reference],
            _ => vec![Kind::Empty],
        }
    }

    /// With the kinds of a list of types in its place.
    fn kinds_with_paths(self, node: NodeId, path: &Path) -> Vec<(Kind, Path)> {
        let kinds = self.kinds(node);
        let mut found = Vec::new();
        for (index, kind) in kinds.iter().enumerate() {
            let path = match kinds.len() {
                1 => path.clone(),
                _ => path.then_implied("allof", index),
            };
            if *kind != Kind::Combined("type") {
                found.push((*kind, path));
                continue;
            }
            let mut types =
                Vec::from_iter(self.strings(node, "type").iter().map(|it| kind_of_type(it)));
            types.sort();
            types.dedup_by(|one, other| one == other && *one != Kind::Number);
            let types = types.into_iter().enumerate();
            found.extend(types.map(|(index, kind)| (kind, path.then_implied("anyof", index))));
        }
        found
    }

    /// The subschemas that a kind has besides properties, each with its step in a path.
    fn parts(self, node: NodeId, kind: Kind) -> Vec<(String, NodeId)> {
        let mut parts = self.unsorted_parts(node, kind);
        let name = match kind {
            Kind::Combined(keyword) => {
                parts.sort_by_cached_key(|part| self.sort_key(*part, COMPARED_LEVELS));
                let steps = (0..).map(|index| format!("{}.{index}", keyword.to_lowercase()));
                return steps.zip(parts).collect();
            }
            Kind::Conditional => {
                let part =
                    |keyword| Some((format!("conditional.{keyword}"), self.get(node, keyword)?));
                return CONDITIONAL.into_iter().filter_map(part).collect();
            }
            Kind::Array => "array",
            _ => "not",
        };
        Vec::from_iter(parts.into_iter().map(|part| (name.to_owned(), part)))
    }

    fn unsorted_parts(self, node: NodeId, kind: Kind) -> Vec<NodeId> {
        let keywords: &[&str] = match kind {
            Kind::Combined(keyword) => return self.items(node, keyword).to_vec(),
            Kind::Conditional => &CONDITIONAL,
            Kind::Array => &["items"],
            Kind::Not => &["not"],
            _ => &[],
        };
        Vec::from_iter(keywords.iter().filter_map(|it| self.get(node, it)))
    }

    fn sort_key(self, node: NodeId, levels: usize) -> SortKey {
        let kind = match self.kinds(node)[..] {
            [kind] => kind,
            _ => Kind::Combined("allOf"),
        };
        let counted = |mut names: Vec<String>| {
            names.sort();
            (names.len(), names)
        };
        let properties = self.members(node, "properties").iter();
        let parts = self
            .unsorted_parts(node, kind)
            .into_iter()
            .filter(|_| levels > 0);
        let mut parts = Vec::from_iter(parts.map(|part| self.sort_key(part, levels - 1)));
        if matches!(kind, Kind::Combined(_)) {
            parts.sort();
        }
        SortKey {
            kind: match kind {
                Kind::Combined("type") => Kind::Combined("anyOf"),
                kind => kind,
            },
            annotations: ["title", "description", "default"]
                .map(|keyword| self.get(node, keyword).map(|it| self.plain(it))),
            names: [
                counted(properties.map(|(name, _)| name.to_string()).collect()),
                counted(self.strings(node, "required")),
            ],
            parts: (parts.len(), parts),
        }
    }
}

const CONDITIONAL: [&str; 3] = ["if", "then", "else"];

fn kind_of_type(name: &str) -> Kind {
    match name {
        "array" => Kind::Array,
        "boolean" => Kind::Boolean,
        "null" => Kind::Null,
        "object" => Kind::Object,
        "string" => Kind::String,
        _ => Kind::Number,
    }
}

fn set_tags(document: &mut Document, node: NodeId, tags: Vec<String>) {
    let mut members = document.value(node).members().to_vec();
    if tags.is_empty() {
        members.retain(|(name, _)| **name != *PROPERTY);
    } else {
        let list = document.nodes.len() as NodeId;
        let items = (list + 1..).take(tags.len()).collect();
        document.nodes.push(Node {
            parent: node,
            value: Value::Array(items),
        });
        document.nodes.extend(tags.into_iter().map(|tag| Node {
            parent: list,
            value: Value::String(tag.into()),
        }));
        members.push((PROPERTY.into(), list));
    }
    document.nodes[node as usize].value = Value::Object(Box::new(Object::new(members)));
}
