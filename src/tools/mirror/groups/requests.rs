//! The requests about groups for which the client has no methods, or none with the offsets' metadata and epochs.

use std::collections::BTreeMap;

use klamm_model::{ErrorCode, LeaderEpoch, Offset};
use klamm_protocol::list_groups::{self, ListedGroup};
use klamm_protocol::offset_commit::{self, OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use klamm_protocol::offset_fetch;

use super::{Committed, Ends, Offsets};
use crate::Error;
use crate::cluster::Cluster;

pub async fn list(cluster: &Cluster) -> Result<BTreeMap<String, ListedGroup>, Error> {
    let (raw, request) = (cluster.raw(), list_groups::Request::default());
    let failed = |error| cluster.failed(error);
    let (metadata, _) = raw.metadata(Some(Vec::new())).await.map_err(failed)?;
    let mut all = BTreeMap::new();
    for broker in metadata.brokers {
        let response = raw.call::<list_groups::Api>(Some(broker.node_id), &request);
        let response = response.await.map_err(failed)?;
        cluster.check("ListGroups", response.error_code)?;
        for group in response.groups {
            all.insert(group.group_id.clone(), group);
        }
    }
    Ok(all)
}

/// The group's offsets in the mirror topics, and whether an open transaction may replace some of them.
pub async fn committed(
    cluster: &Cluster,
    group: &str,
    ends: &Ends,
) -> Result<(Offsets, bool), Error> {
    let mut request = offset_fetch::Request {
        groups: vec![offset_fetch::OffsetFetchRequestGroup {
            group_id: group.to_owned(),
            topics: None,
            ..Default::default()
        }],
        require_stable: true,
        ..Default::default()
    };
    match fetch_offsets(cluster, group, &request, ends).await {
        Err(error) if error.code() == Some(ErrorCode::UnstableOffsetCommit) => {
            request.require_stable = false;
            Ok((fetch_offsets(cluster, group, &request, ends).await?, true))
        }
        offsets => Ok((offsets?, false)),
    }
}

async fn fetch_offsets(
    cluster: &Cluster,
    group: &str,
    request: &offset_fetch::Request,
    ends: &Ends,
) -> Result<Offsets, Error> {
    let code = |response: &offset_fetch::Response| Some(response.groups.first()?.error_code);
    let response = cluster
        .raw()
        .call_coordinator::<offset_fetch::Api>(group, request, code);
    let mut offsets = Offsets::new();
    for group in response.await.map_err(|it| cluster.failed(it))?.groups {
        cluster.check("OffsetFetch", group.error_code)?;
        for topic in group.topics {
            for partition in topic.partitions {
                let key = (topic.name.as_str().into(), partition.partition_index);
                if !ends.contains_key(&key) {
                    continue;
                }
                cluster.check("OffsetFetch", partition.error_code)?;
                let committed = Committed {
                    offset: partition.committed_offset,
                    metadata: partition.metadata.unwrap_or_default(),
                    is_copy: partition.committed_leader_epoch == LeaderEpoch::MIRRORED,
                };
                offsets.extend((committed.offset >= Offset::ZERO).then_some((key, committed)));
            }
        }
    }
    Ok(offsets)
}

/// Commits copies. The coordinator refuses them while the group has members, and where somebody else has committed.
pub async fn commit(target: &Cluster, group: &str, offsets: &Offsets) -> Result<(), Error> {
    if offsets.is_empty() {
        return Ok(());
    }
    let offsets = Vec::from_iter(offsets);
    let topics = offsets
        .chunk_by(|(a, _), (b, _)| a.0 == b.0)
        .map(|offsets| {
            let partitions = (offsets.iter()).map(|(key, it)| OffsetCommitRequestPartition {
                partition_index: key.1,
                committed_offset: it.offset,
                committed_leader_epoch: LeaderEpoch::MIRRORED,
                committed_metadata: Some(it.metadata.clone()),
            });
            OffsetCommitRequestTopic {
                name: offsets[0].0.0.to_string(),
                partitions: partitions.collect(),
                ..Default::default()
            }
        });
    let request = offset_commit::Request {
        group_id: group.to_owned(),
        topics: topics.collect(),
        ..Default::default()
    };
    let code = |response: &offset_commit::Response| {
        let partitions = response.topics.iter().flat_map(|it| &it.partitions);
        partitions.map(|it| it.error_code).find(|it| !it.is_ok())
    };
    let response = target
        .raw()
        .call_coordinator::<offset_commit::Api>(group, &request, code);
    let response = response.await.map_err(|error| target.failed(error))?;
    target.check("OffsetCommit", code(&response).unwrap_or_default())
}
