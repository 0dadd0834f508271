//! AlterUserScramCredentials: sets and deletes the credentials of users.
//!
//! A salted password is enough to log in. So it becomes a verifier here, and reaches neither a link nor the metadata.

use std::collections::BTreeMap;

use crate::{Cluster, Session, change_valid, with_error};
use klamm_engine::metadata::alter_credentials::CredentialChange;
use klamm_engine::metadata::change::{Change, Intent};
use klamm_model::{ErrorCode, Refusal, ScramMechanism};
use klamm_protocol::alter_user_scram_credentials::{
    AlterUserScramCredentialsResult, Request, Response, ScramCredentialUpsertion,
};
use klamm_protocol::sasl::scram;

pub async fn answer(cluster: &Cluster, request: Request, session: &Session) -> Response {
    let (users, changes): (Vec<_>, Vec<_>) = changes_by_user(&request).into_iter().unzip();
    let decided = change_valid(
        cluster,
        session,
        Intent::Apply,
        changes,
        Change::AlterCredentials,
    )
    .await;
    let results = users.into_iter().zip(decided).map(|(user, decided)| {
        let (refusal, user) = (decided.err(), user.to_owned());
        with_error!(refusal, AlterUserScramCredentialsResult, user: user)
    });
    Response {
        results: results.collect(),
        ..Default::default()
    }
}

/// As in Kafka, a user may occur only once, even for different mechanisms, and keeps its first error.
fn changes_by_user(request: &Request) -> BTreeMap<&str, Result<CredentialChange, Refusal>> {
    let deletions = request.deletions.iter();
    let deletions = deletions.map(|it| (&*it.name, deletion(&it.name, it.mechanism)));
    let upsertions = request.upsertions.iter();
    let upsertions = upsertions.map(|it| (&*it.name, upsertion(it)));
    let mut changes = BTreeMap::new();
    for (user, change) in deletions.chain(upsertions) {
        let change = match changes.get(user) {
            None => change,
            Some(Err(_)) => continue,
            Some(Ok(_)) => Err(Refusal::new(
                ErrorCode::DuplicateResource,
                "A user credential cannot be altered twice in the same request",
            )),
        };
        changes.insert(user, change);
    }
    changes
}

fn deletion(user: &str, mechanism: i8) -> Result<CredentialChange, Refusal> {
    let unacceptable = |reason| Refusal::new(ErrorCode::UnacceptableCredential, reason);
    klamm_model::validate_user_name(user).map_err(unacceptable)?;
    let unknown = || {
        Refusal::new(
            ErrorCode::UnsupportedSaslMechanism,
            "Unknown SCRAM mechanism",
        )
    };
    Ok(CredentialChange {
        user: user.to_owned(),
        mechanism: ScramMechanism::from_code(mechanism).ok_or_else(unknown)?,
        credential: None,
    })
}

fn upsertion(asked: &ScramCredentialUpsertion) -> Result<CredentialChange, Refusal> {
    let mut change = deletion(&asked.name, asked.mechanism)?;
    let (salted_password, salt) = (&asked.salted_password.0, &asked.salt.0);
    let iterations = u32::try_from(asked.iterations).unwrap_or(0);
    let credential = scram::credential(change.mechanism, salted_password, salt, iterations);
    let hash_len = credential.stored_key.len();
    change.credential = Some(credential);
    change.validate()?;
    if salted_password.len() != hash_len {
        let message = format!(
            "A salted password for {} must have {hash_len} bytes, but has {}.",
            change.mechanism.name(),
            salted_password.len()
        );
        return Err(Refusal::new(ErrorCode::UnacceptableCredential, message));
    }
    Ok(change)
}
