//! AlterUserScramCredentials: sets and deletes the credentials of users (KIP-554).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::alter_acls::check_request_len;
use super::change::Decided;
use super::{MetadataCommand, MetadataImage, MetadataLimits, Refusal};
use klamm_model::{
    ErrorCode, SCRAM_ITERATIONS, ScramCredential, ScramMechanism, validate_user_name,
};

/// The maximum length of a salt. Clients use between 16 and 64 bytes.
pub const SALT_BYTES_MAX: usize = 512;

/// A change of one credential.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CredentialChange {
    /// The user's name. The first credential creates the user, and the deletion of the last one deletes it.
    pub user: String,
    /// A user has at most one credential for each mechanism.
    pub mechanism: ScramMechanism,
    /// `None` deletes the credential.
    pub credential: Option<ScramCredential>,
}

impl CredentialChange {
    /// Checks all that doesn't depend on the metadata.
    pub fn validate(&self) -> Result<(), Refusal> {
        let unacceptable =
            |message: String| Refusal::new(ErrorCode::UnacceptableCredential, message);
        validate_user_name(&self.user).map_err(unacceptable)?;
        let Some(credential) = &self.credential else {
            return Ok(());
        };
        let message = match (credential.iterations, credential.salt.len()) {
            (few, _) if few < *SCRAM_ITERATIONS.start() => "Too few iterations".into(),
            (many, _) if many > *SCRAM_ITERATIONS.end() => "Too many iterations".into(),
            (_, 1..=SALT_BYTES_MAX) => return Ok(()),
            (_, len) => format!("A salt must have 1 to {SALT_BYTES_MAX} bytes, but has {len}."),
        };
        Err(unacceptable(message))
    }
}

/// Decides each change of a request separately.
pub fn alter_credentials(
    image: &MetadataImage,
    changes: &[CredentialChange],
    limits: &MetadataLimits,
) -> Vec<Decided> {
    if let Err(refusal) = check_request_len(changes.len(), "credentials", limits) {
        return vec![Err(refusal); changes.len()];
    }
    let access = image.access();
    let mut created = BTreeSet::new();
    let decided = changes.iter().map(|change| {
        change.validate()?;
        let (user, mechanism) = (change.user.clone(), change.mechanism);
        let Some(credential) = change.credential.clone() else {
            if access.credential(&user, mechanism).is_none() {
                let message = "Attempt to delete a user credential that does not exist";
                return Err(Refusal::new(ErrorCode::ResourceNotFound, message));
            }
            return Ok(vec![MetadataCommand::DeleteCredential { user, mechanism }]);
        };
        if access.user(&user).is_none() && !created.contains(&user) {
            if access.user_count() + created.len() >= limits.users_max {
                let message = format!("A cluster can have at most {} users.", limits.users_max);
                return Err(Refusal::new(ErrorCode::PolicyViolation, message));
            }
            created.insert(user.clone());
        }
        Ok(vec![MetadataCommand::SetCredential {
            user,
            mechanism,
            credential,
        }])
    });
    decided.collect()
}
