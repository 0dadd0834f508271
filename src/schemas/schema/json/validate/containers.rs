//! The keywords that apply subschemas to items and properties.

use super::bits::Bits;
use super::problem::{Checked, Problem};
use super::rules::{Bound, Contains, Id, Properties, Unit};
use super::run::{Answer, Instance, Run};
use crate::json::document::{NodeId, Value};

impl<'a> Run<'a> {
    pub(super) fn properties(
        &mut self,
        properties: &Properties,
        it: Instance,
        seen: &mut Bits,
    ) -> Checked<'a> {
        for (position, (name, node)) in it.value.members().iter().enumerate() {
            self.budget.read(name)?;
            let mut is_known = false;
            if let Some(id) = properties.named.get(name) {
                self.check_node(*id, *node)?;
                is_known = true;
            }
            for (regex, id) in &properties.patterns {
                self.budget.spend(1)?;
                match regex {
                    Some(regex) if !regex.is_in(name, &mut self.budget)? => continue,
                    Some(_) => self.check_node(*id, *node)?,
                    None => self.guesses += 1,
                }
                is_known = true;
            }
            match properties.additional {
                _ if is_known => {}
                Some(id) => self.check_node(id, *node)?,
                None => continue,
            }
            seen.insert(position);
        }
        Ok(())
    }

    pub(super) fn property_names(&mut self, id: Id, it: Instance) -> Checked<'a> {
        for (name, node) in it.value.members() {
            self.budget.read(name)?;
            let value = &Value::String(name.clone());
            let name = Instance { node: *node, value };
            if self.ask(id, name, &mut Bits::default())? == Answer::No {
                return name.fail(Problem::Name);
            }
        }
        Ok(())
    }

    pub(super) fn items(
        &mut self,
        first: &[Id],
        rest: Option<Id>,
        it: Instance,
        seen: &mut Bits,
    ) -> Checked<'a> {
        let items = it.value.as_array().unwrap_or_default();
        for (position, item) in items.iter().enumerate() {
            let Some(id) = first.get(position).copied().or(rest) else {
                break;
            };
            self.check_node(id, *item)?;
            seen.insert(position);
        }
        Ok(())
    }

    pub(super) fn contains(
        &mut self,
        contains: &Contains,
        it: Instance,
        seen: &mut Bits,
    ) -> Checked<'a> {
        let Value::Array(items) = it.value else {
            return Ok(());
        };
        let (mut certain, mut possible) = (0, 0);
        for (position, item) in items.iter().enumerate() {
            match self.ask(contains.schema, self.instance(*item), &mut Bits::default())? {
                Answer::Yes => certain += 1,
                Answer::Maybe => {}
                Answer::No => continue,
            }
            possible += 1;
            if contains.evaluates {
                seen.insert(position);
            }
        }
        let Contains { min, max, .. } = *contains;
        it.require(possible >= min, Problem::Contains(Bound::AtLeast, min))?;
        it.require(certain <= max, Problem::Contains(Bound::AtMost, max))
    }

    pub(super) fn unevaluated(
        &mut self,
        unit: Unit,
        id: Id,
        it: Instance,
        seen: &mut Bits,
    ) -> Checked<'a> {
        let children: &mut dyn Iterator<Item = &NodeId> = match (unit, it.value) {
            (Unit::Items, Value::Array(items)) => &mut items.iter(),
            (Unit::Properties, _) => &mut it.value.members().iter().map(|(_, node)| node),
            _ => return Ok(()),
        };
        for (position, child) in children.enumerate() {
            if !seen.contains(position) {
                self.check_node(id, *child)?;
                seen.insert(position);
            }
        }
        Ok(())
    }
}
