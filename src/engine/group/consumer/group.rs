//! Processes the requests to a consumer group, one after another. While a write is in flight, further requests wait.
//! When it is committed, they are decided together, each based on the result of the one before. So a hundred members
//! that join at once cause only a few writes, and no decision depends on an earlier write that may still fail.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::super::context::{Context, Timer, after, write_error};
use super::super::shard::Purpose;
use super::super::{
    Answer, GroupId, GroupRecord, JoinAnswer, LeaveAnswer, MemberId, Request, SyncAnswer,
};
use super::draft::{Draft, Moment};
use super::messages::JOIN_EPOCH;
use super::migration::{downgrade, downgrade_if_due};
use super::settings::{TIME_OUT_RETRY_MS, Timing, WAITING_MAX};
use super::stored::MemberState;
use super::target::retarget;
use super::viewer::Viewers;
use super::{ConsumerState, Viewer, classic_members, heartbeat, membership, streams};
use crate::group::GroupProtocol;
use crate::metadata::MetadataImage;
use klamm_model::{ErrorCode, Now, Uptime};

/// An action that a member must take before a deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in super::super) enum Wait {
    /// Send a heartbeat.
    Session,
    /// Revoke partitions.
    Revocation,
    /// Rejoin, after a heartbeat's answer requested it. Only for members of the classic protocol.
    Join,
    /// Request its assignment after it has joined. Only for members of the classic protocol.
    Sync,
}

/// Deadlines are often extended. The timer isn't moved then, but set again when it fires: see [`ConsumerGroup::timer`].
#[derive(Clone, Copy, Debug)]
struct Deadline {
    until: Uptime,
    timer: Option<Uptime>,
}

/// A request or a missed deadline that waits to be processed.
#[allow(clippy::large_enum_variant, reason = "nearly all are requests")]
enum Work<T> {
    Request(Request, T),
    TimedOut(MemberId, Wait),
}

/// `T` identifies the client to answer.
pub(in super::super) struct ConsumerGroup<T> {
    id: GroupId,
    /// Any but the classic one.
    pub protocol: GroupProtocol,
    /// The committed state.
    pub state: ConsumerState,
    /// The state once the write in flight is committed. `None` if no write is in flight.
    pub(super) next: Option<ConsumerState>,
    /// The records that convert a classic group of this name into this group. Empty once they are committed.
    prelude: Vec<GroupRecord>,
    waiting: VecDeque<Work<T>>,
    /// A request for the classic protocol. It waits until the write in flight has converted the group.
    elsewhere: Option<(Request, T)>,
    deadlines: BTreeMap<(MemberId, Wait), Deadline>,
    /// The cluster metadata that the group was last checked against.
    seen: Option<Arc<MetadataImage>>,
    viewers: Viewers,
    /// The latest ids that were given to clients of the classic protocol, which have yet to join with them.
    invited: VecDeque<MemberId>,
    pub(super) streams: streams::Transient,
}

/// A change of a member's deadlines that results from a decision. Deadlines aren't stored in records.
#[derive(Debug, PartialEq)]
pub(super) enum Pace {
    /// Sets the deadline to this many milliseconds from now.
    Within(MemberId, Wait, i64),
    /// Like `Within`, but only if the deadline isn't set.
    WithinUnlessSet(MemberId, Wait, i64),
    Done(MemberId, Wait),
}

/// The result of a request.
pub(super) enum Outcome {
    /// The request changes nothing.
    Refused(Answer),
    /// The answer is sent when the draft is committed.
    Decided(Answer, Vec<Pace>),
    /// The draft converts the group to the classic protocol, which then handles the request.
    Elsewhere,
}

impl<T> ConsumerGroup<T> {
    pub fn new(
        id: GroupId,
        protocol: GroupProtocol,
        prelude: Vec<GroupRecord>,
    ) -> ConsumerGroup<T> {
        ConsumerGroup {
            id,
            protocol,
            state: ConsumerState::default(),
            next: None,
            prelude,
            waiting: VecDeque::new(),
            elsewhere: None,
            deadlines: BTreeMap::new(),
            seen: None,
            viewers: Viewers::new(),
            invited: VecDeque::new(),
            streams: Default::default(),
        }
    }

    /// Whether the group doesn't exist and isn't being created.
    pub fn is_vacant(&self) -> bool {
        self.state.is_absent() && self.next.is_none()
    }

    /// Whether the group exists, has no members, and has no write in flight that could add one.
    pub fn is_at_rest(&self) -> bool {
        !self.state.is_absent() && self.state.members().is_empty() && self.next.is_none()
    }

    /// Records that the group is empty from now on. Needed if its records don't say since when it has been empty.
    pub fn begin_rest(&mut self, context: &mut Context<T>, now: Now) {
        let mut draft = Draft::new(self.id.clone(), self.protocol, self.state.clone());
        let image = context.image.clone();
        let moment = self.moment(context, now, &draft, &image);
        retarget(&mut draft, moment);
        self.write(context, draft, Vec::new());
    }

    /// Resumes from the state that a former coordinator committed. All deadlines start again in full.
    pub fn restore(&mut self, context: &mut Context<T>, now: Now) {
        let members = self.state.members().clone();
        for (id, member) in &members {
            let session_ms = classic_members::session_ms(member, self.timing(context));
            let session = Pace::Within(id.clone(), Wait::Session, session_ms);
            self.pace(context, now, session);
            if member.current.state == MemberState::UnrevokedPartitions && !member.speaks_classic()
            {
                let ms = member.metadata.rebalance_timeout_ms.into();
                self.pace(context, now, Pace::Within(id.clone(), Wait::Revocation, ms));
            }
        }
    }

    /// Processes the request now, or as soon as the write in flight is committed.
    pub fn request(&mut self, context: &mut Context<T>, now: Now, request: Request, to: T) {
        if self.waiting.len() >= WAITING_MAX {
            let answer = request.refused(ErrorCode::CoordinatorNotAvailable.into());
            return context.answer(to, answer);
        }
        self.waiting.push_back(Work::Request(request, to));
        self.work(context, now);
    }

    /// Handles a timer that was set for `at`. The deadline may have moved in the meantime.
    pub fn timer(
        &mut self,
        context: &mut Context<T>,
        now: Now,
        at: Uptime,
        (member, wait): (MemberId, Wait),
    ) {
        let key = (member, wait);
        let Some(deadline) = self.deadlines.get_mut(&key) else {
            return;
        };
        if deadline.timer != Some(at) {
            return;
        }
        deadline.timer = None;
        if deadline.until > now.uptime {
            let until = deadline.until;
            return self.arm(context, key, until);
        }
        self.waiting.push_back(Work::TimedOut(key.0, key.1));
        self.work(context, now);
    }

    /// Handles the outcome of a write: the records are committed and replayed, or couldn't be written.
    pub fn written(
        &mut self,
        context: &mut Context<T>,
        now: Now,
        answers: Vec<(T, Answer)>,
        written: Result<(), ErrorCode>,
    ) {
        self.next = None;
        match written {
            Ok(()) if self.prelude.is_empty() => {}
            Ok(()) => {
                self.prelude.clear();
                self.begin_sessions(context, now);
            }
            Err(_) => self.seen = None,
        }
        for (to, answer) in answers {
            let answer = match written {
                Ok(()) => answer,
                Err(error) => unwritten(answer, write_error(error)),
            };
            context.answer(to, answer);
        }
        if let Err(error) = written {
            // Refuse the request. Otherwise it would be retried immediately for as long as writes fail.
            if let Some((request, to)) = self.elsewhere.take() {
                context.answer(to, request.refused(write_error(error).into()));
            }
        }
        let state = &self.state;
        self.deadlines
            .retain(|(member, _), _| state.members().contains_key(member));
        (self.viewers).retain(|member, _| state.members().contains_key(member));
        self.streams.forget_former_members(state);
    }

    /// Starts the members' sessions after the conversion from a classic group, whose deadlines no longer apply.
    /// Otherwise a member that never sends another request would stay in the group.
    fn begin_sessions(&mut self, context: &mut Context<T>, now: Now) {
        for (id, member) in self.state.members().clone() {
            let session_ms = classic_members::session_ms(&member, self.timing(context));
            let session = Pace::WithinUnlessSet(id, Wait::Session, session_ms);
            self.pace(context, now, session);
        }
    }

    /// Returns the waiting requests if the group has changed to the classic protocol.
    pub fn take_waiting(&mut self) -> Vec<(Request, T)> {
        let waiting = std::mem::take(&mut self.waiting).into_iter();
        let requests = waiting.filter_map(|work| match work {
            Work::Request(request, to) => Some((request, to)),
            Work::TimedOut(..) => None,
        });
        self.elsewhere.take().into_iter().chain(requests).collect()
    }

    /// Processes waiting requests and missed deadlines, up to the size limit of one write.
    pub fn work(&mut self, context: &mut Context<T>, now: Now) {
        if self.next.is_some() {
            return;
        }
        let mut draft = Draft::new(self.id.clone(), self.protocol, self.state.clone());
        let mut answers = Vec::new();
        while !draft.is_full() {
            let Some(work) = self.waiting.pop_front() else {
                break;
            };
            match work {
                Work::TimedOut(member, wait) => {
                    self.time_out(context, now, &mut draft, member, wait);
                }
                Work::Request(request, to) => {
                    match self.decide(context, now, &mut draft, &request) {
                        Some(answer) if draft.records().is_empty() => context.answer(to, answer),
                        Some(answer) => answers.push((to, answer)),
                        None => self.elsewhere = Some((request, to)),
                    }
                }
            }
            // The classic protocol handles the remaining requests.
            if !draft.records().is_empty() && draft.state().is_absent() {
                break;
            }
        }
        if !draft.records().is_empty() {
            self.write(context, draft, answers);
        }
    }

    fn write(&mut self, context: &mut Context<T>, draft: Draft, answers: Vec<(T, Answer)>) {
        self.next = Some(draft.state().clone());
        let group = self.id.clone();
        context.write(draft.into_records(), Purpose::Consumer { group, answers });
    }

    /// `None`: the request has to wait until the group has been converted to the classic protocol.
    fn decide(
        &mut self,
        context: &mut Context<T>,
        now: Now,
        draft: &mut Draft,
        request: &Request,
    ) -> Option<Answer> {
        let before = draft.save();
        let replaced = self.note_viewer(request);
        if draft.records().is_empty() {
            draft.begin_with(&self.prelude);
        }
        let image = context.image.clone();
        let mut transient = std::mem::take(&mut self.streams);
        let moment = self.moment(context, now, draft, &image);
        let is_empty = draft.state().members().is_empty();
        let outcome = match request {
            Request::ConsumerHeartbeat(request) | Request::ShareHeartbeat(request) => {
                heartbeat::heartbeat(draft, moment, request)
            }
            Request::StreamsHeartbeat(request) => {
                streams::heartbeat(draft, moment, now.uptime, &mut transient, request)
            }
            Request::ConfirmEmptyShare(_) => membership::confirm_empty(draft, moment),
            Request::Join(_) if is_empty => {
                downgrade(draft, moment, draft.state().epoch());
                Outcome::Elsewhere
            }
            Request::Join(_) if self.protocol == GroupProtocol::Streams => {
                Outcome::Refused(request.refused(ErrorCode::InconsistentGroupProtocol.into()))
            }
            Request::Join(request) => classic_members::join(draft, moment, request, &self.invited),
            Request::Sync(request) => classic_members::sync(draft, moment, request),
            Request::Heartbeat(request) => classic_members::heartbeat(draft, moment, request),
            Request::Leave(request) => classic_members::leave(draft, moment, request),
            other => {
                let error = ErrorCode::UnknownServerError;
                Outcome::Refused(other.refused(error.into()))
            }
        };
        if let Outcome::Decided(..) = outcome {
            downgrade_if_due(draft, moment, before.state(), context.settings.max_size);
        }
        self.streams = transient;
        classic_members::note_invitation(&mut self.invited, &outcome);
        match outcome {
            Outcome::Refused(answer) => {
                draft.take_back(before);
                match replaced {
                    Some((member, Some(viewer))) => drop(self.viewers.insert(member, viewer)),
                    Some((member, None)) => drop(self.viewers.remove(&member)),
                    None => {}
                }
                Some(answer)
            }
            Outcome::Elsewhere => None,
            Outcome::Decided(answer, paces) => {
                if compares_metadata(request) {
                    self.seen = Some(image);
                }
                for pace in paces {
                    self.pace(context, now, pace);
                }
                Some(answer)
            }
        }
    }

    /// If a heartbeat has another sender than its member's last one, the expressions must be resolved again. Returns
    /// the member, and its former sender.
    fn note_viewer(&mut self, request: &Request) -> Option<(MemberId, Option<Viewer>)> {
        let Request::ConsumerHeartbeat(heartbeat) = request else {
            return None;
        };
        let (member, viewer) = (&heartbeat.member, heartbeat.viewer.as_ref()?);
        if heartbeat.epoch < JOIN_EPOCH || self.viewers.get(member) == Some(viewer) {
            return None;
        }
        self.seen = None;
        Some((
            member.clone(),
            self.viewers.insert(member.clone(), viewer.clone()),
        ))
    }

    fn timing(&self, context: &Context<T>) -> Timing {
        context
            .settings
            .consumer
            .timing(self.id.as_str(), self.protocol, &context.image)
    }

    fn moment<'a>(
        &'a self,
        context: &'a Context<T>,
        now: Now,
        draft: &Draft,
        image: &'a Arc<MetadataImage>,
    ) -> Moment<'a> {
        Moment {
            now: now.wall,
            settings: &context.settings.consumer,
            timing: self.timing(context),
            image,
            seen: self.seen.as_ref(),
            viewers: &self.viewers,
            room_bytes: context.room_bytes().saturating_sub(draft.weight()),
        }
    }

    /// Removes a member that missed a deadline, unless the deadline was extended while this waited to be processed.
    fn time_out(
        &mut self,
        context: &mut Context<T>,
        now: Now,
        draft: &mut Draft,
        member: MemberId,
        wait: Wait,
    ) {
        let key = (member, wait);
        let is_over = self
            .deadlines
            .get(&key)
            .is_some_and(|d| d.until <= now.uptime);
        if !is_over || draft.state().member(key.0.as_str()).is_none() {
            return;
        }
        // Retry if the removal can't be written.
        self.arm(context, key.clone(), after(now, TIME_OUT_RETRY_MS));
        let before = draft.save();
        let image = context.image.clone();
        let moment = self.moment(context, now, draft, &image);
        membership::remove(draft, moment, std::slice::from_ref(&key.0));
        downgrade_if_due(draft, moment, before.state(), context.settings.max_size);
    }

    fn pace(&mut self, context: &mut Context<T>, now: Now, pace: Pace) {
        let (key, ms) = match pace {
            Pace::Done(member, wait) => {
                self.deadlines.remove(&(member, wait));
                return;
            }
            Pace::WithinUnlessSet(member, wait, ms) => match (member, wait) {
                key if self.deadlines.contains_key(&key) => return,
                key => (key, ms),
            },
            Pace::Within(member, wait, ms) => ((member, wait), ms),
        };
        let until = after(now, ms);
        let deadline = self
            .deadlines
            .entry(key.clone())
            .or_insert(Deadline { until, timer: None });
        deadline.until = until;
        if deadline.timer.is_none_or(|timer| timer > until) {
            self.arm(context, key, until);
        }
    }

    fn arm(&mut self, context: &mut Context<T>, key: (MemberId, Wait), at: Uptime) {
        if let Some(deadline) = self.deadlines.get_mut(&key) {
            deadline.timer = Some(at);
        }
        context.set_timer(at, Timer::Consumer(self.id.clone(), key.0, key.1));
    }
}

/// The answer to send if the records for `answer` can't be written.
fn unwritten(answer: Answer, error: ErrorCode) -> Answer {
    match answer {
        Answer::ConsumerHeartbeat(_) => Answer::ConsumerHeartbeat(Err(error.into())),
        Answer::StreamsHeartbeat(_) => Answer::StreamsHeartbeat(Err(error.into())),
        Answer::Join(join) => Answer::Join(JoinAnswer::refused(error, join.member)),
        Answer::Sync(_) => Answer::Sync(SyncAnswer::refused(error)),
        Answer::Leave(_) => Answer::Leave(LeaveAnswer::refused(error)),
        _ => Answer::Code(error),
    }
}

/// Whether this request also checks the group against the cluster metadata. A request to leave doesn't, for example.
fn compares_metadata(request: &Request) -> bool {
    match request {
        Request::ConsumerHeartbeat(heartbeat) | Request::ShareHeartbeat(heartbeat) => {
            heartbeat.epoch >= JOIN_EPOCH
        }
        Request::Join(_) => true,
        _ => false,
    }
}
