//! The coordinators of consumer groups: one for each partition of `__consumer_offsets` that this node leads, with the
//! state machine in [`engine::group`](klamm_engine::group).

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::coordinator::{CoordinatorHost, CoordinatorSettings, Coordinators, Ticket};
use crate::service::Services;
use klamm_engine::coordinator::Location;
use klamm_engine::group::{Answer, GroupShard, NamedTopic, Request};
use klamm_engine::metadata::MetadataImage;
use klamm_model::{Collect, ErrorCode, TopicId};

// For programs written against 0.2.0.
#[doc(hidden)]
pub use {
    klamm_engine::metadata::internal_topics::is_coordinator_topic as is_internal_topic,
    klamm_model::OFFSETS_TOPIC,
};

/// Kafka's `offsets.commit.timeout.ms`. The offsets may still be committed later.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The state machine of one partition's groups.
pub type GroupCore = GroupShard<Ticket<Answer>>;

/// Reaches the group coordinators of this node.
#[derive(Clone)]
pub struct GroupCoordinators {
    coordinators: Coordinators<GroupCore>,
    images: watch::Receiver<Arc<MetadataImage>>,
}

impl GroupCoordinators {
    /// `images` are the metadata of this node.
    pub fn new(images: watch::Receiver<Arc<MetadataImage>>) -> GroupCoordinators {
        GroupCoordinators {
            coordinators: Coordinators::new(images.clone()),
            images,
        }
    }

    /// Starts the service that runs a coordinator for each partition that this node leads.
    pub fn start(&self, settings: CoordinatorSettings<GroupCore>, services: &Services) {
        CoordinatorHost::new(settings, self.coordinators()).start(services);
    }

    /// By partition.
    pub fn coordinators(&self) -> Coordinators<GroupCore> {
        self.coordinators.clone()
    }

    /// The partition that a group belongs to. `None` if [`OFFSETS_TOPIC`] doesn't exist yet.
    pub fn partition_of(&self, group: &str) -> Option<i32> {
        Location::of(&self.images.borrow(), OFFSETS_TOPIC, group).map(|it| it.partition)
    }

    /// Asks the coordinator of a group, which has to be on this node.
    pub async fn ask(&self, group: &str, request: Request) -> Result<Answer, ErrorCode> {
        let partition = self.partition_of(group);
        let partition = partition.ok_or(ErrorCode::NotCoordinator)?;
        self.coordinators.ask(partition, request).await
    }

    /// The same for a request that writes. Fails after Kafka's `offsets.commit.timeout.ms`, though the write may
    /// still succeed.
    pub async fn ask_to_write(&self, group: &str, request: Request) -> Result<Answer, ErrorCode> {
        let answer = tokio::time::timeout(COMMIT_TIMEOUT, self.ask(group, request)).await;
        answer.unwrap_or(Err(ErrorCode::CoordinatorNotAvailable))
    }

    /// Asks all coordinators of this node.
    pub async fn ask_all(&self, request: Request) -> Vec<Result<Answer, ErrorCode>> {
        self.coordinators.ask_all(request).await
    }

    async fn remove_offsets(&self, topics: BTreeSet<NamedTopic>) {
        if !topics.is_empty() {
            let topics = topics.into_iter().collect();
            self.ask_all(Request::ForgetTopics(topics)).await;
        }
    }

    /// Deleted topics for which coordinators still have offsets. This node's metadata have every topic for which an
    /// earlier coordinator has accepted offsets, since they are recent enough to make this node the coordinator.
    async fn deleted_topics(&self) -> BTreeSet<NamedTopic> {
        let answers = self.ask_all(Request::Topics).await;
        let image = self.images.borrow().clone();
        let is_missing = |(name, id): &NamedTopic| match *id == TopicId::NONE {
            true => image.topic_by_name(name).is_none(),
            false => image.topic(*id).is_none(),
        };
        let known = answers.into_iter().filter_map(|answer| match answer {
            Ok(Answer::Topics(topics)) => Some(topics),
            _ => None,
        });
        let known = known.flatten();
        known.filter(is_missing).collect_set()
    }
}

/// Removes the committed offsets of deleted topics, so that a new topic of the same name starts without any. Does so
/// for each deletion, and whenever a coordinator has loaded. Returns when the node stops.
pub async fn forget_deleted_topics(groups: GroupCoordinators, stopping: CancellationToken) {
    let mut images = groups.images.clone();
    let mut loads = groups.coordinators.loads();
    // Topics may have been deleted while this service was down.
    loads.mark_changed();
    let mut known = images.borrow_and_update().clone();
    loop {
        tokio::select! {
            changed = images.changed() => {
                if changed.is_err() {
                    return;
                }
                let image = images.borrow_and_update().clone();
                let gone = image.topics_changed_since(&known).filter(|delta| delta.after.is_none());
                let gone = gone.filter_map(|delta| delta.before);
                let gone = gone.map(|topic| (topic.name.clone().into(), topic.id)).collect_set();
                known = image;
                groups.remove_offsets(gone).await;
            }
            Ok(()) = loads.changed() => {
                loads.borrow_and_update();
                let deleted = groups.deleted_topics().await;
                groups.remove_offsets(deleted).await;
            }
            () = stopping.cancelled() => return,
        }
    }
}
