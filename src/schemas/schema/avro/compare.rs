//! Judges as Java's `SchemaCompatibility` does whether a reader's schema can read what a writer's schema has written.
//!
//! Pairs of types are judged once, as recursive types come back to the same pairs. A pair that is being judged counts as
//! compatible meanwhile. Java keeps what it concludes from that, and so does this module: the verdicts have to agree.

use super::branches::Branches;
use super::difference::{
    FIXED_SIZE_MISMATCH, Found, MISSING_DEFAULT, MISSING_ENUM_SYMBOLS, NAME_MISMATCH, Step,
    TYPE_MISMATCH,
};
use super::place::shorten;
use super::types::{Enum, Kind, Named, Primitive, Record, Type, TypeId, Types};
use crate::Difference;
use std::collections::HashMap;
use std::vec::IntoIter;

/// From so many pairs on, records with different names aren't compared further: they are incompatible anyway. Otherwise some
/// thousand records that refer to each other would need the square of their number.
const MANY_PAIRS: usize = 200_000;

/// More pairs would take too much memory. Only thousands of types with the same short name have so many.
const MAX_PAIRS: usize = 1_000_000;

/// Why the reader's type can't read what was written with the writer's, or nothing if it can.
pub fn differences(reader: (&Types, TypeId), writer: (&Types, TypeId)) -> Vec<Difference> {
    let mut comparison = Comparison {
        reader: reader.0,
        writer: writer.0,
        plain: plain_types(reader.0),
        unions: HashMap::new(),
        numbers: HashMap::new(),
        pairs: Vec::new(),
    };
    match comparison.judge(reader.1, writer.1) {
        Ok(()) => super::difference::report(&comparison.pairs, writer.0),
        Err(last) => vec![last],
    }
}

/// A type of the reader and one of the writer.
pub struct Pair {
    pub reader: TypeId,
    pub writer: TypeId,
    /// Empty while the pair is being judged, and afterwards if it is compatible.
    pub found: Vec<Found>,
}

struct Comparison<'t> {
    reader: &'t Types,
    writer: &'t Types,
    plain: Vec<bool>,
    /// The reader's unions so far.
    unions: HashMap<TypeId, Branches<'t>>,
    /// The position of each pair in `pairs`.
    numbers: HashMap<(TypeId, TypeId), usize>,
    pairs: Vec<Pair>,
}

/// The remaining work for a pair. It replaces a recursive call, so only the number of pairs limits the depth.
struct Task {
    pair: usize,
    /// Where the pair is within the one that asked for it.
    step: Step,
    rule: Rule,
    checks: IntoIter<Check>,
    found: Vec<Found>,
}

/// How the verdicts on the parts of a pair make its own.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rule {
    /// All must be compatible.
    All,
    /// All must be; each is a type of the writer's union that the reader's may lack.
    EachBranch,
    /// One type of the reader's union must be compatible with the writer's type.
    AnyBranch,
    /// One of them was.
    Satisfied,
}

enum Check {
    Found(Found),
    Pair(Step, TypeId, TypeId),
}

/// A field of the reader that has several names of the writer's.
struct Ambiguous {
    field: usize,
    message: String,
}

impl<'t> Comparison<'t> {
    /// Fills `pairs`, the first of which is the given one. An error ends the comparison, and is its only result.
    fn judge(&mut self, reader: TypeId, writer: TypeId) -> Result<(), Difference> {
        let mut tasks = Vec::new();
        self.begin(&mut tasks, Step::Here, reader, writer)?;
        while let Some(task) = tasks.last_mut() {
            match task.checks.next() {
                Some(Check::Found(found)) => task.found.push(found),
                Some(Check::Pair(step, reader, writer)) => {
                    if let Some(pair) = self.numbers.get(&(reader, writer)) {
                        task.take_verdict(step, *pair, &self.pairs[*pair]);
                    } else {
                        self.begin(&mut tasks, step, reader, writer)?;
                    }
                }
                None => {
                    let Some(mut done) = tasks.pop() else { break };
                    if done.rule == Rule::AnyBranch {
                        let writer = self.pairs[done.pair].writer;
                        done.found.push(Found::MissingBranch(Step::Here, writer));
                    }
                    self.pairs[done.pair].found = done.found;
                    if let Some(task) = tasks.last_mut() {
                        task.take_verdict(done.step, done.pair, &self.pairs[done.pair]);
                    }
                }
            }
        }
        Ok(())
    }

    fn begin(
        &mut self,
        tasks: &mut Vec<Task>,
        step: Step,
        reader: TypeId,
        writer: TypeId,
    ) -> Result<(), Difference> {
        let pair = self.pairs.len();
        if pair == MAX_PAIRS {
            let message = format!("there are more than {MAX_PAIRS} pairs of types to compare");
            return Err(Difference::new(TYPE_MISMATCH, "/", message));
        }
        self.numbers.insert((reader, writer), pair);
        self.pairs.push(Pair {
            reader,
            writer,
            found: Vec::new(),
        });
        let planned = self.plan(reader, writer);
        let (rule, checks) = planned.map_err(|Ambiguous { field, message }| {
            let steps = tasks
                .iter()
                .map(|task| task.step)
                .chain([step, Step::Field(field)]);
            let path: String = steps.map(|step| step.to_string()).collect();
            Difference::new(NAME_MISMATCH, path, shorten(message))
        })?;
        tasks.push(Task {
            pair,
            step,
            rule,
            checks: checks.into_iter(),
            found: Vec::new(),
        });
        Ok(())
    }

    /// The conditions for a pair to be compatible.
    fn plan(
        &mut self,
        reader_id: TypeId,
        writer_id: TypeId,
    ) -> Result<(Rule, Vec<Check>), Ambiguous> {
        let (reader, writer) = (self.reader.get(reader_id), self.writer.get(writer_id));
        let checks = match (&reader.kind, &writer.kind) {
            (Kind::Union(_), Kind::Union(branches)) => {
                let checks = each_branch(reader_id, branches);
                return Ok((Rule::EachBranch, checks));
            }
            (_, Kind::Union(branches)) => each_branch(reader_id, branches),
            (Kind::Union(branches), _) => {
                let mut branches = self.candidates(reader_id, branches, writer);
                branches.retain(|branch| self.can_match(*branch, writer));
                let checks = branches.into_iter();
                let checks = checks.map(|branch| Check::Pair(Step::Here, branch, writer_id));
                return Ok((Rule::AnyBranch, checks.collect()));
            }
            (Kind::Array(reader), Kind::Array(writer)) => {
                vec![Check::Pair(Step::Items, *reader, *writer)]
            }
            (Kind::Map(reader), Kind::Map(writer)) => {
                vec![Check::Pair(Step::Values, *reader, *writer)]
            }
            (Kind::Fixed(size), Kind::Fixed(writer_size)) => {
                let mut checks = check_names(reader, writer);
                if size != writer_size {
                    let message =
                        format!("the reader's size is {size}, the writer's {writer_size}");
                    checks.push(found(FIXED_SIZE_MISMATCH, Step::Size, message));
                }
                checks
            }
            (Kind::Enum(symbols), Kind::Enum(writer_symbols)) => {
                let mut checks = check_names(reader, writer);
                checks.extend(check_symbols(symbols, writer_symbols));
                checks
            }
            (Kind::Record(fields), Kind::Record(writer_fields)) => {
                let mut checks = check_names(reader, writer);
                if checks.is_empty() || self.pairs.len() < MANY_PAIRS {
                    self.check_fields(fields, writer_fields, writer_id, &mut checks)?;
                }
                checks
            }
            (Kind::Primitive(reader), Kind::Primitive(writer)) if reads(*reader, *writer) => {
                Vec::new()
            }
            _ => {
                let (reader, writer) = (reader.word(), writer.word());
                let message =
                    format!("the reader's type {reader} can't read the writer's type {writer}");
                vec![found(TYPE_MISMATCH, Step::Here, message)]
            }
        };
        Ok((Rule::All, checks))
    }

    fn check_fields(
        &self,
        reader: &Record,
        writer: &Record,
        writer_id: TypeId,
        checks: &mut Vec<Check>,
    ) -> Result<(), Ambiguous> {
        for (index, (name, field)) in reader.fields.iter().enumerate() {
            let names = [name].into_iter().chain(&field.aliases);
            let mut matches = names.filter_map(|name| writer.fields.get_key_value(name));
            let first = matches.next();
            if let (Some((first, _)), Some((second, _))) = (first, matches.next()) {
                let message = format!(
                    "the reader's field {name:?} matches more than one of the writer's fields: {first:?} and {second:?}"
                );
                let field = index;
                return Err(Ambiguous { field, message });
            }
            if let Some((_, written)) = first {
                let step = Step::FieldType(index);
                checks.push(Check::Pair(step, field.field_type, written.field_type));
            } else if field.default.is_none() {
                // Java takes the default of an enum for that of its field, and then finds that it isn't one.
                checks.push(match &self.reader.get(field.field_type).kind {
                    Kind::Enum(Enum {
                        default: Some(_), ..
                    }) => Check::Pair(Step::FieldType(index), field.field_type, writer_id),
                    _ => {
                        let message = format!(
                            "the writer has no field {name:?}, and the reader has no default for it"
                        );
                        found(MISSING_DEFAULT, Step::Field(index), message)
                    }
                });
            }
        }
        Ok(())
    }

    /// The types of the reader's union that [`can_match`](Self::can_match) has to look at.
    fn candidates(&mut self, union: TypeId, branches: &'t [TypeId], writer: &Type) -> Vec<TypeId> {
        let (types, plain) = (self.reader, &self.plain);
        let sorted = self
            .unions
            .entry(union)
            .or_insert_with(|| Branches::new(branches, types, |id| plain[id.position()]));
        let positions = sorted.candidates(writer, self.pairs.len() < MANY_PAIRS);
        positions.into_iter().map(|it| branches[it]).collect()
    }

    /// False if a type of the reader's union is surely incompatible with a type that is no union.
    fn can_match(&self, branch: TypeId, writer: &Type) -> bool {
        let reader = self.reader.get(branch);
        match (&reader.kind, &writer.kind) {
            (Kind::Primitive(reader), Kind::Primitive(writer)) => reads(*reader, *writer),
            (Kind::Array(_), Kind::Array(_)) | (Kind::Map(_), Kind::Map(_)) => true,
            (Kind::Fixed(_), Kind::Fixed(_)) | (Kind::Enum(_), Kind::Enum(_)) => {
                names_match(reader, writer)
            }
            // Java compares the fields of records even if the names differ. It matters if that leads back to a pair that is
            // being judged, or to a field with ambiguous names.
            (Kind::Record(_), Kind::Record(_)) => {
                let matters = !self.plain[branch.position()] && self.pairs.len() < MANY_PAIRS;
                matters || names_match(reader, writer)
            }
            _ => false,
        }
    }
}

impl Task {
    fn take_verdict(&mut self, step: Step, number: usize, pair: &Pair) {
        let compatible = pair.found.is_empty();
        match self.rule {
            Rule::All if !compatible => self.found.push(Found::Within(step, number)),
            Rule::EachBranch if !compatible => {
                self.found.push(Found::MissingBranch(step, pair.writer));
            }
            Rule::AnyBranch if compatible => {
                self.rule = Rule::Satisfied;
                self.checks = Vec::new().into_iter();
            }
            _ => {}
        }
    }
}

/// For each type, whether it leads neither to itself nor to a field with aliases.
fn plain_types(types: &Types) -> Vec<bool> {
    let mut plain = Vec::with_capacity(types.len());
    for (id, one) in types.iter() {
        let has_aliases = match &one.kind {
            Kind::Record(record) => record.fields.values().any(|it| !it.aliases.is_empty()),
            _ => false,
        };
        // A part with a higher position may be recursive.
        let is_plain = |part: TypeId| part < id && plain[part.position()];
        plain.push(!has_aliases && one.parts().into_iter().all(is_plain));
    }
    plain
}

fn each_branch(reader: TypeId, branches: &[TypeId]) -> Vec<Check> {
    let branches = branches.iter().enumerate();
    branches
        .map(|(index, branch)| Check::Pair(Step::Branch(index), reader, *branch))
        .collect()
}

fn check_names(reader: &Type, writer: &Type) -> Vec<Check> {
    if names_match(reader, writer) {
        return Vec::new();
    }
    let message = format!(
        "the reader's type {:?} doesn't have {:?} as its name or as an alias",
        reader.full_name(),
        writer.full_name()
    );
    vec![found(NAME_MISMATCH, Step::Name, message)]
}

/// Namespaces count only for aliases. An alias without one, of a type that has one, never matches in Java.
pub fn names_match(reader: &Type, writer: &Type) -> bool {
    let (Some(reader), Some(writer)) = (&reader.named, &writer.named) else {
        return false;
    };
    let Named { name, aliases, .. } = &**reader;
    name.short() == writer.name.short()
        || (aliases.contains(&writer.name)
            && (writer.name.space().is_some() || name.space().is_none()))
}

fn check_symbols(reader: &Enum, writer: &Enum) -> Option<Check> {
    if reader.default.is_some() {
        return None;
    }
    let missing = writer.symbols.difference(&reader.symbols);
    let mut missing: Vec<&str> = missing.map(String::as_str).collect();
    missing.sort_unstable();
    let message = format!(
        "the reader has no default and lacks the symbols {}",
        missing.join(", ")
    );
    (!missing.is_empty()).then(|| found(MISSING_ENUM_SYMBOLS, Step::Symbols, message))
}

pub fn reads(reader: Primitive, writer: Primitive) -> bool {
    use Primitive::{Bytes, Double, Float, Int, Long, String};
    reader == writer
        || matches!(
            (reader, writer),
            (Long | Float | Double, Int)
                | (Float | Double, Long)
                | (Double, Float)
                | (Bytes, String)
                | (String, Bytes)
        )
}

fn found(kind: &'static str, step: Step, message: String) -> Check {
    Check::Found(Found::Difference(kind, step, shorten(message)))
}
