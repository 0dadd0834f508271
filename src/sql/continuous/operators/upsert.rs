//! [`Upsert`]: gives a table one row for each value of the key that its user has chosen.
//!
//! Even a unique key has two rows for a moment if it passes from one row to another, as a rank does. The first row's removal must
//! not delete the second.

use klamm_sql_data::Row;
use klamm_streams::{MapProcessor, MapScope};

use super::change::{Change, Outcome, sortable};
use super::compact::Compact;
use super::{Result, emit};

/// The entry of the row that the table has. Those that it hides follow, by their ids.
const VISIBLE: [u8; 1] = [0];
const HIDDEN: u8 = 1;

/// Gives a table one row for each value of the key that its user has chosen.
#[derive(Clone)]
pub struct Upsert {
    /// Otherwise a hidden row is never needed again.
    pub rows_change: bool,
}

impl MapProcessor for Upsert {
    type Key = Row;
    type Input = Compact<Vec<Change>>;
    type Output = Outcome;

    fn process(&self, Compact(changes): Self::Input, scope: &mut MapScope<'_, '_, Self>) -> Result {
        let name_of = |id: &Row| [vec![HIDDEN], sortable(id)].concat();
        let before: Option<(Row, Row)> = scope.get(&VISIBLE)?;
        let mut visible = before.clone();
        for Change { id, old, new } in changes {
            if visible.take_if(|(own, _)| *own == id).is_none() && old.is_some() {
                scope.set::<()>(&name_of(&id), None)?;
            }
            if let Some(hidden) = new
                .and_then(|row| visible.replace((id, row)))
                .filter(|_| self.rows_change)
            {
                scope.set(&name_of(&hidden.0), Some(&hidden))?;
            }
        }
        if visible.is_none() {
            let next = scope
                .reverse_range(&[HIDDEN], &[HIDDEN + 1])?
                .next()
                .transpose()?;
            if let Some((name, row)) = next {
                scope.set::<()>(&name, None)?;
                visible = Some(row);
            }
        }
        scope.set(&VISIBLE, visible.as_ref())?;
        let [old, new] = [before, visible].map(|it| it.map(|(_, row)| row));
        emit(scope, scope.key().clone(), old, new)
    }
}
