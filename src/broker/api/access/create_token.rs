//! CreateToken: a token that the cluster signs. The first one creates the key.

use std::sync::Arc;
use std::time::Instant;

use serde_json::json;

use crate::changes::change_one;
use crate::{Cluster, Session, invalid, with_error};
use klamm_engine::metadata::MetadataImage;
use klamm_engine::metadata::change::Change;
use klamm_model::{
    ErrorCode, Operation, Refusal, Resource, Timestamp, validate_role_name, validate_user_name,
};
use klamm_protocol::Opaque;
use klamm_protocol::create_token::{
    LIFETIME_MS_DEFAULT, LIFETIME_MS_MAX, LIFETIME_MS_MIN, Request, Response,
};
use klamm_protocol::sasl::oauth::{TOKEN_BYTES_MAX, TOKEN_ROLES_MAX};
use klamm_security::audit::{ChangeEvent, Class, Outcome};
use klamm_security::authentication::{Claims, random_key};

pub async fn answer(cluster: &Cluster, request: Request, session: &Session) -> Response {
    let own = session.caller().principal.user_name();
    let other = request.user.as_deref().filter(|user| Some(*user) != own);
    // The key raises the metadata version, which no ordinary user may do on a cluster that has no use for it.
    let security = session.guard.security();
    let is_unused =
        !security.authenticator.accepts_tokens() && security.access().token_key().is_none();
    let is_own_token = other.is_none() && request.roles.is_empty();
    if (!is_own_token || is_unused)
        && let Err(refusal) = session.require(Operation::Alter, Resource::CLUSTER)
    {
        return with_error!(refusal, Response);
    }
    let created = create(cluster, &request, other, session).await;
    let event = || {
        let roles = &request.roles[..request.roles.len().min(TOKEN_ROLES_MAX)];
        let mut details = json!({ "user": other.or(own), "roles": roles });
        if let Ok(response) = &created {
            details["expires_ms"] = response.expires_ms.into();
        }
        [ChangeEvent::new("create_token", details)]
    };
    let outcome = match &created {
        Ok(_) => Outcome::Done,
        Err(refusal) => Outcome::Refused(refusal.code),
    };
    let class = match is_own_token {
        true => Class::OwnTokens,
        false => Class::Changes,
    };
    let pending = session.guard.begin_changes(event);
    pending.in_class(class).finish(outcome);
    security.audit.saved().await;
    created.unwrap_or_else(|refusal| with_error!(refusal, Response))
}

/// `other` is the token's user, unless that is the caller.
async fn create(
    cluster: &Cluster,
    request: &Request,
    other: Option<&str>,
    session: &Session,
) -> Result<Response, Refusal> {
    let own = session.caller().principal.user_name();
    if !session.is_tls {
        let message = "Tokens can only be created over TLS.";
        return Err(Refusal::new(ErrorCode::PolicyViolation, message));
    }
    let (identity, access) = (session.guard.identity(), session.guard.security().access());
    let (user, password) = match other {
        Some(user) => (user, None),
        None => (
            own.unwrap_or_default(),
            identity.password_for_token(&access)?,
        ),
    };
    validate_user_name(user).map_err(invalid)?;
    validate_roles(&request.roles)?;
    let lifetime_ms = lifetime_ms(request)?;
    let image = image_with_key(cluster, session).await?;
    // Otherwise tokens could create each other for ever.
    let left = identity
        .expiry()
        .map(|it| it.saturating_duration_since(Instant::now()));
    let lifetime_ms = left.map_or(lifetime_ms, |left| lifetime_ms.min(left.as_millis() as i64));
    let claims = Claims {
        user,
        roles: &request.roles,
        password,
        expires: Timestamp((Timestamp::now().0 + lifetime_ms) / 1000 * 1000),
    };
    let token = claims.sign(&cluster.id, &image).ok_or_else(|| {
        let message = "This broker doesn't have the token signing key yet.";
        Refusal::new(ErrorCode::RequestTimedOut, message)
    })?;
    if token.len() > TOKEN_BYTES_MAX {
        return Err(invalid(format!(
            "A token may have at most {TOKEN_BYTES_MAX} bytes, but with these roles it has {}.",
            token.len()
        )));
    }
    Ok(Response {
        token: Opaque(token.into()),
        expires_ms: claims.expires.0,
        ..Default::default()
    })
}

/// The controller's metadata: a broker whose own lag would sign with a key that is revoked.
async fn image_with_key(
    cluster: &Cluster,
    session: &Session,
) -> Result<Arc<MetadataImage>, Refusal> {
    let _turn = session
        .guard
        .security()
        .authenticator
        .token_turn
        .lock()
        .await;
    let image = cluster.controller.current_image().await?;
    if image.access().token_key().is_none() {
        set_key(cluster, session, false).await?;
    }
    Ok(cluster.image())
}

/// Gives the cluster a new key. Without `replace` one that exists stays.
pub async fn set_key(cluster: &Cluster, session: &Session, replace: bool) -> Result<(), Refusal> {
    let key = random_key();
    let change = Change::SetTokenKey { key, replace };
    change_one(cluster, session, change).await.map(drop)
}

fn validate_roles(roles: &[String]) -> Result<(), Refusal> {
    if roles.len() > TOKEN_ROLES_MAX {
        return Err(invalid(format!(
            "A token may have at most {TOKEN_ROLES_MAX} roles, but has {}.",
            roles.len()
        )));
    }
    (roles.iter()).try_for_each(|role| validate_role_name(role).map_err(invalid))
}

fn lifetime_ms(request: &Request) -> Result<i64, Refusal> {
    match request.lifetime_ms {
        0 => Ok(LIFETIME_MS_DEFAULT),
        asked @ LIFETIME_MS_MIN..=LIFETIME_MS_MAX => Ok(asked),
        asked => Err(invalid(format!(
            "A token's lifetime must be between a second and 24 hours, but is {asked} ms."
        ))),
    }
}
