//! DescribeHistory: the traffic of this broker or of a topic in the last hour, and the events of that time.

use crate::{ApiContext, Session, with_error};
use klamm_model::{ErrorCode, Operation, Refusal, Resource, Timestamp};
use klamm_protocol::describe_history::{Request, Response};

pub async fn answer(context: &ApiContext, request: Request, session: &Session) -> Response {
    history(context, &request, session)
        .unwrap_or_else(|refusal| with_error!(Some(refusal), Response))
}

fn history(
    context: &ApiContext,
    request: &Request,
    session: &Session,
) -> Result<Response, Refusal> {
    let resource = request
        .topic
        .as_deref()
        .map_or(Resource::CLUSTER, Resource::topic);
    session.require(Operation::Describe, resource)?;
    let (activity, now) = (&context.activity, Timestamp::now());
    let (topic, events) = match &request.topic {
        Some(name) => {
            let image = context.cluster.image();
            let topic = image
                .topic_by_name(name)
                .ok_or(ErrorCode::UnknownTopicOrPartition)?;
            (Some(topic.id), Vec::new())
        }
        None => (
            None,
            activity
                .events()
                .since(Timestamp(now.0 - 1000 * i64::from(request.seconds))),
        ),
    };
    Ok(Response {
        samples: activity.traffic().samples(topic, request.seconds, now),
        events,
        ..Response::default()
    })
}
