//! Filters for the entities that have quotas, with Kafka's rules.

use std::net::IpAddr;

use crate::invalid;
use klamm_model::{ErrorCode, QuotaEntity, Refusal};
use klamm_protocol::describe_client_quotas::{
    ComponentData, MATCH_DEFAULT, MATCH_EXACT, MATCH_SPECIFIED, Request,
};

/// What a filter asks of one type of entity.
#[derive(Clone, Copy, Default)]
enum Condition<N> {
    /// The filter doesn't mention the type.
    #[default]
    Unmentioned,
    /// Any name, or the default.
    Present,
    /// This name, or for `None` the default.
    Exactly(Option<N>),
}

impl<N: PartialEq> Condition<N> {
    /// `part` is `None` for an entity without this type.
    fn holds(&self, part: Option<Option<N>>, is_strict: bool) -> bool {
        match (self, part) {
            (Condition::Unmentioned, part) => part.is_none() || !is_strict,
            (Condition::Present, part) => part.is_some(),
            (Condition::Exactly(name), part) => part.as_ref() == Some(name),
        }
    }

    fn is_mentioned(&self) -> bool {
        !matches!(self, Condition::Unmentioned)
    }

    fn set<'a>(
        &mut self,
        component: &'a ComponentData,
        name_of: impl FnOnce(&'a str) -> N,
    ) -> Result<(), Refusal> {
        if self.is_mentioned() {
            return Err(invalid(format!(
                "Entity type {} cannot appear more than once in the filter.",
                component.entity_type
            )));
        }
        *self = match (component.match_type, &component.match_name) {
            (MATCH_EXACT, Some(name)) => Condition::Exactly(Some(name_of(name))),
            (MATCH_DEFAULT, None) => Condition::Exactly(None),
            (MATCH_SPECIFIED, None) => Condition::Present,
            (MATCH_EXACT, None) => return Err(invalid("An exact match needs a name.")),
            (MATCH_DEFAULT | MATCH_SPECIFIED, Some(_)) => {
                return Err(invalid("Only an exact match has a name."));
            }
            (other, _) => return Err(invalid(format!("Unknown match type {other}"))),
        };
        Ok(())
    }
}

/// The filter of DescribeClientQuotas.
#[derive(Default)]
pub struct EntityFilter<'a> {
    user: Condition<&'a str>,
    client_id: Condition<&'a str>,
    /// A name that isn't an address is `None`, and matches nothing.
    address: Condition<Option<IpAddr>>,
    /// Excludes entities with types that the filter doesn't mention.
    is_strict: bool,
}

impl<'a> EntityFilter<'a> {
    pub fn of(request: &'a Request) -> Result<EntityFilter<'a>, Refusal> {
        let mut filter = EntityFilter {
            is_strict: request.strict,
            ..EntityFilter::default()
        };
        let address_of = |name| QuotaEntity::parse_address(name).ok();
        for component in &request.components {
            match &*component.entity_type {
                QuotaEntity::USER => filter.user.set(component, |name| name)?,
                QuotaEntity::CLIENT_ID => filter.client_id.set(component, |name| name)?,
                QuotaEntity::IP => filter.address.set(component, address_of)?,
                "" => return Err(invalid("Invalid empty entity type.")),
                other => {
                    let message = format!("Unsupported entity type {other}");
                    return Err(Refusal::new(ErrorCode::UnsupportedVersion, message));
                }
            }
        }
        match filter.address.is_mentioned() && request.components.len() > 1 {
            true => Err(invalid(
                "A filter for IP addresses can't include users or client IDs.",
            )),
            false => Ok(filter),
        }
    }

    pub fn matches(&self, entity: &'a QuotaEntity) -> bool {
        let address = entity.address().map(|address| address.map(Some));
        self.user.holds(entity.user(), self.is_strict)
            && self.client_id.holds(entity.client_id(), self.is_strict)
            && self.address.holds(address, self.is_strict)
    }
}
