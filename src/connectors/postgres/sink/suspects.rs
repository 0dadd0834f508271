//! [`Suspects`]: finds the changes that violate a deferred constraint, which the server doesn't say.
//!
//! A change is suspect if it is refused when constraints are checked at once. It may still be valid, like a child that precedes
//! its parent. But the server's message names the key, so if the whole batch fails with a suspect's message, that suspect is to
//! blame. Changes are never reordered, only left out.

use std::collections::{BTreeMap, BTreeSet};

use klamm_connect::Result;

use super::plan::Batch;
use super::transaction::{self, Constraints, Refusal};
use crate::postgres::connection::{Connection, SqlError};

/// As in `Key (id)=(7)`, in any language. The server hides the key from a role that may not read it.
const SHOWS_KEY: &str = ")=(";

/// Why each change was refused, by its index in [`Batch::changes`].
#[derive(Default)]
pub struct Suspects(BTreeMap<usize, SqlError>);

impl Suspects {
    /// Removes and returns the changes that cause the violation with which the batch has failed.
    pub async fn blame(
        &mut self,
        connection: &mut Connection,
        batch: &Batch<'_>,
        rejected: &BTreeSet<usize>,
        violation: &SqlError,
    ) -> Result<Vec<usize>> {
        let is_conclusive = |suspects: &Suspects| {
            violation.message.contains(SHOWS_KEY) && !suspects.causing(violation).is_empty()
        };
        if !is_conclusive(self) {
            *self = Suspects::find(connection, batch, rejected).await?;
        }
        if !is_conclusive(self) {
            self.narrow(connection, batch, rejected).await?;
        }
        let culprits = self.causing(violation);
        self.0
            .retain(|index, _| culprits.binary_search(index).is_err());
        Ok(culprits)
    }

    async fn find(
        connection: &mut Connection,
        batch: &Batch<'_>,
        rejected: &BTreeSet<usize>,
    ) -> Result<Suspects> {
        transaction::begin(connection, Constraints::Immediate).await?;
        let outcome = transaction::apply(connection, batch, rejected).await?;
        connection.query("ROLLBACK").await?;
        let errors = outcome
            .refused
            .into_iter()
            .filter_map(|(index, refusal)| match refusal {
                Refusal::Database(error) => Some((index, error)),
                Refusal::NoRow => None,
            });
        Ok(Suspects(errors.collect()))
    }

    fn causing(&self, violation: &SqlError) -> Vec<usize> {
        let causes = self
            .0
            .iter()
            .filter(|(_, it)| it.message == violation.message);
        causes.map(|(&index, _)| index).collect()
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
            let suspects: Vec<_> = self.0.keys().copied().collect();
            // Backwards, which clears a chain of descendants in one round.
            for &index in suspects.iter().rev() {
                self.0.remove(&index);
                let left_out = self.0.keys().chain(rejected).copied().collect();
                transaction::begin(connection, Constraints::AsDeclared).await?;
                transaction::apply(connection, batch, &left_out).await?;
                match transaction::check(connection).await? {
                    Some(violation) => drop(self.0.insert(index, violation)),
                    None => drop(connection.query("ROLLBACK").await?),
                }
            }
            if self.0.len() == suspects.len() {
                return Ok(());
            }
        }
    }
}
