//! [`ControllerHandle`]: how the node reaches the active controller, wherever that runs.

use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::remote::change_remotely;
use super::{Ask, ChangeError, Close, Controller, MAILBOX_CAPACITY, Work};
use crate::exit_guard::ExitGuard;
use crate::handle::{Handle, Unavailable};
use crate::peer::{PeerHandle, Peers};
use crate::status::{ActorStatus, Gauges, Kind, Registration, Registry, gauge};
use crate::supervisor::SupervisorHandle;
use klamm_engine::metadata::MetadataImage;
use klamm_engine::metadata::change::{Change, ChangeSettings, Decided, Intent};
use klamm_model::{BrokerId, ErrorCode, PartitionId, Refusal};
use klamm_raft::{Leadership, Raft};

/// For a whole change, including the search for an active controller.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);
/// How soon an unreachable controller is asked again.
const RETRY_INTERVAL: Duration = Duration::from_millis(20);
/// How long to wait until this node has the metadata that another node has decided on.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// Stays valid when the controller is restarted, and when another node's becomes the active one.
#[derive(Clone)]
pub struct ControllerHandle {
    pub(crate) node: BrokerId,
    /// Reports this node's own logs.
    pub(super) supervisor: SupervisorHandle,
    raft: Raft,
    controller: Handle<Controller>,
    leadership: watch::Receiver<Leadership>,
    images: watch::Receiver<Arc<MetadataImage>>,
    peers: Option<Peers>,
    /// Locked by whoever catches up, so that many callers don't overload the active controller.
    catching_up: Arc<Mutex<()>>,
    /// Why this controller, if it is the active one, elects no leader for some partitions.
    pub(super) stalled_elections: watch::Sender<Vec<(PartitionId, String)>>,
    _registration: Arc<Registration>,
}

impl ControllerHandle {
    /// Without a controller yet. A single node has no `peers`.
    pub fn new(
        node: BrokerId,
        raft: &Raft,
        peers: Option<Peers>,
        supervisor: SupervisorHandle,
        registry: &Registry,
    ) -> Self {
        let gauges = Arc::new(ControllerGauges {
            leadership: raft.leadership(),
            images: raft.image(),
        });
        let status = ActorStatus::new(Kind::Controller, "controller".into(), gauges);
        ControllerHandle {
            node,
            supervisor,
            raft: raft.clone(),
            _registration: Arc::new(registry.register(status.clone())),
            controller: Handle::new(status, MAILBOX_CAPACITY),
            leadership: raft.leadership(),
            images: raft.image(),
            peers,
            catching_up: Arc::default(),
            stalled_elections: watch::Sender::default(),
        }
    }

    /// Starts a controller on the current arbiter.
    pub fn start(&self, raft: Raft, settings: Arc<ChangeSettings>, exit_guard: ExitGuard) {
        let controller = Controller {
            raft,
            peers: self.peers.clone(),
            settings,
            caught_up: Rc::default(),
            waiting: VecDeque::new(),
            work: Work::Idle,
            #[cfg(feature = "chaos")]
            status: self.controller.status().clone(),
            exit_guard: exit_guard.of(self.status()),
        };
        self.controller.connect(controller.start());
    }

    /// Of this node's controller, across restarts.
    pub fn status(&self) -> &Arc<ActorStatus> {
        self.controller.status()
    }

    /// Whether this node's controller is running.
    pub(crate) fn is_alive(&self) -> bool {
        self.controller.is_alive()
    }

    /// This node's controller has ended.
    pub(crate) fn disconnect(&self) {
        self.controller.disconnect();
    }

    /// Asks the active controller for a change. Returns its decision on each part, once all of it is committed and
    /// this node has applied it.
    pub async fn change(&self, change: Change, intent: Intent) -> Result<Vec<Decided>, Refusal> {
        let deadline = Instant::now() + CHANGE_TIMEOUT;
        loop {
            let attempt = match self.active(deadline).await? {
                ActiveController::Local => self.change_locally(change.clone(), intent).await,
                ActiveController::Remote(broker) => {
                    self.change_at(broker, &change, intent, deadline).await
                }
            };
            match attempt {
                Ok(decided) => return Ok(decided),
                Err(ChangeError::Refused(refusal)) => return Err(refusal),
                Err(ChangeError::NotActive) => self.wait_before_retry(deadline).await?,
            }
        }
    }

    /// The broker whose controller is the active one, as far as this node knows; -1 if it knows none.
    pub fn active_broker(&self) -> BrokerId {
        match *self.leadership.borrow() {
            Leadership::Leader { .. } => self.node,
            Leadership::Follower { leader } => leader.unwrap_or(BrokerId::NONE),
        }
    }

    /// The latest metadata that this node knows.
    pub fn latest_image(&self) -> Arc<MetadataImage> {
        self.images.borrow().clone()
    }

    /// The metadata, once this node has all that the active controller has now.
    pub async fn current_image(&self) -> Result<Arc<MetadataImage>, Refusal> {
        // In a task of its own, so that a caller that hangs doesn't keep the others waiting for their turn.
        let handle = self.clone();
        let catching_up = timeout(CATCH_UP_TIMEOUT, async move { handle.catch_up().await });
        let caught_up = tokio::spawn(catching_up).await;
        let caught_up = caught_up.ok().and_then(Result::ok).flatten();
        caught_up.ok_or_else(|| no_controller("the active controller can't be reached"))?;
        Ok(self.latest_image())
    }

    async fn catch_up(&self) -> Option<()> {
        let _turn = self.catching_up.lock().await;
        match self.active(Instant::now() + CATCH_UP_TIMEOUT).await.ok()? {
            ActiveController::Local => self.raft.barrier().await.ok().map(drop),
            ActiveController::Remote(broker) => {
                // The answer to any change has the version of the controller's metadata.
                let (peer, nothing) = (self.peer(broker)?, Change::CreateTopics(Vec::new()));
                let answer =
                    change_remotely(&peer, &nothing, Intent::ValidateOnly, CATCH_UP_TIMEOUT);
                let (_, version) = answer.await.ok()?;
                let mut images = self.images.clone();
                let caught_up = images.wait_for(|image| image.version() >= version).await;
                caught_up.ok().map(drop)
            }
        }
    }

    /// Makes a change that has only one part.
    pub async fn change_one(&self, change: Change) -> Decided {
        let decided = self.change(change, Intent::Apply).await?.pop();
        decided.unwrap_or_else(|| Err(ErrorCode::UnknownServerError.into()))
    }

    /// Asks this node's controller, which has to be the active one.
    pub(crate) async fn change_locally(
        &self,
        change: Change,
        intent: Intent,
    ) -> Result<Vec<Decided>, ChangeError> {
        let change = self.with_logs(change).await;
        match self.controller.ask(Ask { change, intent }).await {
            Ok(answer) => answer,
            Err(Unavailable::Absent) => Err(ChangeError::NotActive),
            Err(Unavailable::Overloaded) => Err(ChangeError::Refused(Refusal::new(
                ErrorCode::ThrottlingQuotaExceeded,
                "the controller is overloaded",
            ))),
            Err(Unavailable::Lost) => Err(ChangeError::controller_ended()),
        }
    }

    async fn change_at(
        &self,
        broker: BrokerId,
        change: &Change,
        intent: Intent,
        deadline: Instant,
    ) -> Result<Vec<Decided>, ChangeError> {
        let peer = self.peer(broker).ok_or(ChangeError::NotActive)?;
        let remaining = deadline.saturating_duration_since(Instant::now());
        let (decided, version) = change_remotely(&peer, change, intent, remaining).await?;
        let mut images = self.images.clone();
        let caught_up = images.wait_for(|image| image.version() >= version);
        if timeout(CATCH_UP_TIMEOUT, caught_up).await.is_err() {
            log::warn!(
                "broker {broker} changed the metadata, but this node didn't receive the change within {CATCH_UP_TIMEOUT:?}"
            );
        }
        Ok(decided)
    }

    pub(crate) fn raft(&self) -> &Raft {
        &self.raft
    }

    pub(crate) fn peer(&self, broker: BrokerId) -> Option<PeerHandle> {
        self.peers.as_ref()?.peer(broker)
    }

    /// Waits until there is an active controller.
    pub(super) async fn active(&self, deadline: Instant) -> Result<ActiveController, Refusal> {
        let mut leadership = self.leadership.clone();
        let known = leadership.wait_for(|now| *now != Leadership::Follower { leader: None });
        match timeout_at(deadline, known)
            .await
            .map(|now| now.map(|now| *now))
        {
            Ok(Ok(Leadership::Follower {
                leader: Some(broker),
            })) => Ok(ActiveController::Remote(broker)),
            Ok(Ok(_)) => Ok(ActiveController::Local),
            Ok(Err(_)) => Err(no_controller("this node is stopping")),
            Err(_) => Err(no_controller("there is no active controller")),
        }
    }

    /// Waits until there may be another active controller, or the present one may be reachable.
    pub(super) async fn wait_before_retry(&self, deadline: Instant) -> Result<(), Refusal> {
        let mut leadership = self.leadership.clone();
        leadership.mark_unchanged();
        tokio::select! {
            _ = leadership.changed() => {}
            () = sleep(RETRY_INTERVAL) => {}
        }
        match Instant::now() < deadline {
            true => Ok(()),
            false => Err(no_controller("the active controller can't be reached")),
        }
    }

    /// Ends this node's controller in good order.
    pub(crate) async fn close(&self) {
        // An error means that it has ended already.
        let _ = self.controller.command(Close).await;
        self.controller.disconnect();
    }
}

/// Where the active controller is.
pub(super) enum ActiveController {
    Local,
    Remote(BrokerId),
}

fn no_controller(reason: &str) -> Refusal {
    Refusal::new(ErrorCode::NotController, reason)
}

struct ControllerGauges {
    leadership: watch::Receiver<Leadership>,
    images: watch::Receiver<Arc<MetadataImage>>,
}

impl Gauges for ControllerGauges {
    fn values(&self) -> Vec<(&'static str, i64)> {
        let image = self.images.borrow().clone();
        vec![
            ("metadata_version", gauge(image.version())),
            ("topics", gauge(image.topic_count())),
            ("partitions", gauge(image.partition_count())),
        ]
    }

    fn detail(&self) -> String {
        let role = match *self.leadership.borrow() {
            Leadership::Leader { term } => format!("active in term {term}"),
            Leadership::Follower {
                leader: Some(leader),
            } => format!("following broker {leader}"),
            Leadership::Follower { leader: None } => "no active controller".to_owned(),
        };
        let image = self.images.borrow();
        let (changes, topics) = (image.version(), image.topic_count());
        let partitions = image.partition_count();
        format!("{role}, changes {changes} topics {topics} partitions {partitions}")
    }
}
