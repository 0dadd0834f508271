//! Users and ACLs in the metadata: changes, limits, versions and snapshots.

use std::sync::Arc;

use super::decisions::settings;
use super::metadata_version::speaking;
use super::*;
use crate::metadata::alter_acls::deleted;
use crate::metadata::alter_credentials::{CredentialChange, SALT_BYTES_MAX};
use crate::metadata::change::{Change, ChangeSettings, Decided};
use klamm_model::ScramMechanism::{self, Sha256, Sha512};
use klamm_model::{
    ACL_TEXT_BYTES_MAX, Acl, AclFilter, ErrorCode as E, Operation, Principal, Resource,
    ScramCredential,
};

pub fn acl(user: &str, topic: &str) -> Acl {
    Acl::allow(
        Principal::user(user),
        Operation::Read,
        Resource::topic(topic),
    )
}

pub fn credential(salt_len: usize) -> ScramCredential {
    ScramCredential {
        salt: vec![1; salt_len],
        iterations: 4096,
        stored_key: vec![2],
        server_key: vec![3],
    }
}

/// `None` deletes.
fn user(name: &str, mechanism: ScramMechanism, salt_len: Option<usize>) -> CredentialChange {
    CredentialChange {
        user: name.into(),
        mechanism,
        credential: salt_len.map(credential),
    }
}

fn apply(image: &mut MetadataImage, change: Change, limits: MetadataLimits) -> Vec<Decided> {
    let decided = change.decide(
        image,
        &ChangeSettings {
            limits,
            ..settings()
        },
    );
    assert_eq!(decided.len(), change.parts());
    decided
        .iter()
        .flatten()
        .flatten()
        .for_each(|it| image.replay(it));
    decided
}

/// For each part the number of its commands, or its error.
pub fn outcomes(
    image: &mut MetadataImage,
    change: Change,
    limits: MetadataLimits,
) -> Vec<Result<usize, E>> {
    let decided = apply(image, change, limits).into_iter();
    decided
        .map(|it| it.map(|it| it.len()).map_err(|it| it.code))
        .collect()
}

fn small_limits() -> MetadataLimits {
    MetadataLimits {
        users_max: 2,
        acls_max: 2,
        access_changes_per_request_max: 6,
        ..MetadataLimits::default()
    }
}

#[test]
fn a_user_exists_from_its_first_credential_to_its_last() {
    let mut image = cluster(1);
    let mut alter = |changes| {
        outcomes(
            &mut image,
            Change::AlterCredentials(changes),
            small_limits(),
        )
    };
    let first = vec![
        user("ANONYMOUS", Sha256, Some(1)),
        user("a", Sha256, Some(1)),
        user("b", Sha256, Some(SALT_BYTES_MAX + 1)),
        user("c", Sha256, Some(SALT_BYTES_MAX)),
        user("d", Sha256, Some(1)),
        user("e", Sha256, Some(0)),
    ];
    let bad = Err(E::UnacceptableCredential);
    assert_eq!(
        alter(first),
        [bad, Ok(1), bad, Ok(1), Err(E::PolicyViolation), bad]
    );
    // At the limit, users that exist can still be changed.
    let second = vec![user("a", Sha512, Some(2)), user("c", Sha512, None)];
    assert_eq!(alter(second), [Ok(1), Err(E::ResourceNotFound)]);
    let third = vec![user("a", Sha256, None), user("c", Sha256, None)];
    assert_eq!(alter(third), [Ok(1), Ok(1)]);
    assert_eq!(
        alter(vec![user("a", Sha512, None); 7]),
        [Err(E::InvalidRequest); 7]
    );

    let access = image.access();
    assert_eq!((access.user_count(), access.users().count()), (1, 1));
    assert_eq!(access.credential("a", Sha512), Some(&credential(2)));
    assert_eq!(
        (access.credential("a", Sha256), access.user("c")),
        (None, None)
    );
    assert!(!format!("{image:?}").contains("stored_key"));
}

#[test]
fn an_acl_is_created_once_and_within_the_limits() {
    let mut image = cluster(1);
    let mut create = |acls| outcomes(&mut image, Change::CreateAcls(acls), small_limits());
    let long = "x".repeat(ACL_TEXT_BYTES_MAX + 1);
    let invalid = Err(E::InvalidRequest);
    let first = vec![
        acl("a", "t"),
        acl("a", "t"),
        acl("a", ""),
        acl("a", &long),
        acl(&long, "t"),
    ];
    assert_eq!(create(first), [Ok(1), Ok(0), invalid, invalid, invalid]);
    let second = vec![acl("b", "t"), acl("c", "t"), acl("a", "t")];
    assert_eq!(create(second), [Ok(1), Err(E::PolicyViolation), Ok(0)]);
    assert_eq!(create(vec![acl("a", "t"); 7]), [invalid; 7]);
    assert_eq!(image.access().acls().len(), 2);
}

#[test]
fn each_filter_lists_what_it_deletes_and_beyond_a_limit_none_deletes() {
    let mut image = cluster(1);
    let acls = vec![acl("a", "t"), acl("b", "t"), acl("a", "u")];
    apply(
        &mut image,
        Change::CreateAcls(acls.clone()),
        MetadataLimits::default(),
    );
    let of = |user: &str| AclFilter {
        principal: Some(format!("User:{user}")),
        ..AclFilter::default()
    };
    let few_comparisons = MetadataLimits {
        acl_comparisons_max: 5,
        ..small_limits()
    };
    for (filters, limits) in [
        (vec![AclFilter::default(); 3], small_limits()),
        (vec![of("nobody"); 7], small_limits()),
        (vec![of("a"), of("nobody")], few_comparisons),
    ] {
        let refused = vec![Err(E::InvalidRequest); filters.len()];
        assert_eq!(
            outcomes(&mut image, Change::DeleteAcls(filters), limits),
            refused
        );
    }
    let filters = vec![of("a"), of("nobody"), AclFilter::from(&acls[0])];
    let decided = apply(&mut image, Change::DeleteAcls(filters), small_limits());
    let listed = decided
        .iter()
        .flatten()
        .map(|it| Vec::from_iter(deleted(it)));
    assert_eq!(
        Vec::from_iter(listed),
        [vec![&acls[0], &acls[2]], vec![], vec![&acls[0]]]
    );
    assert!(image.access().acls().iter().eq([&acls[1]]));
}

#[test]
fn images_share_their_access_until_it_changes() {
    use MetadataCommand as C;
    let set = C::SetCredential {
        user: "a".into(),
        mechanism: Sha256,
        credential: credential(1),
    };
    let delete = C::DeleteCredential {
        user: "a".into(),
        mechanism: Sha256,
    };
    let acls = vec![acl("b", "t"), acl("a", "t")];
    let mut image = cluster(1);
    for command in [
        set,
        C::CreateAcl { acl: acl("a", "t") },
        delete,
        C::DeleteAcls { acls },
    ] {
        let before = image.clone();
        image.replay(&command);
        assert_ne!(before.access(), image.access(), "{command:?}");
        let before = image.clone();
        image.replay(&command);
        image.replay(&create("t", 1, &[&[1]]));
        assert!(Arc::ptr_eq(before.access(), image.access()), "{command:?}");
    }
    assert!(image.access().is_empty());
}

#[test]
fn the_first_user_or_acl_raises_the_version_if_all_brokers_support_it() {
    let users = Change::AlterCredentials(vec![user("a", Sha256, Some(1))]);
    for change in [users, Change::CreateAcls(vec![acl("a", "t")])] {
        let mut image = speaking(8, &[Some(9), Some(8)]);
        let refused = outcomes(&mut image, change.clone(), small_limits());
        assert_eq!(refused, [Err(E::UnsupportedVersion)]);
        let mut image = speaking(8, &[Some(9), Some(9)]);
        let nothing = Change::DeleteAcls(vec![AclFilter::default()]);
        assert_eq!(outcomes(&mut image, nothing, small_limits()), [Ok(0)]);
        assert_eq!(outcomes(&mut image, change, small_limits()), [Ok(2)]);
        assert_eq!(image.metadata_version(), VERSION_OF_ACCESS);
    }
}

/// So earlier builds read an image without users and ACLs, and this build reads theirs.
#[test]
fn a_snapshot_has_a_field_for_access_only_if_there_are_users_or_acls() {
    let field_of = |image: &MetadataImage| {
        let bytes = rmp_serde::to_vec_named(image).unwrap();
        assert_eq!(
            &rmp_serde::from_slice::<MetadataImage>(&bytes).unwrap(),
            image
        );
        let start = bytes.windows(7).position(|it| it == b"\xa6access")?;
        Some(String::from_iter(
            bytes[start + 7..].iter().map(|byte| format!("{byte:02x}")),
        ))
    };
    let mut image = cluster(1);
    assert_eq!(field_of(&image), None);
    let users = Change::AlterCredentials(vec![user("a", Sha256, Some(1))]);
    apply(&mut image, users, small_limits());
    apply(
        &mut image,
        Change::CreateAcls(vec![acl("a", "t")]),
        small_limits(),
    );
    let (earlier, present) = include_str!("access.golden").split_once('\n').unwrap();
    assert_eq!(field_of(&image).unwrap(), present.trim_end());

    // Earlier builds don't write `created`, and ignore it.
    let byte = |at| u8::from_str_radix(&earlier[at..at + 2], 16).unwrap();
    let bytes = Vec::from_iter((0..earlier.len()).step_by(2).map(byte));
    let read: crate::access::Access = rmp_serde::from_slice(&bytes).unwrap();
    let (user, expected) = (read.user("a").unwrap(), image.access().user("a").unwrap());
    assert_eq!(
        (user.created, &user.credentials),
        (0, &expected.credentials)
    );
    assert_eq!(read.acls(), image.access().acls());
}
