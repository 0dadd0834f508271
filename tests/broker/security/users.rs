//! Users, managed with the client library.

use std::fs;
use std::path::Path;

use klamm::client::Client;
use klamm::model::{ErrorCode, ScramMechanism};
use klamm::protocol::Opaque;
use klamm::protocol::alter_user_scram_credentials::{Api, Request, ScramCredentialUpsertion};
use klamm::protocol::sasl::scram;
use klamm_harness::Setup;

#[tokio::test]
async fn a_user_logs_in_after_a_restart_and_is_deleted() {
    let setup = Setup::new().with("listeners.native.authentication", r#""none,scram""#);
    let broker = setup.start();
    let admin = Client::connect(&*broker.address.to_string())
        .await
        .unwrap()
        .admin();
    admin.set_password("a=,ä", "päss word").await.unwrap();
    broker.kill();

    let broker = setup.start();
    broker.connect().log_in("a=,ä", "päss word");
    let admin = Client::connect(&*broker.address.to_string())
        .await
        .unwrap()
        .admin();
    let user = admin.describe_user("a=,ä").await.unwrap().unwrap();
    assert_eq!(
        user.mechanisms,
        ScramMechanism::ALL.map(|it| (it, 4096)).into()
    );
    assert_eq!(admin.list_users().await.unwrap(), [user]);

    assert_eq!(admin.delete_user("a=,ä").await, Ok(true));
    assert_eq!(admin.delete_user("a=,ä").await, Ok(false));
    assert_eq!(admin.describe_user("a=,ä").await, Ok(None));
    assert_eq!(admin.list_users().await.unwrap(), []);
}

/// Whether a file below `path` has these bytes.
fn is_stored(path: &Path, bytes: &[u8]) -> bool {
    match fs::read_dir(path) {
        Ok(mut entries) => entries.any(|entry| is_stored(&entry.unwrap().path(), bytes)),
        Err(_) => {
            // Files are allocated in advance, and searching their zeros is slow in a debug build.
            let content = fs::read(path).unwrap();
            let mut pages = content
                .chunks(4096)
                .enumerate()
                .filter(|(_, page)| **page != [0; 4096]);
            pages.any(|(number, _)| {
                let mut windows = content[number * 4096..].windows(bytes.len()).take(4096);
                windows.any(|window| window == bytes)
            })
        }
    }
}

#[test]
fn the_metadata_have_the_verifier_and_not_the_salted_password() {
    let setup = Setup::new();
    let broker = setup.start();
    let (mechanism, salted_password) =
        (ScramMechanism::Sha256, b"32 bytes that are used to log in");
    let request = Request {
        deletions: Vec::new(),
        upsertions: vec![ScramCredentialUpsertion {
            name: "alice".into(),
            mechanism: mechanism.code(),
            iterations: 4096,
            salt: Opaque("salt".into()),
            salted_password: Opaque(salted_password[..].into()),
        }],
    };
    assert_eq!(
        broker.connect().call::<Api>(&request).results[0].error_code,
        ErrorCode::None
    );
    broker.kill();

    let stored_key = scram::credential(mechanism, salted_password, b"salt", 4096).stored_key;
    assert!(is_stored(
        setup.data_dir(),
        &rmp_serde::to_vec(&stored_key).unwrap()
    ));
    // MessagePack writes ASCII the same way in text, in bytes and in a list of numbers.
    assert!(!is_stored(setup.data_dir(), salted_password));
}
