//! Verifies bearer tokens. They are JSON Web Tokens, and their algorithm says who must have signed them: HS256 is this
//! cluster's, and all others are the outside issuer's. So no key is ever used with an algorithm of the other kind.

use std::slice;
use std::time::{Duration, Instant};

use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, DecodingKey, Validation};
use serde_json::Value;

use super::identity::{Identity, OwnToken, Proof};
use super::{Authenticator, own_tokens};
use klamm_model::{Principal, Timestamp, validate_role_name, validate_user_name};
use klamm_protocol::sasl::oauth::{TOKEN_BYTES_MAX, TOKEN_ROLES_MAX};

const KEY_ID_BYTES_MAX: usize = 512;
/// A year. A token that is valid for longer counts as valid for a year.
const VALIDITY_MS_MAX: i64 = 365 * 24 * 60 * 60 * 1000;

/// Why a token isn't accepted. No text quotes the token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenError {
    /// The client needs another token.
    Invalid(&'static str),
    /// The broker can't check it now, and the client should try again.
    Unavailable(&'static str),
}

use TokenError::Invalid;

pub(super) const MALFORMED: TokenError =
    Invalid("the token is not a JSON Web Token with a supported signature");
pub(super) const WRONG_SIGNATURE: TokenError = Invalid("the token's signature is wrong");
const EXPIRED: TokenError = Invalid("the token has expired");

/// What a token's header says. It isn't verified yet.
pub(super) struct Signature {
    pub algorithm: Algorithm,
    pub key_id: Option<String>,
}

/// What a token must say.
pub(super) struct Expected<'a> {
    pub issuer: &'a str,
    /// One of them is enough.
    pub audiences: &'a [String],
    pub audience_claim: &'a str,
    /// Otherwise a token may lack that claim.
    pub requires_audience: bool,
    /// By how much the issuer's clock may differ.
    pub clock_skew: Duration,
    pub subject_claim: &'a str,
    pub roles_claim: Option<&'a str>,
}

pub(super) async fn verify(
    authenticator: &Authenticator,
    token: &str,
) -> Result<Identity, TokenError> {
    let signature = Signature::of(token)?;
    let images = authenticator.images.clone();
    match (signature.algorithm, &authenticator.issuer) {
        (Algorithm::HS256, _) => {
            own_tokens::verify(&authenticator.cluster_id, images, token, &signature).await
        }
        (_, Some(issuer)) => issuer.verify(token, &signature).await,
        (_, None) => Err(Invalid(
            "the token wasn't issued by this cluster, and security.oauth names no other issuer",
        )),
    }
}

impl Signature {
    pub fn of(token: &str) -> Result<Signature, TokenError> {
        if token.len() > TOKEN_BYTES_MAX {
            return Err(Invalid("the token is larger than 15 KiB"));
        }
        let header = jsonwebtoken::decode_header(token).map_err(|_| MALFORMED)?;
        match header.kid {
            Some(id) if id.len() > KEY_ID_BYTES_MAX => Err(MALFORMED),
            key_id => Ok(Signature {
                algorithm: header.alg,
                key_id,
            }),
        }
    }
}

impl Expected<'_> {
    /// Checks the signature and the registered claims, and returns all claims.
    pub fn claims(
        &self,
        token: &str,
        algorithm: Algorithm,
        key: &DecodingKey,
    ) -> Result<Value, TokenError> {
        let mut validation = Validation::new(algorithm);
        validation.set_required_spec_claims(&["exp", "iss"]);
        validation.set_issuer(&[self.issuer]);
        validation.validate_aud = false;
        validation.validate_nbf = true;
        validation.leeway = self.clock_skew.as_secs();
        let decoded = jsonwebtoken::decode(token, key, &validation);
        let claims = decoded
            .map(|it| it.claims)
            .map_err(|error| match error.kind() {
                ErrorKind::InvalidSignature => WRONG_SIGNATURE,
                ErrorKind::ExpiredSignature => EXPIRED,
                ErrorKind::ImmatureSignature => Invalid("the token isn't valid yet"),
                ErrorKind::InvalidIssuer => Invalid("the token is from another issuer"),
                ErrorKind::MissingRequiredClaim(_) => {
                    Invalid("the token lacks the exp or iss claim")
                }
                _ => MALFORMED,
            })?;
        self.check_audience(&claims)?;
        Ok(claims)
    }

    /// The claim is a name, or a list of names.
    fn check_audience(&self, claims: &Value) -> Result<(), TokenError> {
        let named = match claim(claims, self.audience_claim) {
            None | Some(Value::Null) => &[],
            Some(Value::Array(names)) => &names[..],
            Some(name) => slice::from_ref(name),
        };
        let is_ours = |name: &Value| self.audiences.iter().any(|it| name == it);
        match named {
            [] if self.requires_audience => Err(Invalid(
                "the token lacks the audience claim (security.oauth.audience_claim)",
            )),
            [] => Ok(()),
            _ if named.iter().any(is_ours) => Ok(()),
            _ => Err(Invalid("the token is for another audience")),
        }
    }

    /// The caller that verified claims stand for.
    pub fn identity(&self, claims: &Value, own: Option<OwnToken>) -> Result<Identity, TokenError> {
        let user = claim(claims, self.subject_claim).and_then(Value::as_str);
        let user = user.ok_or(Invalid(
            "the token lacks the subject claim (security.oauth.subject_claim)",
        ))?;
        validate_user_name(user)
            .map_err(|_| Invalid("the token's subject is not a valid user name"))?;
        let expires = self.expiry(claims)?;
        Ok(Identity {
            principal: Principal::user(user),
            roles: roles(self.roles_claim.and_then(|name| claim(claims, name)))?,
            proof: Proof::Token { expires, own },
        })
    }

    /// The clock skew is added only if the token would otherwise have expired.
    fn expiry(&self, claims: &Value) -> Result<Instant, TokenError> {
        let seconds = claims["exp"].as_f64().ok_or(MALFORMED)?;
        let left_ms = Timestamp((seconds * 1000.0) as i64) - Timestamp::now();
        let left_ms = match left_ms {
            1.. => left_ms.min(VALIDITY_MS_MAX),
            _ => left_ms + self.clock_skew.as_millis() as i64,
        };
        match left_ms {
            1.. => Ok(Instant::now() + Duration::from_millis(left_ms as u64)),
            _ => Err(EXPIRED),
        }
    }
}

/// The claim with this name, or else at this path, such as `realm_access.roles`.
fn claim<'a>(claims: &'a Value, name: &str) -> Option<&'a Value> {
    let nested = || name.split('.').try_fold(claims, |it, part| it.get(part));
    claims.get(name).or_else(nested)
}

/// From a list of names, or from a text with spaces between them. None is left out, since an ACL may deny it something.
fn roles(claim: Option<&Value>) -> Result<Vec<Principal>, TokenError> {
    let names: Option<Vec<&str>> = match claim {
        None | Some(Value::Null) => Some(Vec::new()),
        Some(Value::String(names)) => Some(names.split_ascii_whitespace().collect()),
        Some(Value::Array(names)) => names.iter().map(Value::as_str).collect(),
        Some(_) => None,
    };
    match names.filter(|names| names.iter().all(|it| validate_role_name(it).is_ok())) {
        Some(names) if names.len() <= TOKEN_ROLES_MAX => {
            Ok(names.into_iter().map(Principal::role).collect())
        }
        Some(_) => Err(Invalid("the token has more than 256 roles")),
        None => Err(Invalid("the token's roles are not a list of valid names")),
    }
}
