//! What operators see of tiering and backups.

use std::time::Duration;

use super::Tiers;
use super::board::Activity;
use super::points::POINT_PATIENCE;
use crate::partition::{LocalTopic, PartitionHandle};
use klamm_engine::metadata::MetadataImage;
use klamm_engine::tier::{Chore, PointRequest, is_backed_up};
use klamm_model::{Offset, Timestamp, lock};
use klamm_protocol::describe_backup::{self, TopicInPoint};
use klamm_protocol::describe_remote::{RemotePartition, Response};

impl Tiers {
    /// The state of this node, and of the partitions that it leads in the wanted topics. It wakes no replica.
    pub fn describe(&self, is_wanted: impl Fn(&str) -> bool) -> Response {
        let (image, mut partitions) = (self.image(), Vec::new());
        self.board.drop_outdated();
        if self.reader.is_some() || image.remote().marker.is_some() {
            for (_, topic) in self
                .node
                .partitions
                .current()
                .topics()
                .filter(|it| is_wanted(it.0.as_str()))
            {
                partitions.extend(
                    self.led(&image, topic)
                        .filter_map(|it| self.describe_partition(&image, topic, it)),
                );
            }
        }
        let chores = [
            Chore::Register,
            Chore::Snapshot,
            Chore::Point,
            Chore::Expiry,
            Chore::Purge,
        ];
        let mut problems = self.board.texts(chores.map(Activity::Chore));
        if let Some((waited, reason)) = self
            .board
            .point_delay()
            .filter(|delay| delay.0 > POINT_PATIENCE)
        {
            let minutes = waited.as_secs() / 60;
            problems.push(format!(
                "the next restore point has waited for {minutes} min: {reason}"
            ));
        }
        let (key, remote) = (self.settings().key, image.remote());
        if let Some((other, _)) = remote
            .brokers
            .iter()
            .find(|(_, theirs)| theirs.is_some() && **theirs != key)
        {
            problems.push(format!(
                "it doesn't have the same remote.backup_key_file as broker {other}"
            ));
        }
        if self.reader.is_some()
            && !self.backs_up()
            && !remote.has_backups()
            && remote.keeps_backup()
        {
            problems.push(
                "without remote.backup_key_file, the backup will be deleted after \
                 remote.delete_delay_ms"
                    .into(),
            );
        }
        if let (Err(refusal), false) = (self.reader(), partitions.is_empty()) {
            problems.push(refusal.message.to_string());
        }
        Response {
            has_bucket: self.reader.is_some(),
            backs_up: self.backs_up(),
            problems,
            metadata_saved_at: remote.snapshot.map_or(Timestamp::NONE, |it| it.at),
            is_metadata_saved: self.node.controller.active_broker() == self.node.controller.node
                && self
                    .board
                    .saved
                    .load()
                    .as_ref()
                    .is_some_and(|saved| image.is_saved_as(saved)),
            partitions,
        }
    }

    /// The restore points, which only the active controller knows, and the restores that damage has stopped on this node.
    pub fn describe_backup(&self, lists_topics: bool) -> describe_backup::Response {
        let (request, point) = lock(&self.board.latest_point).clone();
        let (image, controller) = (self.image(), &self.node.controller);
        let trusted = image.remote().points.and_then(|points| points.trusted());
        let point = point.filter(|point| Some(point.id) == trusted);
        let topics = point.iter().filter(|_| lists_topics).flat_map(|point| {
            image.topics().map(|topic| TopicInPoint {
                name: topic.name.to_string(),
                ends: Vec::from_iter(topic.partition_ids().map(|id| {
                    point.extents.get(&id).map_or(Offset::ZERO, |extent| {
                        let open = extent.open_transactions.iter().map(|(_, first)| *first);
                        open.fold(extent.offsets.end, Offset::min)
                    })
                })),
            })
        });
        let stopped = self
            .board
            .damaged_transfers()
            .into_iter()
            .filter_map(|(id, text)| {
                image.remote().log(id).manifest.as_ref()?.origins.first()?;
                Some(format!("{}: {text}", image.name_of(id)?))
            });
        describe_backup::Response {
            stopped_restores: stopped.collect(),
            takes_points: self.backs_up() && image.takes_points(),
            checks_objects: image.takes_points(),
            is_controller: controller.active_broker() == controller.node,
            point_time: trusted.map_or(Timestamp::NONE, |id| id.at),
            has_settings: point
                .as_ref()
                .is_some_and(|point| point.has_settings_of(&image)),
            is_requested: request != PointRequest::None,
            is_served: matches!(request, PointRequest::Served(_)),
            delay: self.board.point_delay().map(|(_, reason)| reason),
            topics: topics.collect(),
            ..Default::default()
        }
    }

    /// For how long this node has been trying to take the next restore point.
    pub fn point_delay(&self) -> Duration {
        self.board
            .point_delay()
            .map_or(Duration::ZERO, |(waited, _)| waited)
    }

    fn describe_partition(
        &self,
        image: &MetadataImage,
        topic: &LocalTopic,
        replica: &PartitionHandle,
    ) -> Option<RemotePartition> {
        let (id, gauges, is_tiered) = (replica.id(), replica.gauges(), topic.config.tier.is_some());
        let remote = image.remote().log(id);
        let (local, manifest) = (gauges.local_log(remote.end()), remote.manifest.as_ref());
        let (start, end) = (remote.log_start(local.start), gauges.high_watermark());
        let borrowed = manifest
            .iter()
            .flat_map(|it| &it.origins)
            .map(|it| it.offsets.end - it.offsets.start);
        let chores = [Chore::Transfer(id), Chore::Scrub(id)].map(Activity::Chore);
        let mut problems = self
            .board
            .texts(chores.into_iter().chain([Activity::Read(id)]));
        if self.backs_up()
            && topic.config.tier.is_some_and(|it| !it.is_copied)
            && remote.end().max(start) < end
        {
            problems.push("remote.log.copy.disable keeps its new records out of the backup".into());
        }
        let needed = image
            .remote()
            .log_to_reach(id, self.node.controller.node)
            .end();
        let is_in_backup = self.backs_up() && is_backed_up(topic.name.as_str());
        (is_tiered || is_in_backup || remote.restored_to.is_some()).then(|| RemotePartition {
            topic: topic.name.to_string(),
            partition: id.partition,
            is_tiered,
            start,
            local_start: local.start,
            uploaded_to: remote.end().max(start),
            stable_end: end + -gauges.last_stable_offset_lag(),
            end,
            local_bytes: local.bytes,
            remote_bytes: manifest.map_or(0, |it| it.bytes),
            backlog_bytes: local.bytes_from(remote.end()),
            complete_at: manifest
                .map(|it| it.complete_at)
                .filter(|it| it.0 > 0)
                .unwrap_or(Timestamp::NONE),
            unreadable_offsets: (needed - end).max(0),
            borrowed_offsets: borrowed.max().unwrap_or(0),
            problems,
        })
    }
}
