//! How brokers and clients reach each other: DNS lookups, and TLS with rustls. Certificates are reloaded when their
//! files change. The feature `issue` adds a certificate authority, and `http` an HTTP client.

mod certificate;
mod client;
mod der;
mod dns;
mod error;
mod explain;
mod file;
mod flush;
#[cfg(feature = "http")]
mod http;
#[cfg(feature = "issue")]
mod issue;
mod password;
mod server;
mod stream;
mod subject;
mod trust;
mod version_1;

#[cfg(test)]
mod tests;

use std::sync::{Arc, LazyLock};

use rustls::crypto::CryptoProvider;
use rustls::crypto::aws_lc_rs::{cipher_suite, default_provider};

pub use client::ClientTls;
pub use dns::{LOOKUP_TIMEOUT, LookupError, Resolved, Resolver};
pub use error::TlsError;
pub use explain::explain;
pub use file::{PemFile, TlsFile};
pub use flush::{flush_records, try_flush_records};
#[cfg(feature = "http")]
pub use http::http_agent;
#[cfg(feature = "issue")]
pub use issue::{Authority, Issued};
pub use password::{Password, ServerPasswords};
pub use rustls;
pub use server::{ServerFiles, ServerTls};
pub use stream::{Stream, begins_with_tls};

/// The algorithms that Klamm uses. AES-128-GCM comes first, since it is the fastest.
pub fn crypto_provider() -> Arc<CryptoProvider> {
    static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
        let fastest = [
            cipher_suite::TLS13_AES_128_GCM_SHA256,
            cipher_suite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
            cipher_suite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
        ];
        let mut provider = default_provider();
        (provider.cipher_suites).sort_by_key(|suite| !fastest.contains(suite));
        Arc::new(provider)
    });
    PROVIDER.clone()
}
