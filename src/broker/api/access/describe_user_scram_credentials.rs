//! DescribeUserScramCredentials: the mechanisms and iterations of users, as this broker knows them.

use std::collections::BTreeMap;

use crate::{Session, with_error};
use klamm_engine::access::{Access, User};
use klamm_model::{ErrorCode, Refusal};
use klamm_protocol::describe_user_scram_credentials::{
    CredentialInfo, DescribeUserScramCredentialsResult, Request, Response,
};
use klamm_security::Security;

pub async fn answer(security: &Security, request: Request, _: &Session) -> Response {
    let mut times = BTreeMap::<&str, usize>::new();
    for user in request.users.iter().flatten() {
        *times.entry(&user.name).or_default() += 1;
    }
    let access = security.access();
    let results = match times.is_empty() {
        true => access.users().map(described).collect(),
        false => times.into_iter().map(|it| result(&access, it)).collect(),
    };
    Response {
        results,
        ..Default::default()
    }
}

fn result(access: &Access, (user, times): (&str, usize)) -> DescribeUserScramCredentialsResult {
    let refusal = match (times, access.user(user)) {
        (1, Some(user)) => return described(user),
        (1, None) => Refusal::new(
            ErrorCode::ResourceNotFound,
            format!("Attempt to describe a user credential that does not exist: {user}"),
        ),
        _ => Refusal::new(
            ErrorCode::DuplicateResource,
            format!(
                "Cannot describe SCRAM credentials for the same user twice in a single request: {user}"
            ),
        ),
    };
    with_error!(refusal, DescribeUserScramCredentialsResult, user: user.to_owned())
}

fn described(user: &User) -> DescribeUserScramCredentialsResult {
    let credentials = user.credentials.iter();
    let infos = credentials.map(|(mechanism, credential)| CredentialInfo {
        mechanism: mechanism.code(),
        iterations: i32::try_from(credential.iterations).unwrap_or(i32::MAX),
    });
    DescribeUserScramCredentialsResult {
        user: user.name.clone(),
        credential_infos: infos.collect(),
        ..Default::default()
    }
}
