//! Expands the types of a registered schema, which may refer to each other, into the tree of a [`Schema`].
//!
//! A recursive type is repeated within itself as often as the size allows, and then replaced by a [`cut`]. Only a value
//! that reaches the cut is an error.

use crate::fault::{Converted, DEPTH_MAX, Fault};
use klamm_connect::{Schema, Type};

/// How often a type may be repeated, and how many types the tree may then have. The first attempt that fits is used.
const ATTEMPTS: [(usize, usize); 6] = [
    (32, 2_000),
    (16, 2_000),
    (8, 10_000),
    (4, 10_000),
    (2, 10_000),
    (1, 100_000),
];

/// Each use of a type has its own copy of the type's doc, symbols and default.
const BYTES_MAX: usize = 64 << 20;

const CUT: &str = "klamm.Recursion";

/// The types around the one that is being expanded.
pub struct Expansion<Id> {
    path: Vec<Id>,
    repeats_max: usize,
    types_left: usize,
    bytes: usize,
    is_too_large: bool,
}

impl<Id: PartialEq> Expansion<Id> {
    /// Calls `expand` with fewer and fewer repetitions, until the tree is small enough. `version` applies unless the
    /// schema has its own.
    pub fn run(
        version: Option<i32>,
        expand: impl Fn(&mut Expansion<Id>) -> Converted<Schema>,
    ) -> Converted<Schema> {
        for (repeats_max, types_left) in ATTEMPTS {
            let mut expansion = Expansion {
                path: Vec::new(),
                repeats_max,
                types_left,
                bytes: 0,
                is_too_large: false,
            };
            let schema = expand(&mut expansion);
            if !expansion.is_too_large {
                return schema.map(|schema| match (schema.version(), version) {
                    (None, Some(version)) => schema.with_version(version),
                    _ => schema,
                });
            }
        }
        let (types, mebibytes) = (ATTEMPTS[ATTEMPTS.len() - 1].1, BYTES_MAX >> 20);
        Err(Fault::new(format!(
            "the schema expands to more than {types} types, {DEPTH_MAX} levels or {mebibytes} MiB"
        )))
    }

    /// Counts a type that contains no others.
    pub fn count(&mut self) -> Converted<()> {
        self.is_too_large |= self.types_left == 0 || self.path.len() == DEPTH_MAX;
        self.types_left = self.types_left.saturating_sub(1);
        self.check()
    }

    /// Counts the memory of a schema that has been made, without the schemas within it.
    pub fn admit(&mut self, schema: Schema) -> Converted<Schema> {
        self.bytes += schema.own_footprint();
        self.is_too_large |= self.bytes > BYTES_MAX;
        self.check().map(|()| schema)
    }

    /// The error only ends the attempt. [`Expansion::run`] replaces it.
    fn check(&self) -> Converted<()> {
        match self.is_too_large {
            true => Err(Fault::too_deep()),
            false => Ok(()),
        }
    }

    /// Whether the type has been repeated as often as it may be.
    pub fn is_exhausted(&self, id: &Id) -> bool {
        self.path.iter().filter(|outer| *outer == id).count() >= self.repeats_max
    }

    /// Counts a type, and expands it.
    pub fn within<T>(
        &mut self,
        id: Id,
        expand: impl FnOnce(&mut Self) -> Converted<T>,
    ) -> Converted<T> {
        self.count()?;
        self.path.push(id);
        let expanded = expand(self);
        self.path.pop();
        expanded
    }
}

/// Stands for a type that isn't repeated any further.
pub fn cut() -> Schema {
    Schema::of(Type::Struct(Vec::new()))
        .with_name(CUT)
        .optional()
}

pub fn is_cut(schema: &Schema) -> bool {
    schema.fields().is_empty() && schema.name() == Some(CUT)
}

pub fn beyond_cut() -> Fault {
    Fault::new("a recursive type is nested more deeply than its schema could be expanded")
}
