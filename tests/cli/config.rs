//! `klamm config check` and `klamm health`, which read a broker's config.

use klamm::config::Config;
use klamm_harness::binary::klamm;
use klamm_harness::{Node, eventually};

/// Whether the command succeeds, and what it prints to stdout and stderr.
fn run(arguments: &[&str], environment: &[(&str, &str)]) -> (bool, String) {
    let dir = tempfile::tempdir().unwrap();
    let mut command = klamm();
    command.args(arguments).envs(environment.iter().copied());
    let output = command.current_dir(dir.path()).output().unwrap();
    assert_eq!(
        dir.path().read_dir().unwrap().count(),
        0,
        "it creates nothing"
    );
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.success(), printed)
}

#[test]
fn the_effective_settings_are_a_config_file() {
    let environment = [
        ("KLAMM__LOG__FLUSH", "os"),
        ("KLAMM__LISTENERS__OUT__PROTOCOL", "kafka"),
        ("KLAMM__LISTENERS__OUT__BIND", "localhost:19092"),
        ("KLAMM__NODE__RACK", "\"a\\b\" ü"),
    ];
    let expected = environment.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let expected = Config::parse(None, expected).unwrap();
    let (_, all) = run(&["config", "check"], &environment);
    assert_eq!(Config::parse(Some(&all), []).unwrap(), expected);
    let (_, changed) = run(&["config", "check", "--changed"], &environment[..1]);
    assert_eq!(changed, "log.flush = \"os\"\n");
}

#[test]
fn secrets_are_hidden() {
    let environment = [
        (
            "KLAMM__CLUSTER__SECRET",
            "swordfish, and more to make it long enough",
        ),
        ("KLAMM__TLS__KEY_PASSWORD", "swordfish"),
        (
            "KLAMM__CONNECT__DEFAULTS",
            "value.converter.basic.auth.user.info=ana:swordfish",
        ),
    ];
    let (success, printed) = run(&["config", "check"], &environment);
    assert!(success && !printed.contains("swordfish"), "{printed}");
}

#[test]
fn what_would_fail_the_start_fails_the_check() {
    let tls = [
        ("KLAMM__LISTENERS__KAFKA__TLS", "required"),
        ("KLAMM__TLS__CERTIFICATE_FILE", "missing.crt"),
    ];
    for (environment, cause) in [
        (&[("KLAMM__LOG__FLSH", "os")][..], "log.flsh doesn't exist"),
        (
            &[("KLAMM__LISTENERS__HTTP__BIND", ":8081")],
            "listeners.http.authentication",
        ),
        (
            &[("KLAMM__SECURITY__PRINCIPAL_MAPPING_RULES", "RULE:")],
            "principal_mapping_rules",
        ),
        (&tls, "missing.crt"),
    ] {
        let (success, printed) = run(&["config", "check"], environment);
        assert!(!success && printed.contains(cause), "{printed}");
    }
}

#[test]
fn health_succeeds_while_the_broker_is_ready() {
    let mut node = Node::start();
    let bind = format!("0.0.0.0:{}", node.http.port());
    let health = || run(&["health"], &[("KLAMM__LISTENERS__HTTP__BIND", &bind)]);
    eventually("it is ready", || health() == (true, "ready\n".into()));
    node.stop();
    assert!(!health().0);
}
