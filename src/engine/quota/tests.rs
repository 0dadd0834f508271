//! Random histories against a plain map, and against Kafka's list of eight.

use core::net::IpAddr;
use std::collections::BTreeMap;

use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use super::{Quota, Quotas, Scope};
use klamm_model::QuotaEntity::{self, Address, Client, User, UserAndClient};
use klamm_model::QuotaKind;

const NAMES: &[&str] = &["a", "ab"];
/// What clients may be called. A client ID may be empty.
const ASKED: &[&str] = &["a", "ab", "abc", ""];
const ADDRESSES: &[&str] = &["10.0.0.1", "::ffff:10.0.0.1", "::1"];
const KINDS: &[QuotaKind] = &[
    QuotaKind::ProducerByteRate,
    QuotaKind::RequestPercentage,
    QuotaKind::ConnectionCreationRate,
];

type Model = BTreeMap<(QuotaEntity, QuotaKind), u64>;

fn any_entity() -> impl Strategy<Value = QuotaEntity> {
    let name = || option::of(select(NAMES).prop_map(String::from));
    let address = select(ADDRESSES).prop_map(|it| it.parse::<IpAddr>().unwrap());
    prop_oneof![
        name().prop_map(User),
        name().prop_map(Client),
        (name(), name()).prop_map(|(user, id)| UserAndClient(user, id)),
        option::of(address).prop_map(Address),
    ]
}

fn first_of(model: &Model, kind: QuotaKind, list: &[(QuotaEntity, Scope)]) -> Option<Quota> {
    list.iter().cloned().find_map(|(entity, scope)| {
        let thousandths = *model.get(&(entity, kind))?;
        Some(Quota { thousandths, scope })
    })
}

fn list_of_eight(user: &str, id: &str) -> [(QuotaEntity, Scope); 8] {
    let (user, id) = (|| Some(user.to_owned()), || Some(id.to_owned()));
    [
        (UserAndClient(user(), id()), Scope::UserAndClient),
        (UserAndClient(user(), None), Scope::UserAndClient),
        (User(user()), Scope::User),
        (UserAndClient(None, id()), Scope::UserAndClient),
        (UserAndClient(None, None), Scope::UserAndClient),
        (User(None), Scope::User),
        (Client(id()), Scope::Client),
        (Client(None), Scope::Client),
    ]
}

fn assert_same(quotas: &Quotas, model: &Model) {
    let listed = quotas.iter().flat_map(|it| {
        let values = it.thousandths.iter();
        values.map(|(kind, value)| ((it.entity.clone(), *kind), *value))
    });
    assert_eq!(&Model::from_iter(listed), model);
    assert_eq!(quotas.len(), quotas.iter().count());
    assert_eq!(quotas.is_empty(), model.is_empty());
    for (user, id) in ASKED.iter().flat_map(|a| ASKED.iter().map(move |b| (a, b))) {
        for &kind in &KINDS[..2] {
            let expected = first_of(model, kind, &list_of_eight(user, id));
            let found = quotas.of_client(kind, user, id);
            assert_eq!(found, expected, "{kind} {user:?} {id:?}");
        }
    }
    for address in ADDRESSES.iter().map(|it| it.parse::<IpAddr>().unwrap()) {
        let list = [Some(address.to_canonical()), None].map(|it| (Address(it), Scope::Address));
        let expected = first_of(model, QuotaKind::ConnectionCreationRate, &list);
        assert_eq!(quotas.of_address(address), expected, "{address}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_quota_of_a_client_is_the_first_of_eight(
        history in vec((any_entity(), btree_map(select(KINDS), option::of(1..u64::MAX), 0..=3)), 0..60),
    ) {
        let (mut quotas, mut model) = (Quotas::default(), Model::new());
        for (entity, changes) in history {
            quotas.set(&entity, quotas.changed(&entity, &changes));
            let entity = match entity {
                Address(address) => Address(address.map(|it| it.to_canonical())),
                other => other,
            };
            for (kind, value) in changes {
                match value {
                    Some(value) => model.insert((entity.clone(), kind), value),
                    None => model.remove(&(entity.clone(), kind)),
                };
            }
            assert_same(&quotas, &model);
        }
        let stored = rmp_serde::to_vec_named(&quotas).unwrap();
        prop_assert_eq!(rmp_serde::from_slice::<Quotas>(&stored).unwrap(), quotas);
    }
}
