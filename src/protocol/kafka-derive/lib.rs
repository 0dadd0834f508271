//! `#[derive(Kafka)]` implements Kafka's binary encoding for a struct.
//!
//! Attributes describe the fields as Kafka's own message files do in JSON:
//!
//! ```ignore
//! #[derive(Kafka)]
//! pub struct Response {
//!     #[kafka("1+")]
//!     pub throttle_time_ms: i32,
//!     #[kafka("2+", nullable = "2+")]
//!     pub cluster_id: Option<String>,
//!     #[kafka("10+", tag = 0)]
//!     pub node_endpoints: Vec<NodeEndpoint>,
//!     #[kafka(none)]
//!     pub server_software_version: String,
//! }
//! ```
//!
//! - First come the versions that have the field: `"3+"`, `"0-8"`, `"5"`, or `none` for a field that
//!   Kafka doesn't have. Without an attribute, all versions have it.
//! - `nullable`: the versions in which an `Option` may be null. Without it, all. In other versions null
//!   is an error, and `None` is written as the type's default.
//! - `default`: the value in versions without the field. Without it, the type's default.
//! - `tag`: makes it a tagged field (KIP-482), which is omitted when it has its default.
//!
//! `#[kafka(adapt)]` on a struct is for versions that differ in other ways: the struct implements
//! `Adapt`, whose methods are called after decoding and before encoding.
//!
//! The derive implements `Field` and `NullableField` of `crate::kafka`, and `Default` with the default
//! of each field. A field named `throttle_time_ms` can be reached through `Field`.

mod attributes;
mod generate;

use proc_macro::TokenStream;
use syn::{DeriveInput, parse_macro_input};

/// See the crate's documentation.
#[proc_macro_derive(Kafka, attributes(kafka))]
pub fn derive_kafka(input: TokenStream) -> TokenStream {
    let input = parse_macro_input!(input as DeriveInput);
    generate::kafka(&input)
        .unwrap_or_else(syn::Error::into_compile_error)
        .into()
}
