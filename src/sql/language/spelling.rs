//! Matches names without regard to case.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{self, Ident, VisitorMut};
use klamm_sql_data::Field;
use klamm_sql_read::Source;

use super::walk::visit_mut;
use super::{Select, Sources};

/// The name that is meant: the same, or else the only one that differs in case.
pub fn resolve<'a>(written: &str, names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let lower = written.to_lowercase();
    let similar = BTreeSet::from_iter(names.filter(|it| it.to_lowercase() == lower));
    similar
        .get(written)
        .or(similar.first().filter(|_| similar.len() == 1))
        .copied()
}

impl Select {
    /// The statement in which each name without quotes is spelled like its column, or else like its first use.
    pub(super) fn spelled_as_in(&self, sources: &Sources) -> ast::Statement {
        let mut spelling = Spelling(sources.keys().cloned().collect());
        sources
            .values()
            .flat_map(Source::columns)
            .for_each(|mut it| spelling.add(&mut it));
        let mut statement = (*self.statement).clone();
        _ = visit_mut(&mut statement, &mut spelling);
        statement
    }
}

/// The names that are known so far.
struct Spelling(BTreeSet<String>);

impl Spelling {
    fn add(&mut self, field: &mut Field) {
        self.0.insert(field.name.clone());
        let inner = field
            .kind
            .inner_struct()
            .into_iter()
            .flat_map(|it| &mut it.fields);
        inner.for_each(|it| self.add(it));
    }
}

impl VisitorMut for Spelling {
    type Break = ();

    fn pre_visit_ident(&mut self, name: &mut Ident) -> ControlFlow<()> {
        if name.quote_style.is_none()
            && !self.0.contains(&name.value)
            && let Some(known) = resolve(&name.value, self.0.iter().map(String::as_str))
        {
            name.value = known.into();
        }
        self.0.insert(name.value.clone());
        ControlFlow::Continue(())
    }
}
