//! Shortcuts for a top-N that forgets the rows beyond its limit.

use foldhash::HashSet;
use klamm_sql_data::{Row, Value};
use klamm_streams::MapScope;

use super::change::Change;
use super::compact::Compact;
use super::{Over, Rank, RankLimit, Result, emit};

impl Over {
    /// Leaves out those of a partition's changes that the others push beyond the limit.
    pub fn candidates(&self, changes: Vec<Change>) -> Vec<Change> {
        let applies = |it: &RankLimit| !it.keeps_others && changes.len() as i64 > it.highest;
        let Some(limit) = self
            .limit
            .filter(|it| applies(it) && !repeat_a_row(&changes))
        else {
            return changes;
        };
        let named = changes.into_iter().map(|change| {
            let row = change.new.as_ref().expect("its rows are never removed");
            let name = match limit.rank {
                Rank::RowNumber => self.name_of(row, &change.id),
                Rank::WithGaps | Rank::Dense => self.order.key(&row[self.width..]),
            };
            (name, change)
        });
        let named = Vec::from_iter(named);
        let mut names = Vec::from_iter(named.iter().map(|(name, _)| name));
        if limit.rank == Rank::Dense {
            names.sort_unstable();
            names.dedup();
        }
        let place = limit.highest.clamp(1, names.len() as i64) as usize;
        let last = names.select_nth_unstable(place - 1).1.clone();
        named
            .into_iter()
            .filter_map(|(name, change)| (name <= last).then_some(change))
            .collect()
    }

    pub(super) fn keeps_one_row(&self) -> bool {
        matches!(
            self.limit,
            Some(RankLimit {
                rank: Rank::RowNumber,
                highest: 1,
                keeps_others: false
            })
        )
    }

    /// The map has that row and its id under the empty name, so it needs no range.
    pub(super) fn keep_first(
        &self,
        changes: Vec<Change>,
        scope: &mut MapScope<'_, '_, Over>,
    ) -> Result {
        let ranks = vec![Value::Integer(1); self.calls.len()];
        for Change { id, new, .. } in changes {
            let row = new.expect("its rows are never removed");
            let old = match scope.get::<Compact<(Row, Row)>>(&[])? {
                Some(Compact((first, first_id)))
                    if self.name_of(&first, &first_id) < self.name_of(&row, &id) =>
                {
                    continue;
                }
                first => first.map(|Compact((first, _))| self.result(&first, &ranks)),
            };
            scope.set(&[], Some(&Compact((&row, id))))?;
            emit(
                scope,
                scope.key().clone(),
                old,
                Some(self.result(&row, &ranks)),
            )?;
        }
        Ok(())
    }
}

fn repeat_a_row(changes: &[Change]) -> bool {
    changes.iter().any(|it| it.old.is_some())
        && HashSet::from_iter(changes.iter().map(|it| &it.id)).len() < changes.len()
}
