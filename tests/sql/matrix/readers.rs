//! The command line, the console and SQL.

use klamm_harness::http::request_with;
use serde_json::{Value, json};

use super::{Found, ROW, Topic};
use crate::server::Server;

pub fn consume(server: &Server, topic: &str) -> Vec<Value> {
    server
        .klamm(&["consume", topic, "--interpret"], "")
        .objects()
}

pub fn filter(server: &Server, topic: &str) -> Vec<Value> {
    let matching = |filter: &str| {
        server
            .klamm(&["consume", topic, "--interpret", "--filter", filter], "")
            .objects()
    };
    let all_equal = ROW
        .map(|(name, value)| format!("value.{name}={value}"))
        .join(" and ");
    [
        matching(&all_equal),
        matching("value.price>-19.99 or value.due>1969-12-31 or value.big<9007199254740993"),
    ]
    .concat()
}

pub fn console(server: &Server, topic: &str) -> Vec<Value> {
    let search = json!({"topic": topic, "filters": ["value.price<0"]}).to_string();
    let headers = ["Content-Type: application/json"];
    let (_, body) = request_with(
        server.node.http,
        "POST",
        "/api/v1/records/search",
        &headers,
        &search,
    )
    .unwrap();
    let found: Value = serde_json::from_str(&body).unwrap();
    let shown = |record: &Value| {
        let text = ["interpreted_value", "value"]
            .iter()
            .find_map(|it| record[it]["text"].as_str());
        serde_json::from_str(text.unwrap()).unwrap()
    };
    found["records"]
        .as_array()
        .expect(&body)
        .iter()
        .map(shown)
        .collect()
}

fn select(topic: &str) -> String {
    format!("SELECT {} FROM {topic}", ROW.map(|it| it.0).join(", "))
}

pub fn query(server: &Server, topic: &str) -> Vec<Value> {
    server.objects(&select(topic))
}

pub fn continuous_query(server: &Server, topics: &[Topic]) -> Found {
    let numbered = topics
        .iter()
        .enumerate()
        .map(|(number, it)| format!("SELECT {number} AS n, * FROM ({})", select(&it.name)));
    server.run(&format!(
        "CREATE STREAM everything AS {}",
        Vec::from_iter(numbered).join(" UNION ALL ")
    ));
    server.await_rows(
        "SELECT count(*) FROM everything",
        &[&(2 * topics.len()).to_string()],
    );
    let mut found = vec![Vec::new(); topics.len()];
    for row in consume(server, "everything") {
        found[row["n"].as_u64().unwrap() as usize].push(row);
    }
    found
}
