//! ListLags: the last sample of all groups that this broker coordinates. It asks no actor.

use super::Activity;
use super::lags::GroupTotal;
use crate::Session;
use klamm_model::{Operation, Resource};
use klamm_protocol::list_lags::{Request, Response, SampledGroup};

pub async fn answer(activity: &Activity, _: Request, session: &Session) -> Response {
    // A total must not include topics that OffsetFetch hides.
    let is_visible = |total: &&GroupTotal| {
        let topics = total.topics.iter().map(|it| Resource::topic(it));
        let mut resources = topics.chain([Resource::group(&total.group)]);
        resources.all(|it| session.allows(Operation::Describe, it))
    };
    let totals = activity.lags().totals();
    let groups = totals.iter().filter(is_visible).map(|total| SampledGroup {
        group_id: total.group.to_string(),
        topics: total.topics.iter().map(|it| it.to_string()).collect(),
        lag: total.lag,
    });
    Response {
        groups: groups.collect(),
    }
}
