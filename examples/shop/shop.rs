//! Two services that exchange orders and payments, each exactly once. `examples/shop/run` kills them while they work.
//!
//! ```text
//! orders ──▶ order service ──▶ charges ──▶ payment service ──▶ receipts ──▶ order service ──▶ outcomes
//! ```

use klamm_streams::format::{Json, Text};
use klamm_streams::{Client, Config, Processor, Scope, Topic, Topology};
use serde::{Deserialize, Serialize};

/// What each customer may spend.
const CREDIT_CENTS: u64 = 100_000;

#[derive(Clone, Serialize, Deserialize)]
struct Order {
    customer: String,
    cents: u64,
}

#[derive(Clone, Serialize, Deserialize)]
struct Charge {
    order: String,
    cents: u64,
}

#[derive(Clone, Serialize, Deserialize)]
enum Receipt {
    Paid { credit_left: u64 },
    Declined,
}

/// By customer.
fn charges() -> Topic<String, Charge> {
    Topic::new("charges", Text, Json)
}

/// By order.
fn receipts() -> Topic<String, Receipt> {
    Topic::new("receipts", Text, Json)
}

fn order_service(topology: &Topology) {
    let orders = topology.stream(&Topic::new("orders", Text, Json));
    orders
        .map(|order, Order { customer, cents }| (customer, Charge { order, cents }))
        .to(&charges());
    topology
        .stream(&receipts())
        .join_table("orders", &orders.to_table())
        .map_values(|(receipt, Order { customer, cents })| match receipt {
            Receipt::Paid { credit_left } => {
                format!("{customer} paid {cents} and has {credit_left} left")
            }
            Receipt::Declined => format!("{customer} can't pay {cents}"),
        })
        .to(&Topic::new("outcomes", Text, Text));
}

fn payment_service(topology: &Topology) {
    topology
        .stream(&charges())
        .process("accounts", Account)
        .map(|_, (order, receipt)| (order, receipt))
        .to(&receipts());
}

struct Account;

impl Processor for Account {
    type Key = String;
    type Input = Charge;
    type State = u64;
    type Output = (String, Receipt);

    fn process(&self, Charge { order, cents }: Charge, scope: &mut Scope<Self>) {
        match scope.state.unwrap_or(CREDIT_CENTS).checked_sub(cents) {
            Some(credit_left) => {
                scope.state = Some(credit_left);
                scope.emit((order, Receipt::Paid { credit_left }));
            }
            None => scope.emit((order, Receipt::Declined)),
        }
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    env_logger::init_from_env(env_logger::Env::new().default_filter_or("warn"));
    let (service, topology) = (std::env::args().nth(1).unwrap_or_default(), Topology::new());
    match service.as_str() {
        "order-service" => order_service(&topology),
        "payment-service" => payment_service(&topology),
        _ => anyhow::bail!("usage: shop order-service|payment-service"),
    }
    let address = std::env::var("KLAMM_BOOTSTRAP").unwrap_or("127.0.0.1:7070".into());
    let client = Client::connect(address.as_str()).await?;
    // With a name, a restarted instance needn't wait for its predecessor's session to end.
    Ok(topology
        .run(&client, Config::new(service).instance_id("only"))
        .await?)
}
