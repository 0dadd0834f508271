//! The coordinator's responses.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;

use super::{Effect, Event, Identity, LeaderData, Membership, OffsetFetch, Phase, TopicPartition};
use crate::ClientError;
use crate::coordinator::refused;
use klamm_model::{Collect, ErrorCode, Offset};
use klamm_protocol::join_group;

impl Membership {
    pub fn on_join_response(
        &mut self,
        now: Instant,
        request_id: u64,
        answer: Result<join_group::Response, ClientError>,
    ) {
        if request_id != self.request_id || self.phase != Phase::Joining {
            return;
        }
        let response = match answer {
            Ok(response) => response,
            Err(error) => return self.join_later(now, error),
        };
        match response.error_code {
            ErrorCode::None => self.sync(response),
            ErrorCode::MemberIdRequired => {
                self.member_id = response.member_id;
                self.prepare_to_join();
            }
            code => self.on_refusal(now, "JoinGroup", code),
        }
    }

    fn sync(&mut self, response: join_group::Response) {
        let is_leader = response.leader == response.member_id;
        self.is_id_stored &= self.member_id == response.member_id;
        self.member_id = response.member_id;
        self.generation = response.generation_id;
        self.phase = Phase::Syncing;
        self.request_id += 1;
        self.effects.push(Effect::Sync {
            request_id: self.request_id,
            identity: Identity {
                member_id: self.member_id.clone(),
                generation: self.generation,
            },
            protocol: response.protocol_name.unwrap_or_default(),
            leader: is_leader.then_some(LeaderData {
                members: response.members,
                skips_assignment: response.skip_assignment,
            }),
        });
    }

    /// Handles the assigned partitions, or the response's error code.
    pub fn on_sync_response(
        &mut self,
        now: Instant,
        request_id: u64,
        answer: Result<Result<BTreeSet<TopicPartition>, ErrorCode>, ClientError>,
    ) {
        if request_id != self.request_id || self.phase != Phase::Syncing {
            return;
        }
        let assigned = match answer {
            Ok(Ok(assigned)) => assigned,
            Ok(Err(ErrorCode::RebalanceInProgress)) => return self.phase = Phase::Unjoined(now),
            Ok(Err(code)) => return self.on_refusal(now, "SyncGroup", code),
            Err(error) => return self.join_later(now, error),
        };
        self.is_id_stored = true;
        self.failures = None;
        self.heartbeat_at = now + self.config.heartbeat_interval;
        self.heartbeat_in_flight = false;
        if let Some(identity) = self.identity() {
            self.effects.push(Effect::Notify(Event::Joined(identity)));
        }
        let is_new = |partition: &&TopicPartition| !self.owned.contains(*partition);
        self.added = assigned.iter().filter(is_new).cloned().collect_set();
        let owned = self.owned.iter();
        let revoked = owned.filter(|partition| !assigned.contains(*partition));
        let revoked = revoked.cloned().collect_set();
        self.owned.extend(self.added.iter().cloned());
        if !revoked.is_empty() {
            self.revoke(revoked);
        }
        match self.added.is_empty() {
            true => self.phase = Phase::Stable,
            false => self.fetch_offsets(),
        }
    }

    pub(super) fn fetch_offsets(&mut self) {
        self.phase = Phase::FetchingOffsets(OffsetFetch::InFlight);
        self.effects.push(Effect::FetchOffsets {
            request_id: self.request_id,
            partitions: self.added.clone(),
        });
    }

    /// Handles the committed offsets of the new partitions.
    pub fn on_offsets_response(
        &mut self,
        now: Instant,
        request_id: u64,
        answer: Result<BTreeMap<TopicPartition, Offset>, ClientError>,
    ) {
        if request_id != self.request_id
            || self.phase != Phase::FetchingOffsets(OffsetFetch::InFlight)
        {
            return;
        }
        match answer {
            Ok(offsets) => {
                self.failures = None;
                let new = std::mem::take(&mut self.added).into_iter();
                let assigned = new.map(|partition| {
                    let offset = offsets.get(&partition).copied();
                    (partition, offset)
                });
                let assigned = Event::Assigned(assigned.collect_map());
                self.effects.push(Effect::Notify(assigned));
                self.phase = Phase::Stable;
            }
            Err(error) if error.is_retriable() => {
                let pause = self.failed(now, error);
                self.phase = Phase::FetchingOffsets(OffsetFetch::RetryAt(now + pause));
            }
            Err(error) => self.fail(error),
        }
    }

    /// Handles the response to a heartbeat, unless the identity has changed since.
    pub fn on_heartbeat_response(
        &mut self,
        now: Instant,
        of: &Identity,
        answer: Result<ErrorCode, ClientError>,
    ) {
        if self.is_joining() || self.identity().as_ref() != Some(of) {
            return;
        }
        self.heartbeat_in_flight = false;
        self.heartbeat_at = now + self.config.heartbeat_interval;
        match answer {
            Ok(ErrorCode::None) => self.failures = None,
            Ok(ErrorCode::RebalanceInProgress) => {
                self.failures = None;
                self.must_rejoin = true;
            }
            Ok(code) if !code.is_retriable() => self.on_refusal(now, "Heartbeat", code),
            Ok(code) => {
                let error = refused(&self.config.group_id, "Heartbeat", code);
                self.heartbeat_at = now + self.failed(now, error);
            }
            Err(error) if error.is_retriable() => {
                self.heartbeat_at = now + self.failed(now, error);
            }
            Err(error) => self.fail(error),
        }
    }

    /// Handles an error code that concerns the membership.
    fn on_refusal(&mut self, now: Instant, api: &'static str, code: ErrorCode) {
        let error = refused(&self.config.group_id, api, code);
        match code {
            ErrorCode::UnknownMemberId => {
                self.member_id.clear();
                self.lose_partitions();
            }
            ErrorCode::IllegalGeneration => self.lose_partitions(),
            _ => {}
        }
        self.join_later(now, error);
    }

    /// Schedules another attempt to join, unless the error is permanent.
    fn join_later(&mut self, now: Instant, error: ClientError) {
        let joins_anew = matches!(
            error.code(),
            Some(
                ErrorCode::UnknownMemberId
                    | ErrorCode::IllegalGeneration
                    | ErrorCode::RebalanceInProgress
            )
        );
        if joins_anew {
            // Not a failure: the coordinator answers, however often the group rebalances.
            self.failures = None;
            self.phase = Phase::Unjoined(now + self.config.client.backoff(1));
        } else if error.is_retriable() {
            // A new coordinator that has only the instance's previous id would fence this one.
            if self.config.is_static && !self.is_id_stored {
                self.member_id.clear();
                self.generation = -1;
            }
            let pause = self.failed(now, error);
            self.phase = Phase::Unjoined(now + pause);
        } else {
            self.fail(error);
        }
    }
}
