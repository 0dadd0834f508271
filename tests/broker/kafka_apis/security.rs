//! ACLs and users on a broker without authentication and authorization.

use klamm::model::ErrorCode;
use klamm::protocol::alter_user_scram_credentials::{
    SCRAM_SHA_256, SCRAM_SHA_512, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use klamm::protocol::{
    Opaque, alter_user_scram_credentials, create_acls, delete_acls, describe_acls,
    describe_user_scram_credentials,
};
use klamm_harness::Setup;
use klamm_harness::wire::Wire;

use super::ask;

#[test]
fn acls_are_refused_as_without_an_authorizer() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    let disabled = ErrorCode::SecurityDisabled;
    for version in 1..=3 {
        let request = describe_acls::Request::default();
        let described = ask::<describe_acls::Api>(&mut wire, version, &request);
        let message = described.error_message.as_deref();
        assert_eq!(described.error_code, disabled);
        assert_eq!(message, Some("No Authorizer is configured on the broker"));

        let creations = vec![create_acls::AclCreation::default(); 2];
        let request = create_acls::Request { creations };
        let created = ask::<create_acls::Api>(&mut wire, version, &request);
        let codes: Vec<_> = created.results.iter().map(|r| r.error_code).collect();
        assert_eq!(codes, [disabled; 2]);

        let filters = vec![delete_acls::DeleteAclsFilter::default()];
        let request = delete_acls::Request { filters };
        let deleted = ask::<delete_acls::Api>(&mut wire, version, &request);
        let result = &deleted.filter_results[0];
        let message = result.error_message.as_deref();
        assert_eq!(
            (result.error_code, &result.matching_acls[..]),
            (disabled, &[][..])
        );
        assert_eq!(message, Some("No Authorizer is configured."));
    }
}

/// Each user with its error code, and its mechanisms with their iterations.
fn describe_users(wire: &mut Wire, users: Option<&[&str]>) -> Vec<String> {
    let user = |name: &&str| describe_user_scram_credentials::UserName {
        name: (*name).into(),
    };
    let request = describe_user_scram_credentials::Request {
        users: users.map(|users| users.iter().map(user).collect()),
    };
    let returned = ask::<describe_user_scram_credentials::Api>(wire, 0, &request);
    assert_eq!(returned.error_code, ErrorCode::None);
    let results = returned.results.iter().map(|result| {
        let infos = result.credential_infos.iter();
        let infos: Vec<_> = infos.map(|it| (it.mechanism, it.iterations)).collect();
        format!("{} {} {infos:?}", result.user, result.error_code.code())
    });
    results.collect()
}

#[test]
fn each_user_of_a_request_has_its_own_result() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    assert!(describe_users(&mut wire, None).is_empty());

    let deletion = |name: &str, mechanism| ScramCredentialDeletion {
        name: name.into(),
        mechanism,
    };
    let upsertion = |name: &str, mechanism, iterations| ScramCredentialUpsertion {
        name: name.into(),
        mechanism,
        iterations,
        salt: Opaque("salt".into()),
        salted_password: Opaque(vec![7; 64].into()),
    };
    let request = alter_user_scram_credentials::Request {
        deletions: vec![
            deletion("gone", SCRAM_SHA_256),
            deletion("twice", SCRAM_SHA_256),
        ],
        upsertions: vec![
            upsertion("", SCRAM_SHA_512, 4096),
            upsertion("ANONYMOUS", SCRAM_SHA_512, 4096),
            upsertion("few", SCRAM_SHA_512, 4095),
            upsertion("few", SCRAM_SHA_512, 4096),
            upsertion("long hash", SCRAM_SHA_256, 4096),
            upsertion("many", SCRAM_SHA_512, 16385),
            upsertion("negative", SCRAM_SHA_512, -1),
            upsertion("new", SCRAM_SHA_512, 16384),
            upsertion("odd", 3, 4096),
            upsertion("twice", SCRAM_SHA_512, 4096),
        ],
    };
    let altered = ask::<alter_user_scram_credentials::Api>(&mut wire, 0, &request);
    let returned = altered.results.iter();
    let returned: Vec<_> = returned.map(|r| (&*r.user, r.error_code)).collect();
    let expected = [
        ("", ErrorCode::UnacceptableCredential),
        ("ANONYMOUS", ErrorCode::UnacceptableCredential),
        ("few", ErrorCode::UnacceptableCredential),
        ("gone", ErrorCode::ResourceNotFound),
        ("long hash", ErrorCode::UnacceptableCredential),
        ("many", ErrorCode::UnacceptableCredential),
        ("negative", ErrorCode::UnacceptableCredential),
        ("new", ErrorCode::None),
        ("odd", ErrorCode::UnsupportedSaslMechanism),
        ("twice", ErrorCode::DuplicateResource),
    ];
    assert_eq!(returned, expected);

    let new = "new 0 [(2, 16384)]";
    assert_eq!(describe_users(&mut wire, None), [new]);
    assert_eq!(describe_users(&mut wire, Some(&[])), [new]);
    let named = describe_users(&mut wire, Some(&["b", "a", "b", "new"]));
    assert_eq!(named, ["a 91 []", "b 92 []", new]);
}
