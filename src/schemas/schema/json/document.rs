//! A JSON text as a flat list of values. Nothing here calls itself, so deep nesting needs no stack.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::iter::Enumerate;
use std::vec::IntoIter;

use klamm_value::Digits;

/// An index into [`Document::nodes`].
pub(crate) type NodeId = u32;

/// The first value of the text.
pub(crate) const ROOT: NodeId = 0;

/// Objects with more members use binary search.
const FEW: usize = 8;

#[derive(Clone, Debug)]
pub(crate) enum Value {
    Null,
    Bool(bool),
    /// Its text, in the form that the parser's dialect chooses.
    Number(Box<str>),
    String(Box<str>),
    Array(Vec<NodeId>),
    Object(Box<Object>),
}

impl Value {
    pub(super) fn as_str(&self) -> Option<&str> {
        match self {
            Value::String(text) => Some(text),
            _ => None,
        }
    }

    pub(super) fn as_array(&self) -> Option<&[NodeId]> {
        match self {
            Value::Array(items) => Some(items),
            _ => None,
        }
    }

    pub(super) fn as_object(&self) -> Option<&Object> {
        match self {
            Value::Object(object) => Some(object),
            _ => None,
        }
    }

    /// Empty unless it is an object.
    pub(super) fn members(&self) -> &[(Box<str>, NodeId)] {
        self.as_object().map_or(&[], |object| &object.members)
    }

    /// With its article.
    pub(super) fn type_name(&self) -> &'static str {
        match self {
            Value::Null => "null",
            Value::Bool(_) => "a boolean",
            Value::Number(_) => "a number",
            Value::String(_) => "a string",
            Value::Array(_) => "an array",
            Value::Object(_) => "an object",
        }
    }
}

/// Members in the order of the text, each name once.
#[derive(Clone, Debug, Default)]
pub(crate) struct Object {
    pub(crate) members: Vec<(Box<str>, NodeId)>,
    /// Positions of the members in the order of their names. Empty for few members.
    by_name: Vec<u32>,
}

impl Object {
    /// For a name that occurs twice, the last value counts and stands where the name was first.
    pub(super) fn new(mut members: Vec<(Box<str>, NodeId)>) -> Object {
        let mut by_name = names_in_order(&members);
        let is_same =
            |one: &u32, other: &u32| members[*one as usize].0 == members[*other as usize].0;
        if by_name.windows(2).any(|pair| is_same(&pair[0], &pair[1])) {
            let mut kept: Vec<(u32, NodeId)> = by_name
                .chunk_by(is_same)
                .map(|same| (same[0], members[same[same.len() - 1] as usize].1))
                .collect();
            kept.sort_unstable();
            members = kept
                .into_iter()
                .map(|(first, node)| (std::mem::take(&mut members[first as usize].0), node))
                .collect();
            by_name = names_in_order(&members);
        }
        if members.len() <= FEW {
            by_name = Vec::new();
        }
        Object { members, by_name }
    }

    pub(super) fn get(&self, name: &str) -> Option<NodeId> {
        if self.by_name.is_empty() {
            let member = self.members.iter().find(|(known, _)| **known == *name);
            return member.map(|(_, node)| *node);
        }
        let known = |position: &u32| self.members[*position as usize].0.as_ref().cmp(name);
        let found = self.by_name.binary_search_by(known).ok()?;
        Some(self.members[self.by_name[found] as usize].1)
    }
}

fn names_in_order(members: &[(Box<str>, NodeId)]) -> Vec<u32> {
    let mut positions: Vec<u32> = (0..members.len() as u32).collect();
    positions.sort_by_key(|position| &members[*position as usize].0);
    positions
}

/// A value and the array or object around it.
#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(super) parent: NodeId,
    pub(crate) value: Value,
}

/// How to write a value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// Without white space.
    Stored,
    /// With names in Java's order besides.
    Sorted,
    /// The same text for equal values besides, so `1` and `1.0` agree.
    Equal,
}

/// Children come after their parents.
#[derive(Clone, Debug, Default)]
pub(crate) struct Document {
    pub(crate) nodes: Vec<Node>,
}

/// The children of an array or object that aren't written yet, and its closing bracket.
type Unfinished<'a> = (Enumerate<IntoIter<(Option<&'a str>, NodeId)>>, char);

impl Document {
    pub(super) fn value(&self, node: NodeId) -> &Value {
        &self.nodes[node as usize].value
    }

    /// The value of an object's member.
    pub(super) fn member(&self, object: NodeId, name: &str) -> Option<&Value> {
        Some(self.value(self.value(object).as_object()?.get(name)?))
    }

    /// The place of a value as a JSON pointer; `/` for the whole text. Long names are cut.
    pub(super) fn pointer(&self, mut node: NodeId) -> String {
        let mut steps = Vec::new();
        while node != ROOT {
            let parent = self.nodes[node as usize].parent;
            steps.push(match self.value(parent) {
                Value::Array(items) => items
                    .iter()
                    .position(|item| *item == node)
                    .map(|index| index.to_string()),
                Value::Object(object) => object
                    .members
                    .iter()
                    .find(|(_, member)| *member == node)
                    .map(|(name, _)| shorten(&escape_step(name))),
                _ => None,
            });
            node = parent;
        }
        let steps: Vec<String> = steps.into_iter().rev().flatten().collect();
        format!("/{}", steps.join("/"))
    }

    pub(super) fn write(&self, node: NodeId, form: Form) -> String {
        let mut text = String::new();
        let mut unfinished = Vec::new();
        unfinished.extend(self.write_start(node, form, &mut text));
        while let Some((children, end)) = unfinished.last_mut() {
            let Some((index, (name, child))) = children.next() else {
                text.push(*end);
                unfinished.pop();
                continue;
            };
            if index > 0 {
                text.push(',');
            }
            if let Some(name) = name {
                write_string(name, &mut text);
                text.push(':');
            }
            unfinished.extend(self.write_start(child, form, &mut text));
        }
        text
    }

    /// Writes a scalar, or the opening bracket of an array or object, which it returns.
    fn write_start(&self, node: NodeId, form: Form, text: &mut String) -> Option<Unfinished<'_>> {
        match self.value(node) {
            Value::Null => text.push_str("null"),
            Value::Bool(value) => text.push_str(if *value { "true" } else { "false" }),
            Value::Number(value) if form == Form::Equal => {
                text.push_str(&Digits::of(value).to_text());
            }
            Value::Number(value) => text.push_str(value),
            Value::String(value) => write_string(value, text),
            Value::Array(items) => {
                text.push('[');
                let children = items.iter().map(|item| (None, *item));
                return Some((Vec::from_iter(children).into_iter().enumerate(), ']'));
            }
            Value::Object(object) => {
                text.push('{');
                let mut members = Vec::from_iter(&object.members);
                if form != Form::Stored {
                    // Java compares names by their 16-bit units.
                    members.sort_by(|a, b| a.0.encode_utf16().cmp(b.0.encode_utf16()));
                }
                let children = members.into_iter().map(|(name, it)| (Some(&**name), *it));
                return Some((Vec::from_iter(children).into_iter().enumerate(), '}'));
            }
        }
        None
    }

    /// For each value a number that equal values share, whatever the order of their members.
    pub(super) fn fingerprints(&self) -> Vec<u64> {
        let mut prints = vec![0; self.nodes.len()];
        for (index, node) in self.nodes.iter().enumerate().rev() {
            let mut hasher = DefaultHasher::new();
            std::mem::discriminant(&node.value).hash(&mut hasher);
            match &node.value {
                Value::Null => {}
                Value::Bool(value) => value.hash(&mut hasher),
                Value::Number(text) | Value::String(text) => text.hash(&mut hasher),
                Value::Array(items) => {
                    for item in items {
                        prints[*item as usize].hash(&mut hasher);
                    }
                }
                Value::Object(object) => {
                    let member = |(name, node): &(Box<str>, NodeId)| {
                        let mut hasher = DefaultHasher::new();
                        (name, prints[*node as usize]).hash(&mut hasher);
                        hasher.finish()
                    };
                    let members = object.members.iter().map(member);
                    members.fold(0, u64::wrapping_add).hash(&mut hasher);
                }
            }
            prints[index] = hasher.finish();
        }
        prints
    }
}

/// The most characters of a text that a message quotes.
const LONGEST_QUOTE: usize = 200;

/// The text, or its start if it is long.
pub(super) fn shorten(text: &str) -> String {
    match text.char_indices().nth(LONGEST_QUOTE) {
        None => text.to_owned(),
        Some((end, _)) => format!("{}...", &text[..end]),
    }
}

/// A name as it stands in a JSON pointer.
pub(crate) fn escape_step(name: &str) -> String {
    name.replace('~', "~0").replace('/', "~1")
}

/// Appends a string in quotes, with the escapes that Jackson chooses: only quotes, backslashes and control characters.
pub(crate) fn write_string(value: &str, text: &mut String) {
    text.push('"');
    let mut rest = value;
    while let Some(position) = rest.find(|c: char| c < ' ' || c == '"' || c == '\\') {
        text.push_str(&rest[..position]);
        match rest.as_bytes()[position] {
            b'"' => text.push_str("\\\""),
            b'\\' => text.push_str("\\\\"),
            b'\n' => text.push_str("\\n"),
            b'\r' => text.push_str("\\r"),
            b'\t' => text.push_str("\\t"),
            0x08 => text.push_str("\\b"),
            0x0c => text.push_str("\\f"),
            other => text.push_str(&format!("\\u{other:04X}")),
        }
        rest = &rest[position + 1..];
    }
    text.push_str(rest);
    text.push('"');
}
