//! Nodes that share a state through its records.

use std::collections::HashMap;

use proptest::prelude::*;
use serde_json::json;

use super::*;
use crate::limits::{TASKS_MAX, TASKS_PER_CONNECTOR_MAX};

const NODES: [i32; 3] = [1, 2, 3];

/// A cluster whose nodes start and stop their tasks one step at a time.
#[derive(Default)]
struct Cluster {
    state: State,
    log: Vec<Record>,
    version: u64,
    active: HashMap<BrokerId, Incarnation>,
    reports: BTreeMap<BrokerId, Reports>,
}

fn definition(tasks: usize, pin: Pin) -> Definition {
    let owner = json!({ "principal": "User:alice", "address": "127.0.0.1" });
    Definition {
        config: Config::from([("tasks.max".into(), tasks.to_string())]),
        owner: serde_json::from_value(owner).unwrap(),
        kind: Kind::Sink,
        tasks,
        pin,
    }
}

impl Cluster {
    fn new() -> Cluster {
        let mut cluster = Cluster::default();
        NODES.into_iter().for_each(|node| cluster.start(node));
        cluster.settle();
        cluster
    }

    /// Returns whether anything has changed.
    fn change(&mut self, decide: impl FnOnce(&mut State)) -> bool {
        let mut new = self.state.clone();
        decide(&mut new);
        let records = self.state.records_for(&new);
        for record in &records {
            self.state
                .replay(&record.key, record.value.as_deref())
                .unwrap();
        }
        assert!(self.state == new, "the records don't say all");
        self.state.next += records.len() as u64;
        let has_changed = !records.is_empty();
        self.log.extend(records);
        has_changed
    }

    fn define(&mut self, name: &str, tasks: usize, pin: Pin) {
        self.change(|state| {
            state
                .define(name, definition(tasks, pin), Target::Running)
                .unwrap()
        });
    }

    fn start(&mut self, node: i32) {
        self.kill(node);
        self.active.insert(BrokerId(node), Incarnation::random());
    }

    fn kill(&mut self, node: i32) {
        self.version += 1;
        self.active.remove(&BrokerId(node));
        self.reports.remove(&BrokerId(node));
    }

    fn membership(&self, me: BrokerId) -> Membership {
        Membership {
            me,
            incarnation: self.active[&me],
            version: self.version,
            active: self.active.clone(),
        }
    }

    /// The node starts and stops tasks as it is ordered to.
    fn obey(&mut self, node: BrokerId) -> bool {
        let cluster = self.membership(node);
        let report = |order: Order| Report {
            warning: None,
            status: Some((
                order.run,
                if order.is_paused() {
                    Activity::Paused
                } else {
                    Activity::Running
                },
                None,
            )),
            new_topics: BTreeSet::new(),
        };
        let reports: Reports = self
            .state
            .orders(&cluster)
            .map(|(id, order)| (id.clone(), report(order)))
            .collect();
        self.reports
            .insert(node, reports.clone())
            .unwrap_or_default()
            != reports
    }

    fn maintain(&mut self, node: BrokerId) -> bool {
        let (cluster, reports) = (
            self.membership(node),
            self.reports.get(&node).cloned().unwrap_or_default(),
        );
        self.change(|state| state.maintain(&cluster, &reports))
    }

    fn settle(&mut self) {
        let nodes = Vec::from_iter(self.active.keys().copied());
        let mut round = || {
            nodes
                .iter()
                .filter(|node| self.obey(**node) | self.maintain(**node))
                .count()
        };
        assert!(
            (0..10).any(|_| round() == 0),
            "the nodes keep changing the state"
        );
    }

    /// The nodes of a connector's tasks, or 0 for one that isn't running.
    fn places(&self, name: &str) -> Vec<i32> {
        let cluster = self.membership(*self.active.keys().next().unwrap());
        let place = |status: Status| {
            if status.state == Activity::Running {
                status.node.0
            } else {
                0
            }
        };
        self.state
            .task_statuses(name, &cluster)
            .into_iter()
            .map(place)
            .collect()
    }
}

#[test]
fn tasks_spread_evenly_and_only_those_of_a_lost_node_move_and_return() {
    let mut cluster = Cluster::new();
    cluster.define("a", 4, Pin::Anywhere);
    cluster.define("b", 2, Pin::Anywhere);
    cluster.settle();
    let homes = [vec![1, 2, 3, 1], vec![2, 3]];
    assert_eq!(["a", "b"].map(|it| cluster.places(it)), homes);
    cluster.kill(1);
    assert_eq!(cluster.places("a"), [0, 2, 3, 0]);
    cluster.settle();
    assert_eq!(
        ["a", "b"].map(|it| cluster.places(it)),
        [vec![2, 2, 3, 3], vec![2, 3]]
    );
    cluster.start(1);
    cluster.settle();
    assert_eq!(["a", "b"].map(|it| cluster.places(it)), homes);
}

#[test]
fn a_local_connector_waits_for_its_node_wherever_it_is_updated() {
    let mut cluster = Cluster::new();
    cluster.define("a", 1, Pin::Initially(BrokerId(2)));
    cluster.define("a", 2, Pin::Initially(BrokerId(3)));
    cluster.kill(2);
    cluster.settle();
    assert_eq!(cluster.places("a"), [0, 0]);
    cluster.start(2);
    cluster.settle();
    assert_eq!(cluster.places("a"), [2, 2]);
}

#[test]
fn a_node_with_old_metadata_takes_nothing_away() {
    let mut cluster = Cluster::new();
    cluster.define("a", 3, Pin::Anywhere);
    let before_the_restart = cluster.membership(BrokerId(1));
    cluster.start(2);
    cluster.settle();
    let reports = cluster.reports[&BrokerId(1)].clone();
    assert!(!cluster.change(|state| state.maintain(&before_the_restart, &reports)));
}

#[test]
fn the_states_of_an_earlier_config_or_process_are_not_shown() {
    let mut cluster = Cluster::new();
    cluster.define("a", 1, Pin::To(BrokerId(1)));
    cluster.settle();
    cluster.define("a", 1, Pin::To(BrokerId(1)));
    assert_eq!(cluster.places("a"), [1]);
    cluster.define("a", 2, Pin::To(BrokerId(1)));
    cluster.maintain(BrokerId(1));
    assert_eq!(cluster.places("a"), [0, 0]);
    cluster.settle();
    cluster.start(1);
    cluster.maintain(BrokerId(1));
    assert_eq!(cluster.places("a"), [0, 0]);
}

#[test]
fn the_limits_are_enforced_and_the_largest_move_fits_into_one_append() {
    let mut cluster = Cluster::new();
    let mut define = |name: &str, tasks| {
        let mut outcome = Ok(());
        cluster.change(|state| {
            outcome = state.define(name, definition(tasks, Pin::Anywhere), Target::Running)
        });
        outcome
    };
    assert!(
        define("a", TASKS_PER_CONNECTOR_MAX + 1)
            .unwrap_err()
            .contains("tasks.max")
    );
    for number in 0..10 {
        define(&format!("{number}{}", "\"".repeat(199)), TASKS_MAX / 10).unwrap();
    }
    assert!(define("a", 1).unwrap_err().contains("at most 1000 tasks"));
    NODES.into_iter().for_each(|node| cluster.start(node));
    cluster.settle();
}

/// What clusters have stored.
#[test]
fn the_records_keep_their_format_and_may_grow() {
    let stored = [
        (
            r#"{"type":"connector","name":"a"}"#,
            r#"{"config":{"k":"v"},"revision":3,"owner":{"principal":"User:alice","address":"::1"},"kind":"source","tasks":1,"node":2,"target":"PAUSED","later":[1]}"#,
        ),
        (
            r#"{"type":"task","connector":"a","number":0}"#,
            r#"{"node":2,"home":1,"run":3,"state":"FAILED","trace":"why"}"#,
        ),
        (
            r#"{"type":"worker","node":2}"#,
            r#"{"incarnation":"00000000-0000-0000-0000-000000000001","is_alive":true,"as_of":9}"#,
        ),
        (
            r#"{"type":"topics","connector":"a"}"#,
            r#"{"topics":["t"]}"#,
        ),
    ];
    let mut state = State::default();
    for (key, value) in stored
        .into_iter()
        .chain([(r#"{"type":"later","x":1}"#, "anything")])
    {
        state
            .replay(key.as_bytes(), Some(value.as_bytes()))
            .unwrap();
    }
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let written = State::default()
        .records_for(&state)
        .into_iter()
        .map(|it| (text(it.key), text(it.value.unwrap())));
    assert_eq!(
        Vec::from_iter(written),
        stored.map(|(key, value)| (key.to_owned(), value.to_owned()))
    );
}

proptest! {
    // A directory for regressions in `src` would count as a crate.
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_task_runs_twice_and_all_run_in_the_end(steps in prop::collection::vec((0..12u8, 1..=3i32, 0..2u8, 0..4usize), 0..80)) {
        let mut cluster = Cluster::new();
        for (action, number, name, choice) in steps {
            let (node, name) = (BrokerId(number), &name.to_string());
            let target = [Target::Running, Target::Running, Target::Paused, Target::Stopped][choice];
            match action {
                0 => cluster.define(name, choice + 1, Pin::Anywhere),
                1 => cluster.define(name, choice + 1, Pin::To(node)),
                2 => drop(cluster.change(|state| state.set_target(name, target))),
                3 => drop(cluster.change(|state| state.delete(name))),
                4 => cluster.kill(number),
                5 => cluster.start(number),
                _ if !cluster.active.contains_key(&node) => {}
                6..9 => drop(cluster.obey(node)),
                _ => drop(cluster.maintain(node)),
            }
            let running = Vec::from_iter(cluster.reports.values().flat_map(Reports::keys));
            prop_assert_eq!(running.len(), BTreeSet::from_iter(&running).len());
        }
        NODES.into_iter().for_each(|node| cluster.start(node));
        cluster.change(|state| ["0", "1"].into_iter().for_each(|name| state.set_target(name, Target::Running)));
        cluster.settle();
        let wanted: usize = cluster.state.connectors.values().map(|it| it.tasks).sum();
        let places = [cluster.places("0"), cluster.places("1")].concat();
        prop_assert!(places.len() == wanted && cluster.state.tasks.len() == wanted && !places.contains(&0));

        let compacted = BTreeMap::from_iter(cluster.log.iter().map(|it| (&it.key, it.value.as_deref())));
        let mut loaded = State { next: cluster.state.next, ..State::default() };
        compacted.into_iter().for_each(|(key, value)| loaded.replay(key, value).unwrap());
        prop_assert!(loaded == cluster.state);
    }
}
