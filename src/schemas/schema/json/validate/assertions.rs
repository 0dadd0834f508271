//! The keywords that need no subschema.

use std::collections::HashMap;

use super::Exhausted;
use super::problem::{Checked, Problem};
use super::rules::{Assertion, Type, Unit, Values};
use super::run::{Instance, Run};
use crate::json::document::{Form, NodeId, Value};
use klamm_value::Digits;

/// Steps to parse a number, besides reading its text.
const NUMBER_STEPS: usize = 4;

/// Steps for a division, besides one for each digit.
const DIVISION_STEPS: usize = 16;

impl<'a> Run<'a> {
    pub(super) fn assert(&mut self, assertion: &'a Assertion, it: Instance) -> Checked<'a> {
        self.budget.spend(1)?;
        match (assertion, it.value) {
            (Assertion::Never, _) => it.fail(Problem::Forbidden),
            (Assertion::Undecidable, _) => {
                self.guesses += 1;
                Ok(())
            }
            (Assertion::Type(expected), value) => {
                let found = value.type_name();
                match self.has_type(value, expected)? {
                    true => Ok(()),
                    false if expected.is_empty() => it.fail(Problem::Forbidden),
                    false => it.fail(Problem::Type { expected, found }),
                }
            }
            (Assertion::Enum(values), _) => {
                let holds = self.is_among(it, values)?;
                it.require(holds, Problem::Enum(&values.description))
            }
            (Assertion::Limit(bound, limit), Value::Number(text)) => {
                let holds = bound.allows(&self.number(text)?, &limit.value);
                it.require(holds, Problem::Limit(*bound, &limit.text))
            }
            (Assertion::MultipleOf(divisor), Value::Number(text)) => {
                self.budget.spend(DIVISION_STEPS + text.len())?;
                let number = self.number(text)?;
                let holds = number.is_zero() || number.is_multiple_of(&divisor.value);
                it.require(holds, Problem::MultipleOf(&divisor.text))
            }
            (&Assertion::Size(bound, limit, unit), value) => match self.size(value, unit)? {
                Some(found) if !bound.allows(&found, &limit) => it.fail(Problem::Size {
                    bound,
                    limit,
                    unit,
                    found,
                }),
                _ => Ok(()),
            },
            (Assertion::Pattern(regex), Value::String(text)) => {
                let holds = regex.is_in(text, &mut self.budget)?;
                it.require(holds, Problem::Pattern(&regex.text))
            }
            (Assertion::Unique, Value::Array(items)) if items.len() > 1 => self.unique(items, it),
            (Assertion::Required(names), Value::Object(_)) => self.required(names, it),
            (Assertion::RequiredWith(name, names), _) if self.has(it, name)? => {
                self.required(names, it)
            }
            _ => Ok(()),
        }
    }

    /// Whether it is an object with this property.
    pub(super) fn has(&mut self, it: Instance, name: &str) -> Result<bool, Exhausted> {
        self.budget.read(name)?;
        Ok(matches!(it.value, Value::Object(object) if object.get(name).is_some()))
    }

    fn required(&mut self, names: &'a [Box<str>], it: Instance) -> Checked<'a> {
        for name in names {
            it.require(self.has(it, name)?, Problem::Missing(name))?;
        }
        Ok(())
    }

    fn has_type(&mut self, value: &Value, types: &[Type]) -> Result<bool, Exhausted> {
        let allows = |wanted| types.contains(&wanted);
        Ok(match value {
            Value::Null => allows(Type::Null),
            Value::Bool(_) => allows(Type::Boolean),
            Value::String(_) => allows(Type::String),
            Value::Array(_) => allows(Type::Array),
            Value::Object(_) => allows(Type::Object),
            Value::Number(_) if allows(Type::Number) => true,
            Value::Number(text) => {
                self.budget.read(text)?;
                match text.contains(['.', 'E']) {
                    true => allows(Type::Integer) && self.number(text)?.is_whole(),
                    false => allows(Type::Integer) || allows(Type::PlainInteger),
                }
            }
        })
    }

    fn number(&mut self, text: &str) -> Result<Digits, Exhausted> {
        self.budget.spend(NUMBER_STEPS)?;
        self.budget.read(text)?;
        Ok(Digits::of(text))
    }

    fn size(&mut self, value: &Value, unit: Unit) -> Result<Option<usize>, Exhausted> {
        Ok(match (unit, value) {
            (Unit::Characters, Value::String(text)) => {
                self.budget.read(text)?;
                Some(text.chars().count())
            }
            (Unit::Items, Value::Array(items)) => Some(items.len()),
            (Unit::Properties, Value::Object(object)) => Some(object.members.len()),
            _ => None,
        })
    }

    fn is_among(&mut self, it: Instance, values: &Values) -> Result<bool, Exhausted> {
        let known = match it.value {
            Value::String(text) => {
                self.budget.read(text)?;
                return Ok(values.strings.contains(text));
            }
            Value::Array(_) | Value::Object(_) => &values.containers,
            _ => &values.scalars,
        };
        Ok(!known.is_empty() && known.contains(&self.canonical(it.node)?))
    }

    fn unique(&mut self, items: &[NodeId], it: Instance) -> Checked<'a> {
        let mut positions = HashMap::new();
        for (position, item) in items.iter().enumerate() {
            if let Some(first) = positions.insert(self.canonical(*item)?, position) {
                return it.fail(Problem::Duplicate(first, position));
            }
        }
        Ok(())
    }

    /// The text that equal values share.
    fn canonical(&mut self, node: NodeId) -> Result<String, Exhausted> {
        let text = self.record.write(node, Form::Equal);
        self.budget.spend(text.len())?;
        Ok(text)
    }
}
