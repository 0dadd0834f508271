//! Keeps the partitions with the same number in several topics together, whatever the strategy.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Assignments, Assignor, Member, PartitionCounts};
use klamm_model::Collect;

/// Topics whose partitions go to the same members.
pub type TopicSet = BTreeSet<Arc<str>>;

impl Assignor {
    /// Like [`Assignor::assign`]. The strategy sees only the first topic of each set, and the others follow it.
    pub(in crate::consumer::group) fn assign_together(
        self,
        sets: &[TopicSet],
        counts: &PartitionCounts,
        members: &[Member],
    ) -> Assignments {
        let followers = sets
            .iter()
            .flat_map(|set| set.iter().skip(1).zip(set.first().into_iter().cycle()));
        let followers = followers.collect_map();
        if followers.is_empty() {
            return self.assign(counts, members);
        }
        let first = |topic: &Arc<str>| Arc::clone(followers.get(topic).unwrap_or(&topic));
        let mut merged_counts = PartitionCounts::new();
        for (topic, count) in counts {
            let merged = merged_counts.entry(first(topic)).or_default();
            *merged = *count.max(merged);
        }
        let mut merged_members = members.to_vec();
        for Member { subscription, .. } in &mut merged_members {
            subscription.topics = subscription.topics.iter().map(first).collect();
            subscription.owned = subscription
                .owned
                .iter()
                .map(|(topic, number)| (first(topic), *number))
                .collect();
        }
        let merged = self.assign(&merged_counts, &merged_members);

        // Members that had other sets before may each own a part, which they have to give up first.
        let owned = members
            .iter()
            .flat_map(|it| &it.subscription.owned)
            .collect_set();
        let expand = |member: &Member| {
            let subscribed = counts
                .iter()
                .filter(|(topic, _)| member.subscribes_to(topic));
            let partitions = subscribed
                .flat_map(|(topic, count)| (0..*count).map(move |number| (topic.clone(), number)));
            let assigned = partitions
                .filter(|(topic, number)| merged[&member.id].contains(&(first(topic), *number)));
            let free = assigned.filter(|it| {
                !self.is_cooperative()
                    || member.subscription.owned.contains(it)
                    || !owned.contains(it)
            });
            (member.id.clone(), free.collect_set())
        };
        members.iter().map(expand).collect_map()
    }
}
