//! Changes: the requests that brokers send to the active controller.
//!
//! A change is plain data, because the broker that requests it is usually not the one that decides it. Each part of a
//! change (such as one topic of many) is decided separately, based on the active controller's image and config.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::alter_acls::{create_acls, delete_acls};
use super::alter_configs::{
    NewTopicConfigs, TopicConfigChanges, alter_topic_configs, replace_topic_configs,
};
use super::alter_credentials::{CredentialChange, alter_credentials};
use super::alter_partition::{IsrChange, alter_partition};
use super::alter_quotas::{QuotaChange, alter_quotas};
use super::alter_roles::alter_roles;
use super::broker_configs::{
    BrokerConfigChanges, NewBrokerConfigs, alter_broker_configs, replace_broker_configs,
};
use super::change_leader::change_leader;
use super::client_metrics::{SubscriptionChanges, alter_subscriptions};
use super::command::VERSION_OF_DYNAMIC_DEFAULTS;
use super::create_partitions::{NewPartitions, create_partitions};
use super::create_topics::{NewTopic, NewTopicDefaults, create_topics};
use super::delete_topics::{TopicRef, delete_topics};
use super::elect_leaders::{ElectionType, elect_leader};
use super::fence_broker::{begin_controlled_shutdown, begin_fencing, fence_broker, unfence_broker};
use super::give_up_log::{CorruptLog, give_up_log};
use super::group_configs::{GroupConfigChanges, alter_group_configs};
use super::metadata_version::{raise_to, raised_for};
use super::node_ids::reserve_node_id;
use super::producer_ids::allocate_producer_ids;
use super::readmit_voter::readmit_voter;
use super::reassign::{Reassignment, ReplicationFactor, reassign_partition};
use super::recover_partition::{LossOfRecords, Survey, depose_leader, recover_partition};
use super::register_broker::{BrokerRegistration, register_broker};
use super::remote::RemoteCommand;
use super::restore::RestoredTopic;
use super::slowness::set_slowness;
use super::sweep::is_full;
use super::tier_configs::check_new_topic;
use super::token_key::set_token_key;
use super::unregister_broker::unregister_broker;
use super::voters::{QuorumStatus, VoterKey, add_voter, remove_voter};
use super::{
    BrokerDefaults, BrokerEpoch, BrokerState, MetadataCommand, MetadataImage, MetadataLimits,
    Refusal, VERSION_OF_ACCESS, VERSION_OF_QUEUES, VERSION_OF_QUOTAS, VERSION_OF_RECOVERY,
    VERSION_OF_RESTORE_POINTS, VERSION_OF_TIERING, VERSION_OF_VOTER_CHANGES,
};
use crate::health::Cause;
use klamm_model::{
    Acl, AclFilter, BrokerId, DirectoryId, LeaderEpoch, PartitionId, Pinning, RoleChange, TokenKey,
    TopicPartition,
};

/// A requested change of the metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// A broker has started, or its endpoints have changed.
    RegisterBroker(BrokerRegistration),
    /// The broker doesn't respond, or has stopped.
    FenceBroker {
        /// The broker to fence.
        broker: BrokerId,
        /// The broker epoch of the registration. The change is refused if the broker has a different one.
        epoch: BrokerEpoch,
    },
    /// Fences a broker, but changes only some partitions. [`Change::FenceBroker`] must follow. Never sent to another node.
    BeginFencing {
        /// The broker to fence.
        broker: BrokerId,
        /// The broker epoch of the registration. The change is refused if the broker has a different one.
        epoch: BrokerEpoch,
        /// Those whose clients would otherwise wait until all idle partitions are changed.
        partitions: BTreeSet<PartitionId>,
    },
    /// The broker responds.
    UnfenceBroker {
        /// The broker to unfence.
        broker: BrokerId,
        /// The broker epoch of the registration. The change is refused if the broker has a different one.
        epoch: BrokerEpoch,
    },
    /// The broker wants to stop and hands over its leaderships.
    ControlledShutdown {
        /// The broker that shuts down.
        broker: BrokerId,
        /// The broker epoch of the registration. The change is refused if the broker has a different one.
        epoch: BrokerEpoch,
    },
    /// A leader proposes a new ISR (KIP-497).
    AlterPartition {
        /// The requesting broker, which must lead the partition.
        leader: BrokerId,
        /// The leader's broker epoch. The change is refused if the broker has a different one.
        broker_epoch: BrokerEpoch,
        /// The new ISR, with the partition and the epochs that the leader knows.
        proposal: IsrChange,
    },
    /// Kafka's CreateTopics.
    CreateTopics(Vec<NewTopic>),
    /// Kafka's DeleteTopics.
    DeleteTopics(Vec<TopicRef>),
    /// Kafka's CreatePartitions.
    CreatePartitions(Vec<NewPartitions>),
    /// Kafka's AlterConfigs.
    ReplaceTopicConfigs(Vec<NewTopicConfigs>),
    /// Kafka's IncrementalAlterConfigs.
    AlterTopicConfigs(Vec<TopicConfigChanges>),
    /// Kafka's AlterConfigs, for brokers.
    ReplaceBrokerConfigs(Vec<NewBrokerConfigs>),
    /// Kafka's IncrementalAlterConfigs, for brokers.
    AlterBrokerConfigs(Vec<BrokerConfigChanges>),
    /// See [`elect_leader`].
    ElectLeaders {
        /// Preferred or unclean.
        election: ElectionType,
        /// Each partition is decided separately.
        partitions: Vec<TopicPartition>,
    },
    /// See [`reassign_partition`].
    ReassignPartitions {
        /// The request's `allow_replication_factor_change` (KIP-860).
        factor: ReplicationFactor,
        /// Whether the balancer may move the partitions afterwards. Releases before 0.5.0 ignore it.
        #[serde(default, skip_serializing_if = "Pinning::keeps")]
        pinning: Pinning,
        /// Each partition is decided separately.
        partitions: Vec<Reassignment>,
    },
    /// Allocates a block of producer ids to a broker.
    AllocateProducerIds {
        /// The broker that assigns the ids to producers.
        broker: BrokerId,
        /// The broker's epoch. The change is refused if the broker has a different one.
        broker_epoch: BrokerEpoch,
    },
    /// See [`readmit_voter`].
    ReadmitVoter {
        /// The node that lost its copy of the metadata.
        voter: BrokerId,
        /// The directory id of the voter's new copy.
        directory: DirectoryId,
    },
    /// See [`unregister_broker`].
    UnregisterBroker {
        /// The broker to unregister. It must be fenced.
        broker: BrokerId,
    },
    /// See [`give_up_log`].
    GiveUpLog {
        /// The broker whose log is corrupt.
        broker: BrokerId,
        /// The broker epoch of the registration. The change is refused if the broker has a different one.
        epoch: BrokerEpoch,
        /// The partition whose log is corrupt.
        partition: PartitionId,
        /// Determines which replicas may take over.
        #[serde(default, skip_serializing_if = "CorruptLog::is_open")]
        log: CorruptLog,
    },
    /// See [`change_leader`].
    ChangeLeader {
        /// The partition that gets a new leader epoch.
        partition: PartitionId,
        /// The next leader, which may be the current one.
        leader: BrokerId,
        /// The leader epoch that the caller knows. The change is refused if it isn't the current one.
        seen: LeaderEpoch,
    },
    /// Kafka's AlterUserScramCredentials, with verifiers in place of the salted passwords.
    AlterCredentials(Vec<CredentialChange>),
    /// Kafka's CreateAcls.
    CreateAcls(Vec<Acl>),
    /// Kafka's DeleteAcls.
    DeleteAcls(Vec<AclFilter>),
    /// Kafka's AlterClientQuotas.
    AlterQuotas(Vec<QuotaChange>),
    /// See [`alter_roles`].
    AlterRoles(Vec<RoleChange>),
    /// Sets the key with which the cluster signs its tokens.
    SetTokenKey {
        /// Generated by the broker that asks.
        key: TokenKey,
        /// Without it an existing key stays, and the change succeeds.
        replace: bool,
    },
    /// See [`add_voter`].
    AddVoter(VoterKey),
    /// See [`remove_voter`].
    RemoveVoter(VoterKey),
    /// See [`reserve_node_id`].
    ReserveNodeId {
        /// The highest id in the config of the node that asks.
        above: BrokerId,
    },
    /// [`Change::AlterPartition`] for many partitions. Releases before 0.3.0 can't decode it.
    AlterPartitions {
        /// The requesting broker, which must lead the partitions.
        leader: BrokerId,
        /// The leader's broker epoch.
        broker_epoch: BrokerEpoch,
        /// At most one for each partition. Each is decided separately.
        proposals: Vec<IsrChange>,
    },
    /// Kafka's IncrementalAlterConfigs, for groups.
    AlterGroupConfigs(Vec<GroupConfigChanges>),
    /// See [`recover_partition`]. Never sent to another node.
    RecoverPartitions {
        /// Each partition is decided separately.
        surveys: Vec<Survey>,
        /// Whether the elections may be unclean.
        loss: LossOfRecords,
    },
    /// See [`depose_leader`].
    DeposeLeader {
        /// The partition whose leader lacks committed records.
        partition: PartitionId,
        /// The replica that has them.
        follower: BrokerId,
        /// The leader's epoch. The change is refused if it isn't the current one.
        seen: LeaderEpoch,
    },
    /// Changes what is known of the bucket.
    Remote(RemoteCommand),
    /// Creates a topic from a backup.
    RestoreTopic(RestoredTopic),
    /// Applies a part of [`MetadataImage::settings_to_restore`].
    RestoreSettings(Vec<MetadataCommand>),
    /// Kafka's IncrementalAlterConfigs, for subscriptions to client metrics.
    AlterMetricsSubscriptions(Vec<SubscriptionChanges>),
    /// Raises the metadata version, for a feature that has no command of its own.
    RaiseVersion(u16),
    /// Marks a broker as slow, or removes the mark. Never sent to another node.
    SetSlowness {
        /// The broker that is slow, or has recovered.
        broker: BrokerId,
        /// The broker epoch of the registration. The change is refused if the broker has a different one.
        epoch: BrokerEpoch,
        /// `None` if it has recovered.
        slowness: Option<Cause>,
    },
}

/// Whether a change is applied or only validated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Intent {
    /// The commands are committed.
    Apply,
    /// The response is the same, but nothing is committed.
    ValidateOnly,
}

impl Intent {
    /// Converts the `validate_only` flag of a request.
    pub fn from_flag(validate_only: bool) -> Intent {
        match validate_only {
            true => Intent::ValidateOnly,
            false => Intent::Apply,
        }
    }
}

/// The outcome for one part of a change: the commands that carry it out, or a refusal.
pub type Decided = Result<Vec<MetadataCommand>, Refusal>;

/// Decides each part on the image that the earlier ones leave, so that they count towards its limits.
pub(super) fn decide_in_turn<P>(
    image: &MetadataImage,
    parts: &[P],
    decide: impl Fn(&MetadataImage, &P) -> Decided,
) -> Vec<Decided> {
    let mut image = image.clone();
    let decided = parts.iter().map(|part| {
        let commands = decide(&image, part)?;
        commands.iter().for_each(|command| image.replay(command));
        Ok(commands)
    });
    decided.collect()
}

/// The controller's settings for changes.
#[derive(Clone, Debug)]
pub struct ChangeSettings {
    /// For topics whose request doesn't set these numbers.
    pub new_topics: NewTopicDefaults,
    /// From the config file. Decisions add the image's dynamic configs.
    pub defaults: BrokerDefaults,
    /// Changes that exceed the limits are refused.
    pub limits: MetadataLimits,
    /// The state of the Raft quorum at the time of the decision.
    pub quorum: QuorumStatus,
    /// The runs of active brokers to which the controller has no link at that time.
    pub unreachable: Vec<(BrokerId, BrokerEpoch)>,
}

impl Change {
    /// The number of parts of this change.
    pub fn parts(&self) -> usize {
        match self {
            Change::CreateTopics(topics) => topics.len(),
            Change::DeleteTopics(topics) => topics.len(),
            Change::CreatePartitions(topics) => topics.len(),
            Change::ReplaceTopicConfigs(topics) => topics.len(),
            Change::AlterTopicConfigs(topics) => topics.len(),
            Change::ReplaceBrokerConfigs(brokers) => brokers.len(),
            Change::AlterBrokerConfigs(brokers) => brokers.len(),
            Change::AlterGroupConfigs(groups) => groups.len(),
            Change::AlterMetricsSubscriptions(changes) => changes.len(),
            Change::ElectLeaders { partitions, .. } => partitions.len(),
            Change::ReassignPartitions { partitions, .. } => partitions.len(),
            Change::AlterPartitions { proposals, .. } => proposals.len(),
            Change::RecoverPartitions { surveys, .. } => surveys.len(),
            Change::AlterCredentials(changes) => changes.len(),
            Change::CreateAcls(acls) => acls.len(),
            Change::DeleteAcls(filters) => filters.len(),
            Change::AlterQuotas(changes) => changes.len(),
            Change::AlterRoles(changes) => changes.len(),
            Change::RegisterBroker(_)
            | Change::FenceBroker { .. }
            | Change::BeginFencing { .. }
            | Change::UnfenceBroker { .. }
            | Change::ControlledShutdown { .. }
            | Change::AlterPartition { .. }
            | Change::AllocateProducerIds { .. }
            | Change::ReadmitVoter { .. }
            | Change::UnregisterBroker { .. }
            | Change::GiveUpLog { .. }
            | Change::ChangeLeader { .. }
            | Change::DeposeLeader { .. }
            | Change::SetTokenKey { .. }
            | Change::AddVoter(_)
            | Change::RemoveVoter(_)
            | Change::Remote(_)
            | Change::RestoreTopic(_)
            | Change::RestoreSettings(_)
            | Change::RaiseVersion(_)
            | Change::SetSlowness { .. }
            | Change::ReserveNodeId { .. } => 1,
        }
    }

    /// Whether it adds or removes a voter. Such a change must be decided alone.
    pub fn is_of_voters(&self) -> bool {
        matches!(self, Change::AddVoter(_) | Change::RemoveVoter(_))
    }

    /// The metadata version that came with the change, if some release can't decode it.
    pub fn introduced_with(&self) -> Option<u16> {
        match self {
            Change::AlterCredentials(_) | Change::CreateAcls(_) | Change::DeleteAcls(_) => {
                Some(VERSION_OF_ACCESS)
            }
            Change::AlterQuotas(_) | Change::AlterRoles(_) | Change::SetTokenKey { .. } => {
                Some(VERSION_OF_QUOTAS)
            }
            Change::AddVoter(_) | Change::RemoveVoter(_) | Change::ReserveNodeId { .. } => {
                Some(VERSION_OF_VOTER_CHANGES)
            }
            Change::AlterGroupConfigs(_) => Some(VERSION_OF_DYNAMIC_DEFAULTS),
            Change::AlterMetricsSubscriptions(_) | Change::RaiseVersion(_) => {
                Some(VERSION_OF_QUEUES)
            }
            Change::DeposeLeader { .. } => Some(VERSION_OF_RECOVERY),
            Change::Remote(command) => Some(command.needs()),
            Change::RestoreTopic(_) => Some(VERSION_OF_RESTORE_POINTS),
            Change::RestoreSettings(_) => Some(VERSION_OF_TIERING),
            _ => None,
        }
    }

    /// Whether the change needs another round. That is the case if it affects a whole broker or topic, and more
    /// partitions than one proposal can change. The controller then decides it again on the resulting image.
    pub fn is_unfinished(&self, decided: &[Decided]) -> bool {
        let sweeps = matches!(
            self,
            Change::RegisterBroker(_)
                | Change::FenceBroker { .. }
                | Change::BeginFencing { .. }
                | Change::UnfenceBroker { .. }
                | Change::ControlledShutdown { .. }
                | Change::SetSlowness { .. }
                | Change::UnregisterBroker { .. }
                | Change::ReplaceTopicConfigs(_)
                | Change::AlterTopicConfigs(_)
                | Change::ReplaceBrokerConfigs(_)
                | Change::AlterBrokerConfigs(_)
        ) || matches!(self, Change::Remote(command) if command.may_move_leaders());
        let commands = decided.iter().flatten().flatten();
        sweeps && is_full(commands)
    }

    /// Decides each part, in order. A part that needs a later metadata version than the cluster's also upgrades the
    /// version, or is refused. See [`super::metadata_version`].
    pub fn decide(&self, image: &MetadataImage, settings: &ChangeSettings) -> Vec<Decided> {
        let voters = Vec::from_iter(settings.quorum.voters.iter().map(|voter| voter.id));
        let raised = |part: Decided| raised_for(image, part?, &voters, self.gone(image));
        let settings = ChangeSettings {
            defaults: settings.defaults.as_of(image, None),
            ..settings.clone()
        };
        let assumed = self.without_unreachable(image, &settings);
        let parts = self.decide_parts(assumed.as_ref().unwrap_or(image), &settings);
        parts.into_iter().map(raised).collect()
    }

    /// For a change that takes a broker's partitions away: the image as if the other unreachable brokers were fenced.
    /// So they aren't elected, and brokers that have failed together all remain eligible leaders.
    fn without_unreachable(
        &self,
        image: &MetadataImage,
        settings: &ChangeSettings,
    ) -> Option<MetadataImage> {
        let leaving = match self {
            Change::RegisterBroker(broker) => broker.id,
            Change::FenceBroker { broker, .. } | Change::BeginFencing { broker, .. } => *broker,
            _ => return None,
        };
        let mut image = image.compares_logs().then(|| image.clone())?;
        for &(id, epoch) in settings.unreachable.iter().filter(|it| it.0 != leaving) {
            let state = BrokerState::Fenced;
            let slowness = None;
            image.replay(&MetadataCommand::ChangeBrokerState {
                id,
                epoch,
                state,
                slowness,
            });
        }
        Some(image)
    }

    /// The broker that this change declares gone, or whose metadata it declares lost. The versions that it supports
    /// don't count.
    fn gone(&self, image: &MetadataImage) -> Option<BrokerId> {
        match self {
            Change::UnregisterBroker { broker } => Some(*broker),
            Change::ReadmitVoter { voter, .. } => Some(*voter),
            // Otherwise a founder that is gone for good could never be removed.
            Change::RemoveVoter(voter) => Some(voter.id).filter(|id| !image.is_active(*id)),
            _ => None,
        }
    }

    fn decide_parts(&self, image: &MetadataImage, settings: &ChangeSettings) -> Vec<Decided> {
        let ChangeSettings {
            new_topics,
            defaults,
            limits,
            ..
        } = settings;
        match self {
            Change::CreateTopics(topics) => {
                let created = create_topics(image, topics, *new_topics, limits).into_iter();
                created
                    .map(|it| check_new_topic(image, it?, defaults))
                    .collect()
            }
            Change::DeleteTopics(topics) => delete_topics(image, topics),
            Change::CreatePartitions(topics) => create_partitions(image, topics, limits),
            Change::ReplaceTopicConfigs(topics) => {
                let replace = |configs| replace_topic_configs(image, configs, defaults, limits);
                topics.iter().map(replace).collect()
            }
            Change::AlterTopicConfigs(topics) => {
                let alter = |changes| alter_topic_configs(image, changes, defaults, limits);
                topics.iter().map(alter).collect()
            }
            Change::ReplaceBrokerConfigs(brokers) => {
                let replace = |configs| replace_broker_configs(image, configs, defaults, limits);
                brokers.iter().map(replace).collect()
            }
            Change::AlterBrokerConfigs(brokers) => {
                let alter = |changes| alter_broker_configs(image, changes, defaults, limits);
                brokers.iter().map(alter).collect()
            }
            Change::ElectLeaders {
                election,
                partitions,
            } => {
                let elect = |name| elect_leader(image, *election, name, defaults);
                partitions.iter().map(elect).collect()
            }
            Change::ReassignPartitions {
                factor,
                pinning,
                partitions,
            } => {
                let reassign =
                    |asked| reassign_partition(image, asked, *factor, *pinning, defaults);
                partitions.iter().map(reassign).collect()
            }
            Change::AlterPartitions {
                leader,
                broker_epoch,
                proposals,
            } => {
                let alter = |it| alter_partition(image, *leader, *broker_epoch, it, defaults);
                proposals.iter().map(alter).collect()
            }
            Change::RecoverPartitions { surveys, loss } => {
                let recover = |survey| recover_partition(image, survey, *loss, defaults);
                surveys.iter().map(recover).collect()
            }
            Change::AlterGroupConfigs(groups) => {
                alter_group_configs(image, groups, defaults, limits)
            }
            Change::AlterMetricsSubscriptions(changes) => {
                alter_subscriptions(image, changes, limits)
            }
            Change::AlterCredentials(changes) => alter_credentials(image, changes, limits),
            Change::CreateAcls(acls) => create_acls(image, acls, limits),
            Change::DeleteAcls(filters) => delete_acls(image, filters, limits),
            Change::AlterQuotas(changes) => alter_quotas(image, changes, limits),
            Change::AlterRoles(changes) => alter_roles(image, changes, limits),
            _ => self.decide_single(image, settings).into_iter().collect(),
        }
    }

    /// Decides a change that always has exactly one part. `None` for changes with a list of parts.
    fn decide_single(&self, image: &MetadataImage, settings: &ChangeSettings) -> Option<Decided> {
        let (defaults, quorum) = (&settings.defaults, &settings.quorum);
        let decided = match self {
            Change::RegisterBroker(broker) => register_broker(image, broker, defaults),
            Change::FenceBroker { broker, epoch } => fence_broker(image, *broker, *epoch, defaults),
            Change::BeginFencing {
                broker,
                epoch,
                partitions,
            } => begin_fencing(image, *broker, *epoch, partitions, defaults),
            Change::UnfenceBroker { broker, epoch } => {
                unfence_broker(image, *broker, *epoch, defaults)
            }
            Change::ControlledShutdown { broker, epoch } => {
                begin_controlled_shutdown(image, *broker, *epoch, defaults)
            }
            Change::AlterPartition {
                leader,
                broker_epoch,
                proposal,
            } => alter_partition(image, *leader, *broker_epoch, proposal, defaults),
            Change::AllocateProducerIds {
                broker,
                broker_epoch,
            } => allocate_producer_ids(image, *broker, *broker_epoch),
            Change::ReadmitVoter { voter, directory } => readmit_voter(image, *voter, *directory),
            Change::UnregisterBroker { broker } => unregister_broker(image, *broker, defaults),
            Change::GiveUpLog {
                broker,
                epoch,
                partition,
                log,
            } => give_up_log(image, *broker, *epoch, *partition, *log, defaults),
            Change::ChangeLeader {
                partition,
                leader,
                seen,
            } => change_leader(image, *partition, *leader, *seen),
            Change::DeposeLeader {
                partition,
                follower,
                seen,
            } => depose_leader(image, *partition, *follower, *seen),
            Change::SetTokenKey { key, replace } => Ok(set_token_key(image, key, *replace)),
            Change::Remote(command) => command.decide(image, defaults),
            Change::RestoreTopic(topic) => topic.decide(image, settings),
            Change::RestoreSettings(commands) => Ok(commands.clone()),
            Change::RaiseVersion(version) => Ok(raise_to(image, *version)),
            Change::SetSlowness {
                broker,
                epoch,
                slowness,
            } => set_slowness(image, *broker, *epoch, *slowness, defaults),
            Change::AddVoter(key) => add_voter(image, quorum, *key),
            Change::RemoveVoter(key) => remove_voter(image, quorum, *key),
            Change::ReserveNodeId { above } => reserve_node_id(image, quorum, *above),
            Change::CreateTopics(_)
            | Change::DeleteTopics(_)
            | Change::CreatePartitions(_)
            | Change::ReplaceTopicConfigs(_)
            | Change::AlterTopicConfigs(_)
            | Change::ReplaceBrokerConfigs(_)
            | Change::AlterBrokerConfigs(_)
            | Change::AlterGroupConfigs(_)
            | Change::AlterMetricsSubscriptions(_)
            | Change::ElectLeaders { .. }
            | Change::ReassignPartitions { .. }
            | Change::AlterPartitions { .. }
            | Change::RecoverPartitions { .. }
            | Change::AlterCredentials(_)
            | Change::CreateAcls(_)
            | Change::DeleteAcls(_)
            | Change::AlterQuotas(_)
            | Change::AlterRoles(_) => return None,
        };
        Some(decided)
    }
}
