//! AlterClientQuotas: sets and removes the quotas of users, client IDs and addresses.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashSet};

use crate::{Cluster, Session, change_valid, invalid, with_error};
use klamm_engine::metadata::alter_quotas::QuotaChange;
use klamm_engine::metadata::change::{Change, Intent};
use klamm_model::{Collect, QuotaEntity, QuotaKind, Refusal};
use klamm_protocol::alter_client_quotas::{
    EntityData, EntryData, EntryResult, OpData, Request, Response,
};

/// An entity as the request has it: names by type.
type Named<'a> = BTreeMap<&'a str, Option<&'a str>>;

pub async fn answer(cluster: &Cluster, request: Request, session: &Session) -> Response {
    let (entities, changes) = changes_by_entity(&request.entries);
    let intent = Intent::from_flag(request.validate_only);
    let decided = change_valid(cluster, session, intent, changes, Change::AlterQuotas).await;
    let results = entities.into_iter().zip(decided);
    let results = results.map(|(entity, it)| with_error!(it.err(), EntryResult, entity: entity));
    Response {
        entries: results.collect(),
        ..Default::default()
    }
}

/// Each entity once, in the order of the request. As in Kafka, one that occurs twice has one result, an error. Unlike
/// there, its first entry has no effect either.
fn changes_by_entity(
    entries: &[EntryData],
) -> (Vec<Vec<EntityData>>, Vec<Result<QuotaChange, Refusal>>) {
    let (mut entities, mut changes) = (Vec::new(), Vec::new());
    let mut positions: BTreeMap<Named, usize> = BTreeMap::new();
    for entry in entries {
        let parts = entry.entity.iter();
        let named = parts.map(|it| (&*it.entity_type, it.entity_name.as_deref()));
        match positions.entry(named.collect_map()) {
            Entry::Vacant(position) => {
                entities.push(entry.entity.clone());
                changes.push(change(position.key(), &entry.ops).map_err(invalid));
                position.insert(changes.len() - 1);
            }
            Entry::Occupied(position) => {
                changes[*position.get()] = Err(invalid("The request contains this entity twice."));
            }
        }
    }
    (entities, changes)
}

/// As in Kafka, the removal of a key that the entity can't have succeeds.
fn change(named: &Named, ops: &[OpData]) -> Result<QuotaChange, String> {
    let entity = QuotaEntity::from_parts(named.clone())?;
    let (mut keys, mut thousandths) = (HashSet::new(), BTreeMap::new());
    for op in ops {
        if !keys.insert(&op.key) {
            return Err(format!("The entity has the key {} twice.", op.key));
        }
        let kind = QuotaKind::from_name(&op.key).filter(|kind| kind.applies_to(&entity));
        match (kind, op.remove) {
            (Some(kind), false) => thousandths.insert(kind, Some(kind.thousandths_of(op.value)?)),
            (Some(kind), true) => thousandths.insert(kind, None),
            (None, false) => return Err(format!("Invalid configuration key {}", op.key)),
            (None, true) => continue,
        };
    }
    Ok(QuotaChange {
        entity,
        thousandths,
    })
}
