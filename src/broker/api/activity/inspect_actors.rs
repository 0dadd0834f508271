//! InspectActors: the busiest actors of this broker. Like DescribeActors, it sends them no messages.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::task::spawn_blocking;

use super::Activity;
use crate::{ApiContext, Session, with_error};
use klamm_actors::status::{ActorStatus, Kind, Registry, State};
use klamm_model::{ErrorCode, Refusal, Timestamp, Uptime, lock};
use klamm_protocol::inspect_actors::{ActorKind, InspectedActor, Request, Response};

const LIMIT_MAX: i32 = 1000;
/// How long the first request waits, to have something to measure rates over.
const FIRST_WINDOW: Duration = Duration::from_millis(100);

pub async fn answer(context: &ApiContext, request: Request, _: &Session) -> Response {
    let (registry, activity) = (context.registry.clone(), context.activity.clone());
    // A node may have 100,000 replicas.
    match spawn_blocking(move || inspect(&registry, &activity, &request)).await {
        Ok(kinds) => Response {
            kinds,
            ..Response::default()
        },
        Err(panic) => with_error!(
            Some(Refusal::new(
                ErrorCode::UnknownServerError,
                panic.to_string()
            )),
            Response
        ),
    }
}

fn inspect(registry: &Registry, activity: &Activity, request: &Request) -> Vec<ActorKind> {
    let actors = registry.numbered();
    let before = lock(&activity.actor_rates).start_of_window(&actors);
    std::thread::sleep(FIRST_WINDOW.saturating_sub(before.age(Instant::now())));
    let now = Instant::now();
    let mut by_kind = BTreeMap::<Kind, Vec<(Arc<ActorStatus>, f64)>>::new();
    for (number, actor) in actors
        .into_iter()
        .filter(|it| it.1.name().contains(&request.name))
    {
        let rate = before.rate(number, actor.messages_handled(), now);
        by_kind.entry(actor.kind()).or_default().push((actor, rate));
    }
    let limit = request.limit.clamp(0, LIMIT_MAX) as usize;
    by_kind
        .into_iter()
        .map(|(kind, actors)| summary(kind, actors, limit))
        .collect()
}

fn summary(kind: Kind, mut actors: Vec<(Arc<ActorStatus>, f64)>, limit: usize) -> ActorKind {
    actors.sort_by_cached_key(|(it, rate)| {
        let is_broken = matches!(it.state(), State::Restarting | State::Offline);
        let is_awake = it.state() != State::Sleeping;
        Reverse((
            is_broken,
            it.mailbox_depth(),
            it.restarts(),
            rate.ceil() as u64,
            is_awake,
        ))
    });
    let sum = |value: fn(&ActorStatus) -> u64| actors.iter().map(|it| value(&it.0)).sum();
    ActorKind {
        kind: kind.to_string(),
        count: actors.len() as u64,
        sleeping: sum(|it| u64::from(it.state() == State::Sleeping)),
        mailbox_depth: sum(ActorStatus::mailbox_depth),
        rate: actors.iter().map(|it| it.1).sum(),
        restarts: sum(ActorStatus::restarts),
        actors: (actors.iter().take(limit))
            .map(|(it, rate)| describe(it, *rate))
            .collect(),
    }
}

fn describe(actor: &ActorStatus, rate: f64) -> InspectedActor {
    let failure = actor.last_failure();
    InspectedActor {
        name: actor.name().to_owned(),
        state: actor.state().name().to_owned(),
        detail: actor.detail(),
        mailbox_depth: actor.mailbox_depth(),
        messages_handled: actor.messages_handled(),
        rate,
        restarts: actor.restarts(),
        age_ms: actor.age_ms(Uptime::now()),
        failed_at: failure.as_ref().map_or(Timestamp::NONE, |it| it.time),
        failure: failure.map(|it| it.reason),
    }
}
