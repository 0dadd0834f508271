//! Has all replicas of a partition read the same part of their logs, and compares what they have committed.

use futures_util::future::join_all;

use super::remote::Scanned;
use super::{Integrity, finding};
use klamm_model::{BrokerId, ErrorCode, Offset, Refusal};
use klamm_protocol::describe_integrity::{DAMAGED, DIVERGED, LEADERLESS, UNCHECKED};
use klamm_protocol::verify_log::{Request, Response};
use klamm_storage::log::Fingerprints;

impl Integrity {
    /// Verifies the next few megabytes of a partition.
    pub async fn verify(&self, request: &Request) -> Result<Response, Refusal> {
        let (image, from) = (self.image(), request.from_offset.max(Offset::ZERO));
        let topic = image
            .topic_by_name(&request.topic)
            .ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let partition = topic
            .partition(request.partition)
            .ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let id = topic.partition_id(request.partition);
        let committed = self
            .resources
            .partitions
            .current()
            .by_id(&id)
            .map(|it| it.gauges().high_watermark());
        let scans = partition
            .replicas
            .iter()
            .map(|broker| self.clone().scan_on(*broker, id, from));
        let scans = join_all(Vec::from_iter(scans)).await;

        let (mut answers, mut found) = (Vec::new(), Vec::new());
        for (broker, scan) in partition.replicas.iter().copied().zip(scans) {
            match scan {
                Ok(scan) => {
                    let unopened = || {
                        scan.end
                            .is_none()
                            .then(|| (broker, UNCHECKED, "its log is being opened".to_owned()))
                    };
                    found.extend(
                        scan.flaw
                            .clone()
                            .map(|flaw| (broker, DAMAGED, flaw))
                            .or_else(unopened),
                    );
                    answers.push((broker, scan));
                }
                Err(error) => found.push((broker, UNCHECKED, error)),
            }
        }
        // Only a leader knows the current ISR.
        let is_current = partition.leader == self.resources.node
            && self.image().partition(id) == Some(partition);
        let in_sync = answers
            .iter()
            .filter(|(broker, _)| is_current && partition.isr.contains(broker));
        let difference = first_difference(&answers).or_else(|| shorter_than(committed?, in_sync));
        if difference.is_some() || found.is_empty() {
            let text = difference.as_ref().map(|(_, text)| text.clone());
            self.resources.findings.record_comparison(id, from, text);
        }
        if let Some((broker, text)) = difference {
            log::error!("partition {}: {text}", self.name(id));
            found.push((broker, DIVERGED, text));
        }
        if partition.leader == BrokerId::NONE {
            let text = "it has no leader, so its replicas may lack records";
            found.push((BrokerId::NONE, LEADERLESS, text.into()));
        }
        let scans = || answers.iter().map(|(_, scan)| scan);
        Ok(Response {
            next_offset: scans()
                .filter_map(|it| it.next)
                .min()
                .unwrap_or(Offset::NONE),
            end_offset: scans()
                .filter_map(|it| it.end)
                .max()
                .unwrap_or(Offset::NONE),
            bytes: scans().map(|it| it.bytes).sum(),
            findings: found
                .into_iter()
                .filter_map(|(broker, kind, text)| finding(&image, id, broker, kind, text))
                .collect(),
            ..Response::default()
        })
    }
}

/// The replica that differs from the most others, and where.
fn first_difference(answers: &[(BrokerId, Scanned)]) -> Option<(BrokerId, String)> {
    let all = Vec::from_iter(
        answers
            .iter()
            .map(|(broker, it)| (*broker, Fingerprints(it.fingerprints.to_vec()))),
    );
    let differences = all.iter().map(|(broker, ours)| {
        let others = all
            .iter()
            .filter_map(|(other, theirs)| Some((ours.first_difference(theirs)?, *other)));
        (*broker, Vec::from_iter(others))
    });
    let (broker, others) = differences.max_by_key(|(_, others)| others.len())?;
    let (offset, other) = others.into_iter().min()?;
    Some((
        broker,
        format!("brokers {broker} and {other} have different records at offset {offset}"),
    ))
}

fn shorter_than<'a>(
    committed: Offset,
    mut in_sync: impl Iterator<Item = &'a (BrokerId, Scanned)>,
) -> Option<(BrokerId, String)> {
    in_sync.find_map(|(broker, scan)| {
        let end = scan.end.filter(|end| *end < committed)?;
        let reason = format!(
            "the log of broker {broker} ends at offset {end}, but records up to {committed} are \
             committed"
        );
        Some((*broker, reason))
    })
}
