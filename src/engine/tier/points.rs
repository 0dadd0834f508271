//! [`Points`]: decides when the active controller takes a restore point, and when it lets one expire.

use std::sync::Arc;

use klamm_model::{CONNECT_TOPIC, Now, SCHEMAS_TOPIC, Timestamp, Uptime};

use super::snapshots::CHANGE_DELAY_MS;
use super::{PointId, RestorePoint, Settings, View, Work};
use crate::metadata::remote::RemoteCommand;
use crate::metadata::{MetadataImage, VERSION_OF_RESTORE_POINTS};

/// A change of the metadata gets its point after this many times as long as the last point has taken.
const PAUSE_FACTOR: i64 = 10;

/// What has become of an operator's request for a point.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PointRequest {
    /// There was none since the archiver has started.
    #[default]
    None,
    /// No point has begun since.
    Waiting,
    /// The point that is being taken serves it.
    Begun,
    /// This point began after it, and is complete.
    Served(PointId),
}

/// The points in the bucket.
#[derive(Clone, Debug, Default)]
pub struct KeptPoints {
    /// The oldest first. It ends with the last one that was committed, even if that is lost.
    pub ids: Vec<PointId>,
    /// `None` if there is none, or it can't be read.
    pub latest: Option<Arc<RestorePoint>>,
}

#[derive(Default)]
pub struct Points {
    /// `None` until this node has listed them as the active controller.
    kept: Option<KeptPoints>,
    listed_at: Option<Uptime>,
    /// When this node first thought about expiry, and the time of the oldest point then.
    expires_since: Option<(Uptime, Timestamp)>,
    request: PointRequest,
    /// When the last attempt began.
    began_at: Option<Uptime>,
    /// When the last successful attempt began, even if it found nothing new, and how long it took.
    confirmed: Option<(Uptime, i64)>,
}

impl MetadataImage {
    /// Whether backups have restore points, as soon as all brokers support them.
    pub fn takes_points(&self) -> bool {
        (self.check_brokers_support(VERSION_OF_RESTORE_POINTS)).is_ok()
    }
}

impl Points {
    pub fn request(&mut self) {
        self.request = PointRequest::Waiting;
    }

    pub fn requested(&self) -> PointRequest {
        self.request
    }

    /// The latest point, unless some of its objects may be lost.
    pub fn latest(&self, image: &MetadataImage) -> Option<&Arc<RestorePoint>> {
        let (latest, state) = (self.kept.as_ref()?.latest.as_ref()?, image.remote().points?);
        (latest.id.version >= state.trusted_from && Some(latest.id) >= state.latest)
            .then_some(latest)
    }

    /// Lists the points, or lets the oldest ones expire. `now` is from a settled clock.
    pub fn upkeep(&mut self, settings: &Settings, view: &View, now: Timestamp) -> Option<Work> {
        if view.controller != settings.broker || settings.key.is_none() {
            (self.kept, self.confirmed) = (None, None);
            return None;
        }
        let Some(state) = view.image.remote().points else {
            let (oldest, manifests) = (0, Vec::new());
            let begin = Work::Commit(RemoteCommand::KeepPoints { oldest, manifests });
            return view.image.takes_points().then_some(begin);
        };
        // Another node may have been the controller in between. Listing also serves as the points' scrub.
        let is_recent = |time| view.now.uptime - time <= settings.scrub_interval_ms as i64;
        let kept = (self.kept.as_mut()).filter(|_| self.listed_at.is_some_and(is_recent));
        let Some(kept) = kept.filter(|kept| kept.ids.last() >= state.latest.as_ref()) else {
            return Some(Work::ListPoints);
        };
        kept.ids.retain(|id| id.version >= state.oldest);
        // A node may have started with a wrong clock, so at first it lets the oldest point move on only gradually.
        let first_at = kept.ids.first().map_or(now, |first| first.at);
        let (since, anchor) = *self
            .expires_since
            .get_or_insert((view.now.uptime, first_at));
        let waited_ms = view.now.uptime - since;
        let is_trusted = settings.keep_points_ms == 0 || waited_ms >= settings.delete_delay_ms;
        let is_old = |id: &&PointId| {
            now - id.at >= settings.keep_points_ms
                && (is_trusted || id.at - anchor <= 2 * waited_ms)
        };
        // The last of the old points stays, since it has what was removed before the next point.
        let dated = kept.ids.iter().filter(|id| id.at <= view.now.wall);
        let oldest = dated.take_while(is_old).last();
        // The list may lack the points of another controller, so a young point becomes the oldest only at the start.
        let oldest = oldest.or(kept.ids.first().filter(|_| state.oldest == 0))?;
        (oldest.version > state.oldest).then_some(Work::ExpirePoints(*oldest))
    }

    pub fn listed(&mut self, kept: KeptPoints, now: Uptime) {
        // A point may have been taken meanwhile.
        if (self.kept.as_ref()).is_none_or(|known| known.ids.last() <= kept.ids.last()) {
            self.kept = Some(kept);
        }
        self.listed_at = Some(now);
    }

    /// Begins a point if one is due.
    pub fn work(&mut self, settings: &Settings, view: &View) -> Option<Work> {
        if view.controller != settings.broker || view.image.remote().points.is_none() {
            return None;
        }
        self.kept.as_ref()?;
        let is_requested = matches!(self.request, PointRequest::Waiting | PointRequest::Begun);
        let previous = self.latest(&view.image).filter(|_| !is_requested).cloned();
        if (previous.as_ref()).is_some_and(|previous| !self.is_due(previous, settings, view)) {
            return None;
        }
        if is_requested {
            self.request = PointRequest::Begun;
        }
        self.began_at = Some(view.now.uptime);
        Some(Work::TakePoint { previous })
    }

    fn is_due(&self, latest: &RestorePoint, settings: &Settings, view: &View) -> bool {
        let (Now { uptime, wall }, image) = (view.now, &view.image);
        let (age_ms, took_ms) = match self.confirmed {
            Some((began_at, took_ms)) => (uptime - began_at, took_ms),
            None => ((wall - latest.id.at).abs(), 0),
        };
        // A restored registry would give a lost schema's id to another schema.
        let has_grown = |name| {
            let id = image.topic_by_name(name).map(|topic| topic.partition_id(0));
            let saved = id.and_then(|id| Some((id, latest.extents.get(&id)?)));
            saved.is_some_and(|(id, extent)| image.remote().log(id).end() > extent.offsets.end)
        };
        let has_changed = || {
            !latest.has_settings_of(image)
                || [SCHEMAS_TOPIC, CONNECT_TOPIC].into_iter().any(has_grown)
        };
        age_ms >= settings.upload_interval_ms
            || (age_ms >= CHANGE_DELAY_MS.max(took_ms * PAUSE_FACTOR) && has_changed())
    }

    /// The attempt has succeeded. It has added no point if nothing had changed.
    pub fn taken(&mut self, point: Option<Arc<RestorePoint>>, now: Uptime) {
        self.confirmed = self.began_at.map(|began_at| (began_at, now - began_at));
        if let (PointRequest::Begun, Some(point)) = (self.request, &point) {
            self.request = PointRequest::Served(point.id);
        }
        if let Some((kept, point)) = self.kept.as_mut().zip(point) {
            kept.ids.retain(|id| *id < point.id);
            // Only a new listing shows which point is the first: another controller may have committed an earlier one.
            if !kept.ids.is_empty() {
                kept.ids.push(point.id);
            }
            kept.latest = Some(point);
        }
    }
}
