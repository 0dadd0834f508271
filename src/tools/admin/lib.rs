//! Administrative tasks that take several requests, on top of [`klamm_client::Admin`]. The package `klamm` has this
//! crate as `klamm::admin`, with the feature `admin`.
//!
//! A change is planned first. The plan is a plain value, which a program can show before it carries it out. Nothing here
//! prints: functions that wait report their progress to a callback.
//!
//! ```no_run
//! # mod klamm { pub mod admin { pub use klamm_admin::*; }
//! # pub mod client { pub use klamm_client::*; } pub mod model { pub use klamm_model::*; } }
//! use klamm::admin::{brokers, drain, reassignment};
//! use klamm::{client::Client, model::BrokerId};
//!
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! let admin = Client::connect("127.0.0.1:7070").await?.admin();
//! brokers::cordon(&admin, BrokerId(4)).await?;
//! let plan = drain::plan(&admin, BrokerId(4), &brokers::available(&admin).await?).await?;
//! reassignment::start(&admin, &plan, |outcome| println!("{outcome:?}")).await?;
//! drain::wait(&admin, BrokerId(4), |left| println!("partitions left: {left}")).await?;
//! # Ok(())
//! # }
//! ```

pub mod acls;
pub mod brokers;
pub mod drain;
mod error;
pub mod offsets;
pub mod patience;
pub mod placement;
pub mod reassignment;
pub mod transactions;
pub mod users;

pub use error::AdminError;
