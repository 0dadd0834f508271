//! Applies subschemas to the values of one record, and combines their answers.
//!
//! What can't be decided passes and counts as a guess. So a failure is always certain, and a success is certain if it took no
//! guess. Keywords that turn a success into a failure, such as `not`, act only on certain ones.

use super::bits::Bits;
use super::problem::{Checked, Failure, Problem};
use super::rules::{Applicator, Id, Rules, Subschema};
use super::{Budget, DEEPEST, Exhausted};
use crate::json::document::{Document, NodeId, ROOT, Value};

/// A value of the record, or the name of a property.
#[derive(Clone, Copy)]
pub(super) struct Instance<'v> {
    pub(super) node: NodeId,
    pub(super) value: &'v Value,
}

impl Instance<'_> {
    pub(super) fn fail(self, problem: Problem<'_>) -> Checked<'_> {
        let node = self.node;
        Err(Failure { node, problem })
    }

    pub(super) fn require(self, holds: bool, problem: Problem<'_>) -> Checked<'_> {
        match holds {
            true => Ok(()),
            false => self.fail(problem),
        }
    }
}

/// Whether a value matches a subschema.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Answer {
    Yes,
    No,
    Maybe,
}

/// The check of one record.
///
/// `seen` in its methods collects the positions of the items or properties that may have been evaluated. It has capacity only
/// if `unevaluatedItems` or `unevaluatedProperties` will ask for them.
pub(super) struct Run<'a> {
    rules: &'a Rules,
    pub(super) record: &'a Document,
    pub(super) budget: Budget,
    pub(super) guesses: usize,
    /// The resources of the subschemas being applied, the outermost first.
    scope: Vec<u32>,
}

impl<'a> Run<'a> {
    pub(super) fn check_record(
        rules: &'a Rules,
        record: &'a Document,
        budget: Budget,
    ) -> Checked<'a> {
        let mut run = Run {
            rules,
            record,
            budget,
            guesses: 0,
            scope: Vec::new(),
        };
        run.check_node(0, ROOT)
    }

    pub(super) fn instance(&self, node: NodeId) -> Instance<'a> {
        let value = self.record.value(node);
        Instance { node, value }
    }

    pub(super) fn check_node(&mut self, id: Id, node: NodeId) -> Checked<'a> {
        self.check(id, self.instance(node), &mut Bits::default())
    }

    /// For subschemas that may fail. The error is always a limit.
    pub(super) fn ask(&mut self, id: Id, it: Instance, seen: &mut Bits) -> Checked<'a, Answer> {
        let guesses = self.guesses;
        match self.check(id, it, seen) {
            Ok(()) if self.guesses == guesses => Ok(Answer::Yes),
            Ok(()) => Ok(Answer::Maybe),
            Err(failure) if failure.problem.is_fatal() => Err(failure),
            Err(_) => {
                self.guesses = guesses;
                Ok(Answer::No)
            }
        }
    }

    fn check(&mut self, id: Id, it: Instance, seen: &mut Bits) -> Checked<'a> {
        if self.scope.len() == DEEPEST {
            return it.fail(Problem::TooDeep);
        }
        let schema = self.follow(id)?;
        for assertion in &schema.assertions {
            self.assert(assertion, it)?;
        }
        let asks = matches!(schema.applicators.last(), Some(Applicator::Unevaluated(..)));
        let children = match it.value {
            _ if !asks && !seen.has_capacity() => 0,
            Value::Array(items) => items.len(),
            Value::Object(object) => object.members.len(),
            _ => 0,
        };
        self.budget.spend(children + schema.applicators.len())?;
        let mut seen_here = Bits::with_capacity(children);
        self.scope.push(schema.resource);
        for applicator in &schema.applicators {
            if let Err(failure) = self.apply(applicator, it, &mut seen_here) {
                self.scope.pop();
                return Err(failure);
            }
        }
        self.scope.pop();
        seen.merge(&seen_here);
        Ok(())
    }

    /// Skips subschemas that are only a `$ref`, so that they take no stack, unless a dynamic reference may need their resource.
    fn follow(&mut self, id: Id) -> Result<&'a Subschema, Exhausted> {
        let mut schema = &self.rules.schemas[id];
        loop {
            self.budget.spend(1)?;
            let ([], [Applicator::Ref(id)]) = (&*schema.assertions, &*schema.applicators) else {
                return Ok(schema);
            };
            let target = &self.rules.schemas[*id];
            if target.resource != schema.resource && !self.rules.anchors.is_empty() {
                return Ok(schema);
            }
            schema = target;
        }
    }

    fn apply(&mut self, applicator: &Applicator, it: Instance, seen: &mut Bits) -> Checked<'a> {
        match applicator {
            Applicator::Ref(id) => self.check(*id, it, seen),
            Applicator::DynamicRef { anchor, default } => {
                let id = self.outermost(*anchor)?.unwrap_or(*default);
                self.check(id, it, seen)
            }
            Applicator::UnknownRef => self.guess(seen),
            Applicator::AllOf(ids) => ids.iter().try_for_each(|id| self.check(*id, it, seen)),
            Applicator::AnyOf(ids) => self.any_of(ids, it, seen),
            Applicator::OneOf(ids) => self.one_of(ids, it, seen),
            Applicator::Not(id) => self.not(*id, it),
            Applicator::If(id, branches) => self.branch(*id, branches, it, seen),
            Applicator::Dependent(name, id) => match self.has(it, name)? {
                true => self.check(*id, it, seen),
                false => Ok(()),
            },
            Applicator::Properties(properties) => self.properties(properties, it, seen),
            Applicator::PropertyNames(id) => self.property_names(*id, it),
            Applicator::Items { first, rest } => self.items(first, *rest, it, seen),
            Applicator::Contains(contains) => self.contains(contains, it, seen),
            Applicator::Unevaluated(unit, id) => self.unevaluated(*unit, *id, it, seen),
        }
    }

    fn outermost(&mut self, anchor: usize) -> Result<Option<Id>, Exhausted> {
        for resource in &self.scope {
            self.budget.spend(1)?;
            if let Some(id) = self.rules.anchors[anchor].get(resource) {
                return Ok(Some(*id));
            }
        }
        Ok(None)
    }

    /// Stands in for an unknown subschema, which may have evaluated anything.
    fn guess(&mut self, seen: &mut Bits) -> Checked<'a> {
        self.guesses += 1;
        seen.fill();
        Ok(())
    }

    fn any_of(&mut self, ids: &[Id], it: Instance, seen: &mut Bits) -> Checked<'a> {
        let mut matches = false;
        for id in ids {
            matches |= self.ask(*id, it, seen)? != Answer::No;
            if matches && !seen.has_capacity() {
                break;
            }
        }
        it.require(matches, Problem::NoMatch("anyOf"))
    }

    fn one_of(&mut self, ids: &[Id], it: Instance, seen: &mut Bits) -> Checked<'a> {
        let (mut matches, mut certain) = (false, None);
        for (index, id) in ids.iter().enumerate() {
            let answer = self.ask(*id, it, seen)?;
            matches |= answer != Answer::No;
            if answer == Answer::Yes
                && let Some(first) = certain.replace(index)
            {
                return it.fail(Problem::TwoMatches(first, index));
            }
        }
        it.require(matches, Problem::NoMatch("oneOf"))
    }

    fn not(&mut self, id: Id, it: Instance) -> Checked<'a> {
        let answer = self.ask(id, it, &mut Bits::default())?;
        it.require(answer != Answer::Yes, Problem::Not)
    }

    fn branch(
        &mut self,
        condition: Id,
        branches: &[Option<Id>; 2],
        it: Instance,
        seen: &mut Bits,
    ) -> Checked<'a> {
        match (self.ask(condition, it, seen)?, branches) {
            (Answer::Yes, [Some(id), _]) | (Answer::No, [_, Some(id)]) => self.check(*id, it, seen),
            (Answer::Maybe, _) => self.guess(seen),
            _ => Ok(()),
        }
    }
}
