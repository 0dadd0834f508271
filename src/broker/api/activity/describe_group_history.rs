//! DescribeGroupHistory: the lag of a group that this broker coordinates, over time.

use super::Activity;
use crate::{Session, with_error};
use klamm_model::{Operation, Refusal, Resource, Timestamp};
use klamm_protocol::describe_group_history::{Request, Response};

pub async fn answer(activity: &Activity, request: Request, session: &Session) -> Response {
    history(activity, &request, session)
        .unwrap_or_else(|refusal| with_error!(Some(refusal), Response))
}

fn history(activity: &Activity, request: &Request, session: &Session) -> Result<Response, Refusal> {
    let group = &request.group_id;
    session.require(Operation::Describe, Resource::group(group))?;
    let lags = activity.lags();
    // The sums would tell of topics that OffsetFetch hides.
    if !lags
        .topics(group)
        .all(|it| session.allows(Operation::Describe, Resource::topic(it)))
    {
        return Ok(Response::default());
    }
    let since = Timestamp(Timestamp::now().0 - 1000 * i64::from(request.seconds));
    Ok(Response {
        samples: lags.samples(group, since),
        lagging: lags.lagging(group),
        ..Response::default()
    })
}
