//! Turns a schema's keywords into [`Rules`]. The registry has checked them, so a malformed one is simply passed over.

use std::collections::HashMap;

use indexmap::{IndexMap, IndexSet};

use super::regex::Regexes;
use super::rules::{
    Applicator, Assertion, Bound, Contains, Id, Number, Properties, Rules, Subschema, Type, Unit,
    Values,
};
use crate::json::document::{Document, Form, NodeId, Value, shorten};
use crate::json::keywords::{Draft, Keyword, Keywords};
use crate::json::library::{Library, Place, Target};
use crate::json::uri::split_fragment;
use klamm_value::Digits;

/// Bytes of the name of a dynamic anchor, which is hashed for each use. A longer one counts as a plain anchor.
const LONGEST_ANCHOR: usize = 4096;

const SIZES: [(Keyword, Bound, Unit); 6] = [
    (Keyword::MinLength, Bound::AtLeast, Unit::Characters),
    (Keyword::MaxLength, Bound::AtMost, Unit::Characters),
    (Keyword::MinItems, Bound::AtLeast, Unit::Items),
    (Keyword::MaxItems, Bound::AtMost, Unit::Items),
    (Keyword::MinProperties, Bound::AtLeast, Unit::Properties),
    (Keyword::MaxProperties, Bound::AtMost, Unit::Properties),
];

pub(super) fn compile(library: &Library) -> Rules {
    let mut compiler = Compiler {
        library,
        places: IndexSet::from([Place::ROOT]),
        anchors: IndexMap::new(),
        regexes: Regexes::default(),
    };
    // Sorted, so that all brokers leave out the same patterns if there are too many.
    let mut anchored: Vec<Place> = library.anchored().collect();
    anchored.sort_by_key(|place| (place.text, place.node));
    for place in anchored {
        compiler.dynamic_anchor(place);
    }
    let mut schemas = Vec::new();
    while let Some(&place) = compiler.places.get_index(schemas.len()) {
        schemas.push(compiler.subschema(place));
    }
    let anchors = compiler.anchors.into_values().collect();
    Rules { schemas, anchors }
}

struct Compiler<'a> {
    library: &'a Library,
    /// The subschemas found so far, by their id. They are compiled in turn, without recursion.
    places: IndexSet<Place>,
    anchors: IndexMap<&'a str, HashMap<u32, Id>>,
    regexes: Regexes<'a>,
}

impl<'a> Compiler<'a> {
    fn id(&mut self, source: &Source, node: NodeId) -> Id {
        let text = source.place.text;
        self.places.insert_full(Place { text, node }).0
    }

    fn schema(&mut self, source: &Source, keyword: Keyword) -> Option<Id> {
        Some(self.id(source, source.keywords.get(keyword)?))
    }

    fn schemas(&mut self, source: &Source, keyword: Keyword) -> Option<Vec<Id>> {
        let items = source.items(keyword)?;
        Some(items.iter().map(|node| self.id(source, *node)).collect())
    }

    /// Notes a subschema's dynamic anchor, and returns its index and name. `$recursiveAnchor` is one with an empty name.
    fn dynamic_anchor(&mut self, place: Place) -> Option<(usize, &'a str)> {
        let text = self.library.text(place);
        let value = |name| text.document.member(place.node, name);
        let (recursive, dynamic) = (value("$recursiveAnchor"), value("$dynamicAnchor"));
        let name: &str = match (text.draft, recursive, dynamic) {
            (Draft::V2019, Some(Value::Bool(true)), _) => "",
            (Draft::V2020, _, Some(Value::String(name))) if name.len() <= LONGEST_ANCHOR => name,
            _ => return None,
        };
        let (id, _) = self.places.insert_full(place);
        let entry = self.anchors.entry(name);
        let index = entry.index();
        let resource = self.library.resource_index(place);
        entry.or_default().insert(resource, id);
        Some((index, name))
    }

    fn subschema(&mut self, place: Place) -> Subschema {
        let text = self.library.text(place);
        let mut schema = Subschema {
            resource: self.library.resource_index(place),
            ..Subschema::default()
        };
        if let Some(Target::Place(root)) = self.library.find("#", place) {
            self.dynamic_anchor(root);
        }
        match self.library.value(place) {
            Value::Bool(false) => schema.assertions.push(Assertion::Never),
            Value::Object(object) => {
                let source = Source {
                    place,
                    draft: text.draft,
                    document: &text.document,
                    keywords: Keywords::new(object, text.draft),
                };
                for keyword in [Keyword::Ref, Keyword::RecursiveRef, Keyword::DynamicRef] {
                    schema.applicators.extend(self.reference(&source, keyword));
                }
                // Up to draft 7, a `$ref` hides the keywords beside it.
                if text.draft > Draft::V7 || schema.applicators.is_empty() {
                    self.assertions(&source, &mut schema.assertions);
                    self.dependencies(&source, &mut schema);
                    self.applicators(&source, &mut schema.applicators);
                }
            }
            _ => {}
        }
        schema.assertions.shrink_to_fit();
        schema.applicators.shrink_to_fit();
        schema
    }

    fn reference(&mut self, source: &Source, keyword: Keyword) -> Option<Applicator> {
        let address = source.string(source.keywords.get(keyword)?)?;
        let Some(Target::Place(target)) = self.library.find(address, source.place) else {
            return Some(Applicator::UnknownRef);
        };
        let (default, _) = self.places.insert_full(target);
        if keyword == Keyword::Ref {
            return Some(Applicator::Ref(default));
        }
        Some(match self.dynamic_anchor(target) {
            Some((anchor, name)) if name == split_fragment(address).1 => {
                Applicator::DynamicRef { anchor, default }
            }
            _ => Applicator::Ref(default),
        })
    }

    fn assertions(&mut self, source: &Source<'a>, all: &mut Vec<Assertion>) {
        let node = |keyword| source.keywords.get(keyword);
        all.extend(node(Keyword::Type).map(|node| source.types(node)));
        all.extend(node(Keyword::Const).map(|node| source.values(&[node], source.quote(node))));
        if let (Some(node), Some(items)) = (node(Keyword::Enum), source.items(Keyword::Enum)) {
            all.push(source.values(items, format!("one of {}", source.quote(node))));
        }
        source.numbers(all);
        for (keyword, bound, unit) in SIZES {
            let limit = source.count(keyword);
            all.extend(limit.map(|limit| Assertion::Size(bound, limit, unit)));
        }
        all.extend(node(Keyword::Required).map(|node| Assertion::Required(source.names(node))));
        if let Some(text) = node(Keyword::Pattern).and_then(|node| source.string(node)) {
            let regex = self.regexes.get(text);
            all.push(regex.map_or(Assertion::Undecidable, Assertion::Pattern));
        }
        if source.is_true(Keyword::UniqueItems) {
            all.push(Assertion::Unique);
        }
    }

    fn dependencies(&mut self, source: &Source, schema: &mut Subschema) {
        for keyword in [
            Keyword::Dependencies,
            Keyword::DependentRequired,
            Keyword::DependentSchemas,
        ] {
            for (name, node) in source.members(keyword).iter().cloned() {
                if let Value::Array(_) = source.document.value(node) {
                    let names = source.names(node);
                    schema.assertions.push(Assertion::RequiredWith(name, names));
                } else {
                    let id = self.id(source, node);
                    schema.applicators.push(Applicator::Dependent(name, id));
                }
            }
        }
    }

    fn applicators(&mut self, source: &Source<'a>, all: &mut Vec<Applicator>) {
        all.extend(self.properties(source));
        let names = self.schema(source, Keyword::PropertyNames);
        all.extend(names.map(Applicator::PropertyNames));
        all.extend(self.items(source));
        if let Some(schema) = self.schema(source, Keyword::Contains) {
            all.push(Applicator::Contains(Contains {
                schema,
                min: source.count(Keyword::MinContains).unwrap_or(1),
                max: source.count(Keyword::MaxContains).unwrap_or(usize::MAX),
                evaluates: source.draft >= Draft::V2020,
            }));
        }
        all.extend(self.schemas(source, Keyword::AllOf).map(Applicator::AllOf));
        all.extend(self.schemas(source, Keyword::AnyOf).map(Applicator::AnyOf));
        all.extend(self.schemas(source, Keyword::OneOf).map(Applicator::OneOf));
        all.extend(self.schema(source, Keyword::Not).map(Applicator::Not));
        if let Some(condition) = self.schema(source, Keyword::If) {
            let branches = [Keyword::Then, Keyword::Else].map(|branch| self.schema(source, branch));
            all.push(Applicator::If(condition, branches));
        }
        for (keyword, unit) in [
            (Keyword::UnevaluatedItems, Unit::Items),
            (Keyword::UnevaluatedProperties, Unit::Properties),
        ] {
            let id = self.schema(source, keyword);
            all.extend(id.map(|id| Applicator::Unevaluated(unit, id)));
        }
    }

    fn properties(&mut self, source: &Source<'a>) -> Option<Applicator> {
        let (mut named, mut patterns) = (HashMap::new(), Vec::new());
        for (name, node) in source.members(Keyword::Properties) {
            named.insert(name.clone(), self.id(source, *node));
        }
        for (text, node) in source.members(Keyword::PatternProperties) {
            patterns.push((self.regexes.get(text), self.id(source, *node)));
        }
        let additional = self.schema(source, Keyword::AdditionalProperties);
        if named.is_empty() && patterns.is_empty() && additional.is_none() {
            return None;
        }
        Some(Applicator::Properties(Box::new(Properties {
            named,
            patterns,
            additional,
        })))
    }

    fn items(&mut self, source: &Source) -> Option<Applicator> {
        let (first, rest) = match source.items(Keyword::Items) {
            Some(_) => (Keyword::Items, Keyword::AdditionalItems),
            None => (Keyword::PrefixItems, Keyword::Items),
        };
        let first = self.schemas(source, first).unwrap_or_default();
        let rest = self.schema(source, rest);
        (!first.is_empty() || rest.is_some()).then_some(Applicator::Items { first, rest })
    }
}

/// A subschema that is an object.
struct Source<'a> {
    place: Place,
    draft: Draft,
    document: &'a Document,
    keywords: Keywords,
}

impl<'a> Source<'a> {
    fn value(&self, keyword: Keyword) -> Option<&'a Value> {
        Some(self.document.value(self.keywords.get(keyword)?))
    }

    fn is_true(&self, keyword: Keyword) -> bool {
        matches!(self.value(keyword), Some(Value::Bool(true)))
    }

    fn number(&self, keyword: Keyword) -> Option<Number> {
        match self.value(keyword)? {
            Value::Number(text) => Some(Number {
                value: Digits::of(text),
                text: text.clone(),
            }),
            _ => None,
        }
    }

    fn count(&self, keyword: Keyword) -> Option<usize> {
        self.number(keyword)?.value.to_whole()?.try_into().ok()
    }

    fn items(&self, keyword: Keyword) -> Option<&'a [NodeId]> {
        self.value(keyword)?.as_array()
    }

    fn members(&self, keyword: Keyword) -> &'a [(Box<str>, NodeId)] {
        self.value(keyword).map_or(&[], Value::members)
    }

    fn string(&self, node: NodeId) -> Option<&'a str> {
        self.document.value(node).as_str()
    }

    /// One string, or those of an array.
    fn names(&self, node: NodeId) -> Vec<Box<str>> {
        let name = |node: &NodeId| self.string(*node).map(Box::from);
        match self.document.value(node) {
            Value::Array(items) => items.iter().filter_map(name).collect(),
            _ => name(&node).into_iter().collect(),
        }
    }

    fn quote(&self, node: NodeId) -> String {
        shorten(&self.document.write(node, Form::Stored))
    }

    fn types(&self, node: NodeId) -> Assertion {
        let mut types = Vec::new();
        for name in self.names(node) {
            let named = match &*name {
                "null" => Type::Null,
                "boolean" => Type::Boolean,
                "number" => Type::Number,
                "integer" if self.draft == Draft::V4 => Type::PlainInteger,
                "integer" => Type::Integer,
                "string" => Type::String,
                "array" => Type::Array,
                "object" => Type::Object,
                _ => return Assertion::Undecidable,
            };
            if !types.contains(&named) {
                types.push(named);
            }
        }
        Assertion::Type(types)
    }

    fn values(&self, nodes: &[NodeId], description: String) -> Assertion {
        let mut values = Values {
            description,
            ..Values::default()
        };
        for node in nodes {
            let written = || self.document.write(*node, Form::Equal);
            match self.document.value(*node) {
                Value::String(text) => values.strings.insert(text.clone()),
                Value::Array(_) | Value::Object(_) => values.containers.insert(written()),
                _ => values.scalars.insert(written()),
            };
        }
        Assertion::Enum(values.into())
    }

    fn numbers(&self, all: &mut Vec<Assertion>) {
        use Keyword::{ExclusiveMaximum, ExclusiveMinimum, Maximum, Minimum};
        let limit = |keyword, bound| Some(Assertion::Limit(bound, self.number(keyword)?));
        for (inclusive, loose, exclusive, strict) in [
            (Minimum, Bound::AtLeast, ExclusiveMinimum, Bound::MoreThan),
            (Maximum, Bound::AtMost, ExclusiveMaximum, Bound::LessThan),
        ] {
            // In draft 4 the exclusive keyword is a flag for the other one.
            let is_strict = self.is_true(exclusive);
            all.extend(limit(inclusive, if is_strict { strict } else { loose }));
            all.extend(limit(exclusive, strict));
        }
        if let Some(divisor) = self.number(Keyword::MultipleOf) {
            // A divisor that is too long for `Digits` doesn't even divide itself.
            all.push(match divisor.value.is_multiple_of(&divisor.value) {
                true => Assertion::MultipleOf(divisor),
                false => Assertion::Undecidable,
            });
        }
    }
}
