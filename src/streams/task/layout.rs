//! [`Layout`]: a plan with the topics of one application.

use std::sync::Arc;

use super::{Destination, Plan, Source, SourceId, Stage, StorePlan};
use crate::{Config, Upstream};

pub struct Layout {
    pub plan: Arc<Plan>,
    pub config: Config,
    /// For each source.
    pub topics: Vec<String>,
    pub partitions: Vec<i32>,
    /// For each store.
    pub changelogs: Vec<String>,
}

impl Layout {
    /// With one partition for each topic. Internal topics are named as in Kafka Streams.
    pub fn new(plan: Arc<Plan>, config: Config) -> Layout {
        let application = &config.application;
        let topic = |source: &Source| match source.upstream {
            Some(_) => format!("{application}-{}-repartition", source.name),
            None => source.name.clone(),
        };
        let changelog = |store: &StorePlan| format!("{application}-{}-changelog", store.name);
        Layout {
            topics: plan.sources.iter().map(topic).collect(),
            partitions: vec![1; plan.sources.len()],
            changelogs: plan.stores.iter().map(changelog).collect(),
            plan,
            config,
        }
    }

    pub fn source(&self, topic: &str) -> Option<SourceId> {
        self.topics.iter().position(|it| it == topic)
    }

    pub fn upstream(&self, source: SourceId) -> Option<&Upstream> {
        self.config.upstreams.get(&self.topics[source])
    }

    pub fn has_announcements(&self, source: SourceId) -> bool {
        self.config.uses_event_time && self.plan.is_repartition(source)
    }

    pub fn tasks_of(&self, stage: Stage) -> i32 {
        self.plan
            .sources_of(stage)
            .map(|id| self.partitions[id])
            .fold(0, i32::max)
    }

    /// The sources of the stage that have this partition.
    pub fn inputs_of(&self, stage: Stage, partition: i32) -> impl Iterator<Item = SourceId> + '_ {
        self.plan
            .sources_of(stage)
            .filter(move |id| partition < self.partitions[*id])
    }

    pub fn topic(&self, destination: Destination) -> &str {
        match destination {
            Destination::Output(id) => &self.plan.outputs[id].topic,
            Destination::Repartition(id) => &self.topics[id],
            Destination::Changelog(id) => &self.changelogs[id],
            Destination::LateRecords => self.config.late_records.as_deref().unwrap_or_default(),
            Destination::DeadLetters => self.config.dead_letters.as_deref().unwrap_or_default(),
        }
    }
}
