//! Klamm: a distributed, partitioned, replicated log broker, built as a system of actors.
//!
//! Each folder is a crate. Together they are the architecture, from the words that everything shares up to
//! the process that puts it all together; `docs/internals/architecture.md` draws them. Programs that talk to a broker
//! need [`client`] alone, which is what the package is with `default-features = false`. The features `admin`
//! and `serdes` add administrative tasks and records with schemas, still without the broker.
//!
//! Only [`client`] and the types in its interface are [stable](client#stability). `admin` and `serdes` are new, and may
//! still change. The other modules are public for Klamm's own binary, tests and benchmarks, and may change in any release.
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
