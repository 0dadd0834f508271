//! DescribeActors: the state of this broker's actors. It doesn't send them messages, so it also works for an actor that
//! hangs.

use crate::Session;
use klamm_actors::status::Registry;
use klamm_model::Uptime;
use klamm_protocol::describe_actors::{ActorDescription, Request, Response};

pub async fn answer(registry: &Registry, request: Request, _: &Session) -> Response {
    let now = Uptime::now();
    let requested = |kind: &str| {
        request
            .kind
            .as_deref()
            .is_none_or(|requested| requested == kind)
    };
    let actors = registry.all();
    let actors = actors
        .iter()
        .filter(|status| requested(status.kind().name()));
    let describe = actors.map(|status| ActorDescription {
        kind: status.kind().to_string(),
        name: status.name().to_owned(),
        state: status.state().name().to_owned(),
        mailbox_depth: status.mailbox_depth(),
        messages_handled: status.messages_handled(),
        restarts: status.restarts(),
        age_ms: status.age_ms(now),
        detail: status.detail(),
    });
    Response {
        actors: describe.collect(),
    }
}
