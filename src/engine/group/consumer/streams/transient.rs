//! What a coordinator knows of a streams group besides its records. The next coordinator starts without it.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{
    DescribedStreams, Layout, Progress, Status, StreamsHeartbeatRequest, TaskOffsets, Topology,
};
use crate::group::consumer::ConsumerState;
use crate::group::consumer::subscription::Fnv;
use crate::group::{ConsumerHeartbeatRequest, GroupId, JOIN_EPOCH, MemberId, Partitions};
use crate::metadata::{BrokerDefaults, MetadataImage, StreamsConfig};
use klamm_model::Uptime;

/// How many reported offsets a group keeps for each of its tasks, on average.
const OFFSETS_PER_TASK_MAX: usize = 64;

#[derive(Default)]
pub(in crate::group::consumer) struct Transient {
    /// The member that has asked all others to stop.
    pub(super) shutdown_by: Option<MemberId>,
    /// The end of the time in which the first member waits for more.
    pub(super) delayed_until: Option<Uptime>,
    pub(super) progress: BTreeMap<MemberId, Progress>,
    /// The tasks that each member has last reported as its own.
    reported: BTreeMap<MemberId, Partitions>,
    plan: Option<Arc<Plan>>,
}

/// Everything that an assignment depends on, apart from the members.
pub(super) struct Plan {
    image_version: u64,
    pub topology: Arc<Topology>,
    pub layout: Result<Layout, Status>,
    pub config: StreamsConfig,
    /// Differs between plans that need different assignments. Never 0.
    pub hash: i64,
}

impl Plan {
    fn new(
        group: &GroupId,
        topology: &Arc<Topology>,
        image: &MetadataImage,
        defaults: &BrokerDefaults,
    ) -> Plan {
        let (layout, config) = (
            Layout::of(topology, image),
            image.streams_config(group.as_str(), defaults),
        );
        let mut hash = Fnv::EMPTY;
        for count in layout.iter().flat_map(|it| it.partitions.values()) {
            hash.add(&count.to_be_bytes());
        }
        hash.add(&config.standby_replicas.to_be_bytes());
        config
            .rack_tags
            .iter()
            .for_each(|tag| hash.add(tag.as_bytes()));
        Plan {
            image_version: image.version(),
            topology: topology.clone(),
            layout,
            config,
            hash: hash.nonzero(),
        }
    }

    /// Why the topics don't allow an assignment.
    pub fn obstacle(&self) -> Option<Status> {
        self.layout
            .as_ref()
            .map_or_else(|status| Some(status.clone()), Layout::status)
    }
}

impl Transient {
    /// It is computed again only when the topology or the cluster metadata has changed.
    pub(super) fn plan(
        &mut self,
        group: &GroupId,
        topology: &Arc<Topology>,
        image: &MetadataImage,
        defaults: &BrokerDefaults,
    ) -> Arc<Plan> {
        self.plan.take_if(|it| {
            it.image_version != image.version() || !Arc::ptr_eq(&it.topology, topology)
        });
        self.plan
            .get_or_insert_with(|| Arc::new(Plan::new(group, topology, image, defaults)))
            .clone()
    }

    /// Keeps the offsets that a member reports for existing tasks.
    pub(super) fn note_progress(&mut self, request: &StreamsHeartbeatRequest, layout: &Layout) {
        if request.offsets.is_none() && request.end_offsets.is_none() {
            return;
        }
        let before = self
            .progress
            .remove(&request.common.member)
            .unwrap_or_default();
        let existing = |reported: &TaskOffsets| {
            let mut offsets = reported.clone();
            offsets.retain(|(id, number), _| {
                layout
                    .tasks
                    .get(id)
                    .is_some_and(|count| (0..*count).contains(number))
            });
            offsets
        };
        let progress = Progress {
            offsets: request.offsets.as_ref().map_or(before.offsets, existing),
            end_offsets: request
                .end_offsets
                .as_ref()
                .map_or(before.end_offsets, existing),
        };
        let kept: usize = self
            .progress
            .values()
            .map(|it| it.offsets.len() + it.end_offsets.len())
            .sum();
        if kept < OFFSETS_PER_TASK_MAX * layout.tasks.values().sum::<i32>() as usize {
            self.progress
                .insert(request.common.member.clone(), progress);
        }
    }

    /// Notes the member's tasks, and returns whether it is to lose one that it hasn't reported yet. That has to wait: members
    /// only report changes, so its revocation might never be confirmed, or seem confirmed while it is still starting.
    pub(super) fn must_report_first(
        &mut self,
        state: &ConsumerState,
        request: &ConsumerHeartbeatRequest,
    ) -> bool {
        let id = &request.member;
        let Some(current) = state.member(id.as_str()).map(|it| &it.current) else {
            return false;
        };
        if let Some(owned) = &request.owned {
            self.reported
                .insert(id.clone(), current.assigned.intersection(owned));
        }
        let has_new_target = request.epoch != JOIN_EPOCH && current.epoch != state.target_epoch();
        has_new_target
            && self.reported.get(id).is_some_and(|reported| {
                !current
                    .assigned
                    .difference(reported)
                    .is_subset(&state.target(id.as_str()))
            })
    }

    pub fn forget_former_members(&mut self, state: &ConsumerState) {
        self.reported
            .retain(|member, _| state.members().contains_key(member));
        self.progress
            .retain(|member, _| state.members().contains_key(member));
    }

    pub fn describe(&self, topology: &Arc<Topology>, image: &MetadataImage) -> DescribedStreams {
        DescribedStreams {
            topology: topology.clone(),
            layout: Layout::of(topology, image).ok(),
            progress: self.progress.clone(),
        }
    }
}
