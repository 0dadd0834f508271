//! The texts that a `$ref` can lead to: the schema itself and its references.

use std::collections::{HashMap, HashSet};

use super::document::{Document, NodeId, ROOT, Value};
use super::keywords::Draft;
use super::parse::parse;
use super::uri::{decode, is_remote, resolve, split_fragment};
use crate::{Reference, SchemaError};

/// Bytes of one address. Each relative one gets that of the schema around it.
const LONGEST_ADDRESS: usize = 4096;

/// Bytes of all addresses together.
const LONGEST_ADDRESSES: usize = 1 << 23;

/// A value in one of the texts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Place {
    /// 0 is the schema itself.
    pub(super) text: u32,
    pub(super) node: NodeId,
}

impl Place {
    /// The whole schema.
    pub(super) const ROOT: Place = Place {
        text: 0,
        node: ROOT,
    };
}

/// Where a `$ref` leads to.
pub(super) enum Target {
    Place(Place),
    /// Into one of JSON Schema's own schemas, by its address.
    Meta(String),
    /// To a URL that none of the texts has.
    Remote,
}

pub(super) struct Text {
    /// The reference's name. It is empty for the schema itself.
    name: String,
    pub(super) document: Document,
    pub(super) draft: Draft,
    /// For each value the index of the resource that it belongs to.
    resources: Vec<u32>,
}

/// A text, or a part of it with an address of its own.
struct Resource {
    address: String,
    root: Place,
}

#[derive(Default)]
pub(super) struct Library {
    texts: Vec<Text>,
    resources: Vec<Resource>,
    /// By address.
    places: HashMap<String, Place>,
    /// By the index of the resource around them.
    anchors: HashMap<(u32, Box<str>), Place>,
    /// Bytes of the resources' addresses.
    length: usize,
}

/// How to read a value that lies in a schema.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Schema,
    /// An object whose members are schemas, whatever their names.
    Schemas,
    /// Just data, such as a default value.
    Data,
}

impl Role {
    fn of_member(self, name: &str) -> Role {
        match (self, name) {
            (Role::Data, _) => Role::Data,
            (Role::Schemas, _) => Role::Schema,
            (Role::Schema, "properties" | "patternProperties" | "definitions" | "$defs") => {
                Role::Schemas
            }
            (Role::Schema, "dependencies" | "dependentSchemas") => Role::Schemas,
            (Role::Schema, "enum" | "const" | "default" | "examples") => Role::Data,
            (Role::Schema, _) => Role::Schema,
        }
    }
}

/// Direct and indirect references, depth first. Of those with the same name only the first counts.
pub(super) fn flatten(references: &[Reference]) -> impl Iterator<Item = &Reference> {
    let mut known = HashSet::new();
    let mut waiting: Vec<&Reference> = references.iter().rev().collect();
    std::iter::from_fn(move || {
        loop {
            let reference = waiting.pop()?;
            if known.insert(&reference.name) {
                waiting.extend(reference.references.iter().rev());
                return Some(reference);
            }
        }
    })
}

impl Library {
    pub(super) fn new(text: &str, references: &[Reference]) -> Result<Library, SchemaError> {
        let mut library = Library::default();
        library.add("", text, Draft::V7)?;
        let draft = library.texts[0].draft;
        for reference in flatten(references) {
            library.add(&reference.name, &reference.text, draft)?;
        }
        Ok(library)
    }

    pub(super) fn text(&self, place: Place) -> &Text {
        &self.texts[place.text as usize]
    }

    pub(super) fn value(&self, place: Place) -> &Value {
        self.text(place).document.value(place.node)
    }

    pub(super) fn error(&self, place: Place, message: impl Into<String>) -> SchemaError {
        let text = self.text(place);
        let pointer = text.document.pointer(place.node);
        let place = match text.name.as_str() {
            "" => pointer,
            name => format!("{name}#{pointer}"),
        };
        SchemaError::new(message, place)
    }

    /// Schemas without a `$schema` have the draft `default`.
    fn add(&mut self, name: &str, text: &str, default: Draft) -> Result<(), SchemaError> {
        let document = parse(text).map_err(|error| match name {
            "" => error,
            name => SchemaError::new(error.message, format!("{name}, {}", error.place)),
        })?;
        let text = self.texts.len() as u32;
        let root = Place { text, node: ROOT };
        let dialect = document.value(ROOT).as_object();
        let dialect = dialect.and_then(|object| object.get("$schema"));
        let draft = dialect.map_or(Some(default), |node| {
            let (address, _) = split_fragment(document.value(node).as_str()?);
            // Java's registry reads unknown dialects as draft 7.
            Some(Draft::of_address(address).unwrap_or(Draft::V7))
        });
        let address = if text == 0 {
            String::new()
        } else {
            self.places.entry(name.to_owned()).or_insert(root);
            resolve(&self.resource(Place::ROOT).address, name)
        };
        let resource = self.add_resource(address, root);
        self.texts.push(Text {
            name: name.to_owned(),
            resources: vec![resource; document.nodes.len()],
            document,
            draft: draft.unwrap_or(default),
        });
        if draft.is_none() {
            let node = dialect.unwrap_or(ROOT);
            return Err(self.error(Place { text, node }, "$schema must be a string"));
        }
        match self.find_addresses(text) {
            Ok(()) => Ok(()),
            Err(place) => Err(self.error(place, "the URIs of the subschemas are too long")),
        }
    }

    fn add_resource(&mut self, address: String, root: Place) -> u32 {
        self.length += address.len();
        self.places.entry(address.clone()).or_insert(root);
        self.resources.push(Resource { address, root });
        self.resources.len() as u32 - 1
    }

    /// Finds the parts of a text that have an address or an anchor. The error is the place of an address that is too long.
    fn find_addresses(&mut self, index: u32) -> Result<(), Place> {
        let text = &mut self.texts[index as usize];
        let document = std::mem::take(&mut text.document);
        let mut resources = std::mem::take(&mut text.resources);
        let draft = text.draft;
        let mut roles = vec![Role::Schema; document.nodes.len()];
        let mut result = Ok(());
        for node in 0..document.nodes.len() {
            let role = roles[node];
            match document.value(node as NodeId) {
                Value::Object(object) => {
                    if role == Role::Schema {
                        let place = Place {
                            text: index,
                            node: node as NodeId,
                        };
                        let string = |name: &str| document.member(place.node, name)?.as_str();
                        match self.enter(resources[node], draft, string, place) {
                            Some(resource) => resources[node] = resource,
                            None => {
                                result = Err(place);
                                break;
                            }
                        }
                    }
                    for (name, child) in &object.members {
                        roles[*child as usize] = role.of_member(name);
                        resources[*child as usize] = resources[node];
                    }
                }
                Value::Array(items) => {
                    for item in items {
                        roles[*item as usize] = role;
                        resources[*item as usize] = resources[node];
                    }
                }
                _ => {}
            }
        }
        let text = &mut self.texts[index as usize];
        text.document = document;
        text.resources = resources;
        result
    }

    /// The resource of a subschema that lies in `resource`, or `None` if its address is too long. `string` gives the values of
    /// its keywords.
    fn enter<'a>(
        &mut self,
        mut resource: u32,
        draft: Draft,
        string: impl Fn(&str) -> Option<&'a str>,
        place: Place,
    ) -> Option<u32> {
        let (address, anchor) = split_fragment(string(draft.id_keyword()).unwrap_or(""));
        if !address.is_empty() {
            let address = resolve(&self.resources[resource as usize].address, address);
            if address.len() > LONGEST_ADDRESS || self.length > LONGEST_ADDRESSES {
                return None;
            }
            resource = self.add_resource(address, place);
        }
        let anchors = match draft >= Draft::V2019 {
            true => ["$anchor", "$dynamicAnchor"].map(|keyword| string(keyword).unwrap_or("")),
            false => [anchor, ""],
        };
        for anchor in anchors.into_iter().filter(|anchor| !anchor.is_empty()) {
            let anchor = (resource, anchor.into());
            self.anchors.entry(anchor).or_insert(place);
        }
        Some(resource)
    }

    /// The subschemas that have an anchor, in no particular order.
    pub(super) fn anchored(&self) -> impl Iterator<Item = Place> + '_ {
        self.anchors.values().copied()
    }

    pub(super) fn resource_index(&self, place: Place) -> u32 {
        self.text(place).resources[place.node as usize]
    }

    fn resource(&self, place: Place) -> &Resource {
        &self.resources[self.resource_index(place) as usize]
    }

    /// `None` if nothing has the address, or its schema has no such part.
    pub(super) fn find(&self, reference: &str, from: Place) -> Option<Target> {
        let (address, fragment) = split_fragment(reference);
        let resource = self.resource(from);
        let root = if address.is_empty() {
            resource.root
        } else {
            let resolved = resolve(&resource.address, address);
            let names = [
                reference,
                &resolved,
                address,
                address.trim_start_matches("./"),
            ];
            let found = names
                .iter()
                .position(|name| self.places.contains_key(*name));
            match found {
                Some(0) => return Some(Target::Place(self.places[reference])),
                Some(index) => self.places[names[index]],
                None if Draft::of_address(&resolved).is_some() => {
                    return Some(Target::Meta(format!("{resolved}#{fragment}")));
                }
                None => return is_remote(&resolved).then_some(Target::Remote),
            }
        };
        let fragment = decode(fragment)?;
        if fragment.is_empty() {
            return Some(Target::Place(root));
        }
        if !fragment.starts_with('/') {
            let anchor = (self.resource_index(root), fragment.into());
            return self.anchors.get(&anchor).copied().map(Target::Place);
        }
        // Many schemas point from an embedded one into the whole text, and mix up the names of the two keywords.
        let whole = Place { node: ROOT, ..root };
        let definitions = fragment.replacen("/$defs/", "/definitions/", 1);
        let found = self.walk(root, &fragment);
        let found = found.or_else(|| self.walk(whole, &fragment));
        let found = found.or_else(|| self.walk(whole, &definitions));
        found.map(Target::Place)
    }

    /// Follows a JSON pointer.
    fn walk(&self, root: Place, pointer: &str) -> Option<Place> {
        let document = &self.text(root).document;
        let mut node = root.node;
        for step in pointer.split('/').skip(1) {
            node = match document.value(node) {
                Value::Object(object) if step.contains('~') => {
                    object.get(&step.replace("~1", "/").replace("~0", "~"))?
                }
                Value::Object(object) => object.get(step)?,
                Value::Array(items) => *items.get(step.parse::<usize>().ok()?)?,
                _ => return None,
            };
        }
        Some(Place { node, ..root })
    }
}
