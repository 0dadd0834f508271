//! What the nodes have found in their logs, for the overview.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use schemars::JsonSchema;
use serde::Serialize;
use tokio::time::timeout;

use crate::call::Call;
use klamm_model::{BrokerId, Collect, Operation, Resource, plural};
use klamm_protocol::describe_integrity::{DAMAGED, DIVERGED, NO_BUCKET, Response};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
const TOPICS_NAMED_MAX: usize = 5;

/// Since the node's start.
#[derive(Serialize, JsonSchema)]
pub struct Scrub {
    /// When it last finished reading all logs, in milliseconds since 1970.
    completed: Option<i64>,
    /// The damaged ranges that it has copied from other replicas.
    repaired: u64,
}

/// The answers of the active nodes. There are none for a caller who may not describe the cluster.
pub struct Integrity(BTreeMap<BrokerId, Response>);

impl Integrity {
    pub async fn of(call: &Call) -> Integrity {
        let mut nodes = call.active_nodes();
        nodes.retain(|_| call.may(Operation::Describe, Resource::CLUSTER));
        let answers = join_all(nodes.into_iter().map(|node| async move {
            let mut answer = timeout(ANSWER_TIMEOUT, call.admin.describe_integrity(node))
                .await
                .ok()?
                .ok()?;
            answer
                .findings
                .retain(|it| call.may(Operation::Describe, Resource::topic(&it.topic)));
            Some((node, answer))
        }));
        Integrity(answers.await.into_iter().flatten().collect())
    }

    pub fn scrub_of(&self, node: BrokerId) -> Option<Scrub> {
        self.0.get(&node).map(|it| Scrub {
            completed: (it.scrubbed_at_ms >= 0).then_some(it.scrubbed_at_ms),
            repaired: it.repaired_ranges,
        })
    }

    /// The text, the remedy and the first topics of each problem.
    pub fn problems(&self) -> Vec<(String, &'static str, Vec<String>)> {
        let kinds = [
            (
                DIVERGED,
                "found differing replicas",
                "See where with `klamm cluster verify`.",
            ),
            (
                DAMAGED,
                "has damage",
                "Another replica repairs it, if one is intact; otherwise restore the segment from a backup. Check the disk, and see `klamm cluster verify`.",
            ),
            (
                NO_BUCKET,
                "can't read tiered records",
                "Give it the cluster's `[remote]`, and see `klamm backup status`.",
            ),
        ];
        let mut problems = Vec::new();
        for (kind, verb, remedy) in kinds {
            for (node, answer) in &self.0 {
                let found = Vec::from_iter(answer.findings.iter().filter(|it| it.kind == kind));
                let topics = found.iter().map(|it| it.topic.clone()).collect_set();
                if !found.is_empty() {
                    let text = format!(
                        "Node {node} {verb} in {}.",
                        plural(found.len(), "partition")
                    );
                    problems.push((
                        text,
                        remedy,
                        topics.into_iter().take(TOPICS_NAMED_MAX).collect(),
                    ));
                }
            }
        }
        problems
    }
}
