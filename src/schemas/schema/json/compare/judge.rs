//! Judges one pair of subschemas, given what is known of their parts.

use super::super::graph::{Criterion, Kind as SchemaKind, Member, SchemaId};
use super::super::pattern::Pattern;
use super::kinds::{self, Kind};
use super::{Comparison, Pair, arrays, combined, objects, scalars};

/// Where something is below a pair: a keyword, and perhaps a name or a position below that.
#[derive(Clone, Copy, Debug)]
pub(super) struct Spot<'a> {
    pub(super) keyword: &'static str,
    pub(super) step: Step<'a>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Step<'a> {
    None,
    Name(&'a str),
    Index(usize),
}

impl Spot<'_> {
    /// The pair itself.
    pub(super) const HERE: Spot<'static> = Spot::of("");

    pub(super) const fn of(keyword: &'static str) -> Spot<'static> {
        Spot {
            keyword,
            step: Step::None,
        }
    }
}

/// The differences of a pair. Compatible changes aren't among them.
#[derive(Debug, Default)]
pub(super) struct Judgement<'a> {
    pub(super) is_compatible: bool,
    pub(super) findings: Vec<(Spot<'a>, &'static Kind)>,
    /// All of these must be compatible too.
    pub(super) parts: Vec<(Spot<'a>, Pair)>,
    /// Pairs that the findings depend on.
    asked: Vec<Pair>,
}

impl Judgement<'_> {
    /// The pairs that this judgement depends on.
    pub(super) fn needed(&self) -> impl Iterator<Item = Pair> + '_ {
        let parts = self.parts.iter().map(|(_, pair)| *pair);
        parts.chain(self.asked.iter().copied())
    }
}

/// Collects a judgement.
pub(super) struct Judge<'a, 'c> {
    comparison: &'c Comparison<'a>,
    pair: Pair,
    judgement: Judgement<'a>,
}

impl<'a> Judge<'a, '_> {
    pub(super) fn find(&mut self, spot: Spot<'a>, kind: &'static Kind) {
        self.judgement.findings.push((spot, kind));
    }

    fn pair(&self, old: SchemaId, new: SchemaId) -> Pair {
        Pair {
            old: self.comparison.follow(self.pair.old.0, old),
            new: self.comparison.follow(self.pair.new.0, new),
        }
    }

    /// Says that `new` must accept all that `old` accepts. Returns whether it does.
    pub(super) fn compare(&mut self, spot: Spot<'a>, old: SchemaId, new: SchemaId) -> bool {
        let pair = self.pair(old, new);
        self.judgement.parts.push((spot, pair));
        self.comparison.is_compatible(pair)
    }

    /// Like `compare`, with nothing on one side. A schema that is gone does no harm.
    pub(super) fn compare_optional(
        &mut self,
        spot: Spot<'a>,
        old: Option<SchemaId>,
        new: Option<SchemaId>,
    ) {
        match (old, new) {
            (Some(old), Some(new)) => drop(self.compare(spot, old, new)),
            (None, Some(_)) => self.find(spot, kinds::SCHEMA_ADDED),
            (_, None) => {}
        }
    }

    /// Like `compare`, but the differences between the two aren't reported.
    pub(super) fn accepts(&mut self, old: SchemaId, new: SchemaId) -> bool {
        let pair = self.pair(old, new);
        self.ask(pair)
    }

    /// Whether any steps are left for searches.
    pub(super) fn can_search(&self) -> bool {
        self.comparison.steps_left.get() > 0
    }

    /// Like `accepts`, as a step of a search.
    pub(super) fn accepts_in_search(&mut self, old: SchemaId, new: SchemaId) -> bool {
        self.comparison.take_steps(1) && self.accepts(old, new)
    }

    pub(super) fn matches(&self, pattern: &Pattern, name: &str) -> bool {
        self.comparison.take_steps(pattern.steps()) && pattern.is_in(name)
    }

    /// Whether `old` accepts all that `new` accepts.
    fn accepts_reversed(&mut self, old: SchemaId, new: SchemaId) -> bool {
        let pair = self.pair(old, new);
        self.ask(Pair {
            old: pair.new,
            new: pair.old,
        })
    }

    fn ask(&mut self, pair: Pair) -> bool {
        if let Some(answer) = at_once(self.comparison, pair) {
            return answer;
        }
        self.judgement.asked.push(pair);
        self.comparison.is_compatible(pair)
    }

    /// The kind of a subschema itself, even of a reference.
    pub(super) fn old_kind(&self, id: SchemaId) -> &'a SchemaKind {
        &self.comparison.schema((self.pair.old.0, id)).kind
    }

    /// See `old_kind`.
    pub(super) fn new_kind(&self, id: SchemaId) -> &'a SchemaKind {
        &self.comparison.schema((self.pair.new.0, id)).kind
    }

    pub(super) fn new_has_default(&self, id: SchemaId) -> bool {
        self.comparison.schema((self.pair.new.0, id)).has_default
    }

    /// One side alone is a combination: one of its subschemas may be enough.
    fn is_one_of_several(&mut self) -> bool {
        let old = &self.comparison.schema(self.pair.old).kind;
        let new = &self.comparison.schema(self.pair.new).kind;
        let (criterion, members, other, is_new) = match (old, new) {
            (SchemaKind::Combined(..), SchemaKind::Combined(..)) => return false,
            (_, SchemaKind::Combined(criterion, members)) => {
                (*criterion, members, self.pair.old.1, true)
            }
            (SchemaKind::Combined(criterion, members), _) => {
                (*criterion, members, self.pair.new.1, false)
            }
            _ => return false,
        };
        if members.len() != 1 && is_new == (criterion == Criterion::All) {
            return false;
        }
        // Asks for all at once, or this pair would be judged again for each.
        let accepts = |member: &Member| match is_new {
            true => self.accepts_in_search(other, member.schema),
            false => self.accepts_in_search(member.schema, other),
        };
        members
            .iter()
            .map(accepts)
            .fold(false, |any, accepts| any | accepts)
    }
}

/// The answer for a pair whose kinds are enough to know it.
fn at_once(comparison: &Comparison<'_>, pair: Pair) -> Option<bool> {
    let (old, new) = (comparison.schema(pair.old), comparison.schema(pair.new));
    if matches!(new.kind, SchemaKind::Any) || matches!(old.kind, SchemaKind::Never) {
        return Some(true);
    }
    let is_combined = |kind: &SchemaKind| matches!(kind, SchemaKind::Combined(..));
    if is_combined(&old.kind) || is_combined(&new.kind) {
        return None;
    }
    let is_same = std::mem::discriminant(&old.kind) == std::mem::discriminant(&new.kind);
    (!is_same).then_some(old.is_bytes && new.is_bytes)
}

pub(super) fn judge<'a>(comparison: &Comparison<'a>, pair: Pair) -> Judgement<'a> {
    let mut judge = Judge {
        comparison,
        pair,
        judgement: Judgement::default(),
    };
    if !judge.is_one_of_several() {
        compare_kinds(&mut judge);
    }
    let mut judgement = judge.judgement;
    let mut parts = judgement.parts.iter();
    judgement.is_compatible =
        judgement.findings.is_empty() && parts.all(|(_, part)| comparison.is_compatible(*part));
    judgement
}

fn compare_kinds(judge: &mut Judge<'_, '_>) {
    let (old, new) = (
        judge.comparison.schema(judge.pair.old),
        judge.comparison.schema(judge.pair.new),
    );
    match (&old.kind, &new.kind) {
        (SchemaKind::Never, _) | (_, SchemaKind::Any) => {}
        (SchemaKind::Null, SchemaKind::Null) => {}
        (SchemaKind::Boolean, SchemaKind::Boolean) => {}
        (SchemaKind::Conditional, SchemaKind::Conditional) => {}
        (SchemaKind::Meta(old), SchemaKind::Meta(new)) if old == new => {}
        (SchemaKind::String(old), SchemaKind::String(new)) => scalars::strings(judge, old, new),
        (SchemaKind::Number(old), SchemaKind::Number(new)) => scalars::numbers(judge, old, new),
        (SchemaKind::Enum(old), SchemaKind::Enum(new)) => {
            if !old.is_subset(new) {
                let kind = match new.is_subset(old) {
                    true => kinds::ENUM_ARRAY_NARROWED,
                    false => kinds::ENUM_ARRAY_CHANGED,
                };
                judge.find(Spot::of("enum"), kind);
            }
        }
        (SchemaKind::Const(old), SchemaKind::Const(new)) => {
            if old != new {
                judge.find(Spot::of("const"), kinds::ENUM_ARRAY_CHANGED);
            }
        }
        (SchemaKind::Not(old), SchemaKind::Not(new)) => {
            if !judge.accepts_reversed(*old, *new) {
                judge.find(Spot::of("not"), kinds::NOT_TYPE_EXTENDED);
            }
        }
        (SchemaKind::Object(old), SchemaKind::Object(new)) => objects::objects(judge, old, new),
        (SchemaKind::Array(old), SchemaKind::Array(new)) => arrays::arrays(judge, old, new),
        (SchemaKind::Combined(..), SchemaKind::Combined(..)) => {
            combined::combined(judge, &old.kind, &new.kind);
        }
        _ if old.is_bytes && new.is_bytes => {}
        _ => judge.find(Spot::HERE, kinds::TYPE_CHANGED),
    }
}
