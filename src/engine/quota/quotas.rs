//! The quotas of a cluster, and which of them applies to a client.

use core::net::IpAddr;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize, Serializer};

use crate::access::prefix_map::PrefixMap;
use klamm_model::{Collect, QuotaEntity, QuotaKind};

/// The key of a default among names. No entity has an empty name.
const DEFAULT: &str = "";

/// Who shares a quota. A default is never shared more widely than a quota with a name would be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scope {
    /// The clients with the same user and the same client ID.
    UserAndClient,
    /// The clients with the same user.
    User,
    /// The clients with the same client ID.
    Client,
    /// The connections from the same address.
    Address,
}

/// The quota that applies to a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quota {
    /// The limit, in thousandths of its kind's unit: from 1 to `u64::MAX`, which is [`klamm_model::QUOTA_UNLIMITED`].
    pub thousandths: u64,
    /// Who shares it.
    pub scope: Scope,
}

/// The quotas that are set for one entity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntityQuotas {
    /// An address is never an IPv4 address in IPv6's form.
    pub entity: QuotaEntity,
    /// At least one.
    pub thousandths: BTreeMap<QuotaKind, u64>,
}

type Entry = Arc<EntityQuotas>;

/// The entities that include one user, or the default user. There is at least one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct OfUser {
    alone: Option<Entry>,
    with_client: PrefixMap<Entry>,
}

/// All quotas of a cluster. A clone shares nearly all memory with the original.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(from = "Vec<EntityQuotas>")]
pub struct Quotas {
    users: PrefixMap<OfUser>,
    clients: PrefixMap<Entry>,
    addresses: Arc<BTreeMap<Option<IpAddr>, Entry>>,
    /// Always the number of entries.
    len: usize,
}

impl Quotas {
    /// Whether no entity has a quota.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The number of entities that have a quota.
    pub fn len(&self) -> usize {
        self.len
    }

    /// The quota of a client. It allocates nothing. As in Kafka it is the first of these that has this kind:
    ///
    /// 1. the user with the client ID, with the default client ID, and alone;
    /// 2. the default user with the client ID, with the default client ID, and alone;
    /// 3. the client ID, and the default client ID.
    pub fn of_client(&self, kind: QuotaKind, user: &str, client_id: &str) -> Option<Quota> {
        let of_clients = |clients: &PrefixMap<Entry>, scope| {
            let mut ids = [client_id, DEFAULT].into_iter();
            ids.find_map(|id| quota(clients.get(id), kind, scope))
        };
        let of_user = |name| {
            let user = self.users.get(name)?;
            of_clients(&user.with_client, Scope::UserAndClient)
                .or_else(|| quota(user.alone.as_ref(), kind, Scope::User))
        };
        let of_users = [user, DEFAULT].into_iter().find_map(of_user);
        of_users.or_else(|| of_clients(&self.clients, Scope::Client))
    }

    /// The rate of new connections from an address: its own, or else the default.
    pub fn of_address(&self, address: IpAddr) -> Option<Quota> {
        let kind = QuotaKind::ConnectionCreationRate;
        let mut keys = [Some(address.to_canonical()), None].into_iter();
        keys.find_map(|key| quota(self.addresses.get(&key), kind, Scope::Address))
    }

    /// What is set for exactly this entity.
    pub fn get(&self, entity: &QuotaEntity) -> Option<&EntityQuotas> {
        let entry = match entity {
            QuotaEntity::User(user) => self.users.get(key(user))?.alone.as_ref(),
            QuotaEntity::UserAndClient(user, id) => {
                self.users.get(key(user))?.with_client.get(key(id))
            }
            QuotaEntity::Client(id) => self.clients.get(key(id)),
            QuotaEntity::Address(address) => self.addresses.get(&canonical(*address)),
        };
        entry.map(Arc::as_ref)
    }

    /// All entities with their quotas: users, client IDs and then addresses, each ascending after their default.
    pub fn iter(&self) -> impl Iterator<Item = &EntityQuotas> {
        let users = self.users.values();
        let users = users.flat_map(|user| user.alone.iter().chain(user.with_client.values()));
        let others = self.clients.values().chain(self.addresses.values());
        users.chain(others).map(Arc::as_ref)
    }

    /// The quotas that an entity has after these changes, in which `None` removes one.
    pub(crate) fn changed(
        &self,
        entity: &QuotaEntity,
        changes: &BTreeMap<QuotaKind, Option<u64>>,
    ) -> BTreeMap<QuotaKind, u64> {
        let known = self.get(entity);
        let kinds = QuotaKind::ALL.into_iter().filter_map(|kind| {
            let kept = || known?.thousandths.get(&kind).copied();
            Some((kind, changes.get(&kind).copied().unwrap_or_else(kept)?))
        });
        kinds.collect_map()
    }

    /// Whether the entity has exactly these quotas.
    pub(crate) fn has(&self, entity: &QuotaEntity, thousandths: &BTreeMap<QuotaKind, u64>) -> bool {
        let known = self.get(entity);
        known.map_or(thousandths.is_empty(), |it| it.thousandths == *thousandths)
    }

    /// Replaces all quotas of an entity. Without any it is removed.
    pub(crate) fn set(&mut self, entity: &QuotaEntity, thousandths: BTreeMap<QuotaKind, u64>) {
        let entry = (!thousandths.is_empty()).then(|| {
            let entity = match entity {
                QuotaEntity::Address(address) => QuotaEntity::Address(canonical(*address)),
                other => other.clone(),
            };
            Arc::new(EntityQuotas {
                entity,
                thousandths,
            })
        });
        self.len -= usize::from(self.get(entity).is_some());
        self.len += usize::from(entry.is_some());
        match entity {
            QuotaEntity::User(user) => self.update_user(user, |user| user.alone = entry),
            QuotaEntity::UserAndClient(user, id) => self.update_user(user, |user| {
                user.with_client.update(key(id), |it| *it = entry);
            }),
            QuotaEntity::Client(id) => self.clients.update(key(id), |it| *it = entry),
            QuotaEntity::Address(address) => {
                let addresses = Arc::make_mut(&mut self.addresses);
                match entry {
                    Some(entry) => addresses.insert(canonical(*address), entry),
                    None => addresses.remove(&canonical(*address)),
                };
            }
        }
    }

    fn update_user(&mut self, name: &Option<String>, change: impl FnOnce(&mut OfUser)) {
        self.users.update(key(name), |slot| {
            let mut user = slot.take().unwrap_or_default();
            change(&mut user);
            *slot = (user.alone.is_some() || !user.with_client.is_empty()).then_some(user);
        });
    }
}

fn key(name: &Option<String>) -> &str {
    name.as_deref().unwrap_or(DEFAULT)
}

fn canonical(address: Option<IpAddr>) -> Option<IpAddr> {
    address.map(|address| address.to_canonical())
}

fn quota(entry: Option<&Entry>, kind: QuotaKind, scope: Scope) -> Option<Quota> {
    let thousandths = *entry?.thousandths.get(&kind)?;
    Some(Quota { thousandths, scope })
}

impl Serialize for Quotas {
    /// A plain list of the entities.
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Vec::from_iter(self.iter()).serialize(serializer)
    }
}

impl From<Vec<EntityQuotas>> for Quotas {
    fn from(entities: Vec<EntityQuotas>) -> Quotas {
        let mut quotas = Quotas::default();
        for entry in entities {
            quotas.set(&entry.entity, entry.thousandths);
        }
        quotas
    }
}
