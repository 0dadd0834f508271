//! Checks of configs against their keys.

use super::*;

const PLUGIN: Plugin = Plugin::new(
    "org.example.LinesSourceConnector",
    &[
        Key::string("topic", "").required(),
        Key::password("password", ""),
        Key::integer("batch.size", 1, 100, "").default("10"),
        Key::choice("mode", &["Fast", "safe"], "").default("safe"),
        Key::boolean("trim", "").default("false").only_default(),
        Key::list("header.*", ""),
        Key::ignored("threads"),
    ],
);

fn settings(entries: &[(&str, &str)]) -> Result<Settings, Vec<String>> {
    let config = entries
        .iter()
        .map(|&(key, value)| (key.into(), value.into()))
        .collect();
    PLUGIN
        .settings(&config)
        .map_err(|errors| errors.iter().map(ToString::to_string).collect())
}

#[test]
fn values_are_read_as_people_write_them() {
    let entries = [
        ("topic", " t "),
        ("password", " p "),
        ("mode", "FAST"),
        ("trim", "False"),
        ("header.a", "x, y,"),
        ("threads", "?"),
    ];
    let settings = settings(&entries).unwrap();
    assert_eq!(
        (
            settings.text("topic"),
            settings.text("password"),
            settings.text("mode")
        ),
        ("t", " p ", "Fast")
    );
    assert_eq!(settings.integer::<u8>("batch.size"), 10);
    assert_eq!(settings.list("header.a").collect::<Vec<_>>(), ["x", "y"]);
}

#[test]
fn each_error_names_its_key_and_the_allowed_values() {
    let errors = settings(&[
        ("batch.size", "0"),
        ("colour", "red"),
        ("mode", "slow"),
        ("Topics", "t"),
        ("trim", "true"),
    ]);
    let expected = [
        "Topics: unknown key; did you mean topic?",
        "batch.size: must be an integer from 1 to 100",
        "colour: org.example.LinesSourceConnector has no such key",
        "mode: must be one of: Fast, safe",
        "trim: only \"false\" is supported",
        "topic: this key is required",
    ];
    assert_eq!(errors.unwrap_err(), expected);
}

#[test]
fn a_class_has_short_names() {
    assert!(
        [PLUGIN.class, "LinesSourceConnector", "LinesSource"]
            .iter()
            .all(|name| PLUGIN.is_named(name))
    );
    assert!(!PLUGIN.is_named("com.example.LinesSourceConnector"));
}
