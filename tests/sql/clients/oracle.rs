//! Random expressions and queries get PostgreSQL's answer or a refusal. The checker is `tests/sql/oracle/check.py`.

use std::env;

use super::{Listener, python_of};
use crate::postgresql::PostgreSql;
use crate::scripts::{file, run};
use crate::server::Server;

fn compare(options: &[&str]) {
    let (server, database) = (Server::start(), PostgreSql::start());
    let listener = Listener::start(&server, &[]);
    let mut check = server.command(python_of("oracle"));
    check.arg("-B").arg(file("tests/sql/oracle/check.py"));
    check.args([
        database.connection_string(),
        format!("host=127.0.0.1 port={}", listener.port),
    ]);
    println!("{}", run(check.args(options)));
}

#[test]
#[ignore = "needs PostgreSQL, and `cargo build -p klamm-sql`"]
fn random_queries_get_the_answers_of_postgresql() {
    compare(&["--steps", "600"]);
}

#[test]
#[ignore = "needs PostgreSQL, and `cargo build -p klamm-sql`"]
fn random_queries_get_the_answers_of_postgresql_in_a_time_zone() {
    compare(&["--steps", "300", "--zone", "America/New_York"]);
}

#[test]
#[ignore = "needs PostgreSQL, and `cargo build -p klamm-sql`; takes KLAMM_CHAOS_SECONDS"]
fn a_long_search_finds_no_other_answer() {
    let setting =
        |name, default| env::var(name).map_or(default, |value| value.parse::<u64>().unwrap());
    let (seed, seconds) = (
        setting("KLAMM_SEED", 1),
        setting("KLAMM_CHAOS_SECONDS", 180),
    );
    for zone in ["UTC", "America/New_York"] {
        compare(&[
            "--seed",
            &seed.to_string(),
            "--seconds",
            &(seconds / 2).to_string(),
            "--zone",
            zone,
        ]);
    }
}
