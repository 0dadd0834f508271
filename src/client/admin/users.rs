//! Users and their passwords.

use std::collections::BTreeMap;

use super::{Admin, check_cluster, only_result};
use crate::ClientError;
use klamm_model::{Collect, ErrorCode, SCRAM_ITERATIONS, ScramMechanism};
use klamm_protocol::Opaque;
use klamm_protocol::alter_user_scram_credentials::{
    self as alter, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use klamm_protocol::describe_user_scram_credentials::{
    self as describe, DescribeUserScramCredentialsResult, UserName,
};
use klamm_protocol::sasl::scram;

const ALTER: &str = "AlterUserScramCredentials";
const DESCRIBE: &str = "DescribeUserScramCredentials";

/// A user with a password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// Without the type: the principal is `User:name`.
    pub name: String,
    /// The mechanisms with which the user can log in, each with its number of iterations.
    pub mechanisms: BTreeMap<ScramMechanism, i32>,
}

impl Admin {
    /// All users with a password, by name.
    pub async fn list_users(&self) -> Result<Vec<User>, ClientError> {
        let results = self.describe_credentials(None).await?;
        results.into_iter().map(user).collect()
    }

    /// `None` if there is no user with this name.
    pub async fn describe_user(&self, name: &str) -> Result<Option<User>, ClientError> {
        let named = vec![UserName { name: name.into() }];
        let result = only_result(self.describe_credentials(Some(named)).await?, DESCRIBE)?;
        match result.error_code {
            ErrorCode::ResourceNotFound => Ok(None),
            _ => user(result).map(Some),
        }
    }

    /// Sets a user's password for both SCRAM mechanisms, and creates the user if it doesn't exist. The password itself
    /// isn't sent, but what is sent is enough to log in, so the connection should be encrypted.
    ///
    /// Kafka's API changes one mechanism at a time. After an error the earlier password may be valid for one of them.
    pub async fn set_password(&self, name: &str, password: &str) -> Result<(), ClientError> {
        let (user, password) = (name.to_owned(), password.to_owned());
        // Hashing takes milliseconds, too long for a thread of the runtime.
        let hashed = tokio::task::spawn_blocking(move || {
            ScramMechanism::ALL.map(|mechanism| upsertion(&user, mechanism, &password))
        });
        let stopped = |error| ClientError::Invalid(format!("can't hash the password: {error}"));
        for upsertion in hashed.await.map_err(stopped)? {
            let request = alter::Request {
                deletions: Vec::new(),
                upsertions: vec![upsertion],
            };
            self.alter_credential(&request).await?;
        }
        Ok(())
    }

    /// Deletes all credentials of a user, but not its ACLs. Returns whether there was such a user.
    pub async fn delete_user(&self, name: &str) -> Result<bool, ClientError> {
        let mut existed = false;
        for mechanism in ScramMechanism::ALL {
            let request = alter::Request {
                deletions: vec![ScramCredentialDeletion {
                    name: name.to_owned(),
                    mechanism: mechanism.code(),
                }],
                upsertions: Vec::new(),
            };
            match self.alter_credential(&request).await {
                Ok(()) => existed = true,
                Err(error) if error.code() == Some(ErrorCode::ResourceNotFound) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(existed)
    }

    async fn alter_credential(&self, request: &alter::Request) -> Result<(), ClientError> {
        let response = self.change::<alter::Api>(request).await?;
        let result = only_result(response.results, ALTER)?;
        check_cluster(ALTER, result.error_code, result.error_message)
    }

    async fn describe_credentials(
        &self,
        users: Option<Vec<UserName>>,
    ) -> Result<Vec<DescribeUserScramCredentialsResult>, ClientError> {
        let request = describe::Request { users };
        let response = self.read::<describe::Api>(&request).await?;
        check_cluster(DESCRIBE, response.error_code, response.error_message)?;
        Ok(response.results)
    }
}

fn upsertion(user: &str, mechanism: ScramMechanism, password: &str) -> ScramCredentialUpsertion {
    let (salt, iterations) = (scram::random_salt(), *SCRAM_ITERATIONS.start());
    let salted_password = scram::salted_password(mechanism, password.as_bytes(), &salt, iterations);
    ScramCredentialUpsertion {
        name: user.to_owned(),
        mechanism: mechanism.code(),
        iterations: i32::try_from(iterations).unwrap_or(i32::MAX),
        salt: Opaque(salt.into()),
        salted_password: Opaque(salted_password.into()),
    }
}

/// Leaves out mechanisms that this client doesn't know.
fn user(result: DescribeUserScramCredentialsResult) -> Result<User, ClientError> {
    check_cluster(DESCRIBE, result.error_code, result.error_message)?;
    let infos = result.credential_infos.iter();
    let known =
        infos.filter_map(|it| Some((ScramMechanism::from_code(it.mechanism)?, it.iterations)));
    Ok(User {
        name: result.user,
        mechanisms: known.collect_map(),
    })
}
