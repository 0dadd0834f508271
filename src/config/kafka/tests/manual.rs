//! The tables in `docs/reference/kafka-settings.md` are made from the code. `KLAMM_UPDATE_DOCS=1` makes this test write them.

use std::fmt::Write;

use crate::table::{Fate, SECTIONS, STORED_REASON};
use klamm_config::Config;

const PAGE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../../docs/reference/kafka-settings.md"
);
const MARKER: &str = "<!-- The rest of this page is made by src/config/kafka/tests/manual.rs -->\n";

fn describe(fate: &Fate) -> String {
    let key = |key: &str| {
        // A key without a default has no value to find.
        let is_optional = ["node.rack", "cluster.kafka_id"].contains(&key);
        assert!(is_optional || Config::has_key(key), "{key}");
        format!("`{key}`")
    };
    match *fate {
        Fate::Number(name) | Fate::Flag(name) | Fate::Text(name) => key(name),
        Fate::Bounded(name, min, i64::MAX) => format!("{}, at least {min}", key(name)),
        Fate::Bounded(name, min, max) => format!("{}, from {min} to {max}", key(name)),
        Fate::Default => "`[defaults]`".to_owned(),
        Fate::Combined(text) => text.to_owned(),
        Fate::Stored => format!("No effect: {STORED_REASON}. Tools can read the value."),
        Fate::NoEffect(reason) => format!("No effect: {reason}."),
        Fate::Refused(advice, []) => format!("Refused. {}.", capitalised(advice)),
        Fate::Refused(advice, _) => format!(
            "Refused unless it has Kafka's default. {}.",
            capitalised(advice)
        ),
    }
}

fn capitalised(text: &str) -> String {
    text[..1].to_uppercase() + &text[1..]
}

#[test]
fn the_manual_has_the_table() {
    let page = std::fs::read_to_string(PAGE).unwrap();
    let mut made = page.split_once(MARKER).unwrap().0.to_owned() + MARKER;
    for (heading, rows) in SECTIONS {
        write!(made, "\n## {heading}\n\n| Kafka | Klamm |\n|---|---|\n").unwrap();
        for row in rows {
            let names = Vec::from_iter(row.names.split_whitespace()).join("`, `");
            writeln!(made, "| `{names}` | {} |", describe(&row.fate)).unwrap();
        }
    }
    match std::env::var_os("KLAMM_UPDATE_DOCS") {
        Some(_) => std::fs::write(PAGE, made).unwrap(),
        None => assert!(
            page == made,
            "the page is outdated: see this file's first line"
        ),
    }
}
