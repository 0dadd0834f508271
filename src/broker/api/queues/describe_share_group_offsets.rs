//! DescribeShareGroupOffsets: the start offsets and the lag of share groups.

use std::collections::{BTreeMap, HashSet};

use crate::{Coordinators, Session, invalid, with_error};
use klamm_actors::share::Progress;
use klamm_model::{Operation, PartitionId, Refusal, Resource, TopicId};
use klamm_protocol::describe_share_group_offsets::*;

const VERSION_OF_TOTALS: i16 = 1;

pub async fn answer(coordinators: &Coordinators, request: Request, session: &Session) -> Response {
    let (mut response, mut named) = (Response::default(), HashSet::new());
    for RequestGroup { group_id, topics } in request.groups {
        let described = match named.insert(group_id.clone()) {
            true => describe(coordinators, session, &group_id, topics).await,
            false => Err(invalid("the request names this group twice")),
        };
        response.groups.push(match described {
            Ok(topics) => ResponseGroup {
                group_id,
                topics,
                ..Default::default()
            },
            Err(refusal) => with_error!(refusal, ResponseGroup, group_id: group_id),
        });
    }
    response
}

async fn describe(
    coordinators: &Coordinators,
    session: &Session,
    group: &str,
    topics: Option<Vec<RequestTopic>>,
) -> Result<Vec<ResponseTopic>, Refusal> {
    session.require(Operation::Describe, Resource::group(group))?;
    let progress = coordinators.shares.progress(&group.into()).await?;
    let image = coordinators.cluster.image();
    let topics = topics.unwrap_or_else(|| {
        let mut known = BTreeMap::<_, Vec<_>>::new();
        for (topic, id) in progress
            .keys()
            .filter_map(|id| Some((image.topic(id.topic_id)?, id)))
        {
            known
                .entry(topic.name.as_str())
                .or_default()
                .push(id.partition);
        }
        known.retain(|name, _| session.allows(Operation::Describe, Resource::topic(name)));
        Vec::from_iter(known.into_iter().map(|(name, partitions)| RequestTopic {
            topic_name: name.into(),
            partitions,
        }))
    });
    Ok(Vec::from_iter(topics.into_iter().map(
        |RequestTopic {
             topic_name,
             partitions,
         }| {
            let denial = session
                .require(Operation::Describe, Resource::topic(&topic_name))
                .err();
            let topic = image
                .topic_by_name(&topic_name)
                .filter(|_| denial.is_none());
            let topic_id = topic.map_or(TopicId::NONE, |it| it.id);
            let partitions = partitions.into_iter().map(|partition| {
                match progress.get(&PartitionId {
                    topic_id,
                    partition,
                }) {
                    Some(progress) => described(progress.clone(), session),
                    None => {
                        with_error!(denial.clone(), ResponsePartition, partition_index: partition)
                    }
                }
            });
            ResponseTopic {
                topic_name,
                topic_id,
                partitions: partitions.collect(),
            }
        },
    )))
}

fn described(
    Progress {
        stored,
        lag,
        totals,
        activity,
    }: Progress,
    session: &Session,
) -> ResponsePartition {
    ResponsePartition {
        partition_index: stored.partition.partition,
        start_offset: stored.start,
        leader_epoch: stored.leader_epoch,
        lag: lag.unwrap_or(-1),
        activity,
        totals: totals
            .filter(|_| session.version() >= VERSION_OF_TOTALS)
            .map(|totals| Totals {
                accepted: totals.accepted,
                failed: totals.failed,
                lost: totals.lost,
            }),
        ..Default::default()
    }
}
