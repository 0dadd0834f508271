//! The public keys of an issuer, from a JSON Web Key Set (RFC 7517).

use jsonwebtoken::jwk::Jwk;
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey};
use serde_json::Value;

use super::tokens::Signature;

/// The keys that verify signatures.
#[derive(Default)]
pub struct KeySet(Vec<Key>);

struct Key {
    id: Option<String>,
    /// The only one that the key is for.
    algorithm: Option<Algorithm>,
    key: DecodingKey,
}

impl KeySet {
    /// Leaves out symmetric keys, keys for encryption, and those of unknown kinds.
    pub fn parse(json: &[u8]) -> Result<KeySet, String> {
        let set: Value = serde_json::from_slice(json).unwrap_or_default();
        let keys = set["keys"]
            .as_array()
            .ok_or("it is not a JSON Web Key Set")?;
        Ok(KeySet(keys.iter().filter_map(Key::parse).collect()))
    }

    /// The number of keys.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// A token needs no key id if there is only one key, as in OpenID Connect.
    pub(super) fn find(&self, signature: &Signature) -> Option<&DecodingKey> {
        let is_named = |key: &Key| match signature.key_id {
            Some(_) => key.id == signature.key_id,
            None => self.count() == 1,
        };
        let found = self.0.iter().find(|key| {
            is_named(key)
                && key.key.family() == signature.algorithm.family()
                && key.algorithm.is_none_or(|it| it == signature.algorithm)
        });
        found.map(|found| &found.key)
    }
}

impl Key {
    fn parse(json: &Value) -> Option<Key> {
        let operations = json["key_ops"].as_array();
        if json.get("use").is_some_and(|it| it != "sig")
            || operations.is_some_and(|all| all.iter().all(|it| it != "verify"))
        {
            return None;
        }
        let algorithm = json["alg"].as_str().map(str::parse).transpose().ok()?;
        let jwk: Jwk = serde_json::from_value(json.clone()).ok()?;
        let key = DecodingKey::from_jwk(&jwk).ok()?;
        (key.family() != AlgorithmFamily::Hmac).then_some(Key {
            id: jwk.common.key_id,
            algorithm,
            key,
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_key_is_found_only_for_signatures_of_its_kind() {
        let set = json!({"keys": [
            {"kid": "any", "kty": "RSA", "n": "AQAB", "e": "AQAB", "key_ops": ["verify"]},
            {"kid": "pss", "kty": "RSA", "n": "AQAB", "e": "AQAB", "alg": "PS256", "use": "sig"},
            {"kid": "enc", "kty": "RSA", "n": "AQAB", "e": "AQAB", "use": "enc"},
            {"kid": "wrap", "kty": "RSA", "n": "AQAB", "e": "AQAB", "key_ops": ["wrapKey"]},
            {"kid": "oaep", "kty": "RSA", "n": "AQAB", "e": "AQAB", "alg": "RSA-OAEP"},
            {"kid": "oct", "kty": "oct", "k": "AQAB"},
            {"kid": "new", "kty": "AKP"},
            7,
        ]});
        let set = KeySet::parse(set.to_string().as_bytes()).unwrap();
        assert_eq!(set.count(), 2);
        for (id, algorithm, is_found) in [
            (Some("any"), Algorithm::RS256, true),
            (Some("any"), Algorithm::PS512, true),
            (Some("any"), Algorithm::ES256, false),
            (Some("any"), Algorithm::HS256, false),
            (Some("pss"), Algorithm::PS256, true),
            (Some("pss"), Algorithm::RS256, false),
            (None, Algorithm::RS256, false),
        ] {
            let key_id = id.map(str::to_owned);
            let found = set.find(&Signature { algorithm, key_id });
            assert_eq!(found.is_some(), is_found, "{id:?} {algorithm:?}");
        }
        for text in ["", "<html>", "[]", r#"{"keys": 1}"#] {
            assert!(KeySet::parse(text.as_bytes()).is_err(), "{text}");
        }
    }
}
