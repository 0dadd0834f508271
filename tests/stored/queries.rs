//! Continuous queries with state: an aggregate, and a join whose rows still wait for their partners.

use klamm_harness::binary;
use klamm_harness::process::Process;
use klamm_harness::sql::{User, stop};
use serde_json::json;

use crate::fixture::Release;
use crate::server::Server;

/// The first release whose fixture must have queries.
pub const SINCE: Release = Release(0, 4, 0);
/// The worker's local state in a fixture's directory.
pub const STATE: &str = "sql-state";

const CREATE: &str = "
    CREATE TABLE revenue AS
    SELECT city, sum(cents) AS cents, count(DISTINCT cents) AS prices FROM sales GROUP BY city;
    CREATE STREAM shipped AS
    SELECT s.id, s.city, p.carrier FROM sales s JOIN parcels p ON s.id = p.id";
const REVENUE: &str = "SELECT city, cents, prices FROM revenue ORDER BY city";
const SHIPPED: &str = "SELECT id, city, carrier FROM shipped ORDER BY id";

fn user(server: &Server) -> User {
    let node = server.addresses();
    User::new(&node.address, &format!("http://{}", node.http))
}

fn start_worker(server: &Server, user: &User, variables: &[(&str, &str)]) -> Process {
    let mut command = user.command(binary::path());
    command.args(["sql", "serve", "--session-timeout", "45s", "--state-dir"]);
    command.arg(server.directory.join(STATE));
    command.args(user.addresses());
    command.envs(variables.iter().copied());
    Process::start(command, true)
}

fn sell(server: &Server, id: i32, city: &str, cents: i32) {
    let sale = json!({"id": id, "city": city, "cents": cents});
    server.connect().produce("sales", [sale.to_string()]);
}

fn ship(server: &Server, id: i32, carrier: &str) {
    let parcel = json!({"id": id, "carrier": carrier});
    server.connect().produce("parcels", [parcel.to_string()]);
}

fn await_first_results(user: &User) {
    user.await_rows(REVENUE, &["Bonn,1200,1", "Oslo,750,2"]);
    user.await_rows(SHIPPED, &["1,Oslo,bike"]);
}

/// `variables` are for the worker's environment.
pub fn write(server: &Server, variables: &[(&str, &str)]) {
    server.create_topic("sales", 1, &[]);
    server.create_topic("parcels", 1, &[]);
    sell(server, 1, "Oslo", 250);
    sell(server, 2, "Oslo", 500);
    sell(server, 3, "Bonn", 1200);
    ship(server, 4, "boat");
    ship(server, 1, "bike");
    let user = user(server);
    user.run(CREATE);
    let worker = start_worker(server, &user, variables);
    await_first_results(&user);
    stop(worker);
    // So the later results can only come from the stored state.
    server.run("topic delete-records sales -p 0 --before 3 --execute");
    server.run("topic delete-records parcels -p 0 --before 2 --execute");
}

pub fn resume(server: &Server) {
    let user = user(server);
    await_first_results(&user);
    let worker = start_worker(server, &user, &[]);
    sell(server, 4, "Oslo", 250);
    ship(server, 3, "van");
    user.await_rows(REVENUE, &["Bonn,1200,1", "Oslo,1000,2"]);
    user.await_rows(SHIPPED, &["1,Oslo,bike", "3,Bonn,van", "4,Oslo,boat"]);
    stop(worker);
}
