//! The task of a group member: sends what the membership decides, and returns the responses to it.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use super::assignor::{PartitionCounts, TopicSet};
use super::channel::{MemberStatus, PollState};
use super::commits::{Committer, Offsets};
use super::membership::{Effect, Event, Identity, MemberConfig, Membership};
use super::requests::{GroupRequests, SyncAnswer, count_partitions, fetch_offsets};
use super::{Commits, LAST_COMMIT_TIMEOUT, UpTo};
use crate::ClientError;
use crate::cluster::FOREVER;
use crate::consumer::state::State;
use klamm_model::ErrorCode;
use klamm_protocol::join_group;

/// How often to look for a missing topic, which may just have been created.
const MISSING_TOPIC_INTERVAL: Duration = Duration::from_secs(1);

/// The result of a request.
enum Outcome {
    Joined(u64, Result<join_group::Response, ClientError>),
    /// With the topics' partition counts if this member has assigned them.
    Synced(u64, SyncAnswer, Option<PartitionCounts>),
    Heartbeat(Identity, Result<ErrorCode, ClientError>),
    OffsetsFetched(u64, Result<Offsets, ClientError>),
    /// The topics' current partition counts.
    Watched(Option<PartitionCounts>),
}

/// The partition counts that the leader's assignment is based on, and when to check them again.
struct TopicWatch {
    counts: PartitionCounts,
    at: Instant,
}

impl TopicWatch {
    fn new(counts: PartitionCounts, now: Instant, age_max: Duration) -> TopicWatch {
        let is_missing = counts.values().any(|count| *count == 0);
        let pause = match is_missing {
            true => age_max.min(MISSING_TOPIC_INTERVAL),
            false => age_max.min(FOREVER),
        };
        TopicWatch {
            counts,
            at: now + pause,
        }
    }
}

struct Member {
    requests: GroupRequests,
    membership: Membership,
    calls: JoinSet<Outcome>,
    /// Each returns the id of the revocation that it belongs to, if any.
    commits: JoinSet<Option<u64>>,
    commit_at: Option<Instant>,
    watch: Option<TopicWatch>,
}

/// Runs until the application closes the consumer.
pub(super) async fn run(committer: Arc<Committer>, topics: Vec<TopicSet>) {
    let (now, config) = (Instant::now(), &committer.config);
    let member_config = MemberConfig {
        group_id: config.group_id.clone(),
        is_static: config.instance_id.is_some(),
        is_cooperative: config.is_cooperative(),
        heartbeat_interval: config.heartbeat_interval,
        max_poll_interval: config.max_poll_interval,
        client: committer.shared.client.config().clone(),
        consumer: committer.shared.config.clone(),
    };
    let mut member = Member {
        membership: Membership::new(member_config, now),
        calls: JoinSet::new(),
        commits: JoinSet::new(),
        commit_at: match config.commits {
            Commits::Automatic(interval) => Some(now + interval),
            Commits::Explicit => None,
        },
        watch: None,
        requests: GroupRequests {
            committer,
            topics: topics.into(),
        },
    };
    member.run_until_closed().await;
    member.shut_down().await;
}

impl Member {
    async fn run_until_closed(&mut self) {
        let channel = self.requests.committer.channel.clone();
        while !channel.is_closing() {
            let now = Instant::now();
            self.handle_application(now);
            let effects = self.membership.advance(now);
            // Before any event, since the application may commit at once.
            self.publish_status();
            for effect in effects {
                self.execute(effect);
            }
            self.start_due_work(now);
            let wake_at = self.wake_at();
            tokio::select! {
                () = channel.wake_task.notified() => {}
                () = sleep_until(wake_at) => {}
                Some(Ok(outcome)) = self.calls.join_next() => self.handle_outcome(outcome),
                Some(Ok(revocation_ack)) = self.commits.join_next() => {
                    if let Some(request_id) = revocation_ack {
                        self.membership.revocation_done(request_id);
                    }
                }
            }
        }
    }

    fn handle_application(&mut self, now: Instant) {
        let channel = &self.requests.committer.channel;
        match channel.poll_state() {
            PollState::Polling => self.membership.poll_started(now),
            PollState::IdleSince(at) => self.membership.poll_ended(at),
        }
        self.membership
            .set_heartbeat_interval(self.heartbeat_interval());
        if channel.take_heartbeat_request() {
            self.membership.heartbeat_now(now);
        }
        if let Some(revocation_ack) = channel.take_revocation_ack() {
            let (committer, commit_timeout) =
                (self.requests.committer.clone(), self.session_timeout());
            self.commits.spawn(async move {
                let offsets = revocation_ack.offsets;
                let epoch = revocation_ack.epoch;
                let committed = committer.commit(epoch, commit_timeout, |_| Ok(offsets.clone()));
                if let Err(error) = committed.await {
                    log::warn!(
                        "can't commit the offsets of revoked partitions; their records will be \
                         read again: {error}"
                    );
                }
                Some(revocation_ack.request_id)
            });
        }
    }

    fn heartbeat_interval(&self) -> Duration {
        let Committer { shared, config, .. } = &*self.requests.committer;
        let added_wait = shared
            .max_wait
            .borrow()
            .saturating_sub(shared.config.max_wait);
        added_wait
            .min(config.session_timeout / 3)
            .max(config.heartbeat_interval)
    }

    fn session_timeout(&self) -> Duration {
        self.requests.committer.config.session_timeout
    }

    fn publish_status(&self) {
        self.requests.committer.channel.set_status(MemberStatus {
            identity: self.membership.identity(),
            is_joining: self.membership.is_joining(),
        });
    }

    fn execute(&mut self, effect: Effect) {
        let requests = self.requests.clone();
        match effect {
            Effect::Join {
                request_id,
                member_id,
                generation,
                owned,
            } => {
                let request = requests.join_request(member_id, generation, owned);
                self.calls.spawn(async move {
                    Outcome::Joined(request_id, requests.join(request).await)
                });
            }
            Effect::Sync {
                request_id,
                identity,
                protocol,
                leader,
            } => {
                self.watch = None;
                self.calls.spawn(async move {
                    let (answer, counts) = requests.sync(identity, protocol, leader).await;
                    Outcome::Synced(request_id, answer, counts)
                });
            }
            Effect::Heartbeat(identity) => {
                self.calls.spawn(async move {
                    let answer = requests.heartbeat(&identity).await;
                    Outcome::Heartbeat(identity, answer)
                });
            }
            Effect::FetchOffsets {
                request_id,
                partitions,
            } => {
                self.calls.spawn(async move {
                    let offsets = fetch_offsets(&requests.committer.coordinator, partitions);
                    Outcome::OffsetsFetched(request_id, offsets.await)
                });
            }
            Effect::Leave { member_id } => {
                tokio::spawn(async move { requests.leave(member_id).await });
            }
            Effect::Notify(event) => self.notify(event),
        }
    }

    fn notify(&self, event: Event) {
        let committer = &self.requests.committer;
        match event {
            Event::Failed(error) if self.membership.is_ended() => committer.channel.fail(error),
            event => committer.channel.push_event(event),
        }
        committer.shared.wake_poll.notify_one();
    }

    fn start_due_work(&mut self, now: Instant) {
        if let Commits::Automatic(interval) = self.requests.committer.config.commits
            && self.commit_at.is_some_and(|at| at <= now)
        {
            self.commit_at = Some(now + interval);
            self.auto_commit(interval);
        }
        if let Some(watch) = self.watch.as_mut().filter(|watch| watch.at <= now) {
            let client = self.requests.committer.shared.client.clone();
            let age_max = client.config().metadata_age_max;
            *watch = TopicWatch::new(std::mem::take(&mut watch.counts), now, age_max);
            let topics: Vec<Arc<str>> = watch.counts.keys().cloned().collect();
            self.calls.spawn(async move {
                let counts = count_partitions(&client, topics).await;
                Outcome::Watched(counts.ok())
            });
        }
    }

    fn auto_commit(&mut self, interval: Duration) {
        // The previous one is still running.
        if !self.commits.is_empty() || self.membership.identity().is_none() {
            return;
        }
        let committer = self.requests.committer.clone();
        let epoch = committer.channel.epoch();
        if committer.channel.has_ended(epoch) {
            return;
        }
        self.commits.spawn(async move {
            let offsets_to_commit = |state: &State| Ok(state.uncommitted(UpTo::LastPoll));
            if let Err(error) = committer.commit(epoch, interval, offsets_to_commit).await {
                log::warn!("an automatic commit failed and will be retried: {error}");
            }
            None
        });
    }

    fn wake_at(&self) -> Instant {
        let watch = self.watch.as_ref().map(|watch| watch.at);
        let times = [self.membership.wake_at(), self.commit_at, watch];
        let next = times.into_iter().flatten().min();
        next.unwrap_or_else(|| Instant::now() + FOREVER)
    }

    fn handle_outcome(&mut self, outcome: Outcome) {
        let now = Instant::now();
        match outcome {
            Outcome::Joined(request_id, answer) => {
                self.membership.on_join_response(now, request_id, answer)
            }
            Outcome::Synced(request_id, answer, counts) => {
                let client = &self.requests.committer.shared.client;
                let age_max = client.config().metadata_age_max;
                self.watch = counts.map(|counts| TopicWatch::new(counts, now, age_max));
                self.membership.on_sync_response(now, request_id, answer);
            }
            Outcome::Heartbeat(identity, answer) => self
                .membership
                .on_heartbeat_response(now, &identity, answer),
            Outcome::OffsetsFetched(request_id, answer) => {
                self.membership.on_offsets_response(now, request_id, answer)
            }
            Outcome::Watched(Some(counts)) => {
                if self.watch.as_ref().is_some_and(|it| it.counts != counts) {
                    self.membership.topics_changed();
                }
            }
            Outcome::Watched(None) => {}
        }
    }

    /// Waits for running commits, so that no records are processed twice, and leaves the group.
    async fn shut_down(mut self) {
        let commits = async { while self.commits.join_next().await.is_some() {} };
        let _ = timeout(LAST_COMMIT_TIMEOUT, commits).await;
        self.calls.abort_all();
        for effect in self.membership.end() {
            if let Effect::Leave { member_id } = effect {
                self.requests.leave(member_id).await;
            }
        }
    }
}
