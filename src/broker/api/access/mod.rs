//! Administration of users, tokens, ACLs and roles.

pub mod act_as;
pub mod alter_roles;
pub mod alter_user_scram_credentials;
pub mod authorized_operations;
pub mod create_acls;
pub mod create_token;
pub mod delegation_tokens;
pub mod delete_acls;
pub mod describe_acls;
pub mod describe_roles;
pub mod describe_user_scram_credentials;
pub mod explain_access;
pub mod list_denials;
pub mod revoke_tokens;

use klamm_model::{ErrorCode, Refusal};
use klamm_security::Security;

/// Fails as Kafka does without an authorizer.
fn check_acls_enabled(security: &Security) -> Result<(), Refusal> {
    let disabled = || Refusal::new(ErrorCode::SecurityDisabled, "No Authorizer is configured.");
    let is_on = security.authorizer.is_on();
    is_on.then_some(()).ok_or_else(disabled)
}
