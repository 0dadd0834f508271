//! Lists and sets quotas.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::values::{Listing, Page, containing};
use crate::call::{Call, Changed};
use crate::error::{ApiError, Result};
use klamm_inspect::commands::Command;
use klamm_inspect::quotas::{name_of, parse, shown};
use klamm_model::{QuotaEntity, QuotaKind};

/// Whom a quota is for: names by `user`, `client-id` or `ip`. A name that is null stands for the default.
type Whom = BTreeMap<String, Option<String>>;

/// One limit. It applies on each node.
#[derive(Serialize, JsonSchema)]
pub struct Quota {
    /// Names by `user`, `client-id` or `ip`. A name that is null stands for the default.
    whom: Whom,
    /// `produce`, `consume`, `request-time`, `partition-changes` or `connections`.
    kind: &'static str,
    /// With its unit, such as `10MiB/s`.
    limit: String,
}

pub async fn list(call: &Call, input: Listing) -> Result<Page<Quota>> {
    let (mut quotas, is_found) = (Vec::new(), containing(&input.search));
    for of_entity in call
        .admin
        .list_quotas(None)
        .await?
        .into_iter()
        .filter(|it| is_found(&it.entity.to_string()))
    {
        let whom = Whom::from_iter(
            of_entity
                .entity
                .parts()
                .into_iter()
                .map(|(part, name)| (part.to_owned(), name)),
        );
        quotas.extend(of_entity.limits.into_iter().map(|(kind, limit)| Quota {
            whom: whom.clone(),
            kind: name_of(kind),
            limit: shown(kind, limit),
        }));
    }
    Ok(Page::of(quotas, input.offset, input.limit))
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SetQuota {
    /// As in the list.
    whom: Whom,
    kind: String,
    /// Such as `10MiB`, `50%` or `unlimited`. Null removes it.
    limit: Option<String>,
}

pub async fn set(call: &Call, input: SetQuota) -> Result<Changed> {
    let parts = input
        .whom
        .iter()
        .map(|(part, name)| (&**part, name.as_deref()));
    let entity = QuotaEntity::from_parts(parts).map_err(ApiError::invalid)?;
    let kind = QuotaKind::ALL
        .into_iter()
        .find(|it| name_of(*it) == input.kind);
    let kind =
        kind.ok_or_else(|| ApiError::invalid(format!("There is no kind of quota {}", input.kind)))?;
    if !kind.applies_to(&entity) {
        return Err(ApiError::invalid(format!(
            "{entity} can't have a quota on {}",
            input.kind
        )));
    }
    let limit = input
        .limit
        .as_deref()
        .map(|it| parse(kind, it.trim()))
        .transpose();
    let limit =
        limit.map_err(|reason| ApiError::invalid(format!("The limit is invalid: {reason}")))?;
    let option = format!("--{}", input.kind);
    let mut command = match limit {
        Some(limit) => Command::new("quota set").options(&option, [shown(kind, limit)]),
        None => Command::new("quota remove").flag(&option),
    };
    for (part, name) in entity.parts() {
        command = match name {
            Some(name) => command.options(&format!("--{part}"), [name]),
            None => command.flag(&format!("--default-{part}")),
        };
    }
    let set = async {
        call.admin.alter_quotas(&entity, &[(kind, limit)]).await?;
        Ok(vec![format!(
            "{} the quota of {entity}.",
            if limit.is_some() { "Set" } else { "Removed" }
        )])
    };
    call.change(command, set).await
}
