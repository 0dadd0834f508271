//! The cluster's own short-lived tokens.

use std::fmt;
use std::time::Duration;

use super::{Admin, check_cluster, garbled};
use crate::ClientError;
use klamm_model::Timestamp;
use klamm_protocol::{create_token, revoke_tokens};

/// What [`Admin::create_token`] asks for. The default is a token of the caller, for an hour.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewToken {
    /// The name of its user, who needs no password. Naming anyone but the caller requires Alter on the cluster.
    pub user: Option<String>,
    /// Roles that the token has in addition to those of its user. Naming any requires Alter on the cluster.
    pub roles: Vec<String>,
    /// How long it is valid, from a second to a day.
    pub lifetime: Option<Duration>,
}

/// A token that the cluster has signed. `Debug` doesn't show it.
#[derive(Clone)]
pub struct Token {
    /// For [`Credentials::token`](crate::Credentials::token), or any client with OAUTHBEARER.
    pub secret: String,
    /// When it expires, which also ends the sessions that use it.
    pub expires: Timestamp,
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Token")
            .field("expires", &self.expires)
            .finish_non_exhaustive()
    }
}

impl Admin {
    /// Asks the cluster for a token. Anyone who has it can log in, so the connection should be encrypted.
    pub async fn create_token(&self, new: &NewToken) -> Result<Token, ClientError> {
        const API: &str = "CreateToken";
        // 0 would be the default.
        let millis = |it: Duration| i64::try_from(it.as_millis()).map_or(i64::MAX, |ms| ms.max(1));
        let request = create_token::Request {
            user: new.user.clone(),
            roles: new.roles.clone(),
            lifetime_ms: new.lifetime.map_or(0, millis),
        };
        let response = self.change::<create_token::Api>(&request).await?;
        check_cluster(API, response.error_code, response.error_message)?;
        let secret = String::from_utf8(response.token.0.to_vec());
        Ok(Token {
            secret: secret.map_err(|_| garbled(API, "the token isn't text"))?,
            expires: Timestamp(response.expires_ms),
        })
    }

    /// Revokes all tokens that the cluster has signed so far, and closes the connections that use them. Tokens of an
    /// identity provider stay valid.
    pub async fn revoke_tokens(&self) -> Result<(), ClientError> {
        let request = revoke_tokens::Request::default();
        let response = self.change::<revoke_tokens::Api>(&request).await?;
        check_cluster("RevokeTokens", response.error_code, response.error_message)
    }
}
