//! The keys for TLS and authentication.

use super::parse;

const FILES: &str = "tls.certificate_file = 'a'\ntls.key_file = 'b'\n";

#[test]
fn a_listener_is_refused_if_it_lacks_what_it_needs() {
    for (text, expected) in [
        (
            "listeners.kafka.tls = 'required'",
            "tls.certificate_file must be set",
        ),
        ("listeners.kafka.tls = 'yes'", "listeners.kafka.tls"),
        ("listeners.kafka.authentication = ''", "can't be empty"),
        (
            "listeners.kafka.authentication = 'scarm'",
            "\"scarm\" is unknown",
        ),
        (
            "listeners.native.authentication = 'plain'",
            "which needs TLS",
        ),
        (
            "listeners.http.authentication = 'plain'",
            "listeners.http.plain_without_tls = true",
        ),
        (
            "listeners.kafka.authentication = 'token'\nlisteners.kafka.plain_without_tls = true",
            "which needs TLS",
        ),
        (
            "listeners.http.allowed_hosts = 'a, https://b'",
            "\"https://b\" must be HOST or HOST:PORT",
        ),
        ("listeners.http.allowed_hosts = '*'", "or a wildcard"),
        (
            "tls.key_password = 'a'\ntls.key_password_file = 'b'",
            "can't both be set",
        ),
        (
            "listeners.http.authentication = 'scram'",
            "which HTTP doesn't support",
        ),
        ("security.super_users = 'admin'", "such as User:alice"),
        ("security.session_lifetime_ms = 5", "must be at least 2000"),
        (
            &format!(
                "{FILES}listeners.kafka.tls = 'optional'\nlisteners.kafka.authentication = 'certificate'"
            ),
            "tls.ca_file must be set",
        ),
    ] {
        let error = parse(text, &[]).unwrap_err().to_string();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn lists_may_have_spaces_and_any_letter_case() {
    let environment = [("KLAMM__LISTENERS__KAFKA__AUTHENTICATION", " SCRAM, None,")];
    let config = parse(
        "security.super_users = 'User:CN=a,O=b; User:c;'",
        &environment,
    )
    .unwrap();
    let authentication = config.listeners.kafka.authentication.unwrap();
    assert_eq!(authentication.to_string(), "none,scram");
    assert_eq!(
        String::from(config.security.super_users),
        "User:CN=a,O=b;User:c"
    );
}

#[test]
fn each_listener_beyond_loopback_must_say_who_may_connect() {
    let check = |text: &str| parse(text, &[]).unwrap().check_open_listeners();
    for name in ["native", "kafka"] {
        let open = format!("[listeners.{name}]\nbind = '0.0.0.0:9'\nadvertised = 'a:9'\n");
        let error = check(&open).unwrap_err().to_string();
        assert!(error.contains(&format!("listeners.{name}.authentication must be set")));
        assert_eq!(check(&format!("{open}authentication = 'none'")), Ok(()));
        assert_eq!(check(&format!("{open}enabled = false")), Ok(()));
    }
    assert_eq!(check("listeners.kafka.bind = '[::1]:9'"), Ok(()));
}
