//! [`Rig`]: runs a query over records in memory, once or continuously.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use datafusion::arrow::array::RecordBatch;
use datafusion::datasource::MemTable;
use datafusion::prelude::SessionConfig;
use klamm_model::Timestamp;
use klamm_record::{Batch, BatchBuilder, BatchRecords, Codec, ProducerStamp};
use klamm_schema::{Schema, SchemaIdentifier};
use klamm_serdes::RegistryClient;
use klamm_sql_data::batch_of;
use klamm_sql_language::{self as language, Kind, Options, Select, Sources, Statement};
use klamm_sql_output::json_object;
use klamm_sql_read::{Decoder, Schemas, Source};
use klamm_sql_topology::{Destination, SchemaIds};
use klamm_streams::format::{Ignored, Nullable, Raw, Text};
use klamm_streams::{Config, TestDriver, Topic};

use crate::Plan;
use crate::definition::set_aside;

const SCHEMA_ID: u32 = 7;

#[derive(Clone, Debug)]
pub struct Input {
    pub topic: &'static str,
    pub key: String,
    pub value: Option<String>,
    pub timestamp: i64,
}

pub struct Rig {
    pub inputs: Vec<Input>,
    pub records_per_commit: usize,
}

/// What a continuous query has written.
pub struct Written {
    /// As sorted JSON.
    pub rows: Vec<String>,
    pub keys: Vec<Option<String>>,
    pub dead_letters: Vec<String>,
    pub late: u64,
    /// The keys of the records that were kept for being late.
    pub late_keys: Vec<String>,
}

impl Rig {
    /// The topic `t`, from lines `KEY VALUE`. A key alone is a tombstone.
    pub fn of(lines: &[&str]) -> Rig {
        let input = |(timestamp, line): (_, &&str)| {
            let (key, value) = line
                .split_once(' ')
                .map_or((*line, None), |(key, value)| (key, Some(value.into())));
            Input {
                topic: "t",
                key: key.into(),
                value,
                timestamp,
            }
        };
        Rig {
            inputs: (0..).zip(lines).map(input).collect(),
            records_per_commit: 1,
        }
    }

    /// The rows as sorted JSON.
    pub async fn once(&self, query: &str) -> Result<Vec<String>> {
        self.run(&Select::parse(query)?).await
    }

    pub async fn run(&self, select: &Select) -> Result<Vec<String>> {
        let context = language::context(
            SessionConfig::new().with_target_partitions(1),
            Default::default(),
        );
        let table = |source: &Source| {
            let rows = decode(
                source,
                &self.records(&source.topic, source.is_latest),
                &schemas(),
            );
            Arc::new(MemTable::try_new(source.schema(), vec![vec![rows]]).unwrap()) as _
        };
        let plan = select
            .plan(&context, &self.sources(select).await?, table)
            .await?;
        Ok(as_json(
            &context.execute_logical_plan(plan).await?.collect().await?,
        ))
    }

    /// Runs the `CREATE` statement until all windows have closed.
    pub async fn continuously(&self, statement: &str) -> Result<Written> {
        let [Statement::Create(create)] = &language::parse(statement)?[..] else {
            bail!("expected CREATE")
        };
        let sources = self.sources(&create.select).await?;
        let plan = Plan::new(create.kind, &create.select, &sources, &create.options).await?;
        let mut driver = self.drive(&plan, &sources, &create.options)?;
        driver.wait(Duration::from_secs(86_400))?;

        let results = driver.read(&Topic::new("out", Nullable(Text), Nullable(Raw)))?;
        let values = match create.kind {
            Kind::Stream => Vec::from_iter(results.iter().map(|it| it.value.as_deref())),
            Kind::Table => {
                BTreeMap::from_iter(results.iter().map(|it| (&it.key, it.value.as_deref())))
                    .into_values()
                    .filter(Option::is_some)
                    .collect()
            }
        };
        let (schemas, mut source) = (schemas(), Source::default());
        let schema = Schema::parse(
            plan.results.value.schema_type(),
            &plan.results.value.schema,
            &[],
        )?;
        source.add_schema(
            &schemas.add(SchemaIdentifier::Id(SCHEMA_ID), schema),
            &[vec![0]].into(),
        );
        let records = Vec::from_iter(values.into_iter().map(|it| record("", it, 0)));
        Ok(Written {
            rows: as_json(&[decode(&source, &records, &schemas)]),
            keys: results.iter().map(|it| it.key.clone()).collect(),
            dead_letters: driver
                .read(&Topic::new("dead", Ignored, Text))?
                .into_iter()
                .map(|it| it.value)
                .collect(),
            late: driver.counters().late,
            late_keys: (driver
                .read(&Topic::new("late", Text, Nullable(Raw)))?
                .into_iter())
            .map(|record| record.key)
            .collect(),
        })
    }

    pub fn drive(&self, plan: &Plan, sources: &Sources, options: &Options) -> Result<TestDriver> {
        let destination = Destination {
            topic: "out",
            schema_ids: SchemaIds {
                key: None,
                value: SCHEMA_ID,
            },
            dead_letters: options.dead_letters.as_deref(),
            failed_rows: Arc::default(),
            kept_partitions: 0,
            drift: None,
        };
        let config = set_aside(options, Config::new("test"));
        let mut driver = TestDriver::new(&plan.topology(&schemas(), &destination), config)?;
        let inputs = Vec::from_iter(
            self.inputs
                .iter()
                .filter(|input| sources.values().any(|it| it.topic == input.topic)),
        );
        for commit in inputs.chunks(self.records_per_commit) {
            driver.in_one_commit(|driver| {
                commit.iter().try_for_each(|it| {
                    driver.send_change(
                        &Topic::new(it.topic, Text, Text),
                        &it.key,
                        it.value.clone(),
                        it.timestamp,
                    )
                })
            })?;
        }
        Ok(driver)
    }

    pub async fn sources(&self, select: &Select) -> Result<Sources> {
        let mut sources = Sources::new();
        for (name, table) in &select.uses.tables {
            let (topic, mut sample) = (table.topic.value.to_lowercase(), table.sample());
            self.records(&topic, false)
                .iter()
                .flatten()
                .flatten()
                .for_each(|it| sample.add(&it));
            sources.insert(
                name.clone(),
                select
                    .uses
                    .apply(table, sample.into_source(&topic, &schemas()).await?)?,
            );
        }
        Ok(sources)
    }

    fn records(&self, topic: &str, is_latest: bool) -> Vec<BatchRecords> {
        let mut inputs = Vec::from_iter(self.inputs.iter().filter(|it| it.topic == topic));
        if is_latest {
            let latest = BTreeMap::from_iter(inputs.iter().map(|it| (&it.key, *it)));
            inputs = latest
                .into_values()
                .filter(|it| it.value.is_some())
                .collect();
        }
        inputs
            .iter()
            .map(|it| {
                record(
                    &it.key,
                    it.value.as_ref().map(String::as_bytes),
                    it.timestamp,
                )
            })
            .collect()
    }
}

/// No test needs the registry.
pub fn schemas() -> Schemas {
    Schemas::new(RegistryClient::new("127.0.0.1:0"))
}

pub fn record(key: &str, value: Option<&[u8]>, timestamp: i64) -> BatchRecords {
    let mut builder = BatchBuilder::with_capacity(0);
    builder.append(Timestamp(timestamp), Some(key.as_bytes()), value, &[]);
    Batch::parse(builder.build(Codec::None, ProducerStamp::NONE).unwrap())
        .unwrap()
        .records(usize::MAX)
        .unwrap()
}

fn decode(source: &Source, records: &[BatchRecords], schemas: &Schemas) -> RecordBatch {
    let decoder = Decoder::new(source, None, schemas.clone());
    let cells = records
        .iter()
        .flatten()
        .flatten()
        .flat_map(|it| decoder.row(&it, 0).unwrap());
    batch_of(&source.schema(), &Vec::from_iter(cells), records.len()).unwrap()
}

fn as_json(batches: &[RecordBatch]) -> Vec<String> {
    let rows = batches.iter().flat_map(|it| {
        (0..it.num_rows()).map(|row| json_object(it.schema().fields(), it.columns(), row).unwrap())
    });
    // Either zero may stand for both.
    let mut rows =
        Vec::from_iter(rows.map(|it| it.replace("-0.0,", "0.0,").replace("-0.0}", "0.0}")));
    rows.sort();
    rows
}
