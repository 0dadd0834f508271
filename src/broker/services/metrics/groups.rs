//! Consumer groups: committed offsets, lag and members.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Detail;
use super::series::{Labels, Series};
use crate::groups::Groups;

/// The lag of a partition is missing if its leader didn't answer.
pub fn series(groups: &Groups, detail: Detail) -> Vec<Series> {
    let of_group = |name: &str, help| Series::gauge(&format!("kafka_consumergroup_{name}"), help);
    let mut members = of_group("members", "Members of the group");
    let mut current = of_group("current_offset", "The offset that the group has committed");
    let mut lag = of_group(
        "lag",
        "Records between the committed offset and the end of the partition",
    );
    let mut current_sum = of_group("current_offset_sum", "The sum over the topic's partitions");
    let mut lag_sum = of_group("lag_sum", "The sum over the topic's partitions");

    for group in &groups.all {
        members.add(
            &Labels::new(&[("consumergroup", &group.group)]),
            group.members,
        );
        // The lag is `None` if that of a partition isn't known here.
        let mut sums = BTreeMap::<&str, (i64, Option<i64>)>::new();
        for (topic, offsets) in &group.offsets.0 {
            let name: Arc<str> = Arc::from(&**topic);
            for offset in offsets.iter().filter(|offset| offset.offset.0 >= 0) {
                let number = offset.partition.to_string();
                let labels = Labels::new(&[
                    ("consumergroup", &*group.group),
                    ("partition", &*number),
                    ("topic", topic),
                ]);
                let sums = sums.entry(topic).or_insert((0, Some(0)));
                current.add(&labels, offset.offset.0);
                sums.0 = sums.0.saturating_add(offset.offset.0);
                let end = groups.ends.get(&(name.clone(), offset.partition));
                let behind = end.map(|end| (end.0 - offset.offset.0).max(0));
                if let Some(behind) = behind {
                    lag.add(&labels, behind);
                }
                sums.1 = sums.1.zip(behind).map(|(sum, behind)| sum + behind);
            }
        }
        for (topic, (offset, behind)) in sums {
            let labels = Labels::new(&[("consumergroup", &*group.group), ("topic", topic)]);
            current_sum.add(&labels, offset);
            if let Some(behind) = behind {
                lag_sum.add(&labels, behind);
            }
        }
    }
    match detail {
        Detail::Partitions => vec![members, current, lag, current_sum, lag_sum],
        Detail::Topics => vec![members, current_sum, lag_sum],
    }
}
