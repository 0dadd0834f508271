//! Finds the types of a reader's union that could read a type, without a look at each.

use super::types::{Kind, Type, TypeId, Types};
use std::collections::HashMap;

/// The types of a union by name.
pub struct Branches<'t> {
    /// At most one each of the primitive types, arrays and maps.
    unnamed: Vec<usize>,
    /// By short name, and by each alias with its namespace.
    named: HashMap<&'t str, Vec<usize>>,
    /// Records that have to be compared with every record.
    entangled: Vec<usize>,
}

impl<'t> Branches<'t> {
    /// Sorts the types of a union. `is_plain` is false for those that have to be compared whatever their names.
    pub fn new(
        branches: &[TypeId],
        types: &'t Types,
        is_plain: impl Fn(TypeId) -> bool,
    ) -> Branches<'t> {
        let mut sorted = Branches {
            unnamed: Vec::new(),
            named: HashMap::new(),
            entangled: Vec::new(),
        };
        for (position, id) in branches.iter().enumerate() {
            let branch = types.get(*id);
            let Some(named) = &branch.named else {
                sorted.unnamed.push(position);
                continue;
            };
            if matches!(branch.kind, Kind::Record(_)) && !is_plain(*id) {
                sorted.entangled.push(position);
            }
            let aliases = named.aliases.iter().map(|alias| alias.full());
            for name in aliases.chain([named.name.short()]) {
                sorted.named.entry(name).or_default().push(position);
            }
        }
        sorted
    }

    /// Positions in the union, in order. Some of them may not match in the end.
    pub fn candidates(&self, writer: &Type, with_entangled: bool) -> Vec<usize> {
        let Some(named) = &writer.named else {
            return self.unnamed.clone();
        };
        let names = [named.name.short(), named.name.full()];
        let by_name = names
            .iter()
            .filter_map(|name| self.named.get(name))
            .flatten();
        let entangled = self.entangled.iter().filter(|_| with_entangled);
        let mut positions: Vec<usize> = by_name.chain(entangled).copied().collect();
        positions.sort_unstable();
        positions.dedup();
        positions
    }
}
