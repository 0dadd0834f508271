//! Expiry of offsets and groups: offsets of groups that have had no members for a long time, offsets of topics that the
//! members no longer read, and groups that have nothing left.

use super::committed::Offsets;
use super::context::{Context, Timer, after};
use super::offsets::forget;
use super::rebalance::Group;
use super::shard::GroupShard;
use super::{GroupId, GroupProtocol, GroupState};
use klamm_model::{Now, Timestamp};

impl<T> GroupShard<T> {
    pub(super) fn expire(&mut self, now: Now) {
        let interval_ms = self.context.settings.offsets_retention_check_interval_ms;
        let next = after(now, interval_ms);
        self.context.set_timer(next, Timer::Retention);
        let settled = self.context.retention_clock.time(now);
        let consumers = &self.consumers;
        let classic = self.groups.iter_mut();
        for (_, group) in classic.filter(|(id, _)| !consumers.contains_key(*id)) {
            group.expire(&mut self.context, settled);
        }
        // Share groups never expire.
        let ids = Vec::from_iter(
            self.consumers
                .keys()
                .filter(|id| !self.has_protocol(id, GroupProtocol::Share))
                .cloned(),
        );
        for id in ids {
            self.expire_consumers(now, settled, &id);
            self.expire_unread(settled, &id);
        }
    }

    /// Expires offsets of topics that no member reads, in a consumer group that has members.
    fn expire_unread(&mut self, now: Timestamp, id: &GroupId) {
        let consumers = self.consumers.get(id).map(|consumers| &consumers.state);
        let consumers = consumers.filter(|state| !state.members().is_empty());
        if let (Some(state), Some(group)) = (consumers, self.groups.get(id)) {
            let is_read = |topic: &str| state.is_subscribed_to(topic);
            expire_unread(&mut self.context, now, (id, &group.offsets), is_read);
        }
    }

    fn expire_consumers(&mut self, now: Now, settled: Timestamp, id: &GroupId) {
        let consumers = self.consumers.get_mut(id);
        let Some(consumers) = consumers.filter(|consumers| consumers.is_at_rest()) else {
            return;
        };
        let Some(since) = consumers.state.empty_since() else {
            return consumers.begin_rest(&mut self.context, now);
        };
        let settings = &self.context.settings;
        let (retention_ms, interval_ms) = (
            settings.offsets_retention_ms,
            settings.offsets_retention_check_interval_ms,
        );
        let offsets = self.groups.get(id).map(|group| &group.offsets);
        let Some(offsets) = offsets.filter(|offsets| !offsets.is_empty()) else {
            // Keep an empty group for one interval. A member that was only disconnected comes back soon and must find
            // its group, because some clients don't rejoin otherwise.
            if settled - since >= interval_ms {
                self.delete_consumers(id, None);
            }
            return;
        };
        let old = offsets.expired(settled, since, retention_ms);
        match offsets.are_all(&old) {
            true => self.delete_consumers(id, None),
            false => forget(&mut self.context, id, old),
        }
    }
}

impl<T> Group<T> {
    fn expire(&mut self, context: &mut Context<T>, now: Timestamp) {
        if self.state == GroupState::Stable {
            let is_read = |topic: &str| self.is_subscribed_to(topic);
            return expire_unread(context, now, (&self.id, &self.offsets), is_read);
        }
        let is_at_rest = self.state == GroupState::Empty && self.pending.is_empty();
        if !is_at_rest {
            return;
        }
        let retention_ms = context.settings.offsets_retention_ms;
        let old = self.offsets.expired(now, self.state_since, retention_ms);
        let was_there = self.stored.is_some() || self.generation > 0;
        if self.offsets.are_all(&old) && was_there {
            self.delete(context, None, Vec::new());
        } else {
            forget(context, &self.id, old);
        }
    }
}

/// Deletes the expired offsets of topics that no member reads.
fn expire_unread<T>(
    context: &mut Context<T>,
    now: Timestamp,
    (id, offsets): (&GroupId, &Offsets),
    is_read: impl Fn(&str) -> bool,
) {
    let retention_ms = context.settings.offsets_retention_ms;
    let mut old = offsets.expired(now, Timestamp(0), retention_ms);
    old.retain(|(topic, _)| !is_read(topic));
    forget(context, id, old);
}
