//! The rights that an application needs.

use klamm::client::{Credentials, ScramMechanism, Security};
use klamm::model::Operation::{All, Read, Write};
use klamm::model::PatternType::{Literal, Prefixed};
use klamm::model::{Acl, Principal, Resource};
use klamm_harness::security::Certificates;
use klamm_streams::Client;

use crate::app::{App, counts, in_time, pipe};

const PASSWORD: &str = "correct-horse";

#[tokio::test]
async fn the_acls_of_the_manual_are_needed_and_enough_over_tls() {
    let certificates = Certificates::new();
    let [certificate, key] =
        ["node.crt", "node.key"].map(|it| certificates.file(it).display().to_string());
    let settings = [
        ("KLAMM__TLS__CERTIFICATE_FILE", &*certificate),
        ("KLAMM__TLS__KEY_FILE", &key),
        ("KLAMM__LISTENERS__NATIVE__TLS", "optional"),
        ("KLAMM__LISTENERS__NATIVE__AUTHENTICATION", "none,scram"),
        ("KLAMM__SECURITY__AUTHORIZATION", "acls"),
        ("KLAMM__SECURITY__SUPER_USERS", "User:ANONYMOUS"),
    ];
    let app = App::with_settings(1, &settings).await;
    app.create("out", 1, &[]).await;
    app.send(&["a=0"]).await;
    let acls = [
        (Read, Literal, Resource::topic("in")),
        (Read, Literal, Resource::group("app")),
        (Write, Literal, Resource::topic("out")),
        (All, Prefixed, Resource::topic("app-")),
        (Write, Prefixed, Resource::transactional_id("klamm-rust-")),
    ]
    .map(|(operation, pattern_type, resource)| Acl {
        pattern_type,
        ..Acl::allow(Principal::user("alice"), operation, resource)
    });
    let admin = app.client.admin();
    admin.set_password("alice", PASSWORD).await.unwrap();
    admin.create_acls(&acls).await.unwrap();
    let login = Credentials::scram(ScramMechanism::Sha256, "alice", PASSWORD);
    let security = Security::default()
        .with_tls(certificates.trusted())
        .with_credentials(login);
    let alice = Client::connect_with(&*app.node.address, security)
        .await
        .unwrap();
    let topology = pipe(|it| counts(it.repartition("keys")));

    for missing in &acls {
        admin.delete_acls(&missing.into()).await.unwrap();
        let error = match topology.start(&alice, app.config()).await {
            Ok(instance) => in_time(instance.failed()).await,
            Err(error) => error,
        };
        assert!(
            format!("{error:?}").contains("AuthorizationFailed"),
            "{missing:?}: {error}"
        );
        admin.create_acls(&acls).await.unwrap();
    }
    for (disk, results) in [("first", &["a=1"][..]), ("second", &["a=1", "a=2"])] {
        let instance = topology.start(&alice, app.config_on(disk)).await.unwrap();
        app.expect(results).await;
        instance.stop().await.unwrap();
        app.send(&["a=0"]).await;
    }
}
