//! The default file, and values that are not set.

use klamm::config::Config;

use super::parse;

const DEFAULT_FILE: &str = include_str!("../../config/klamm.toml");

#[test]
fn the_default_file_has_the_defaults() {
    assert_eq!(parse(DEFAULT_FILE, &[]).unwrap(), Config::default());
    assert_eq!(Config::parse(None, []).unwrap(), Config::default());
}

#[test]
fn the_default_file_names_every_key() {
    let defaults = serde_json::to_value(Config::default()).unwrap();
    let mut keys = Vec::new();
    collect_keys(&defaults, &mut keys);
    assert!(keys.len() > 25, "{keys:?}");
    for key in keys {
        let is_named = DEFAULT_FILE.lines().any(|line| {
            let line = line.trim_start_matches("# ");
            line.starts_with(&format!("{key} ="))
        });
        assert!(is_named, "config/klamm.toml doesn't name {key}");
    }
}

fn collect_keys(value: &serde_json::Value, keys: &mut Vec<String>) {
    for (key, value) in value.as_object().into_iter().flatten() {
        match value.is_object() {
            true => collect_keys(value, keys),
            false => keys.push(key.clone()),
        }
    }
}

#[test]
fn a_section_with_few_keys_keeps_the_defaults_of_its_own_listener() {
    let text = "[listeners.kafka]\nconnections_max = 5\n[listeners.native]\nenabled = false";
    let config = Config::parse(Some(text), []).unwrap();
    let mut expected = Config::default();
    expected.listeners.kafka.connections_max = 5;
    expected.listeners.native.enabled = false;
    assert_eq!(config, expected);
    assert_eq!(config.listeners.kafka.bind.address.port(), 9092);
    assert_eq!(config.listeners.native.bind.address.port(), 7070);
}

#[test]
fn the_bound_address_is_advertised_unless_another_is_set() {
    let bound = "127.0.0.1:40123".parse().unwrap();
    let mut listener = Config::default().listeners.native;
    assert_eq!(listener.advertised(bound), ("127.0.0.1".to_owned(), 40123));
    for (text, host, port) in [
        ("broker-1.example.com:7070", "broker-1.example.com", 7070),
        ("[2001:db8::1]:1", "2001:db8::1", 1),
    ] {
        listener.advertised = Some(text.to_owned());
        assert_eq!(listener.advertised(bound), (host.to_owned(), port));
    }
}

#[test]
fn http_gives_way_to_a_listener_of_an_earlier_config_with_its_port() {
    let config = parse("", &[]).unwrap();
    assert!(config.listeners.http().is_some());
    for other in ["native", "kafka", "peer"] {
        let text = format!("[listeners.{other}]\nbind = \"127.0.0.1:8081\"");
        let config = parse(&text, &[]).unwrap();
        assert!(config.listeners.http().is_none(), "{other}");
    }
}

#[test]
fn the_stores_options_have_any_names_and_keep_their_secrets() {
    let text = r#"
        [remote]
        url = "s3://bucket"
        credentials = "container"
        [remote.options]
        disable_bulk_delete = true
        proxy_url = "http://user:password@localhost:3128"
        sse_kms_key_id = "alias/klamm"
    "#;
    let config = parse(
        text,
        &[("KLAMM__REMOTE__OPTIONS__SESSION_TOKEN", "password")],
    )
    .unwrap();
    assert_eq!(config.remote.options.0["session_token"], "password");
    let settings = config.settings().unwrap();
    let shown = [
        "disable_bulk_delete",
        "proxy_url",
        "session_token",
        "sse_kms_key_id",
    ]
    .map(|name| {
        settings[&format!("remote.options.{name}")]
            .as_str()
            .unwrap()
    });
    assert_eq!(shown, ["true", "hidden", "hidden", "alias/klamm"]);
    assert!(!format!("{:?}", config.remote).contains("password"));
}
