//! The tokens that the cluster signs itself, by HS256 with a key from its metadata.
//!
//! | Field | Value |
//! |---|---|
//! | `kid` | the cluster's id, `/`, and the version of the metadata that a broker needs to verify the token |
//! | `iss`, `aud` | `klamm:` and the cluster's id |
//! | `sub`, `roles`, `iat`, `exp` | the user's name, the names of roles, and the times |
//! | `credential` | a keyed hash of the user's credential, if it has asked for the token with its password |
//! | `stored` | `true` if the user existed in that version of the metadata, so that deleting it revokes the token |

use std::sync::Arc;
use std::time::Duration;

use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::timeout;

use super::identity::{Identity, OwnToken, Password};
use super::tokens::{Expected, Signature, TokenError, WRONG_SIGNATURE};
use klamm_engine::access::Access;
use klamm_engine::metadata::MetadataImage;
use klamm_model::{ClusterId, Timestamp, TokenKey};
use klamm_protocol::sasl::node::NodeKey;

/// How long a login waits for the metadata with which its token was signed.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

const REVOKED: TokenError = TokenError::Invalid("the token was revoked, or its signature is wrong");

/// What a new token says.
pub struct Claims<'a> {
    /// The user's name.
    pub user: &'a str,
    /// The names of the user's roles.
    pub roles: &'a [String],
    /// Changing this password revokes the token.
    pub password: Option<&'a Password>,
    /// It is rounded down to a second.
    pub expires: Timestamp,
}

/// A new key.
pub fn random_key() -> TokenKey {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).expect("the operating system has random numbers");
    TokenKey::from(bytes)
}

impl Claims<'_> {
    /// The token. `None` if the image has no key.
    pub fn sign(&self, cluster: &ClusterId, image: &MetadataImage) -> Option<String> {
        let key = image.access().token_key()?;
        let mut header = Header::new(Algorithm::HS256);
        header.kid = Some(format!("{cluster}/{}", image.version()));
        let mut claims = json!({
            "iss": issuer(cluster),
            "aud": issuer(cluster),
            "sub": self.user,
            "roles": self.roles,
            "iat": Timestamp::now().0 / 1000,
            "exp": self.expires.0 / 1000,
        });
        if let Some(password) = self.password {
            claims["credential"] = fingerprint(key, password).into();
        }
        if image.access().user(self.user).is_some() {
            claims["stored"] = true.into();
        }
        let key = EncodingKey::from_secret(key.as_bytes()).ok()?;
        jsonwebtoken::encode(&header, &claims, &key).ok()
    }
}

pub(super) async fn verify(
    cluster: &ClusterId,
    mut images: watch::Receiver<Arc<MetadataImage>>,
    token: &str,
    signature: &Signature,
) -> Result<Identity, TokenError> {
    let id = signature.key_id.as_deref();
    let version = id.and_then(|id| id.strip_prefix(&cluster.0)?.strip_prefix('/')?.parse().ok());
    let version: u64 = version.ok_or(TokenError::Invalid(
        "the token uses HS256, but wasn't issued by this cluster",
    ))?;
    let caught_up = images.wait_for(|image| image.version() >= version);
    let is_behind = timeout(CATCH_UP_TIMEOUT, caught_up).await.is_err();
    let access = images.borrow().access().clone();
    check(cluster, &access, token, version).map_err(|error| match error {
        REVOKED if is_behind => {
            TokenError::Unavailable("the token needs metadata that this broker doesn't have yet")
        }
        error => error,
    })
}

fn check(
    cluster: &ClusterId,
    access: &Access,
    token: &str,
    version: u64,
) -> Result<Identity, TokenError> {
    let issuer = [issuer(cluster)];
    let expected = Expected {
        issuer: &issuer[0],
        audiences: &issuer,
        audience_claim: "aud",
        requires_audience: true,
        clock_skew: Duration::ZERO,
        subject_claim: "sub",
        roles_claim: Some("roles"),
    };
    let key = access.token_key().ok_or(REVOKED)?.clone();
    let secret = DecodingKey::from_secret(key.as_bytes()).map_err(|_| REVOKED)?;
    let claims = match expected.claims(token, Algorithm::HS256, &secret) {
        Err(WRONG_SIGNATURE) => return Err(REVOKED),
        claims => claims?,
    };
    let user = claims["sub"].as_str().unwrap_or_default();
    let current = |named: &Value| {
        let mut all = Password::all_of(user, access);
        all.find(|it| *named == fingerprint(&key, it))
            .ok_or(REVOKED)
    };
    let password = claims.get("credential").map(current).transpose()?;
    let stored_user = claims.get("stored").map(|_| (user.to_owned(), version));
    let own = OwnToken {
        key,
        password,
        stored_user,
    };
    if !own.is_valid(access) {
        return Err(REVOKED);
    }
    expected.identity(&claims, Some(own))
}

fn issuer(cluster: &ClusterId) -> String {
    format!("klamm:{cluster}")
}

/// Without the key it reveals nothing about the password.
fn fingerprint(key: &TokenKey, password: &Password) -> String {
    let stored_key = &password.credential.stored_key;
    let hash = NodeKey::new(key.as_bytes()).sign("credential of a token", &[stored_key]);
    let start = u128::from_be_bytes(std::array::from_fn(|at| hash[at]));
    format!("{start:032x}")
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use futures_util::FutureExt;

    use super::*;
    use klamm_engine::metadata::MetadataCommand;
    use klamm_model::Principal;

    fn with_new_key(image: &MetadataImage) -> Arc<MetadataImage> {
        let (mut image, key) = (image.clone(), random_key());
        image.replay(&MetadataCommand::SetTokenKey { key, replace: true });
        Arc::new(image)
    }

    #[tokio::test]
    async fn a_broker_whose_metadata_lag_waits_for_the_key_of_a_fresh_token() {
        let cluster = ClusterId("ours".into());
        let earlier = with_new_key(&MetadataImage::default());
        let latest = with_new_key(&earlier);
        let claims = Claims {
            user: "alice",
            roles: &["ops".into()],
            password: None,
            expires: Timestamp(Timestamp::now().0 + 60_000),
        };
        let token = claims.sign(&cluster, &latest).unwrap();
        let signature = Signature::of(&token).unwrap();
        let (publish, images) = watch::channel(earlier);
        let login = |cluster| verify(cluster, images.clone(), &token, &signature);

        let other = ClusterId("other".into());
        let foreign = login(&other).now_or_never().unwrap();
        assert_matches!(foreign, Err(TokenError::Invalid(_)));
        let too_late = login(&cluster).await;
        assert_matches!(too_late, Err(TokenError::Unavailable(_)));

        let mut waiting = Box::pin(login(&cluster));
        assert!((&mut waiting).now_or_never().is_none());
        publish.send_replace(latest.clone());
        assert_eq!(waiting.await.unwrap().roles, [Principal::role("ops")]);

        publish.send_replace(with_new_key(&latest));
        assert_eq!(login(&cluster).await.unwrap_err(), REVOKED);
    }
}
