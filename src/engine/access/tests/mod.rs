//! Kafka's rules by example, and the tree against a plain list.

use super::*;
use klamm_model::{
    Caller, Operation, PatternType, Permission, Principal, Resource, ResourceType, RoleChange,
};

mod examples;
mod model;
mod roles;

/// An ACL for topics, written as `allow alice read orders`. `prefixed` or a host may follow. `@ops` is a role.
fn acl(line: &str) -> Acl {
    let words: Vec<&str> = line.split(' ').collect();
    let principal = match words[1].strip_prefix('@') {
        Some(role) => Principal::role(role),
        None => Principal::user(words[1]),
    };
    let topic = Resource::topic(words[3]);
    let mut acl = Acl::allow(principal, words[2].parse().unwrap(), topic);
    acl.permission = words[0].parse().unwrap();
    for word in &words[4..] {
        match *word {
            "prefixed" => acl.pattern_type = PatternType::Prefixed,
            host => acl.host = host.into(),
        }
    }
    acl
}

fn access(lines: &[&str]) -> Access {
    lines.iter().copied().map(acl).collect()
}

fn caller(user: &str, address: &str) -> Caller {
    Caller::new(Principal::user(user), address.parse().unwrap())
}

fn membership(role: &str, user: &str, is_member: bool) -> RoleChange {
    RoleChange {
        role: role.into(),
        member: Principal::user(user),
        is_member,
    }
}

fn open_policy() -> Policy {
    Policy {
        allow_everyone_if_no_acl_found: true,
        ..Policy::default()
    }
}
