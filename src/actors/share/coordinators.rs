//! Reaches a group's share coordinator on whichever node, removes the state of deleted topics, and learns what the groups hold.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use tokio::time::{sleep, timeout};

use super::{Shares, WRITE_TIMEOUT};
use crate::coordinator::{CoordinatorHost, CoordinatorSettings, Ticket};
use crate::service::{OnFailure, Services};
use klamm_engine::coordinator::Location;
use klamm_engine::metadata::{MetadataImage, VERSION_OF_HOLDS};
use klamm_engine::share::{Answer, Operation, Request, StateShard};
use klamm_model::{Backoff, ErrorCode, SHARE_STATE_TOPIC, lock};
use klamm_protocol::peer::Kind;

const RETRIES: Backoff = Backoff::new(Duration::from_millis(5), Duration::from_millis(100));
/// Finished records may be kept from retention this much longer.
const HOLDS_INTERVAL_MAX: Duration = Duration::from_secs(10);
const HOLDS_ASKED_AT_ONCE: usize = 16;
const CLEANUP_INTERVAL: Duration = Duration::from_secs(60);

/// The state machine of one partition of `__share_group_state`.
pub type StateCore = StateShard<Ticket<Result<Answer, ErrorCode>>>;

impl Shares {
    /// Starts the services that run a coordinator for each partition that this node leads, clean up its state, and follow holds.
    pub fn start(
        self: &Arc<Self>,
        settings: CoordinatorSettings<StateCore>,
        retention_interval: Duration,
        services: &Services,
    ) {
        let (shares, stopping) = (self.clone(), settings.stopping.clone());
        services.start("share_holds", OnFailure::Restart, async move || {
            let follow = async {
                loop {
                    shares.learn_holds().await;
                    sleep(retention_interval.min(HOLDS_INTERVAL_MAX)).await;
                }
            };
            stopping.run_until_cancelled(follow).await;
        });
        let (shares, stopping) = (self.clone(), settings.stopping.clone());
        CoordinatorHost::new(settings, self.coordinators.clone()).start(services);
        services.start("share_cleanup", OnFailure::Restart, async move || {
            while stopping
                .run_until_cancelled(sleep(CLEANUP_INTERVAL))
                .await
                .is_some()
            {
                shares.forget_deleted_topics().await;
            }
        });
    }

    /// Asks once. After COORDINATOR_NOT_AVAILABLE the outcome is unknown; any other error means that the caller is fenced.
    pub async fn ask(&self, group: &Arc<str>, operation: Operation) -> Result<Answer, ErrorCode> {
        let locate = |image: &MetadataImage| Location::of(image, SHARE_STATE_TOPIC, group);
        let location = locate(&self.image()).ok_or(ErrorCode::FencedStateEpoch)?;
        let operation = match self.image().check_brokers_support(VERSION_OF_HOLDS) {
            Ok(()) => operation,
            Err(_) => operation.for_earlier_builds(),
        };
        let request = Request {
            group: group.clone(),
            operation,
        };
        let answer = async {
            match location.node == self.resources.node {
                true => self.ask_here(request).await,
                false => {
                    self.call(location.node, Kind::SHARE_STATE, &request)
                        .await?
                }
            }
        };
        let mut images = self.resources.images.clone();
        let moved = async { drop(images.wait_for(|it| locate(it) != Some(location)).await) };
        let answer = tokio::select! {
            biased;
            answer = answer => answer,
            () = moved => Err(ErrorCode::NotCoordinator),
        };
        answer.map_err(|code| match code {
            ErrorCode::FencedLeaderEpoch | ErrorCode::FencedStateEpoch => code,
            _ => ErrorCode::CoordinatorNotAvailable,
        })
    }

    /// Asks again until a coordinator answers.
    pub async fn insist(
        &self,
        group: &Arc<str>,
        operation: Operation,
    ) -> Result<Answer, ErrorCode> {
        let mut retries = RETRIES;
        loop {
            match self.ask(group, operation.clone()).await {
                Err(ErrorCode::CoordinatorNotAvailable) => sleep(retries.next_delay()).await,
                answer => return answer,
            }
        }
    }

    pub(super) async fn ask_here(&self, request: Request) -> Result<Answer, ErrorCode> {
        let image = self.image();
        if let Operation::Initialize(topics) | Operation::Reset(_, topics, _) = &request.operation {
            // The cleanup would take a topic that this node doesn't know yet for a deleted one.
            if topics.iter().any(|(id, _)| image.topic(*id).is_none()) {
                return Err(ErrorCode::UnknownTopicId);
            }
        }
        let location = Location::of(&image, SHARE_STATE_TOPIC, &request.group)
            .ok_or(ErrorCode::NotCoordinator)?;
        let answer = timeout(
            WRITE_TIMEOUT,
            self.coordinators.ask(location.partition, request),
        );
        answer.await.map_err(|_| ErrorCode::RequestTimedOut)??
    }

    /// A group whose coordinator doesn't answer keeps what it has held.
    async fn learn_holds(&self) {
        let holds = self.resources.partitions.holds();
        let groups = lock(holds).groups();
        let learn = async |group: Arc<str>| {
            if let Ok(partitions) = self.list(&group).await {
                lock(holds).learn(&group, &partitions);
            }
        };
        stream::iter(groups)
            .for_each_concurrent(HOLDS_ASKED_AT_ONCE, learn)
            .await;
    }

    /// The next round repeats what fails.
    async fn forget_deleted_topics(&self) {
        let request = Request {
            group: Arc::default(),
            operation: Operation::Topics,
        };
        for answer in self.coordinators.ask_all(request).await {
            let Ok(Ok(Answer::Topics(topics))) = answer else {
                continue;
            };
            for (group, topic) in topics {
                if self.image().topic(topic).is_none() {
                    _ = self.ask(&group, Operation::Forget(topic)).await;
                }
            }
        }
    }
}
