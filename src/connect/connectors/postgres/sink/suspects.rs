//! [`Suspects`]: finds the changes that violate a deferred constraint, which the server doesn't say.
//!
//! A change is suspect if it is refused when constraints are checked at once. It may still be valid, like a child that precedes
//! its parent. But the server's message names the key, so if the whole batch fails with a suspect's message, that suspect is to
//! blame. Changes are never reordered, only left out.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use klamm_connect::Result;
use klamm_model::Collect;

use super::plan::Batch;
use super::transaction::{self, Constraints, Refusal};
use crate::postgres::connection::{Connection, SqlError};

/// As in `Key (id)=(7)`, in any language. The server hides the key from a role that may not read it.
const SHOWS_KEY: &str = ")=(";
const UNIQUE_VIOLATION: &str = "23505";

/// Whether the error `$1` names a foreign key to a table that this transaction hasn't written to, not even through a trigger.
const HAS_UNTOUCHED_PARENT: &str = "
    SELECT bool_and(contype = 'f' AND coalesce(pg_partition_root(confrelid), confrelid) NOT IN (
        SELECT coalesce(pg_partition_root(relation), relation) FROM pg_catalog.pg_locks
        WHERE pid = pg_backend_pid() AND locktype = 'relation' AND mode = 'RowExclusiveLock'))
    FROM pg_catalog.pg_constraint WHERE condeferrable AND strpos($1, conname) > 0";

#[derive(Default)]
pub struct Suspects {
    /// Why each was refused, by its index in [`Batch::changes`].
    errors: BTreeMap<usize, SqlError>,
    /// The summaries of the violations for which [`HAS_UNTOUCHED_PARENT`] has been asked.
    examined: BTreeSet<String>,
}

impl Suspects {
    /// Removes and returns the changes that cause the violation with which the batch has failed.
    pub async fn blame(
        &mut self,
        connection: &mut Connection,
        batch: &Batch<'_>,
        rejected: &BTreeSet<usize>,
        violation: &SqlError,
    ) -> Result<BTreeMap<usize, SqlError>> {
        if !self.explains(violation) {
            self.errors = find(connection, batch, rejected).await?;
        }
        let overwritten = overwritten(batch, rejected);
        // If the batch has no parents at all, its orphans needn't be found one by one.
        let kind = violation.summary();
        if self.examined.insert(kind.into()) {
            transaction::begin(connection, Constraints::AsDeclared).await?;
            transaction::apply(connection, batch, rejected).await?;
            let rows = connection
                .query_with(HAS_UNTOUCHED_PARENT, &[Some(kind)])
                .await?;
            connection.query("ROLLBACK").await?;
            let mut orphans = self.matching(|error| error.summary() == kind);
            orphans.retain(|it| !overwritten.contains(it));
            if rows.iter().any(|row| row.flag(0)) && !orphans.is_empty() {
                return Ok(self.take(&orphans));
            }
        }
        if !self.explains(violation) {
            self.narrow(connection, batch, rejected).await?;
        }
        let mut culprits = self.matching(|error| error.message == violation.message);
        if culprits.iter().any(|it| !overwritten.contains(it)) {
            culprits.retain(|it| !overwritten.contains(it));
        }
        // One of the changes that claim a unique value may have it.
        if violation.state == UNIQUE_VIOLATION {
            culprits = Vec::from_iter(culprits.pop());
        }
        Ok(self.take(&culprits))
    }

    fn explains(&self, violation: &SqlError) -> bool {
        violation.message.contains(SHOWS_KEY)
            && self
                .errors
                .values()
                .any(|it| it.message == violation.message)
    }

    fn matching(&self, is_match: impl Fn(&SqlError) -> bool) -> Vec<usize> {
        let matches = self.errors.iter().filter(|(_, error)| is_match(error));
        matches.map(|(&index, _)| index).collect()
    }

    fn take(&mut self, indices: &[usize]) -> BTreeMap<usize, SqlError> {
        indices
            .iter()
            .filter_map(|it| self.errors.remove_entry(it))
            .collect_map()
    }

    /// Tries the batch with one suspect at a time. That clears the suspect, or shows the message with which it fails the batch,
    /// which differs from its own if it violates two constraints or deletes a parent.
    async fn narrow(
        &mut self,
        connection: &mut Connection,
        batch: &Batch<'_>,
        rejected: &BTreeSet<usize>,
    ) -> Result<()> {
        loop {
            let suspects: Vec<_> = self.errors.keys().copied().collect();
            // Backwards, which clears a chain of descendants in one round.
            for &index in suspects.iter().rev() {
                self.errors.remove(&index);
                let left_out = self.errors.keys().chain(rejected).copied().collect();
                transaction::begin(connection, Constraints::AsDeclared).await?;
                transaction::apply(connection, batch, &left_out).await?;
                match transaction::check(connection).await? {
                    Some(violation) => drop(self.errors.insert(index, violation)),
                    None => drop(connection.query("ROLLBACK").await?),
                }
            }
            if self.errors.len() == suspects.len() {
                return Ok(());
            }
        }
    }
}

/// The changes whose rows are changed again later in the batch.
fn overwritten(batch: &Batch<'_>, rejected: &BTreeSet<usize>) -> HashSet<usize> {
    let mut later = HashSet::new();
    let indices = (0..batch.changes.len())
        .rev()
        .filter(|it| !rejected.contains(it));
    indices
        .filter(|&it| batch.row(it).is_some_and(|row| !later.insert(row)))
        .collect()
}

/// Writes the batch with a check after each change, and rolls it back.
async fn find(
    connection: &mut Connection,
    batch: &Batch<'_>,
    rejected: &BTreeSet<usize>,
) -> Result<BTreeMap<usize, SqlError>> {
    transaction::begin(connection, Constraints::Immediate).await?;
    let refused = transaction::apply(connection, batch, rejected)
        .await?
        .refused;
    connection.query("ROLLBACK").await?;
    let errors = refused
        .into_iter()
        .filter_map(|(index, refusal)| match refusal {
            Refusal::Database(error) => Some((index, error)),
            Refusal::NoRow => None,
        });
    Ok(errors.collect())
}
