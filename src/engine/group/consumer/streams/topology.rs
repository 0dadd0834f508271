//! What the coordinator knows of an application: the topics that each of its parts reads and writes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{SubtopologyId, records};
use klamm_model::{Collect, TopicName};

const SUBTOPOLOGIES_MAX: usize = 1_000;
/// A topology is stored in one record.
const BYTES_MAX: usize = 512 * 1024;

/// An application's topology.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Topology {
    /// Chosen by the application.
    pub epoch: i32,
    /// Its parts.
    pub subtopologies: Vec<Subtopology>,
}

/// A part of a topology that is connected to the others only by topics.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Subtopology {
    /// Unique in the topology.
    pub id: SubtopologyId,
    /// The users' topics that it reads.
    pub sources: Vec<Arc<str>>,
    /// The topics that have its state.
    pub changelogs: Vec<InternalTopic>,
    /// The internal topics that it writes for other subtopologies.
    pub repartition_sinks: Vec<Arc<str>>,
    /// The internal topics that it reads.
    pub repartition_sources: Vec<InternalTopic>,
    /// The inputs that it joins.
    pub copartitionings: Vec<Copartitioning>,
}

/// A topic that the brokers create for an application.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct InternalTopic {
    /// The topic's name.
    pub name: Arc<str>,
    /// 0: as many as the topology needs.
    pub partitions: i32,
    /// 0: the brokers' default.
    pub replication_factor: i16,
    /// The topic's configs.
    pub configs: BTreeMap<Arc<str>, Arc<str>>,
}

/// Inputs that need the same number of partitions.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Copartitioning {
    /// Indexes of [`Subtopology::sources`].
    pub sources: Vec<i16>,
    /// Indexes of [`Subtopology::repartition_sources`].
    pub repartition_sources: Vec<i16>,
}

impl Topology {
    /// All topics that it names.
    pub fn topics(&self) -> BTreeSet<&Arc<str>> {
        let parts = self.subtopologies.iter();
        let names = parts.flat_map(|it| it.sources.iter().chain(&it.repartition_sinks));
        names
            .chain(self.internal_topics().map(|it| &it.name))
            .collect_set()
    }

    pub(super) fn internal_topics(&self) -> impl Iterator<Item = &InternalTopic> {
        self.subtopologies
            .iter()
            .flat_map(|it| it.repartition_sources.iter().chain(&it.changelogs))
    }

    /// The subtopology that reads this topic.
    pub(in crate::group) fn reader_of(&self, topic: &str) -> Option<SubtopologyId> {
        let reads = |part: &&Subtopology| part.inputs().any(|name| **name == *topic);
        self.subtopologies.iter().find(reads).map(|it| it.id)
    }

    /// The size of its record, in bytes.
    pub(in crate::group) fn size(&self) -> usize {
        let mut out = Vec::new();
        records::put_topology(&mut out, self);
        out.len()
    }

    /// Fails if the topology can't work, whichever topics exist.
    pub(super) fn check(&self) -> Result<(), String> {
        if self.subtopologies.len() > SUBTOPOLOGIES_MAX || self.size() > BYTES_MAX {
            return Err(format!(
                "A topology can have at most {SUBTOPOLOGIES_MAX} subtopologies and {BYTES_MAX} bytes."
            ));
        }
        for name in self.topics() {
            name.parse::<TopicName>()?;
        }
        let mut ids = BTreeSet::new();
        for part in &self.subtopologies {
            if !ids.insert(part.id) {
                return Err(format!("There are two subtopologies {}.", part.id));
            }
            part.check()?;
        }
        let sources = self.subtopologies.iter().flat_map(|it| &it.sources);
        let mut counts = sources.map(|name| (name.clone(), 1)).collect_map();
        super::layout::size_repartition_topics(self, &mut counts);
        match self
            .subtopologies
            .iter()
            .flat_map(Subtopology::inputs)
            .find(|name| !counts.contains_key(*name))
        {
            Some(name) => Err(format!(
                "The number of partitions of {name} is undefined, because no source topic leads to it."
            )),
            None => Ok(()),
        }
    }
}

impl Subtopology {
    /// All topics that it reads.
    pub(super) fn inputs(&self) -> impl Iterator<Item = &Arc<str>> {
        self.sources
            .iter()
            .chain(self.repartition_sources.iter().map(|it| &it.name))
    }

    fn check(&self) -> Result<(), String> {
        let id = self.id;
        let are_below = |indexes: &[i16], count| {
            indexes
                .iter()
                .all(|at| usize::try_from(*at).is_ok_and(|at| at < count))
        };
        let is_valid = |it: &Copartitioning| {
            are_below(&it.sources, self.sources.len())
                && are_below(&it.repartition_sources, self.repartition_sources.len())
        };
        if self.inputs().next().is_none() {
            return Err(format!("Subtopology {id} has no source topics."));
        }
        if !self.copartitionings.iter().all(is_valid) {
            return Err(format!(
                "Subtopology {id} copartitions a topic that it doesn't read."
            ));
        }
        match self.changelogs.iter().find(|it| it.partitions != 0) {
            Some(topic) => Err(format!(
                "The changelog topic {} can't have a fixed number of partitions.",
                topic.name
            )),
            None => Ok(()),
        }
    }
}
