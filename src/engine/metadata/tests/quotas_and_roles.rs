//! Quotas, roles and the key for tokens in the metadata: changes, limits, versions and snapshots.

use std::sync::Arc;

use super::access::{acl, outcomes};
use super::metadata_version::speaking;
use super::*;
use crate::metadata::alter_quotas::QuotaChange;
use crate::metadata::change::Change;
use klamm_model::QuotaKind::{self, ConnectionCreationRate, ConsumerByteRate, ProducerByteRate};
use klamm_model::{ErrorCode as E, Principal, QuotaEntity, RoleChange, TokenKey};

fn quota(user: &str, kind: QuotaKind, thousandths: Option<u64>) -> QuotaChange {
    QuotaChange {
        entity: QuotaEntity::User(Some(user.into())),
        thousandths: [(kind, thousandths)].into(),
    }
}

pub fn role(role: &str, user: &str, is_member: bool) -> RoleChange {
    RoleChange {
        role: role.into(),
        member: Principal::user(user),
        is_member,
    }
}

fn key(byte: u8, replace: bool) -> Change {
    let key = TokenKey::from([byte; 32]);
    Change::SetTokenKey { key, replace }
}

fn one_of_each() -> [Change; 3] {
    [
        Change::AlterQuotas(vec![quota("a", ProducerByteRate, Some(1000))]),
        Change::AlterRoles(vec![role("r", "a", true)]),
        key(1, false),
    ]
}

fn apply(image: &mut MetadataImage, change: Change) -> Vec<Result<usize, E>> {
    let limits = MetadataLimits {
        quota_entities_max: 2,
        role_memberships_max: 3,
        roles_per_member_max: 2,
        access_changes_per_request_max: 6,
        ..MetadataLimits::default()
    };
    outcomes(image, change, limits)
}

#[test]
fn an_entity_counts_from_its_first_quota_to_its_last() {
    let mut image = cluster(1);
    let mut alter = |changes| apply(&mut image, Change::AlterQuotas(changes));
    let (invalid, full) = (Err(E::InvalidRequest), Err(E::PolicyViolation));
    let first = vec![
        quota("", ProducerByteRate, Some(1)),
        quota("a", ProducerByteRate, Some(0)),
        quota("a", ConnectionCreationRate, Some(1)),
        quota("a", ProducerByteRate, Some(1)),
        quota("b", ProducerByteRate, Some(2)),
        quota("c", ProducerByteRate, Some(3)),
    ];
    assert_eq!(
        alter(first),
        [invalid, invalid, invalid, Ok(1), Ok(1), full]
    );
    // At the limit, entities that exist can still be changed.
    let second = vec![
        quota("a", ProducerByteRate, Some(1)),
        quota("a", ConsumerByteRate, Some(4)),
        quota("c", ProducerByteRate, None),
        quota("b", ProducerByteRate, None),
        quota("c", ProducerByteRate, Some(5)),
    ];
    assert_eq!(alter(second), [Ok(0), Ok(1), Ok(0), Ok(1), Ok(1)]);
    assert_eq!(
        alter(vec![quota("a", ProducerByteRate, None); 7]),
        [invalid; 7]
    );
    let left = image.quotas().iter().flat_map(|it| it.thousandths.values());
    assert_eq!(Vec::from_iter(left.copied()), [1, 4, 5]);
}

#[test]
fn a_member_is_added_once_and_within_the_limits() {
    let mut image = cluster(1);
    let mut alter = |changes| apply(&mut image, Change::AlterRoles(changes));
    let (invalid, full) = (Err(E::InvalidRequest), Err(E::PolicyViolation));
    let first = vec![
        role("", "a", true),
        role("r", "a", true),
        role("r", "a", true),
        role("s", "a", true),
        role("t", "a", true),
        role("r", "b", true),
    ];
    assert_eq!(alter(first), [invalid, Ok(1), Ok(0), Ok(1), full, Ok(1)]);
    let second = vec![
        role("r", "c", true),
        role("r", "c", false),
        role("r", "b", false),
        role("r", "c", true),
    ];
    assert_eq!(alter(second), [full, Ok(0), Ok(1), Ok(1)]);
    assert_eq!(alter(vec![role("r", "a", false); 7]), [invalid; 7]);
    let is_member = |user| image.access().is_member("r", &Principal::user(user));
    assert_eq!(["a", "b", "c"].map(is_member), [true, false, true]);
}

#[test]
fn the_first_key_stays_until_it_is_replaced() {
    let mut image = cluster(1);
    let first_byte = |image: &MetadataImage| image.access().token_key().unwrap().as_bytes()[0];
    assert_eq!(apply(&mut image, key(1, false)), [Ok(1)]);
    assert_eq!(apply(&mut image, key(2, false)), [Ok(0)]);
    // As from a controller that has decided on an earlier image.
    image.replay(&MetadataCommand::SetTokenKey {
        key: TokenKey::from([3; 32]),
        replace: false,
    });
    assert_eq!(first_byte(&image), 1);
    assert_eq!(apply(&mut image, key(4, true)), [Ok(1)]);
    assert_eq!(first_byte(&image), 4);
}

#[test]
fn images_share_their_quotas_and_their_access_until_these_change() {
    let mut image = cluster(1);
    for (change, is_quota) in one_of_each().into_iter().zip([true, false, false]) {
        let command = change
            .decide(&image, &decisions::settings())
            .remove(0)
            .unwrap()
            .remove(0);
        for expected in [(!is_quota, is_quota), (true, true)] {
            let before = image.clone();
            image.replay(&command);
            let quotas = Arc::ptr_eq(before.quotas(), image.quotas());
            let access = Arc::ptr_eq(before.access(), image.access());
            assert_eq!((quotas, access), expected, "{command:?}");
        }
    }
}

#[test]
fn the_first_quota_member_or_key_raises_the_version_if_all_brokers_support_it() {
    for change in one_of_each() {
        assert_eq!(change.introduced_with(), Some(VERSION_OF_QUOTAS));
        let mut image = speaking(9, &[Some(10), Some(9)]);
        assert_eq!(
            apply(&mut image, change.clone()),
            [Err(E::UnsupportedVersion)]
        );
        let mut image = speaking(9, &[Some(10), Some(10)]);
        let nothing = Change::AlterQuotas(vec![quota("a", ProducerByteRate, None)]);
        assert_eq!(apply(&mut image, nothing), [Ok(0)]);
        assert_eq!(apply(&mut image, change), [Ok(2)]);
        assert_eq!(image.metadata_version(), VERSION_OF_QUOTAS);
    }
}

/// So builds with version 9 read what a cluster writes that uses nothing later, and this build reads theirs.
#[test]
fn snapshots_of_versions_9_and_10_are_as_they_were() {
    let mut image = speaking(9, &[Some(10)]);
    apply(&mut image, Change::CreateAcls(vec![acl("a", "t")]));
    let version_9 = image.clone();
    for change in one_of_each() {
        apply(&mut image, change);
    }
    let written = [version_9, image].map(|image| {
        let bytes = rmp_serde::to_vec_named(&image).unwrap();
        assert_eq!(
            rmp_serde::from_slice::<MetadataImage>(&bytes).unwrap(),
            image
        );
        String::from_iter(bytes.iter().map(|byte| format!("{byte:02x}"))) + "\n"
    });
    assert_eq!(written.concat(), include_str!("snapshots.golden"));
}
