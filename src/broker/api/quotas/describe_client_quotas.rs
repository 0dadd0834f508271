//! DescribeClientQuotas: lists the quotas of the entities that a filter selects.

use super::quota_entities::EntityFilter;
use crate::{Cluster, Session, with_error};
use klamm_engine::quota::EntityQuotas;
use klamm_model::quota_value;
use klamm_protocol::describe_client_quotas::{EntityData, EntryData, Request, Response, ValueData};

pub async fn answer(cluster: &Cluster, request: Request, _: &Session) -> Response {
    let image = cluster.image();
    let entries = EntityFilter::of(&request).map(|filter| {
        let all = image.quotas().iter();
        let selected = all.filter(|quotas| filter.matches(&quotas.entity));
        selected.map(entry).collect()
    });
    match entries {
        Ok(entries) => Response {
            entries: Some(entries),
            ..Default::default()
        },
        Err(refusal) => with_error!(refusal, Response, entries: None),
    }
}

fn entry(quotas: &EntityQuotas) -> EntryData {
    let parts = quotas.entity.parts().into_iter();
    let parts = parts.map(|(entity_type, entity_name)| EntityData {
        entity_type: entity_type.into(),
        entity_name,
    });
    let values = (quotas.thousandths.iter()).map(|(kind, thousandths)| ValueData {
        key: kind.name().into(),
        value: quota_value(*thousandths),
    });
    EntryData {
        entity: parts.collect(),
        values: values.collect(),
    }
}
