//! Klamm: a distributed, partitioned, replicated log broker, built as a system of actors.
//!
//! Each module is a crate, and `src/README.md` describes them. Programs that talk to a broker need [`client`] alone,
//! which is what the package is with `default-features = false`. The features `admin` and `serdes` add administrative
//! tasks and records with schemas, still without the broker.
//!
//! [`client`], `admin`, `serdes`, `connect` and the types in their interfaces are [stable](client#stability). The other
//! modules are public for Klamm's own binary, tests and benchmarks.
//!
//! A request goes this way: connection ([`server`]) → [`api`] → actor ([`actors`]) → [`engine`] → [`storage`].

#[doc(inline)]
pub use klamm_client as client;
#[doc(inline)]
pub use klamm_model as model;
#[doc(inline)]
pub use klamm_protocol as protocol;
#[doc(inline)]
pub use klamm_record as record;
#[doc(inline)]
pub use klamm_transport as transport;

#[cfg(feature = "admin")]
#[doc(inline)]
pub use klamm_admin as admin;

#[cfg(feature = "serdes")]
#[doc(inline)]
pub use klamm_serdes as serdes;

#[cfg(feature = "broker")]
pub use {
    klamm_actors as actors, klamm_api as api, klamm_config as config, klamm_connect as connect,
    klamm_engine as engine, klamm_node as node, klamm_raft as raft, klamm_security as security,
    klamm_server as server, klamm_storage as storage, klamm_web as web,
};

#[cfg(feature = "cli")]
pub use klamm_cli as cli;
