//! A pass over all partitions of the cluster, which creates the commands that change the selected ones.
//!
//! A change of a broker may affect every partition. So a pass stops after [`CHANGES_PER_PROPOSAL_MAX`] changes. The
//! controller then decides again on the resulting image, until there is nothing left to change
//! ([`super::change::Change::is_unfinished`]).

use std::collections::BTreeSet;

use super::election::{Election, Terms, settle};
use super::fence_broker::Loss;
use super::{
    BrokerDefaults, MetadataCommand, MetadataImage, Partition, PartitionChange, Topic, TopicConfig,
};
use klamm_model::{BrokerId, PartitionId};

/// The most partitions that one proposal changes. With three replicas each, that is about a megabyte.
pub const CHANGES_PER_PROPOSAL_MAX: usize = 10_000;

/// The context of a pass.
pub(super) struct Sweep<'a> {
    pub image: &'a MetadataImage,
    pub defaults: &'a BrokerDefaults,
    /// Which brokers can lead after the change.
    pub may_lead: Box<dyn Fn(BrokerId) -> bool + 'a>,
    /// Set for a broker that may have lost acknowledged records.
    pub loss: Option<Loss<'a>>,
    /// Restricts the pass to these partitions.
    pub only: Option<&'a BTreeSet<PartitionId>>,
}

impl<'a> Sweep<'a> {
    /// For a change that leaves the brokers as they are: the active ones can lead.
    pub fn new(image: &'a MetadataImage, defaults: &'a BrokerDefaults) -> Sweep<'a> {
        Sweep {
            image,
            defaults,
            may_lead: Box::new(|id| image.is_active(id)),
            loss: None,
            only: None,
        }
    }

    /// Applies `wish` to each partition that `concerns` selects, and elects a leader. The election is unclean if the
    /// topic allows it. Changes at most [`CHANGES_PER_PROPOSAL_MAX`] partitions.
    pub fn run(
        &self,
        concerns: impl Fn(&Partition) -> bool,
        wish: impl Fn(&mut Partition),
    ) -> Vec<MetadataCommand> {
        self.run_in(|_| true, concerns, wish)
    }

    /// Does the same as [`Self::run`] for some of the topics.
    pub fn run_in(
        &self,
        is_included: fn(&Topic) -> bool,
        concerns: impl Fn(&Partition) -> bool,
        wish: impl Fn(&mut Partition),
    ) -> Vec<MetadataCommand> {
        let mut commands = Vec::new();
        let mut left = CHANGES_PER_PROPOSAL_MAX;
        for topic in self.image.topics_by_id().filter(|topic| is_included(topic)) {
            if left == 0 {
                break;
            }
            let changes = self.changes(topic, left, &concerns, &wish);
            left -= changes.len();
            commands.extend(of_topic(topic, changes));
        }
        commands
    }

    /// Does the same as [`Self::run`] for one topic, with the configs in `topic`.
    pub fn changes(
        &self,
        topic: &Topic,
        limit: usize,
        concerns: &impl Fn(&Partition) -> bool,
        wish: &impl Fn(&mut Partition),
    ) -> Vec<PartitionChange> {
        let is_included = |number| {
            self.only
                .is_none_or(|it| it.contains(&topic.partition_id(number)))
        };
        let mut concerned = topic
            .partitions
            .numbered()
            .filter(|(number, p)| concerns(p) && is_included(*number))
            .peekable();
        if concerned.peek().is_none() {
            return Vec::new();
        }
        let terms = self.terms(topic, None);
        let change = |(number, now): (i32, &Partition)| {
            let mut wanted = Partition::clone(now);
            wish(&mut wanted);
            let id = topic.partition_id(number);
            let terms = Terms {
                has_lost: self.loss.map(|loss| (loss.broker, loss.of(id))),
                ..terms
            };
            settle(number, now, wanted, &terms)
        };
        concerned.filter_map(change).take(limit).collect()
    }

    /// The terms for a change in one topic. Without an explicit `election`, the topic's config decides whether it may
    /// be unclean.
    pub fn terms(&self, topic: &Topic, election: Option<Election>) -> Terms<'_> {
        let defaults = self.defaults.for_topic(&topic.name, topic.id);
        let configured = || match TopicConfig::allows_unclean_election(&topic.configs, &defaults) {
            true => Election::Unclean,
            false => Election::IfNeeded,
        };
        Terms {
            election: election.unwrap_or_else(configured),
            may_lead: &self.may_lead,
            image: self.image,
            tier: topic.is_tiered().then(|| self.image.remote()),
            min_insync_replicas: TopicConfig::min_insync_replicas(&topic.configs, &defaults),
            has_lost: None,
            compares_logs: election != Some(Election::Unclean) && self.image.compares_logs(),
        }
    }
}

/// Whether these commands reach the limit of changes in one proposal, so that there may be more to do.
pub(super) fn is_full<'a>(commands: impl IntoIterator<Item = &'a MetadataCommand>) -> bool {
    let changes = commands.into_iter().map(|command| match command {
        MetadataCommand::ChangePartitions { changes, .. } => changes.len(),
        _ => 0,
    });
    changes.sum::<usize>() >= CHANGES_PER_PROPOSAL_MAX
}

/// The command for these changes of one topic. `None` if there are no changes.
pub(super) fn of_topic(topic: &Topic, changes: Vec<PartitionChange>) -> Option<MetadataCommand> {
    (!changes.is_empty()).then_some(MetadataCommand::ChangePartitions {
        topic: topic.id,
        changes,
    })
}
