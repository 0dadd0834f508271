//! Adapts a running query to a new field, or to a fraction in a column of integers.

use anyhow::Result;
use klamm_serdes::SerdesError;
use klamm_sql_planner::Definition;
use klamm_sql_read::{NewFields, Proposal, Source};

use super::Catalog;

impl Catalog {
    /// Returns the reason if none of the choices is possible. Otherwise the definition has changed, and all workers restart the query.
    pub(super) async fn widen(
        &mut self,
        query: &Definition,
        proposal: &Proposal,
    ) -> Result<Result<(), String>> {
        let (name, topic) = (&query.name, &proposal.current.topic);
        let mut refusal = String::new();
        for (choice, new_fields) in &proposal.choices {
            let wider = match self
                .register_widened(query, &proposal.current, choice)
                .await?
            {
                Ok(wider) => wider,
                Err(reason) => {
                    refusal = reason.to_string();
                    continue;
                }
            };
            let replace = |current: &mut Definition| {
                if current == query {
                    *current = wider.clone();
                }
                Ok(())
            };
            self.update(name, replace).await?;
            match new_fields {
                NewFields::Add => log::info!("{name} has adapted its columns to {topic}"),
                NewFields::Ignore => {
                    log::warn!("{name} continues without the new fields of {topic}")
                }
            }
            return Ok(Ok(()));
        }
        Ok(Err(refusal))
    }

    /// The outer error is that of a request.
    async fn register_widened(
        &self,
        query: &Definition,
        current: &Source,
        wider: &Source,
    ) -> Result<Result<Definition>> {
        let (query, plan) = match query.widened(current, wider).await {
            Ok(widened) => widened,
            Err(reason) => return Ok(Err(reason)),
        };
        // An insert keeps the fields that its stream had.
        if query.options.target.is_some() {
            return Ok(Ok(query));
        }
        let schema = plan.results.value.new_schema();
        match self
            .cluster
            .schemas
            .registry
            .register(&format!("{}-value", query.name), &schema)
            .await
        {
            Err(incompatible @ SerdesError::Refused(409 | 40901, _)) => {
                Ok(Err(incompatible.into()))
            }
            registered => Ok(Ok(Definition {
                schema_id: registered?,
                ..query
            })),
        }
    }
}
