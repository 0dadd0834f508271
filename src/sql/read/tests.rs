//! The shortcuts for usual JSON agree with another parser, however a record is written or damaged.

use fastrand::Rng;
use klamm_sql_data::{Field, Struct, Type, Value};
use serde_json::Value as Json;

use super::json::{KnownMembers, read};

const NAMES: [&str; 6] = ["a", "ab", "b\\\"", "c", "\\u0061b", "unknown"];
const VALUES: [&str; 8] = [
    "7",
    "12345678",
    "-1234567891.5",
    "null",
    r#""""#,
    r#""text with ä, } and \" in it""#,
    r#"{"ab":1}"#,
    "[1,2]",
];
/// With the neighbours of the digits in ASCII.
const DAMAGE: [&str; 9] = ["", ",", "\"", "}", "/", ":", "\\", "\n", "°"];

fn text_columns(names: &[&str]) -> Struct {
    Struct {
        fields: names.iter().map(|it| Field::new(*it, Type::Text)).collect(),
        is_closed: false,
    }
}

fn random_record(rng: &mut Rng) -> String {
    let mut names = Vec::from_iter(NAMES.into_iter().filter(|_| rng.u8(..4) > 0));
    if rng.u8(..4) == 0 {
        rng.shuffle(&mut names);
    }
    let (comma, colon) = rng
        .choice([(",", ":"), (", ", ": "), (" ,\n", " :")])
        .unwrap();
    let member = |name| format!("\"{name}\"{colon}{}", rng.choice(VALUES).unwrap());
    let mut text = format!(
        "{{{}}}",
        Vec::from_iter(names.iter().map(member)).join(comma)
    );
    let at = rng.usize(..text.len());
    if rng.bool() && text.as_bytes()[at].is_ascii() {
        text.replace_range(at..=at, rng.choice(DAMAGE).unwrap());
    }
    text
}

#[test]
fn members_are_found_and_damage_is_noticed() {
    let columns = text_columns(&["ab"]);
    let members = KnownMembers::new(&text_columns(&["a", "ab", "b\"", "c"]), &columns);
    let mut rng = Rng::with_seed(1);
    for _ in 0..20_000 {
        let (text, mut row) = (random_record(&mut rng), [Value::Null]);
        let outcome = read(&text, &columns, &members, false, None, &mut row);
        let expected = serde_json::from_str::<Json>(&text);
        assert_eq!(outcome.is_ok(), expected.is_ok(), "{text}");
        let Ok(expected) = expected else { continue };
        let found = match &row[0] {
            Value::Text(cell) if expected["ab"].is_string() => Json::from(&**cell),
            Value::Text(cell) => serde_json::from_str(cell).unwrap(),
            _ => Json::Null,
        };
        assert_eq!(found, expected["ab"], "{text}");
    }
}
