//! What callers may do with each API, with and without ACLs. Anonymous is the administrator, and alice the user.

/// A message with these fields, and defaults for the others.
macro_rules! with {
    ($($type:ident)::+ $(, $field:ident: $value:expr)* $(,)?) => {{
        let mut message = $($type)::+::default();
        $(message.$field = $value;)*
        message
    }};
}

mod answers;
mod changing;
mod client;
mod like_kafka;
mod none;
mod probes;
mod world;

use std::collections::BTreeSet;

use klamm::model::{Acl, AclFilter, ErrorCode, Operation, Principal, Resource};
use klamm::protocol::{Encoding, create_acls, delete_acls, describe_acls};
use klamm_harness::security::create_user;
use klamm_harness::wire::Wire;
use klamm_harness::{Broker, Setup, eventually};

const ALICE: &str = "alice";
const PASSWORD: &str = "alice's password";

fn setup(authorization: &str) -> Setup {
    Setup::new()
        .with("listeners.native.authentication", r#""none,scram""#)
        .with("listeners.kafka.authentication", r#""none,scram""#)
        .with("security.authorization", format!("{authorization:?}"))
        .with("security.super_users", r#""User:ANONYMOUS""#)
        .with("topics.auto_create_topics_enable", true)
        .with("groups.initial_rebalance_delay_ms", 0)
        .with("groups.offsets_topic_num_partitions", 1)
        .with("transactions.state_log_num_partitions", 1)
}

/// A broker with this `security.authorization`, and a connection of its administrator.
fn start(authorization: &str) -> (Broker, Wire) {
    start_with(&setup(authorization))
}

fn start_with(setup: &Setup) -> (Broker, Wire) {
    let broker = setup.start();
    let mut admin = broker.connect_kafka();
    create_user(&mut admin, ALICE, PASSWORD);
    (broker, admin)
}

fn log_in(broker: &Broker, encoding: Encoding) -> Wire {
    let mut wire = broker.connect_as(encoding);
    wire.log_in(ALICE, PASSWORD);
    wire
}

fn allow(operation: Operation, resource: Resource<'_>) -> Acl {
    Acl::allow(Principal::user(ALICE), operation, resource)
}

/// Replaces all ACLs, and waits until the broker has the new ones.
fn set_acls(admin: &mut Wire, acls: &[Acl]) {
    let all = AclFilter::default();
    let deleted = admin.call::<delete_acls::Api>(&delete_acls::Request {
        filters: vec![(&all).into()],
    });
    assert_eq!(deleted.filter_results[0].error_code, ErrorCode::None);
    if !acls.is_empty() {
        let creations = acls.iter().map(Into::into).collect();
        let created = admin.call::<create_acls::Api>(&create_acls::Request { creations });
        assert!(
            created.results.iter().all(|it| it.error_code.is_ok()),
            "{created:?}"
        );
    }
    eventually("the broker has the ACLs", || {
        let resources = admin.call::<describe_acls::Api>(&(&all).into()).resources;
        let known = resources.into_iter().flat_map(|it| it.into_acls());
        BTreeSet::from_iter(known.map(Result::unwrap)) == acls.iter().cloned().collect()
    });
}
