//! Passwords and placeholders in configs.

use std::fs;

use super::*;
use klamm_connect::{Directories, Key, Sandbox};

const KEYS: &[Key] = &[
    Key::password("login", ""),
    Key::string("token.type", ""),
    Key::string("header.*", ""),
    Key::ignored("legacy.secret"),
];

fn passwords() -> Passwords {
    Passwords(KEYS.iter().map(|key| (key.name.to_owned(), key)).collect())
}

fn config(entries: &[(&str, &str)]) -> Config {
    entries
        .iter()
        .map(|&(key, value)| (key.into(), value.into()))
        .collect()
}

fn shown(key: &str, value: &str) -> String {
    passwords()
        .hide(&config(&[(key, value)]))
        .remove(key)
        .unwrap()
}

#[test]
fn declared_and_suspicious_keys_are_hidden() {
    for key in [
        "login",
        "header.X-Api-Key",
        "header.Authorization",
        "legacy.secret",
        "sasl.jaas.config",
    ] {
        assert_eq!(shown(key, "x"), HIDDEN, "{key}");
    }
    assert_eq!(
        [shown("token.type", "x"), shown("header.Accept", "x")],
        ["x", "x"]
    );
    assert_eq!(
        [shown("login", ""), shown("login", "${env:A}")],
        ["", "${env:A}"]
    );
    assert_eq!(shown("login", "x${env:A}"), HIDDEN);
}

#[test]
fn passwords_in_urls_are_hidden() {
    for (url, expected) in [
        ("postgres://u:pw@h:1/db", "postgres://u:*@h:1/db"),
        ("postgres://u:p@s/s:ä@h/db", "postgres://u:*@h/db"),
        ("http://a:1@h,https://b:2@h", "http://a:*@h,https://b:*@h"),
        (
            "jdbc:postgresql://h/db?user=u&Password=a;b&ssl=true",
            "jdbc:postgresql://h/db?user=u&Password=*&ssl=true",
        ),
        (
            "jdbc:postgresql://h:1/db?password=a@b",
            "jdbc:postgresql://h:1/db?password=*",
        ),
        (
            "jdbc:postgresql:db?password=a",
            "jdbc:postgresql:db?password=*",
        ),
        (
            "jdbc:x://h;password=a&b;user=u",
            "jdbc:x://h;password=*;user=u",
        ),
        (
            "https://h/hook?sig=a&access_token=b&page=2",
            "https://h/hook?sig=*&access_token=*&page=2",
        ),
        ("https://u:a?key=b@h", "https://u:*"),
    ] {
        assert_eq!(shown("url", url), expected.replace('*', HIDDEN));
    }
    for url in [
        "http://h:80/a@b",
        "http://[::1]:80/a@b",
        "http://u@h:80",
        "http://h/a:b@c",
        "x://u:${env:A}@h",
        "a:b@c",
    ] {
        assert_eq!(shown("url", url), url);
    }
}

#[test]
fn hidden_passwords_are_restored_unless_they_would_go_elsewhere() {
    let stored = config(&[
        ("login", "pw"),
        ("url", "x://u:pw@h"),
        ("db.host", "h"),
        ("ssl.mode", "on"),
    ]);
    let restore = |edits: &[(&str, &str)]| {
        let mut sent = passwords().hide(&stored);
        sent.extend(config(edits));
        sent.retain(|_, value| value != "removed");
        passwords()
            .restore(&stored, sent)
            .map_err(|errors| errors[0].to_string())
    };
    assert_eq!(restore(&[]).unwrap(), stored);
    assert_eq!(restore(&[("batch.size", "5")]).unwrap()["login"], "pw");
    assert_eq!(restore(&[("login", "new")]).unwrap()["login"], "new");
    for edit in [
        ("db.host", "other"),
        ("db.port", "1"),
        ("ssl.mode", "removed"),
        ("connector.class", "c"),
        ("to", "x://y"),
    ] {
        assert_eq!(
            restore(&[edit]).unwrap_err(),
            format!(
                "login: send the password again, since {} has changed",
                edit.0
            )
        );
    }
    assert!(
        restore(&[("login", "pw"), ("url", "x://u:[hidden]@other")])
            .unwrap_err()
            .starts_with("url: send the password")
    );
    assert!(
        restore(&[("copy", HIDDEN)])
            .unwrap_err()
            .starts_with("copy: send the password")
    );
}

#[test]
fn placeholders_are_resolved_within_the_allow_lists() {
    let top = tempfile::tempdir().unwrap();
    let home = top.path().join("files");
    fs::create_dir_all(home.join("mounted")).unwrap();
    fs::write(
        home.join("db"),
        "\u{feff}user = jörg\r\n# comment\r\npass:a\\:b\r\n",
    )
    .unwrap();
    fs::write(home.join("mounted/token"), "t\n").unwrap();
    fs::write(top.path().join("outside"), "a=b").unwrap();
    let providers = Providers {
        files: Sandbox::new(Directories::new(home)),
        variables: vec!["CARGO_PKG_N*".into(), "K*".into()],
    };
    let resolve = |text: &str| match providers.resolve(&config(&[("key", text)])) {
        Ok((config, _)) => config["key"].clone(),
        Err(errors) => errors[0].to_string(),
    };
    assert_eq!(resolve("${file:db:user}/${file:db:pass}"), "jörg/a:b");
    assert_eq!(
        resolve("${topic}${x:y}${${directory:mounted:token}${"),
        "${topic}${x:y}${t\n${"
    );
    assert_eq!(resolve("${env:CARGO_PKG_NAME}"), "klamm-worker");
    for (text, cause) in [
        ("${file:db:other}", "db has no key other"),
        ("${file:../outside:a}", "connect.secret_directories"),
        (
            "${directory:mounted:../../outside}",
            "connect.secret_directories",
        ),
        ("${env:PATH}", "connect.secret_variables"),
        ("${env:KLAMM__CLUSTER__SECRET}", "connect.secret_variables"),
        (&"${file:db:user}".repeat(101), "at most 100 placeholders"),
    ] {
        assert!(resolve(text).contains(cause), "{}", resolve(text));
    }
}

#[test]
fn messages_lose_their_secrets_but_do_not_reveal_that_one_equals_a_visible_value() {
    let secrets = ["postgres", " a\"bc ", "long", "longer"].map(String::from);
    let redactor = Redactor::new(secrets, &config(&[("user", "postgres")]));
    assert_eq!(
        redactor.text(r#"postgres a"bc "a\"bc" longer"#),
        r#"postgres [hidden] "[hidden]" [hidden]"#
    );
}

#[test]
fn the_replacement_of_a_secret_is_not_searched_again() {
    let redactor = Redactor::new(["[hid", "den]"].map(String::from), &config(&[]));
    assert_eq!(redactor.text("é [hid"), "é [hidden]");
}

#[test]
fn nothing_remains_of_secrets_that_overlap() {
    let secrets = ["top-größe", "größe-end", "op-g", "abab"].map(String::from);
    let redactor = Redactor::new(secrets, &config(&[]));
    assert_eq!(
        redactor.text("(top-größe-end) (top-größe) (ababab)"),
        "([hidden]) ([hidden]) ([hidden])"
    );
}

#[test]
fn secrets_in_paths_are_hidden_and_restored() {
    for (key, marked) in [
        (
            "url",
            "https://hooks.example/<services>/<T01>/<B02>/<abcdef>",
        ),
        (
            "url",
            "https://h/api/webhooks/<123>/<open-sesame>?wait=true",
        ),
        ("url", "HTTPS://h/<bot110201543:AAHdqTcvCH1vGW>/sendMessage"),
        (
            "url",
            "http://h/v1/<0a1b2c3d-0000-4000-8000-123456789abc>/${key}",
        ),
        (
            "url",
            "http://h/in/<XXXXXXXXXXXXXXXX>?t=<qZwXkPLmRt>&page=2",
        ),
        ("url", "http://h/hook/${file:/run/a1b2:c}/${topic}"),
        (
            "url",
            "http://a1b2c3:8080/api/v2/order-events/2025-01-31/größe",
        ),
        ("url", "jdbc:postgresql://h/a1b2c3"),
        ("path", "/in/<9f86d081884c>"),
    ] {
        let stored = config(&[(key, &marked.replace(['<', '>'], ""))]);
        let shown = passwords().hide(&stored);
        assert_eq!(
            shown[key],
            Vec::from_iter(marked.split(['<', '>']).step_by(2)).join(HIDDEN)
        );
        assert_eq!(passwords().restore(&stored, shown).unwrap(), stored);
    }
}
