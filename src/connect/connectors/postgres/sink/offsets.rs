//! [`Offsets`]: the table that says how far each partition has been written, and by whom.
//!
//! A task that is given a partition puts a new number into its row's `owner`. Each of its transactions advances
//! `next_offset` only if that number is still there. The row's lock orders the two, so a replaced task either commits
//! before its successor reads the offset, or not at all.

use std::collections::BTreeMap;

use klamm_connect::{Error, Positions, Result, TopicPartition};

use super::names::TableName;
use super::table::Table;
use super::transaction::{self, Constraints};
use crate::postgres::connection::{Connection, Pipeline};

const COLUMNS: &str = "
    connector text, topic text, partition integer, topic_id uuid, next_offset bigint, owner bigint NOT NULL,
    PRIMARY KEY (connector, topic, partition, topic_id)";
const ROW: &str = "connector = $1 AND topic = $2 AND partition = $3 AND topic_id = $4";

/// The rows of one connector.
pub struct Offsets {
    table: TableName,
    table_id: u32,
    connector: String,
    claims: BTreeMap<TopicPartition, Claim>,
}

struct Claim {
    owner: i64,
    next_offset: Option<i64>,
    /// A position is also stored before the first record, which is no progress.
    has_progress: bool,
}

impl Offsets {
    /// Creates the table if there is none.
    pub async fn new(
        connection: &mut Connection,
        name: &TableName,
        connector: &str,
    ) -> Result<Self> {
        let table = match Table::describe(connection, name).await? {
            Some(table) => table,
            None => {
                let sql = format!("CREATE TABLE IF NOT EXISTS {name} ({COLUMNS})");
                let created = Table::change(connection, name, &sql).await;
                created.map_err(|error| error.context("klamm.offsets.table"))?
            }
        };
        Ok(Offsets {
            table: name.clone(),
            table_id: table.id,
            connector: connector.into(),
            claims: BTreeMap::new(),
        })
    }

    pub fn table_id(&self) -> u32 {
        self.table_id
    }

    /// Whether the connector has written records of this partition.
    pub fn has_progress(&self, partition: &TopicPartition) -> bool {
        self.claims
            .get(partition)
            .is_some_and(|claim| claim.has_progress)
    }

    /// Fences the earlier owners of the partitions, and returns the offsets that they have committed.
    pub async fn claim(
        &mut self,
        connection: &mut Connection,
        partitions: &[TopicPartition],
    ) -> Result<Positions> {
        let sql = format!(
            "INSERT INTO {} (connector, topic, partition, topic_id, owner)
                 VALUES ($1, $2, $3, $4, txid_current())
             ON CONFLICT (connector, topic, partition, topic_id) DO UPDATE
                 SET owner = excluded.owner
             RETURNING owner, next_offset",
            self.table
        );
        // All tasks lock rows in the same order.
        let mut partitions = partitions.to_vec();
        partitions.sort();
        let mut pipeline = Pipeline::default();
        pipeline.prepare("", &sql)?;
        for partition in &partitions {
            pipeline.execute("", self.key(partition).map(Some))?;
        }
        transaction::begin(connection, Constraints::AsDeclared).await?;
        let rows = connection.run(pipeline).await?.rows;
        connection.query("COMMIT").await?;
        let mut positions = Positions::new();
        for (partition, row) in partitions.into_iter().zip(rows) {
            let (owner, next_offset) = (row.parse(0)?, row.parse(1).ok());
            positions.extend(next_offset.map(|offset| (partition.clone(), offset)));
            let claim = Claim {
                owner,
                next_offset,
                has_progress: next_offset > Some(0),
            };
            self.claims.insert(partition, claim);
        }
        Ok(positions)
    }

    /// Stores positions within the open transaction. Fails if another task has claimed one of the partitions.
    pub async fn advance(&self, connection: &mut Connection, positions: &Positions) -> Result<()> {
        let sql = format!(
            "UPDATE {} SET next_offset = $5 WHERE {ROW} AND owner = $6",
            self.table
        );
        let mut pipeline = Pipeline::default();
        pipeline.prepare("", &sql)?;
        for (partition, offset) in positions {
            let claim = (self.claims.get(partition))
                .ok_or_else(|| Error::fatal("a record is from a partition that isn't open"))?;
            let numbers = [offset.to_string(), claim.owner.to_string()];
            pipeline.execute("", self.key(partition).into_iter().chain(numbers).map(Some))?;
        }
        let counts = connection.run(pipeline).await?.counts;
        match positions.keys().zip(counts).find(|(_, count)| *count == 0) {
            None => Ok(()),
            Some((lost, _)) => {
                connection.query("ROLLBACK").await?;
                let (topic, number) = (&lost.topic, lost.partition);
                Err(Error::retriable(format!(
                    "another task has taken over {topic}-{number}"
                )))
            }
        }
    }

    /// The transaction of [`Offsets::advance`] has been committed.
    pub fn committed(&mut self, positions: &Positions, has_rows: bool) {
        for (partition, offset) in positions {
            if let Some(claim) = self.claims.get_mut(partition) {
                claim.next_offset = Some(*offset);
                claim.has_progress |= has_rows;
            }
        }
    }

    /// Those of the positions that differ from the stored ones.
    pub fn not_stored(&self, positions: &Positions) -> Positions {
        let mut changed = positions.clone();
        changed.retain(|partition, offset| {
            (self.claims.get(partition)).is_some_and(|claim| claim.next_offset != Some(*offset))
        });
        changed
    }

    pub fn release(&mut self, partitions: &[TopicPartition]) {
        for partition in partitions {
            self.claims.remove(partition);
        }
    }

    /// Deletes the rows of these partitions, or all. That also fences their owners.
    pub async fn forget(
        &self,
        connection: &mut Connection,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<()> {
        let mut pipeline = Pipeline::default();
        if let Some(partitions) = partitions {
            pipeline.prepare("", &format!("DELETE FROM {} WHERE {ROW}", self.table))?;
            for partition in partitions {
                pipeline.execute("", self.key(partition).map(Some))?;
            }
        } else {
            pipeline.prepare(
                "",
                &format!("DELETE FROM {} WHERE connector = $1", self.table),
            )?;
            pipeline.execute("", [Some(&self.connector)])?;
        }
        transaction::begin(connection, Constraints::AsDeclared).await?;
        connection.run(pipeline).await?;
        Ok(connection.query("COMMIT").await.map(drop)?)
    }

    /// The parameters of [`ROW`].
    fn key(&self, partition: &TopicPartition) -> [String; 4] {
        [
            self.connector.clone(),
            partition.topic.to_string(),
            partition.partition.to_string(),
            format!("{:032x}", partition.topic_id),
        ]
    }
}
