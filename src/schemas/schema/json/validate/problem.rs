//! Why a record is refused. Most problems only rule out one alternative, so they are put into words at the very end.

use std::fmt::{self, Display, Formatter};

use thiserror::Error;

use super::rules::{Bound, Type, Unit};
use super::{BASE_STEPS, DEEPEST, Exhausted, STEPS_PER_BYTE};
use crate::json::document::{NodeId, ROOT, shorten};
use klamm_model::join;

pub(super) type Checked<'a, T = ()> = Result<T, Failure<'a>>;

/// A problem and the value of the record that has it.
pub(super) struct Failure<'a> {
    pub(super) node: NodeId,
    pub(super) problem: Problem<'a>,
}

#[derive(Debug, Error)]
pub(super) enum Problem<'a> {
    #[error(
        "validation takes too many steps: the limit is {BASE_STEPS} plus \
         {STEPS_PER_BYTE} for each byte of the record and its schema"
    )]
    TooManySteps,
    #[error(
        "validation goes more than {DEEPEST} subschemas deep: the record or its \
         schema is nested too deeply, or its references form a cycle"
    )]
    TooDeep,
    #[error("the schema allows no value here")]
    Forbidden,
    #[error("expected {}, not {found}", one_of(.expected))]
    Type {
        expected: &'a [Type],
        found: &'static str,
    },
    #[error("expected {0}")]
    Enum(&'a str),
    #[error("expected {0} {1}")]
    Limit(Bound, &'a str),
    #[error("expected a multiple of {0}")]
    MultipleOf(&'a str),
    #[error("the number of {unit} must be {bound} {limit}, not {found}")]
    Size {
        bound: Bound,
        limit: usize,
        unit: Unit,
        found: usize,
    },
    #[error("the string doesn't match the pattern {}", shorten(.0))]
    Pattern(&'a str),
    #[error("items must be unique, but {0} and {1} are equal")]
    Duplicate(usize, usize),
    #[error("the property {:?} is missing", shorten(.0))]
    Missing(&'a str),
    #[error("the name doesn't match `propertyNames`")]
    Name,
    #[error("{0} {1} of the items must match `contains`")]
    Contains(Bound, usize),
    #[error("no subschema of `{0}` matches")]
    NoMatch(&'static str),
    #[error("subschemas {0} and {1} of `oneOf` both match")]
    TwoMatches(usize, usize),
    #[error("the value matches what `not` forbids")]
    Not,
}

impl Problem<'_> {
    /// A limit ends the whole check. If it only failed a subschema, `not` would turn it into a success.
    pub(super) fn is_fatal(&self) -> bool {
        matches!(self, Problem::TooManySteps | Problem::TooDeep)
    }
}

impl From<Exhausted> for Failure<'_> {
    fn from(_: Exhausted) -> Self {
        Failure {
            node: ROOT,
            problem: Problem::TooManySteps,
        }
    }
}

fn one_of(types: &[Type]) -> String {
    join(types.iter(), " or ")
}

impl Display for Type {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Type::Null => "null",
            Type::Boolean => "a boolean",
            Type::Number => "a number",
            Type::Integer | Type::PlainInteger => "an integer",
            Type::String => "a string",
            Type::Array => "an array",
            Type::Object => "an object",
        })
    }
}

impl Display for Unit {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Unit::Characters => "characters",
            Unit::Items => "items",
            Unit::Properties => "properties",
        })
    }
}

impl Display for Bound {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Bound::AtLeast => "at least",
            Bound::AtMost => "at most",
            Bound::MoreThan => "more than",
            Bound::LessThan => "less than",
        })
    }
}
