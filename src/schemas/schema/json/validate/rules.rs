//! A schema as the validator applies it: references are resolved, and the differences between drafts are gone.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use super::regex::Regex;
use klamm_value::Digits;

/// An index into [`Rules::schemas`]. 0 is the whole schema.
pub(super) type Id = usize;

#[derive(Debug)]
pub(super) struct Rules {
    pub(super) schemas: Vec<Subschema>,
    /// For each name of a dynamic anchor, the subschemas that have it, by their resource.
    pub(super) anchors: Vec<HashMap<u32, Id>>,
}

#[derive(Debug, Default)]
pub(super) struct Subschema {
    /// The library's index of the resource around it.
    pub(super) resource: u32,
    /// They look at the value alone, and come first.
    pub(super) assertions: Vec<Assertion>,
    /// They apply other subschemas. Those for unevaluated children are last.
    pub(super) applicators: Vec<Applicator>,
}

#[derive(Debug)]
pub(super) enum Assertion {
    Never,
    Undecidable,
    Type(Vec<Type>),
    /// Also `const`.
    Enum(Box<Values>),
    Limit(Bound, Number),
    MultipleOf(Number),
    Size(Bound, usize, Unit),
    Pattern(Arc<Regex>),
    Unique,
    Required(Vec<Box<str>>),
    /// If there is the one property, there must be the others.
    RequiredWith(Box<str>, Vec<Box<str>>),
}

#[derive(Debug)]
pub(super) enum Applicator {
    Ref(Id),
    /// `anchor` is an index into [`Rules::anchors`].
    DynamicRef {
        anchor: usize,
        default: Id,
    },
    UnknownRef,
    AllOf(Vec<Id>),
    AnyOf(Vec<Id>),
    OneOf(Vec<Id>),
    Not(Id),
    /// With `then` and `else`.
    If(Id, [Option<Id>; 2]),
    /// Applies to objects that have this property.
    Dependent(Box<str>, Id),
    Properties(Box<Properties>),
    PropertyNames(Id),
    Items {
        first: Vec<Id>,
        rest: Option<Id>,
    },
    Contains(Contains),
    Unevaluated(Unit, Id),
}

#[derive(Debug)]
pub(super) struct Properties {
    pub(super) named: HashMap<Box<str>, Id>,
    /// `None` for a pattern that can't be decided.
    pub(super) patterns: Vec<(Option<Arc<Regex>>, Id)>,
    pub(super) additional: Option<Id>,
}

#[derive(Debug)]
pub(super) struct Contains {
    pub(super) schema: Id,
    pub(super) min: usize,
    pub(super) max: usize,
    /// Whether matching items count as evaluated, as they do since draft 2020-12.
    pub(super) evaluates: bool,
}

#[derive(Debug, Default)]
pub(super) struct Values {
    pub(super) strings: HashSet<Box<str>>,
    /// Other scalars, in the form that equal values share.
    pub(super) scalars: HashSet<String>,
    /// Arrays and objects, in that form too.
    pub(super) containers: HashSet<String>,
    /// For messages.
    pub(super) description: String,
}

#[derive(Debug)]
pub(super) struct Number {
    pub(super) value: Digits,
    pub(super) text: Box<str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Type {
    Null,
    Boolean,
    Number,
    Integer,
    /// Draft 4's integer, which has neither a fraction nor an exponent.
    PlainInteger,
    String,
    Array,
    Object,
}

/// What a string, an array or an object consists of.
#[derive(Clone, Copy, Debug)]
pub(super) enum Unit {
    Characters,
    Items,
    Properties,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Bound {
    AtLeast,
    AtMost,
    MoreThan,
    LessThan,
}

impl Bound {
    pub(super) fn allows<T: Ord>(self, value: &T, limit: &T) -> bool {
        match self {
            Bound::AtLeast => value >= limit,
            Bound::AtMost => value <= limit,
            Bound::MoreThan => value > limit,
            Bound::LessThan => value < limit,
        }
    }
}
