//! A restarted static member replaces its previous member id (KIP-345). The group doesn't rebalance if it can continue
//! unchanged.

use std::collections::BTreeSet;

use super::context::Context;
use super::member::Member;
use super::messages::SkipAssignment;
use super::rebalance::Group;
use super::shard::Purpose;
use super::{Answer, GroupState, JoinAnswer, JoinRequest, MemberId};
use klamm_model::{Collect, ErrorCode, Now};
use klamm_wire::consumer_protocol::{CONSUMER, NamedPartitions, Subscription, decode_assignment};

impl<T> Group<T> {
    /// Replaces the member `old` with `new`.
    pub(super) fn replace(
        &mut self,
        context: &mut Context<T>,
        now: Now,
        (old, new): (&MemberId, MemberId),
        request: &JoinRequest,
        to: T,
    ) {
        let leader_before = self.leader.clone();
        self.rename(context, old, &new);
        let member = self.members.get(&new);
        let leaves_unowned = member.and_then(|it| self.leaves_partitions_unowned(it, request));
        if let Some(member) = self.members.get_mut(&new) {
            context.metadata_bytes -= member.metadata_bytes();
            member.update(request);
            context.metadata_bytes += member.metadata_bytes();
            member.client_id = request.client_id.clone();
            member.client_host = request.client_host.clone();
        }
        self.hear(context, now, &new);
        let continues = self.state == GroupState::Stable
            && self.select_protocol() == self.protocol
            && leaves_unowned != Some(true);
        if !continues {
            if let Some(member) = self.members.get_mut(&new) {
                member.joining = Some(to);
            }
            return self.prepare_or_complete(context, now);
        }
        let answer = self.continued(
            &new,
            leader_before.unwrap_or_default(),
            request.skip_assignment,
        );
        let assigned = (self.members.values())
            .map(|member| (member.id.clone(), member.assignment.clone()))
            .collect_map();
        let record = self.record(self.to_store(self.state_since, &assigned));
        let answer = Answer::Join(answer);
        context.write(vec![record], Purpose::Replaced { to, answer });
    }

    /// Whether a consumer's restart may leave partitions without an owner: it subscribes to other topics now, or it was
    /// giving up partitions cooperatively (KIP-429), and has forgotten to start the rebalance that hands them over.
    /// `None` if the group's messages aren't those of consumers.
    fn leaves_partitions_unowned(&self, member: &Member<T>, request: &JoinRequest) -> Option<bool> {
        let protocol = self.protocol.as_deref();
        let protocol = protocol.filter(|_| self.protocol_type.as_deref() == Some(CONSUMER))?;
        let (_, now) = (request.protocols.iter()).find(|(name, _)| **name == *protocol)?;
        let before = member.metadata(protocol);
        let (before, now) = (Subscription::decode(&before)?, Subscription::decode(now)?);
        let assigned = decode_assignment(&member.assignment)?;
        let is_revoking = !to_set(&before.owned).is_subset(&to_set(&assigned));
        Some(
            is_revoking
                || before.topics.into_iter().collect_set() != now.topics.into_iter().collect_set(),
        )
    }

    /// Changes the member's id. If the old client still waits for an answer, it gets an error that says it is fenced.
    fn rename(&mut self, context: &mut Context<T>, old: &MemberId, new: &MemberId) {
        let Some(mut member) = self.members.remove(old) else {
            return;
        };
        if let Some(to) = member.joining.take() {
            context.refuse_join(to, ErrorCode::FencedInstanceId, old.clone());
        }
        if let Some(to) = member.syncing.take() {
            context.refuse_sync(to, ErrorCode::FencedInstanceId);
        }
        if let Some(instance) = &member.instance {
            self.instances.insert(instance.clone(), new.clone());
        }
        if self.is_leader(old) {
            self.leader = Some(new.clone());
        }
        member.id = new.clone();
        member.session_timer = None;
        self.members.insert(new.clone(), member);
    }

    /// The answer to a restarted member whose generation continues. A leader whose client doesn't support
    /// `skip_assignment` would always compute an assignment. To prevent that, the answer names its previous member id
    /// as the leader.
    fn continued(
        &self,
        id: &MemberId,
        leader_before: MemberId,
        skip_assignment: SkipAssignment,
    ) -> JoinAnswer {
        let answer = self.joined(id);
        match skip_assignment {
            SkipAssignment::Supported => JoinAnswer {
                skip_assignment: self.is_leader(id),
                ..answer
            },
            SkipAssignment::Unsupported => JoinAnswer {
                leader: leader_before,
                members: Vec::new(),
                ..answer
            },
        }
    }
}

fn to_set<'a>(topics: &NamedPartitions<'a>) -> BTreeSet<(&'a str, i32)> {
    let each = topics.iter();
    let each = each.flat_map(|(topic, numbers)| numbers.iter().map(|number| (*topic, *number)));
    each.collect_set()
}
