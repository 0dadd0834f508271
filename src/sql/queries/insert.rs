//! `INSERT INTO stream SELECT …`: a further query that writes to another's result.

use anyhow::{Context, Result, bail, ensure};
use klamm_inspect::queries::State;
use klamm_sql_language::{Insert, Kind, Options, Sources, Target};
use klamm_sql_planner::Definition;
use uuid::Uuid;

use super::Catalog;

impl Catalog {
    /// Returns the messages for the user.
    pub async fn insert(&mut self, insert: &Insert, mut sources: Sources) -> Result<Vec<String>> {
        let Insert {
            target,
            options,
            select,
        } = insert;
        let stream = self
            .get(&target.topic)
            .ok()
            .filter(|it| it.kind == Kind::Stream && it.options.target.is_none())
            .cloned();
        let stream = stream.with_context(|| {
            format!(
                "INSERT INTO … SELECT needs a stream that you have made with CREATE STREAM, and \
                 {} is none",
                target.topic
            )
        })?;
        ensure!(
            options.format.is_none() && options.key.is_none() && options.partitions.is_none(),
            "the stream decides on the format, the key and the partitions"
        );
        let value = stream.plan().await?.results.value;
        let options = Options {
            format: stream.options.format,
            key: stream.options.key.clone(),
            target: Some(Target {
                topic: stream.name.clone(),
                fields: value.fields,
                local_times: value.local_times,
                ..target.clone()
            }),
            ..options.clone()
        };
        let plan = self
            .plan_new(&stream.name, Kind::Stream, select, &mut sources, &options)
            .await?;
        // The name tells its state from that of an earlier query for the same stream.
        let name = format!(
            "insert_{:.8}_{}",
            Uuid::new_v4().simple().to_string(),
            stream.name
        );
        let query = Definition {
            name: name.clone(),
            select: select.text.clone(),
            dialect: select.dialect,
            sources,
            layout: plan.layout,
            kept_partitions: None,
            options,
            state: State::Active,
            has_started: Some(false),
            ..stream
        };
        self.check_insert(&query)?;
        self.share_result(query.topic()).await?;
        while !self.definitions.try_set(&name, Some(&query)).await? {
            self.definitions.refresh().await?;
            self.check_insert(&query)?;
        }
        let readers = self
            .readers_of(&query)
            .filter(|it| it.options.grace.is_some());
        let warnings = readers.map(|it| {
            format!(
                "the query {} has a grace, so it will skip older rows as late",
                it.name
            )
        });
        Ok([format!(
            "created query {name}; it runs while there is a worker: klamm sql serve"
        )]
        .into_iter()
        .chain(warnings)
        .collect())
    }

    /// From now on, records in the topic don't prove that its first query has started.
    async fn share_result(&mut self, stream: &str) -> Result<()> {
        if !self.has_results(stream).await? {
            self.set_started(stream, false).await?;
        }
        Ok(())
    }

    /// Returns whether the query has offsets now, and so its definition has changed.
    pub(super) async fn note_start(&mut self, query: &Definition) -> Result<bool> {
        let offsets = self
            .cluster
            .client
            .admin()
            .group_offsets_so_far(&query.application(&self.prefix))
            .await?;
        if !offsets.is_empty() {
            self.set_started(&query.name, true).await?;
        }
        Ok(!offsets.is_empty())
    }

    async fn set_started(&mut self, name: &str, has_started: bool) -> Result<Definition> {
        let change = |query: &mut Definition| {
            query.has_started = query.has_started.max(Some(has_started));
            Ok(())
        };
        self.update(name, change).await
    }

    fn check_insert(&self, query: &Definition) -> Result<()> {
        let is_own_input =
            (self.queries_before(query)).any(|earlier| earlier.topic_id == query.topic_id);
        ensure!(
            !is_own_input,
            "it would read its own results, and never end"
        );
        match self
            .writers_of(query.topic_id)
            .find(|it| it.select == query.select && columns_of(it) == columns_of(query))
        {
            Some(same) => bail!("the query {} writes these rows already", same.name),
            None => Ok(()),
        }
    }
}

fn columns_of(query: &Definition) -> &[String] {
    query.options.target.as_ref().map_or(&[], |it| &it.columns)
}
