//! Credentials as other tools make them, and passwords without TLS, for the broker, the library and the command line.

use std::fs;
use std::path::Path;
use std::process::Command;

use klamm::client::{Client, Credentials, Security};
use klamm::model::ErrorCode;
use klamm_harness::binary::klamm;
use klamm_harness::http::{get, http_address};
use klamm_harness::node::free_address;
use klamm_harness::security::{Certificates, create_user};
use klamm_harness::{Broker, Setup};

fn openssl(dir: &Path, arguments: &str) {
    let mut command = Command::new("openssl");
    let output = command.current_dir(dir).args(arguments.split(' ')).output();
    let output = output.expect("openssl is installed");
    assert!(output.status.success(), "{output:?}");
}

/// The command's stdout, or its stderr if it fails.
fn run(broker: &Broker, dir: &Path, line: &str) -> Result<String, String> {
    let mut command = klamm();
    command.current_dir(dir).args(line.split(' '));
    command.env("KLAMM_BOOTSTRAP", broker.address.to_string());
    let output = command
        .env("KLAMM_TLS_CA_PASSWORD", "trust")
        .output()
        .unwrap();
    match output.status.success() {
        true => Ok(String::from_utf8(output.stdout).unwrap()),
        false => Err(String::from_utf8(output.stderr).unwrap()),
    }
}

#[test]
fn the_broker_and_the_commands_read_pkcs12_and_encrypted_keys() {
    let (certificates, http) = (Certificates::new(), free_address());
    let dir = &certificates.file("");
    certificates.client("alice");
    for arguments in [
        "pkcs12 -export -in node.crt -inkey node.key -out node.p12 -passout pass:node",
        "pkcs12 -export -nokeys -in ca.crt -out trust.p12 -passout pass:trust",
        "pkcs12 -export -in client-alice.crt -inkey client-alice.key -out alice.p12 -passout pass:alice",
        "pkcs8 -topk8 -v2 aes256 -in client-alice.key -out alice.key -passout pass:alice",
    ] {
        openssl(dir, arguments);
    }
    for password in ["node", "alice"] {
        fs::write(dir.join(password), format!("{password}\n")).unwrap();
    }
    let profile = "ca_file = 'ca.crt'\ncertificate_file = 'alice.p12'\nkey_password = 'alice'";
    fs::write(dir.join("profile.toml"), profile).unwrap();
    let path = |name| format!("{:?}", dir.join(name));
    let mut setup = Setup::new()
        .with("listeners.http.bind", format!("{http:?}"))
        .with("tls.certificate_file", path("node.p12"))
        .with("tls.ca_file", path("trust.p12"))
        .with("tls.ca_password", r#""trust""#);
    for listener in ["native", "http"] {
        setup = setup
            .with(&format!("listeners.{listener}.tls"), r#""required""#)
            .with(
                &format!("listeners.{listener}.authentication"),
                r#""certificate""#,
            );
    }
    let (_, log) = setup.start_fails();
    assert!(
        log.contains("node.p12: it needs a password, but none was given"),
        "{log}"
    );

    let broker = setup.with("tls.key_password_file", path("node")).start();
    let run = |line: &str| run(&broker, dir, line);
    for options in [
        "--profile profile.toml",
        "--tls-ca trust.p12 --tls-cert alice.p12 --tls-key-password-file alice",
        "--tls-ca ca.crt --tls-cert client-alice.crt --tls-key alice.key --tls-key-password-file alice",
    ] {
        let explained = run(&format!("acl explain read topic t {options}")).unwrap();
        assert!(explained.contains("User:CN=alice"), "{explained}");
        run(&format!("schema list --registry {http} {options}")).unwrap();
    }
    let refused =
        run("topic list --profile profile.toml --tls-key-password-file node").unwrap_err();
    assert!(
        refused.contains("alice.p12: the password is wrong"),
        "{refused}"
    );

    run("user create shop --profile profile.toml --tls-ca trust.p12").unwrap();
    let [copy, original] = ["shop/ca.crt", "ca.crt"].map(|it| fs::read(dir.join(it)).unwrap());
    assert_eq!(copy, original);
}

#[test]
fn one_self_signed_certificate_on_each_side_is_enough() {
    let (work, http) = (tempfile::tempdir().unwrap(), free_address());
    let dir = work.path();
    for name in ["node", "alice", "bob"] {
        openssl(
            dir,
            &format!(
                "req -x509 -newkey rsa:2048 -nodes -subj /CN={name} -addext subjectAltName=IP:127.0.0.1 \
                 -keyout {name}.key -out {name}.crt"
            ),
        );
    }
    let path = |name| format!("{:?}", dir.join(name));
    let mut setup = Setup::new()
        .with("listeners.http.bind", format!("{http:?}"))
        .with("tls.certificate_file", path("node.crt"))
        .with("tls.key_file", path("node.key"))
        .with("tls.ca_file", path("alice.crt"));
    for listener in ["native", "http"] {
        setup = setup
            .with(&format!("listeners.{listener}.tls"), r#""required""#)
            .with(
                &format!("listeners.{listener}.authentication"),
                r#""certificate""#,
            );
    }
    let broker = setup.start();
    for command in ["topic list", &format!("schema list --registry {http}")] {
        let run_as = |name| {
            let options = format!("--tls-ca node.crt --tls-cert {name}.crt --tls-key {name}.key");
            run(&broker, dir, &format!("{command} {options}"))
        };
        run_as("alice").unwrap();
        run_as("bob").unwrap_err();
    }
    broker.wait_for_log("the CA file");
}

#[tokio::test]
async fn a_password_is_sent_without_tls_only_if_both_sides_allow_it() {
    let mut setup = Setup::new();
    for (listener, methods) in [
        ("native", "plain"),
        ("kafka", "none,plain"),
        ("http", "plain"),
    ] {
        setup = setup
            .with(
                &format!("listeners.{listener}.authentication"),
                format!("{methods:?}"),
            )
            .with(&format!("listeners.{listener}.plain_without_tls"), true);
    }
    let broker = setup.start();
    broker.wait_for_log("listener kafka accepts passwords without TLS");
    create_user(&mut broker.connect_kafka(), "alice", "secret");
    let plain = |password| Credentials::plain("alice", password);
    let log_in = |password| {
        broker
            .connect_kafka()
            .try_log_in(&plain(password))
            .error_code
    };
    assert_eq!(log_in("secret"), ErrorCode::None);
    assert_eq!(log_in("wrong"), ErrorCode::SaslAuthenticationFailed);

    let (address, security) = (
        broker.address.to_string(),
        Security::default().with_credentials(plain("secret")),
    );
    let refused = Client::connect_with(address.as_str(), security.clone()).await;
    assert!(refused.unwrap_err().to_string().contains("needs TLS"));
    Client::connect_with(address.as_str(), security.with_plain_without_tls())
        .await
        .unwrap();

    let (work, http) = (tempfile::tempdir().unwrap(), http_address(&broker));
    assert_eq!(get(http, "/subjects").0, 401);
    fs::write(work.path().join("password"), "secret").unwrap();
    let run = |line: &str| run(&broker, work.path(), line);
    let login = "--username alice --password-file password --sasl-mechanism PLAIN";
    for (command, cause) in [
        ("topic list", "needs TLS, or --plain-without-tls"),
        (
            &format!("schema list --registry {http}"),
            "The password wasn't sent",
        ),
    ] {
        let refused = run(&format!("{command} {login}")).unwrap_err();
        assert!(refused.contains(cause), "{refused}");
        run(&format!("{command} {login} --plain-without-tls")).unwrap();
    }
    run(&format!("user create shop {login} --plain-without-tls")).unwrap();
    run("topic list --profile shop").unwrap();
}
