//! The APIs of the console.

use klamm::protocol as api;

use super::*;

pub fn describe_usage(asker: &mut Asker, _: &World) {
    use api::describe_usage::*;
    asker.list::<Api>(Request { topic: None });
}

pub fn describe_history(asker: &mut Asker, _: &World) {
    use api::describe_history::*;
    for (label, topic) in [("of the broker", None), ("of a topic", Some(ORDERS.into()))] {
        asker.ask::<Api>(label, with!(Request, topic: topic, seconds: 60));
    }
}

pub fn describe_group_history(asker: &mut Asker, _: &World) {
    use api::describe_group_history::*;
    asker.ask::<Api>("", with!(Request, group_id: "g".into(), seconds: 60));
}

pub fn list_lags(asker: &mut Asker, _: &World) {
    asker.list::<api::list_lags::Api>(Default::default());
}

pub fn inspect_actors(asker: &mut Asker, _: &World) {
    asker.ask::<api::inspect_actors::Api>("", Default::default());
}

pub fn describe_traces(asker: &mut Asker, _: &World) {
    asker.ask::<api::describe_traces::Api>("", Default::default());
}

pub fn act_as(asker: &mut Asker, _: &World) {
    use api::act_as::*;
    asker.ask::<Api>(
        "",
        with!(Request, principal: "User:admin".into(), address: "127.0.0.1".into()),
    );
}
