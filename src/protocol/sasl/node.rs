//! KLAMM-NODE: the login of a node that is a client of its own cluster, such as for its schema registry.
//!
//! Both sides send a nonce. Then the client proves that it knows the cluster's secret, and after it the server. The
//! proofs cover the TLS session, so the client needn't verify the server's certificate.

use std::fmt;

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use subtle::ConstantTimeEq;

use super::{SaslError, random_token, token};
use klamm_model::{SCRAM_ITERATIONS, ScramCredential};

/// A key that only the nodes of a cluster have. `Debug` doesn't show it.
#[derive(Clone)]
pub struct NodeKey(Hmac<Sha256>);

impl NodeKey {
    /// The key for this secret of a cluster.
    pub fn new(secret: &[u8]) -> NodeKey {
        NodeKey(Hmac::new_from_slice(secret).expect("HMAC takes keys of any length"))
    }

    /// A key for a single node.
    pub fn random() -> NodeKey {
        NodeKey::new(random_token().as_bytes())
    }

    /// A keyed hash. No two lists of a purpose and parts have the same one.
    pub fn sign(&self, purpose: &str, parts: &[&[u8]]) -> [u8; 32] {
        let mut mac = self.0.clone();
        for part in [b"klamm sasl", purpose.as_bytes()].iter().chain(parts) {
            mac.update(&(part.len() as u64).to_be_bytes());
            mac.update(part);
        }
        mac.finalize().into_bytes().into()
    }

    /// A credential for a user who doesn't exist, which no password fits. Its salt is always the same, like a real one.
    pub fn decoy(&self, user: &str, mechanism: &str) -> ScramCredential {
        let hash = self.sign("decoy", &[user.as_bytes(), mechanism.as_bytes()]);
        ScramCredential {
            salt: token(&std::array::from_fn(|at| hash[at])).into_bytes(),
            iterations: *SCRAM_ITERATIONS.start(),
            stored_key: Vec::new(),
            server_key: Vec::new(),
        }
    }
}

impl fmt::Debug for NodeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NodeKey(hidden)")
    }
}

/// The last message of each side.
pub struct Proofs {
    pub(super) client: [u8; 32],
    pub(super) server: [u8; 32],
}

impl Proofs {
    pub(super) fn new(key: &NodeKey, binding: Option<[u8; 32]>, nonces: [&[u8]; 2]) -> Proofs {
        let parts = [
            binding.as_ref().map_or(&[][..], |it| it),
            nonces[0],
            nonces[1],
        ];
        Proofs {
            client: key.sign("client", &parts),
            server: key.sign("server", &parts),
        }
    }

    /// The server's first message, and its state until the proof arrives. `binding` is that of the TLS session.
    pub fn challenge(
        key: &NodeKey,
        binding: Option<[u8; 32]>,
        client_nonce: &[u8],
    ) -> (Vec<u8>, Proofs) {
        let nonce = random_token().into_bytes();
        let proofs = Proofs::new(key, binding, [client_nonce, &nonce]);
        (nonce, proofs)
    }

    /// Checks the client's proof, and returns the server's.
    pub fn verify(&self, proof: &[u8]) -> Result<Vec<u8>, SaslError> {
        match bool::from(proof.ct_eq(&self.client)) {
            true => Ok(self.server.to_vec()),
            false => Err(SaslError::WrongCredentials),
        }
    }
}
