//! [`Links`]: this node's links to another one, and which of them carries a partition's records.

use std::iter;
use std::sync::Arc;

use super::hub::Hub;
use super::link::Link;
use klamm_model::{BrokerId, PartitionId};
use klamm_protocol::peer::{DATA_LANES_VERSION, Lane};

pub struct Links {
    pub control: Arc<Link>,
    /// At least one. The first also carries requests, and the others are used only while it is up.
    pub data: Vec<Arc<Link>>,
}

impl Links {
    pub fn new(node: BrokerId, hub: &Hub) -> Links {
        let first = Link::new(node, Lane::Data, None, hub);
        let lanes = Lane::DATA.into_iter().take(hub.data_arbiters.len()).skip(1);
        let additional = lanes.map(|lane| Link::new(node, lane, Some(first.state()), hub));
        Links {
            control: Link::new(node, Lane::Control, None, hub),
            data: iter::once(first.clone()).chain(additional).collect(),
        }
    }

    pub fn all(&self) -> impl Iterator<Item = &Arc<Link>> {
        iter::once(&self.control).chain(&self.data)
    }

    /// It stays the same while the first data link is up, so a partition's pushes arrive in order.
    pub fn for_partition(&self, partition: PartitionId) -> &Link {
        let version = self.data[0].version();
        match version.is_some_and(|it| it >= DATA_LANES_VERSION) {
            true => &self.data[spread(partition, self.data.len())],
            false => &self.data[0],
        }
    }
}

/// Fibonacci hashing. A remainder wouldn't do, since one of n nodes leads every nth partition.
fn spread(id: PartitionId, links: usize) -> usize {
    let number = id
        .topic_id
        .0
        .as_fields()
        .0
        .wrapping_add_signed(id.partition);
    let fraction = u64::from(number.wrapping_mul(0x9e37_79b9));
    ((fraction * links as u64) >> 32) as usize
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_model::TopicId;

    #[test]
    fn the_partitions_that_one_node_leads_use_all_links() {
        let topic_id = TopicId(uuid::Uuid::max());
        for (nodes, links) in [(2, 2), (3, 3), (4, 2), (4, 4), (6, 3)] {
            let mut counts = vec![0; links];
            for partition in (0..).step_by(nodes).take(10 * links) {
                counts[spread(
                    PartitionId {
                        topic_id,
                        partition,
                    },
                    links,
                )] += 1;
            }
            assert!(counts.iter().all(|it| (8..=12).contains(it)), "{counts:?}");
        }
    }
}
