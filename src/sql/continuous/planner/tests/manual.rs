//! Runs the examples of `docs/reference/sql.md`. `KLAMM_UPDATE_DOCS=1` writes their results, and the list of other functions.

use std::collections::BTreeSet;
use std::mem::discriminant;

use datafusion::prelude::SessionContext;
use klamm_sql_language::{Statement, parse};

use super::rig::Rig;

const PAGE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../../../docs/reference/sql.md"
);
const MARKER: &str =
    "<!-- The rest of this page is made by src/sql/continuous/planner/tests/manual.rs -->\n";

/// The rows of the tables whose header begins like this.
fn rows<'a>(page: &'a str, header: &'a str) -> impl Iterator<Item = &'a str> {
    let tables = page
        .split("\n\n")
        .filter(move |block| block.starts_with(header));
    tables.flat_map(|table| table.lines().skip(2))
}

/// The code in a row's cell.
fn code(row: &str, cell: usize) -> String {
    let cell = row.trim_matches(['|', ' ']).split(" | ").nth(cell);
    cell.unwrap().trim_matches('`').replace("\\|", "|")
}

async fn result_of(rig: &Rig, example: &str) -> String {
    // The rig sorts the rows, and an aggregate has no time to sort by.
    let mut query = format!("SELECT placed, {example} AS v FROM t");
    if rig.once(&query).await.is_err() {
        query = format!("SELECT {example} AS v FROM t");
    }
    let rows = rig.once(&query).await.expect(&query);
    let remark = match rig
        .continuously(&format!("CREATE TABLE out AS {query}"))
        .await
    {
        Ok(_) => "",
        Err(_) => " †",
    };
    let value = |row: &String| {
        format!(
            "`{}`",
            row[..row.len() - 1].split_once(r#""v":"#).unwrap().1
        )
    };
    let mut values = Vec::from_iter(rows.iter().map(value));
    if values.iter().all(|value| *value == values[0]) {
        values.truncate(1);
    }
    values.join(", ").replace('|', "\\|") + remark
}

/// DataFusion's functions that no example calls.
fn other_functions(examples: &str) -> String {
    let words = BTreeSet::from_iter(
        examples.split(|letter: char| !letter.is_alphanumeric() && letter != '_'),
    );
    let state = SessionContext::new().state();
    let kinds = [
        (
            "Scalar",
            BTreeSet::from_iter(state.scalar_functions().keys()),
        ),
        (
            "Aggregate",
            BTreeSet::from_iter(state.aggregate_functions().keys()),
        ),
    ];
    String::from_iter(kinds.map(|(kind, names)| {
        let others = names
            .into_iter()
            .filter(|name| !words.contains(name.as_str()));
        let others = Vec::from_iter(others.map(|name| format!("`{name}`")));
        format!("\n**{kind}:** {}\n", others.join(", "))
    }))
}

#[tokio::test]
async fn the_manual_has_the_results_of_its_examples() {
    let page = std::fs::read_to_string(PAGE).unwrap();
    let records = page.lines().filter(|line| line.starts_with('{'));
    let records = Vec::from_iter(records.map(|record| format!("k {record}")));
    let rig = Rig::of(&Vec::from_iter(records.iter().map(String::as_str)));
    let (mut made, mut examples) = (page.split_once(MARKER).unwrap().0.to_owned(), String::new());
    for row in rows(&page, "| Purpose | Example |") {
        let (example, (kept, _)) = (code(row, 1), row.rsplit_once("` | ").unwrap());
        made = made.replace(
            row,
            &format!("{kept}` | {} |", result_of(&rig, &example).await),
        );
        examples += &format!("{example} ");
    }
    made = made + MARKER + &other_functions(&examples);
    match std::env::var_os("KLAMM_UPDATE_DOCS") {
        Some(_) => std::fs::write(PAGE, made).unwrap(),
        None => assert!(
            page == made,
            "the page is outdated: see this file's first line"
        ),
    }
}

#[test]
fn the_manual_has_an_example_of_every_statement() {
    let page = std::fs::read_to_string(PAGE).unwrap();
    let mut kinds = Vec::new();
    for row in rows(&page, "| Purpose | Statement |") {
        let statement = parse(&code(row, 1)).expect(row).remove(0);
        // A new kind of statement doesn't compile here. Give it an example, and count it below.
        let (Statement::Select(..)
        | Statement::Describe(_)
        | Statement::ShowTables
        | Statement::ShowQueries
        | Statement::ShowCreate(_)
        | Statement::Create(_)
        | Statement::ExplainCreate(_)
        | Statement::InsertValues(..)
        | Statement::InsertSelect(_)
        | Statement::Pause(_)
        | Statement::Resume(_)
        | Statement::Alter(..)
        | Statement::Drop { .. }) = statement;
        if !kinds.contains(&discriminant(&statement)) {
            kinds.push(discriminant(&statement));
        }
    }
    assert_eq!(kinds.len(), 13);
}
