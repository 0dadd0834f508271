//! A schema's text as a tree whose references can be followed, for tools that derive something from it.

use std::ptr;

use super::document::{Form, NodeId, Value};
use super::library::{Library, Place, Target};

/// The texts of a schema and of its references.
pub struct Outline(pub(super) Library);

impl Outline {
    /// The whole schema.
    pub fn root(&self) -> Part<'_> {
        Part {
            library: &self.0,
            place: Place::ROOT,
        }
    }
}

/// A JSON value in one of the texts. Two parts are equal if they are in the same place.
#[derive(Clone, Copy)]
pub struct Part<'a> {
    library: &'a Library,
    place: Place,
}

impl<'a> Part<'a> {
    /// A member of an object.
    pub fn get(self, name: &str) -> Option<Part<'a>> {
        Some(self.at(self.value().as_object()?.get(name)?))
    }

    /// The members of an object, in the order of the text. Other values have none.
    pub fn members(self) -> impl Iterator<Item = (&'a str, Part<'a>)> {
        let members = self.value().members().iter();
        members.map(move |(name, node)| (&**name, self.at(*node)))
    }

    /// The items of an array. Other values have none.
    pub fn items(self) -> impl Iterator<Item = Part<'a>> {
        let items = self.value().as_array().unwrap_or_default();
        items.iter().map(move |node| self.at(*node))
    }

    /// The text of a string.
    pub fn as_str(self) -> Option<&'a str> {
        self.value().as_str()
    }

    /// Its JSON, without white space.
    pub fn to_json(self) -> String {
        let document = &self.library.text(self.place).document;
        document.write(self.place.node, Form::Stored)
    }

    /// Where its `$ref` leads. `None` if it has none, or if that leads out of the texts.
    pub fn target(self) -> Option<Part<'a>> {
        match self.library.find(self.get("$ref")?.as_str()?, self.place)? {
            Target::Place(place) => Some(Part { place, ..self }),
            Target::Meta(_) | Target::Remote => None,
        }
    }

    fn value(self) -> &'a Value {
        self.library.value(self.place)
    }

    fn at(self, node: NodeId) -> Part<'a> {
        let place = Place { node, ..self.place };
        Part { place, ..self }
    }
}

impl PartialEq for Part<'_> {
    fn eq(&self, other: &Self) -> bool {
        ptr::eq(self.library, other.library) && self.place == other.place
    }
}
