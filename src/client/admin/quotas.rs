//! Quotas of users, client IDs and addresses.

use std::collections::BTreeMap;

use super::{Admin, check_cluster, only_result};
use crate::ClientError;
use klamm_model::{Collect, QuotaEntity, QuotaKind};
use klamm_protocol::alter_client_quotas::{self as alter, OpData};
use klamm_protocol::describe_client_quotas::{
    self as describe, ComponentData, MATCH_DEFAULT, MATCH_EXACT,
};

const ALTER: &str = "AlterClientQuotas";
const DESCRIBE: &str = "DescribeClientQuotas";

/// The quotas that are set for one entity.
#[derive(Clone, Debug, PartialEq)]
pub struct EntityQuotas {
    /// The entity that they apply to.
    pub entity: QuotaEntity,
    /// The limits, each in the unit of its kind.
    pub limits: BTreeMap<QuotaKind, f64>,
}

impl Admin {
    /// The entities with quotas: all of them, or those that include `including`. A user is included in each of its
    /// pairs with a client ID, and so is a client ID.
    pub async fn list_quotas(
        &self,
        including: Option<&QuotaEntity>,
    ) -> Result<Vec<EntityQuotas>, ClientError> {
        let parts = including.map(QuotaEntity::parts).unwrap_or_default();
        self.filter_quotas(parts, false).await
    }

    /// The limits that are set for exactly this entity, without those that it gets from defaults.
    pub async fn describe_quotas(
        &self,
        entity: &QuotaEntity,
    ) -> Result<BTreeMap<QuotaKind, f64>, ClientError> {
        let found = self.filter_quotas(entity.parts(), true).await?.pop();
        Ok(found.map(|it| it.limits).unwrap_or_default())
    }

    /// Sets limits of an entity, and removes those that are `None`: all of them or none. Its other quotas stay the
    /// same. Removing one that isn't set succeeds.
    pub async fn alter_quotas(
        &self,
        entity: &QuotaEntity,
        limits: &[(QuotaKind, Option<f64>)],
    ) -> Result<(), ClientError> {
        let parts = entity.parts().into_iter();
        let parts = parts.map(|(entity_type, entity_name)| alter::EntityData {
            entity_type: entity_type.into(),
            entity_name,
        });
        let ops = limits.iter().map(|(kind, limit)| OpData {
            key: kind.name().into(),
            value: limit.unwrap_or_default(),
            remove: limit.is_none(),
        });
        let request = alter::Request {
            entries: vec![alter::EntryData {
                entity: parts.collect(),
                ops: ops.collect(),
            }],
            validate_only: false,
        };
        let response = self.change::<alter::Api>(&request).await?;
        let result = only_result(response.entries, ALTER)?;
        check_cluster(ALTER, result.error_code, result.error_message)
    }

    async fn filter_quotas(
        &self,
        parts: Vec<(&'static str, Option<String>)>,
        strict: bool,
    ) -> Result<Vec<EntityQuotas>, ClientError> {
        let components = parts.into_iter().map(|(entity_type, name)| ComponentData {
            entity_type: entity_type.into(),
            match_type: name.as_ref().map_or(MATCH_DEFAULT, |_| MATCH_EXACT),
            match_name: name,
        });
        let request = describe::Request {
            components: components.collect(),
            strict,
        };
        let response = self.read::<describe::Api>(&request).await?;
        check_cluster(DESCRIBE, response.error_code, response.error_message)?;
        let entries = response.entries.iter().flatten();
        Ok(entries.filter_map(entity_quotas).collect())
    }
}

/// Leaves out types of entities and kinds of quotas that this client doesn't know.
fn entity_quotas(entry: &describe::EntryData) -> Option<EntityQuotas> {
    let parts = entry.entity.iter();
    let parts = parts.map(|it| (&*it.entity_type, it.entity_name.as_deref()));
    let values = entry.values.iter();
    let limits = values.filter_map(|it| Some((QuotaKind::from_name(&it.key)?, it.value)));
    Some(EntityQuotas {
        entity: QuotaEntity::from_parts(parts).ok()?,
        limits: limits.collect_map(),
    })
}
