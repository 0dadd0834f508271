//! SCRAM (RFC 5802) as Kafka has it: without channel binding, and passwords are their UTF-8 bytes, without SASLprep.
//!
//! ```text
//! client: n,,n=user,r=nonce
//! server: r=longer nonce,s=salt,i=iterations
//! client: c=biws,r=longer nonce,p=proof
//! server: v=signature
//! ```

use base64::prelude::{BASE64_STANDARD, Engine};
use hmac::{Hmac, KeyInit, Mac};
use pbkdf2::pbkdf2_hmac_array;
use sha2::{Digest, Sha256, Sha512};
use subtle::ConstantTimeEq;

use super::{SaslError, random_token, text};
use klamm_model::{SCRAM_ITERATIONS, ScramCredential, ScramMechanism};

/// No channel binding and no authorization id; and the same in base64.
const HEADER: &str = "n,,";
const ENCODED_HEADER: &str = "biws";

/// A salt for a new password.
pub fn random_salt() -> Vec<u8> {
    random_token().into_bytes()
}

/// The slow hash of a password. It takes milliseconds.
pub fn salted_password(
    mechanism: ScramMechanism,
    password: &[u8],
    salt: &[u8],
    iterations: u32,
) -> Vec<u8> {
    match mechanism {
        ScramMechanism::Sha256 => {
            pbkdf2_hmac_array::<Sha256, 32>(password, salt, iterations).into()
        }
        ScramMechanism::Sha512 => {
            pbkdf2_hmac_array::<Sha512, 64>(password, salt, iterations).into()
        }
    }
}

/// What a server stores instead of the salted password.
pub fn credential(
    mechanism: ScramMechanism,
    salted_password: &[u8],
    salt: &[u8],
    iterations: u32,
) -> ScramCredential {
    ScramCredential {
        salt: salt.to_vec(),
        iterations,
        stored_key: hash(mechanism, &client_key(mechanism, salted_password)),
        server_key: hmac(mechanism, salted_password, b"Server Key"),
    }
}

/// Whether this is the password of the credential. It takes milliseconds.
pub fn is_password(
    mechanism: ScramMechanism,
    credential: &ScramCredential,
    password: &[u8],
) -> bool {
    let salted = salted_password(mechanism, password, &credential.salt, credential.iterations);
    is_client_key(mechanism, credential, &client_key(mechanism, &salted))
}

/// The client's first message.
#[derive(Debug)]
pub struct ClientFirst {
    /// The name that the client claims.
    pub user: String,
    nonce: String,
    /// The message without its header.
    bare: String,
}

impl ClientFirst {
    pub(super) fn new(user: &str, nonce: String) -> ClientFirst {
        let name = user.replace('=', "=3D").replace(',', "=2C");
        ClientFirst {
            user: user.to_owned(),
            bare: format!("n={name},r={nonce}"),
            nonce,
        }
    }

    pub(super) fn message(&self) -> Vec<u8> {
        format!("{HEADER}{}", self.bare).into_bytes()
    }

    /// Extensions are ignored, except that for delegation tokens.
    pub fn parse(message: &[u8]) -> Result<ClientFirst, SaslError> {
        let parts: Vec<&str> = text(message)?.splitn(3, ',').collect();
        let ["n" | "y", identity, bare] = parts[..] else {
            return Err(SaslError::Malformed("it must begin with \"n,\""));
        };
        let mut fields = bare.split(',');
        let name = field(fields.next(), "n=")?;
        let nonce = field(fields.next(), "r=")?;
        if !identity.is_empty() && identity.strip_prefix("a=") != Some(name) {
            return Err(SaslError::OtherIdentity);
        }
        if fields.any(|extension| extension.eq_ignore_ascii_case("tokenauth=true")) {
            return Err(SaslError::Malformed("delegation tokens aren't supported"));
        }
        Ok(ClientFirst {
            user: unescape(name)?,
            nonce: nonce.to_owned(),
            bare: bare.to_owned(),
        })
    }

    /// The server's first message, and its state until the proof arrives.
    pub fn challenge(
        self,
        mechanism: ScramMechanism,
        credential: ScramCredential,
    ) -> (Vec<u8>, Challenge) {
        self.challenge_with(mechanism, credential, &random_token())
    }

    pub(super) fn challenge_with(
        self,
        mechanism: ScramMechanism,
        credential: ScramCredential,
        server_nonce: &str,
    ) -> (Vec<u8>, Challenge) {
        let nonce = self.nonce + server_nonce;
        let salt = BASE64_STANDARD.encode(&credential.salt);
        let message = format!("r={nonce},s={salt},i={}", credential.iterations);
        let challenge = Challenge {
            mechanism,
            credential,
            transcript: format!("{},{message}", self.bare),
            nonce,
        };
        (message.into_bytes(), challenge)
    }

    /// The client's last message, and the last message that it expects of the server. `salted` hashes the password with
    /// a salt and a number of iterations.
    pub(super) fn prove(
        &self,
        mechanism: ScramMechanism,
        server_first: &[u8],
        salted: impl FnOnce(&[u8], u32) -> Vec<u8>,
    ) -> Result<(Vec<u8>, Vec<u8>), SaslError> {
        let server_first = text(server_first)?;
        let mut fields = server_first.split(',');
        let nonce = field(fields.next(), "r=")?;
        let salt = decode(field(fields.next(), "s=")?)?;
        let iterations = field(fields.next(), "i=")?.parse().ok();
        let iterations = iterations.filter(|it| SCRAM_ITERATIONS.contains(it));
        let iterations =
            iterations.ok_or(SaslError::Malformed("the iteration count is out of range"))?;
        if !nonce.starts_with(&self.nonce) {
            return Err(SaslError::Malformed("the nonce is wrong"));
        }
        let salted = salted(&salt, iterations);
        let keys = credential(mechanism, &salted, &salt, iterations);
        let unproven = format!("c={ENCODED_HEADER},r={nonce}");
        let transcript = format!("{},{server_first},{unproven}", self.bare);
        let signature = hmac(mechanism, &keys.stored_key, transcript.as_bytes());
        let proof = BASE64_STANDARD.encode(xor(&client_key(mechanism, &salted), &signature));
        let message = format!("{unproven},p={proof}").into_bytes();
        Ok((message, server_final(mechanism, &keys, &transcript)))
    }
}

/// A server that waits for the client's proof.
pub struct Challenge {
    mechanism: ScramMechanism,
    credential: ScramCredential,
    nonce: String,
    /// The first two messages.
    transcript: String,
}

impl Challenge {
    /// The credential that the proof is checked against.
    pub fn credential(&self) -> &ScramCredential {
        &self.credential
    }

    /// Checks the client's last message, and returns the server's.
    pub fn verify(&self, client_final: &[u8]) -> Result<Vec<u8>, SaslError> {
        let parts = text(client_final)?.rsplit_once(",p=");
        let (unproven, proof) = parts.ok_or(SaslError::Malformed("the proof is missing"))?;
        let mut fields = unproven.split(',');
        field(fields.next(), "c=")?;
        // Before 2.6.1 librdkafka repeats its own nonce in front.
        if !field(fields.next(), "r=")?.ends_with(&self.nonce) {
            return Err(SaslError::Malformed("the nonce is wrong"));
        }
        let (mechanism, credential) = (self.mechanism, &self.credential);
        let transcript = format!("{},{unproven}", self.transcript);
        let signature = hmac(mechanism, &credential.stored_key, transcript.as_bytes());
        let proof = decode(proof)?;
        let client_key = xor(&proof, &signature);
        match proof.len() == signature.len() && is_client_key(mechanism, credential, &client_key) {
            true => Ok(server_final(mechanism, credential, &transcript)),
            false => Err(SaslError::WrongCredentials),
        }
    }
}

fn server_final(
    mechanism: ScramMechanism,
    credential: &ScramCredential,
    transcript: &str,
) -> Vec<u8> {
    let signature = hmac(mechanism, &credential.server_key, transcript.as_bytes());
    format!("v={}", BASE64_STANDARD.encode(signature)).into_bytes()
}

fn client_key(mechanism: ScramMechanism, salted_password: &[u8]) -> Vec<u8> {
    hmac(mechanism, salted_password, b"Client Key")
}

fn is_client_key(mechanism: ScramMechanism, credential: &ScramCredential, key: &[u8]) -> bool {
    hash(mechanism, key).ct_eq(&credential.stored_key).into()
}

/// The value of a field with this prefix, which mustn't be empty.
fn field<'a>(field: Option<&'a str>, prefix: &str) -> Result<&'a str, SaslError> {
    let value = field.and_then(|field| field.strip_prefix(prefix));
    (value.filter(|value| !value.is_empty())).ok_or(SaslError::Malformed("a field is missing"))
}

pub(super) fn unescape(name: &str) -> Result<String, SaslError> {
    let mut parts = name.split('=');
    let mut user = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        match part.split_at_checked(2) {
            Some(("2C", rest)) => user.extend([",", rest]),
            Some(("3D", rest)) => user.extend(["=", rest]),
            _ => return Err(SaslError::Malformed("a \"=\" in the name isn't escaped")),
        }
    }
    Ok(user)
}

fn decode(base64: &str) -> Result<Vec<u8>, SaslError> {
    let decoded = BASE64_STANDARD.decode(base64);
    decoded.map_err(|_| SaslError::Malformed("a field isn't base64"))
}

fn xor(left: &[u8], right: &[u8]) -> Vec<u8> {
    left.iter().zip(right).map(|(a, b)| a ^ b).collect()
}

fn hash(mechanism: ScramMechanism, bytes: &[u8]) -> Vec<u8> {
    match mechanism {
        ScramMechanism::Sha256 => Sha256::digest(bytes).to_vec(),
        ScramMechanism::Sha512 => Sha512::digest(bytes).to_vec(),
    }
}

fn hmac(mechanism: ScramMechanism, key: &[u8], bytes: &[u8]) -> Vec<u8> {
    fn of<M: Mac + KeyInit>(key: &[u8], bytes: &[u8]) -> Vec<u8> {
        let mac = M::new_from_slice(key).expect("HMAC takes keys of any length");
        mac.chain_update(bytes).finalize().into_bytes().to_vec()
    }
    match mechanism {
        ScramMechanism::Sha256 => of::<Hmac<Sha256>>(key, bytes),
        ScramMechanism::Sha512 => of::<Hmac<Sha512>>(key, bytes),
    }
}
