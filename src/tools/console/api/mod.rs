//! The endpoints of `/api/v1`. The comments on their types are the descriptions in the OpenAPI document.
//!
//! Names are never a part of a path: a group or a subject may be called `..`, which a browser would remove.

mod access;
mod actors;
mod bucket;
mod clients;
mod cluster;
mod connectors;
mod groups;
mod history;
mod integrity;
mod jobs;
mod produce;
mod queries;
mod queues;
mod quotas;
mod records;
mod schemas;
mod session;
mod settings;
mod topics;
mod values;

use crate::endpoint::Endpoint;
use crate::endpoint::Kind::{Change, Read, Search};

#[rustfmt::skip]
pub fn endpoints() -> Vec<Endpoint> {
    vec![
        Endpoint::new(Read, "/session", "The caller, and its rights on the cluster.", session::describe),
        Endpoint::new(Read, "/cluster", "Problems, nodes, the quorum, and where partitions are.", cluster::describe),
        Endpoint::new(Change, "/cluster/elect", "Elects the preferred leaders of all partitions.", cluster::elect),
        Endpoint::new(Read, "/settings", "The broker settings that can be changed at run time.", settings::list),
        Endpoint::new(Change, "/settings/alter", "Changes or reverts broker settings, of one node or of all.", settings::alter),
        Endpoint::new(Read, "/bucket", "What the cluster or a topic has in the bucket, and what is yet to be uploaded.", bucket::describe),
        Endpoint::new(Read, "/history", "The traffic of the cluster or a topic in the last hour, and events.", history::of_traffic),
        Endpoint::new(Read, "/topics", "A page of the topics.", topics::list),
        Endpoint::new(Read, "/topic", "A topic's partitions and settings.", topics::describe),
        Endpoint::new(Change, "/topic/create", "Creates a topic.", topics::create),
        Endpoint::new(Change, "/topic/alter", "Changes a topic's settings, or adds partitions.", topics::alter),
        Endpoint::new(Change, "/topic/empty", "Deletes all records of a topic. If that fails in some partitions, the error names them.", topics::empty),
        Endpoint::new(Change, "/topic/delete", "Deletes a topic and all its records.", topics::delete),
        Endpoint::new(Search, "/records/search", "A page of the committed records that pass the filters.", records::search),
        Endpoint::new(Search, "/records/follow", "Waits up to ten seconds for new records that pass the filters.", records::follow),
        Endpoint::new(Search, "/records/export", "A page of records as JSON Lines, the oldest first.", records::export),
        Endpoint::new(Search, "/records/csv", "A page of records as rows of CSV: partition, offset, timestamp, key, value, headers.", records::export_csv),
        Endpoint::new(Read, "/record", "A whole record.", records::describe),
        Endpoint::new(Change, "/record/produce", "Writes a record.", produce::produce),
        Endpoint::new(Read, "/groups", "A page of the consumer groups and share groups, with their lags.", groups::list),
        Endpoint::new(Read, "/group", "A group's members and offsets, and why it lags.", groups::describe),
        Endpoint::new(Read, "/group/history", "A group's lag in the last hour.", history::of_group),
        Endpoint::new(Change, "/group/reset", "Resets the offsets of a group without members. A dry run shows them.", groups::reset),
        Endpoint::new(Change, "/group/delete", "Deletes a group without members.", groups::delete),
        Endpoint::new(Read, "/queue", "A share group's members, and its waiting, locked and delayed records.", queues::describe),
        Endpoint::new(Read, "/queue/dead", "Counts a share group's dead letters since its last redrive, for up to two seconds.", queues::dead_letters),
        Endpoint::new(Read, "/subjects", "A page of the schema registry's subjects.", schemas::list),
        Endpoint::new(Read, "/subject", "A subject's versions.", schemas::describe),
        Endpoint::new(Change, "/subject/register", "Registers a schema. A dry run checks its compatibility.", schemas::register),
        Endpoint::new(Change, "/subject/compatibility", "Sets what a subject's new versions must be compatible with.", schemas::set_compatibility),
        Endpoint::new(Change, "/subject/delete", "Deletes a subject or one version. Its schemas can still be read by their ids.", schemas::delete),
        Endpoint::new(Read, "/connectors", "The connectors, with their tasks.", connectors::list),
        Endpoint::new(Read, "/connector/topics", "The topics that a connector has written or read.", connectors::topics),
        Endpoint::new(Read, "/plugins", "The classes of connectors.", connectors::plugins),
        Endpoint::new(Read, "/plugin", "The config keys of a class of connectors.", connectors::keys),
        Endpoint::new(Change, "/connector/create", "Creates a connector, unless its name is taken. A dry run doesn't validate it.", connectors::create),
        Endpoint::new(Change, "/connector/alter", "Changes some keys of a connector's config. A dry run doesn't validate them.", connectors::alter),
        Endpoint::new(Change, "/connector/control", "Pauses, resumes or restarts a connector.", connectors::control),
        Endpoint::new(Change, "/connector/delete", "Deletes a connector. Its offsets stay.", connectors::delete),
        Endpoint::new(Read, "/queries", "The continuous queries that the caller may read.", queries::list),
        Endpoint::new(Change, "/query/control", "Pauses or resumes one of the caller's continuous queries.", queries::control),
        Endpoint::new(Read, "/users", "The users that have a password or a role.", access::users),
        Endpoint::new(Change, "/user/create", "Creates a user with a password.", access::create_user),
        Endpoint::new(Change, "/user/delete", "Deletes a user, its role memberships and the ACLs that allow it something.", access::delete_user),
        Endpoint::new(Read, "/acls", "A page of the ACLs.", access::acls),
        Endpoint::new(Change, "/acl/add", "Adds an ACL.", access::add_acl),
        Endpoint::new(Change, "/acl/remove", "Removes an ACL.", access::remove_acl),
        Endpoint::new(Read, "/denials", "What the nodes have denied since they started.", access::denials),
        Endpoint::new(Read, "/explanation", "Whether a user may do something, and which rule decides it.", access::explain),
        Endpoint::new(Read, "/quotas", "All quotas.", quotas::list),
        Endpoint::new(Change, "/quota/set", "Sets or removes one limit of a quota.", quotas::set),
        Endpoint::new(Read, "/actors", "The busiest actors of each node, by kind.", actors::list),
        Endpoint::new(Read, "/traces", "Where sampled Produce requests have spent their time.", actors::traces),
        Endpoint::new(Read, "/clients", "The clients that send their metrics, and the values of one.", clients::list),
    ]
}
