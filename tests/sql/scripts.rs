//! Scripts that check their own results.

use std::path::{Path, PathBuf};
use std::process::Command;

use klamm_harness::binary;
use klamm_harness::sql::{Ended, klamm_sql};

use crate::server::Server;

pub fn file(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

#[track_caller]
pub fn run(command: &mut Command) -> String {
    Ended(command.output().unwrap()).stdout()
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn results_equal_those_of_duckdb_on_real_data() {
    let python = run(&mut Command::new(file("tests/sql/duckdb/install.sh")));
    let server = Server::start();
    println!(
        "{}",
        run(server
            .command(python.trim())
            .arg(file("tests/sql/duckdb/compare.py"))
            .args(server.addresses()))
    );
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn the_example_counts_errors_through_a_kill() {
    run_example("examples/errors/run");
}

#[test]
#[ignore = "needs PostgreSQL, and `cargo build -p klamm-sql`"]
fn the_example_reports_the_same_revenue_as_postgresql() {
    run_example("examples/revenue/run");
}

#[test]
#[ignore = "needs psql, and `cargo build -p klamm-sql`"]
fn the_example_shows_bestsellers_to_a_postgresql_client() {
    run_example("examples/bestsellers/run");
}

fn run_example(path: &str) {
    let mut example = Command::new(file(path));
    println!(
        "{}",
        run(example
            .env("KLAMM", binary::path())
            .env("KLAMM_SQL", klamm_sql()))
    );
}
