//! The actors.

use std::collections::BTreeMap;

use super::series::{Labels, Series};
use klamm_api::ApiContext;

pub fn series(context: &ApiContext) -> Vec<Series> {
    #[derive(Default)]
    struct Sums {
        actors: usize,
        waiting: u64,
        handled: u64,
        restarts: u64,
    }
    let mut kinds = BTreeMap::<&str, Sums>::new();
    for actor in context.registry.all() {
        let sums = kinds.entry(actor.kind().name()).or_default();
        sums.actors += 1;
        sums.waiting += actor.mailbox_depth();
        sums.handled += actor.messages_handled();
        sums.restarts += actor.restarts();
    }
    let mut actors = Series::gauge("klamm_actors", "Actors");
    let mut waiting = Series::gauge("klamm_mailbox_messages", "Messages that wait in mailboxes");
    let mut handled = Series::gauge(
        "klamm_actor_messages",
        "Messages handled by the actors that run now",
    );
    let mut restarts = Series::gauge(
        "klamm_actor_restarts",
        "Restarts of the actors that run now",
    );
    for (kind, sums) in kinds {
        let labels = Labels::new(&[("kind", kind)]);
        actors.add(&labels, sums.actors);
        waiting.add(&labels, sums.waiting);
        handled.add(&labels, sums.handled);
        restarts.add(&labels, sums.restarts);
    }
    vec![actors, waiting, handled, restarts]
}
