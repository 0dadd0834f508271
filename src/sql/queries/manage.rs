//! `CREATE`, `ALTER`, `PAUSE`, `RESUME` and `DROP`.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use klamm_inspect::queries::State;
use klamm_model::Operation;
use klamm_serdes::{NewSchema, SerdesError};
use klamm_sql_language::{Create, Dialect, Kind, Options, Select, Sources};
use klamm_sql_planner::{Definition, Plan};
use tokio::time::{Instant, sleep};

use super::Catalog;
use super::journal::new_topic;

/// With event times, retention would delete the results of old input at once.
const TIME_OF_WRITING: (&str, &str) = ("message.timestamp.type", "LogAppendTime");
const NEVER_LATE: &str = "without a grace no record is late, so the query needs no late_records";
/// How long `PAUSE` and `DROP` wait for the workers.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(100);

impl Catalog {
    /// Plans a query, creates its result and stores its definition. The result has `input_partitions` partitions unless an option
    /// sets them.
    pub async fn create(
        &mut self,
        create: &Create,
        mut sources: Sources,
        input_partitions: i32,
    ) -> Result<()> {
        let Create {
            kind,
            name,
            options,
            select,
            ..
        } = create;
        let plan = self
            .plan_new(name, *kind, select, &mut sources, options)
            .await?;
        ensure!(
            self.cluster.topic(name).await?.is_none(),
            "the topic {name} exists already: delete it, or choose another name"
        );
        self.definitions.create().await?;
        self.reports.create().await?;

        // The schema comes first, since the user may have no right to delete the topic again.
        let schema_id = self
            .register(&format!("{name}-value"), &plan.results.value.new_schema())
            .await?;
        let key_schema_id = match plan.results.key_schema() {
            Some(schema) => Some(self.register(&format!("{name}-key"), &schema).await?),
            None => None,
        };
        self.cluster
            .schemas
            .copy_key_subject(&plan.key_topics, name)
            .await?;
        let policy = (
            "cleanup.policy",
            if *kind == Kind::Table {
                "compact"
            } else {
                "delete"
            },
        );
        let partitions = options.partitions.unwrap_or(input_partitions);
        let topic = new_topic(name, partitions, &[policy, TIME_OF_WRITING]);
        let admin = self.cluster.client.admin();
        admin.create_topic(&topic).await?;
        let created = admin
            .newest_topics()
            .await?
            .into_iter()
            .find(|it| *it.name == **name);
        let query = Definition {
            name: name.clone(),
            topic_id: created.context("its topic was deleted meanwhile")?.id,
            schema_id,
            key_schema_id,
            kind: *kind,
            select: select.text.clone(),
            dialect: select.dialect,
            sources,
            layout: plan.layout,
            kept_partitions: (plan.key_topics.len() == 1 && partitions == input_partitions)
                .then_some(partitions),
            options: options.clone(),
            state: State::Active,
            has_started: None,
        };
        // Of several statements with this name, only one has created the topic.
        while !self.definitions.try_set(name, Some(&query)).await? {
            self.definitions.refresh().await?;
        }
        Ok(())
    }

    /// Also checks the user's rights. `name` is the topic that the query will write.
    pub(super) async fn plan_new(
        &self,
        name: &str,
        kind: Kind,
        select: &Select,
        sources: &mut Sources,
        options: &Options,
    ) -> Result<Plan> {
        for source in sources.values_mut() {
            source.written_by = self.describe_writers(source).await?;
        }
        let plan = Plan::new(kind, select, sources, options).await?;
        ensure!(
            options.late_records.is_none() || options.grace.is_some(),
            NEVER_LATE
        );
        if options.idle_timeout.is_none() {
            self.trace(plan.clocks.clone()).await?;
        }
        self.check_side_topics(options, name, sources).await?;
        for source in sources.values() {
            self.cluster.require(Operation::Read, &source.topic).await?;
        }
        self.cluster.require(Operation::Write, name).await?;
        Ok(plan)
    }

    async fn register(&self, subject: &str, schema: &NewSchema) -> Result<u32> {
        match self
            .cluster
            .schemas
            .registry
            .register(subject, schema)
            .await
        {
            Err(SerdesError::Refused(409 | 40901, _)) => bail!(
                "an earlier topic has left another schema: remove it with `klamm schema delete {subject}`"
            ),
            registered => Ok(registered?),
        }
    }

    /// Sets the options that `changed` has, and keeps the others. Returns the messages for the user.
    pub async fn alter(&mut self, name: &str, changed: &Options) -> Result<Vec<String>> {
        let query = self.get(name)?;
        self.check_side_topics(changed, query.topic(), &query.sources)
            .await?;
        ensure!(
            changed.partitions.is_none(),
            "the number of partitions can't change, since keys would move"
        );
        ensure!(
            changed.consistent.is_none() && changed.format.is_none() && changed.key.is_none(),
            "the options consistent, format and key can't change: create another query"
        );
        let change = |query: &mut Definition| {
            let options = &mut query.options;
            ensure!(
                changed.grace.is_none() || options.grace.is_some(),
                "a query without a grace can't get one: create another"
            );
            if changed.late_records.is_some() {
                ensure!(options.grace.is_some(), NEVER_LATE);
                // A worker of that release would ignore the option.
                ensure!(
                    query.dialect == Dialect::Current,
                    "a query from an earlier release can't keep late records: create it again"
                );
                options.late_records.clone_from(&changed.late_records);
            }
            options.grace = changed.grace.or(options.grace);
            options.idle_timeout = changed.idle_timeout.or(options.idle_timeout);
            options.dead_letters = changed.dead_letters.clone().or(options.dead_letters.take());
            if let State::Failed(_) = query.state {
                query.state = State::Active;
            }
            Ok(())
        };
        let query = self.update(name, change).await?;
        let mut messages = vec![format!("altered query {name}")];
        if changed.idle_timeout.is_some() && query.options.grace.is_some() {
            let depends = |reader: &&Definition| {
                let mut chain = self.queries_before(reader);
                reader.waits_for_records() && chain.any(|writer| writer.name == query.name)
            };
            let readers = self.definitions.entries.values().flatten().filter(depends);
            messages.extend(readers.map(|reader| {
                format!(
                    "the query {} depends on it, and needs idle_timeout too",
                    reader.name
                )
            }));
        }
        Ok(messages)
    }

    /// Pauses a query, and waits for its workers to stop it.
    pub async fn pause(&mut self, name: &str) -> Result<()> {
        let query = self.set_state(name, State::Paused).await?;
        self.await_stop(&query).await
    }

    /// Makes a query active again.
    pub async fn resume(&mut self, name: &str) -> Result<()> {
        self.set_state(name, State::Active).await.map(drop)
    }

    /// It can be repeated after a failure. Returns the messages for the user.
    pub async fn drop_query(&mut self, name: &str, deletes_topic: bool) -> Result<Vec<String>> {
        if deletes_topic {
            let query = self.get(name)?;
            if let Some(insert) = self
                .writers_of(query.topic_id)
                .find(|it| it.options.target.is_some())
            {
                bail!(
                    "first drop the query that inserts into the topic, without DELETE TOPIC: DROP QUERY {}",
                    insert.name
                );
            }
            self.cluster.require(Operation::Delete, &query.name).await?;
        }
        let query = self.set_state(name, State::Dropping).await?;
        self.await_stop(&query).await?;
        self.delete_state(&query).await?;
        if deletes_topic {
            self.delete_result(&query).await?;
        }
        loop {
            self.definitions.refresh().await?;
            if self.has_dropped(&query) || self.definitions.try_set(&query.name, None).await? {
                break;
            }
        }
        let effect = if deletes_topic {
            "will fail"
        } else {
            "gets no more rows from it"
        };
        let readers = self.readers_of(&query);
        let warnings =
            readers.map(|it| format!("the query {} reads its result, and {effect}", it.name));
        Ok([format!("dropped query {name}")]
            .into_iter()
            .chain(warnings)
            .chain(
                self.writers_of(query.topic_id)
                    .filter(|it| it.name != query.name)
                    .map(|it| format!("the query {} still writes to {}", it.name, it.topic())),
            )
            .collect())
    }

    async fn delete_result(&self, query: &Definition) -> Result<()> {
        match self.cluster.topic(&query.name).await? {
            Some(other) if other.id != query.topic_id => return Ok(()),
            Some(_) => {
                self.cluster
                    .client
                    .admin()
                    .delete_topic(&query.name)
                    .await?
            }
            None => {}
        }
        for part in ["key", "value"] {
            let subject = format!("{}-{part}", query.name);
            match self.cluster.schemas.registry.delete(&subject, None).await {
                Ok(_) | Err(SerdesError::Refused(40400..40500, _)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    async fn set_state(&mut self, name: &str, state: State) -> Result<Definition> {
        let change = |query: &mut Definition| {
            ensure!(
                query.state != State::Dropping || state == State::Dropping,
                "{name} is partly dropped: repeat DROP QUERY"
            );
            query.state = state.clone();
            Ok(())
        };
        self.update(name, change).await
    }

    async fn await_stop(&self, query: &Definition) -> Result<()> {
        let (admin, group, deadline) = (
            self.cluster.client.admin(),
            query.application(&self.prefix),
            Instant::now() + STOP_TIMEOUT,
        );
        while Instant::now() < deadline
            && admin
                .group_members(&group)
                .await?
                .is_some_and(|it| !it.members.is_empty())
        {
            sleep(STOP_CHECK_INTERVAL).await;
        }
        Ok(())
    }

    async fn check_side_topics(
        &self,
        options: &Options,
        result: &str,
        sources: &Sources,
    ) -> Result<()> {
        for topic in options.dead_letters.iter().chain(&options.late_records) {
            ensure!(
                topic != result && sources.values().all(|source| source.topic != *topic),
                "the query reads or writes {topic}, but dead letters and late records need a topic of their own"
            );
            let mut queries = self.definitions.entries.values().flatten();
            ensure!(
                queries.all(|query| query.topic() != topic),
                "{topic} is the result of a query, but dead letters and late records need a topic of their own"
            );
            self.cluster.require(Operation::Write, topic).await?;
        }
        Ok(())
    }
}
