//! The operations that a caller is authorized for, as a bit for each number (KIP-430).

use crate::Session;
use klamm_model::Operation::{
    self, Alter, AlterConfigs, ClusterAction, Create, Delete, Describe, DescribeConfigs,
    IdempotentWrite, Read, Write,
};
use klamm_model::Resource;

/// The value for a request that doesn't ask for them.
const NOT_REQUESTED: i32 = i32::MIN;

const OF_TOPIC: &[Operation] = &[
    Read,
    Write,
    Create,
    Delete,
    Alter,
    Describe,
    DescribeConfigs,
    AlterConfigs,
];
const OF_GROUP: &[Operation] = &[Read, Delete, Describe, DescribeConfigs, AlterConfigs];
const OF_CLUSTER: &[Operation] = &[
    Create,
    Alter,
    Describe,
    ClusterAction,
    DescribeConfigs,
    AlterConfigs,
    IdempotentWrite,
];

pub fn of_topic(session: &Session, name: &str) -> i32 {
    bits(session, OF_TOPIC, Resource::topic(name))
}

pub fn of_group(session: &Session, id: &str) -> i32 {
    bits(session, OF_GROUP, Resource::group(id))
}

/// None for a caller that may not describe the cluster.
pub fn of_cluster(session: &Session, is_requested: bool) -> i32 {
    match is_requested {
        false => NOT_REQUESTED,
        true if !session.allows(Describe, Resource::CLUSTER) => 0,
        true => bits(session, OF_CLUSTER, Resource::CLUSTER),
    }
}

fn bits(session: &Session, all: &[Operation], on: Resource<'_>) -> i32 {
    let allowed = all.iter().filter(|it| session.allows(**it, on));
    allowed.fold(0, |bits, operation| bits | (1 << operation.code()))
}
