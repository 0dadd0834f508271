//! What brokers know to be wrong with partitions: damage, differing replicas, and why no leader is elected.

use std::collections::BTreeSet;

use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::output::{Table, Text, or_dash};
use klamm_admin::brokers::BROKER_TIMEOUT;
use klamm_client::Admin;
use klamm_model::BrokerId;
use klamm_protocol::describe_integrity::{Finding, SLOW};

/// Brokers that don't answer, or run a release before 0.4.0, are left out.
pub async fn gather(admin: &Admin, brokers: &[BrokerId]) -> Vec<Finding> {
    let ask = |(admin, broker): (Admin, BrokerId)| async move {
        let answer = timeout(BROKER_TIMEOUT, admin.describe_integrity(broker)).await;
        Some(answer.ok()?.ok()?.findings)
    };
    let answers = JoinSet::from_iter(brokers.iter().map(|id| ask((admin.clone(), *id))));
    let mut findings = Vec::from_iter(answers.join_all().await.into_iter().flatten().flatten());
    findings.sort_by_cached_key(|it| (it.topic.clone(), it.partition, it.broker_id));
    findings
}

/// The brokers that any of the asked brokers knows to be slow.
pub async fn slow_brokers(admin: &Admin, asked: &[BrokerId]) -> BTreeSet<BrokerId> {
    let findings = gather(admin, asked).await.into_iter();
    BTreeSet::from_iter(
        findings.filter_map(|finding| (finding.kind == SLOW).then_some(finding.broker_id)),
    )
}

pub fn table(findings: &[Finding]) -> Text {
    Table::new(findings)
        .left("PARTITION", |it| format!("{}-{}", it.topic, it.partition))
        .left("BROKER", |it| {
            or_dash(Some(it.broker_id).filter(|id| *id != BrokerId::NONE))
        })
        .left("STATE", |it| &it.kind)
        .left("DETAILS", |it| &it.text)
        .text_unless_empty()
}
