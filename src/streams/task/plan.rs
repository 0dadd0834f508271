//! [`Plan`]: a topology without its types, as tasks and the runtime see it.

use klamm_record::RecordView;

use super::Context;
use crate::Result;
use crate::format::FormatError;

/// Indexes into the lists of a [`Plan`].
pub type SourceId = usize;
pub type StoreId = usize;
pub type BufferId = usize;

/// Operators that are connected without a topic between them, named by their first source. A task runs a stage for one
/// partition number.
pub type Stage = SourceId;

/// Takes records and their partition.
pub enum Decode {
    Each(DecodeRecord),
    /// It may leave out all but the first record.
    InBatches(DecodeBatch),
}

type DecodeRecord = Box<dyn Fn(&RecordView<'_>, i32) -> Outcome + Send + Sync>;
type DecodeBatch = Box<dyn Fn(&[RecordView<'_>], i32) -> Box<dyn DecodedBatch> + Send + Sync>;
/// `None` skips the record.
pub type Outcome = Result<Option<Decoded>, FormatError>;

pub type Callback = Box<dyn Fn(&mut Context<'_>) -> Result + Send + Sync>;

/// The outcomes of a batch's records.
pub trait DecodedBatch: Send {
    /// Also returns for how many records it stands.
    fn next(&mut self) -> Option<(usize, Outcome)>;
    /// The last outcome again, if it stands for several records.
    fn repeat(&self) -> Option<Outcome>;
}

/// An input record that waits for its turn.
pub struct Decoded {
    pub timestamp: i64,
    pub deliver: Deliver,
}

type Deliver = Box<dyn FnOnce(&mut Context<'_>) -> Result>;

#[derive(Default)]
pub struct Plan {
    pub sources: Vec<Source>,
    pub outputs: Vec<Output>,
    /// Each comes after those upstream of it.
    pub stores: Vec<StorePlan>,
    pub buffers: Vec<BufferPlan>,
}

/// An operator's records in memory.
pub struct BufferPlan {
    pub lineage: Lineage,
    /// The first store that can be downstream of it.
    pub next_store: StoreId,
    pub flush: Callback,
}

pub struct Source {
    /// The topic, or the name from which that of a repartition topic is made.
    pub name: String,
    /// What is written to it, if it is a repartition topic.
    pub upstream: Option<Lineage>,
    pub stage: Stage,
    /// Whether a join relies on the partitions that its producers have chosen.
    pub is_joined: bool,
    /// Its records go before those of streams with the same timestamp.
    pub is_table: bool,
    pub decode: Decode,
}

pub struct Output {
    pub topic: String,
    pub is_table: bool,
    /// Tasks below this number write to the partition with their own.
    pub kept_partitions: i32,
}

pub struct StorePlan {
    pub name: String,
    /// Completes "the store holds …". It is stored, and compared at each start.
    pub kind: String,
    pub lineage: Lineage,
    /// Removes the entries that are due.
    pub expire: Option<Callback>,
    /// Whether results wait for that, so that it can't wait for the next record.
    pub emits_on_expiry: bool,
}

/// Where the records of a stream come from within its stage.
#[derive(Clone, Default)]
pub struct Lineage {
    pub sources: Vec<SourceId>,
    /// The stores in which they may wait, each with how much older than its entry's expiry a record can be.
    pub waits_in: Vec<(StoreId, i64)>,
}

/// A topic that a task writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Destination {
    Output(usize),
    Repartition(SourceId),
    Changelog(StoreId),
    DeadLetters,
    LateRecords,
}

impl Plan {
    pub fn stage_of(&self, lineage: &Lineage) -> Stage {
        self.sources[lineage.sources[0]].stage
    }

    pub fn stages(&self) -> impl Iterator<Item = Stage> + '_ {
        (0..self.sources.len()).filter(|id| self.sources[*id].stage == *id)
    }

    pub fn sources_of(&self, stage: Stage) -> impl Iterator<Item = SourceId> + Clone + '_ {
        (0..self.sources.len()).filter(move |id| self.sources[*id].stage == stage)
    }

    pub fn stores_of(&self, stage: Stage) -> impl Iterator<Item = StoreId> + '_ {
        (0..self.stores.len()).filter(move |id| self.stage_of(&self.stores[*id].lineage) == stage)
    }

    pub fn is_repartition(&self, source: SourceId) -> bool {
        self.sources[source].upstream.is_some()
    }

    /// Puts two streams into one stage, and returns the lineage of their union.
    pub fn connect(&mut self, one: &Lineage, other: &Lineage) -> Lineage {
        let stages = [self.stage_of(one), self.stage_of(other)];
        for source in self
            .sources
            .iter_mut()
            .filter(|it| stages.contains(&it.stage))
        {
            source.stage = stages[0].min(stages[1]);
        }
        Lineage {
            sources: union(&one.sources, &other.sources),
            waits_in: union(&one.waits_in, &other.waits_in),
        }
    }
}

fn union<T: Copy + PartialEq>(one: &[T], other: &[T]) -> Vec<T> {
    one.iter()
        .chain(other.iter().filter(|it| !one.contains(it)))
        .copied()
        .collect()
}
