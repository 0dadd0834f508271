//! Asks all brokers the same question, and tells which of them didn't answer.

use std::collections::BTreeMap;
use std::future::Future;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;

use klamm_client::{Admin, ClientError};
use klamm_model::BrokerId;

/// A broker that hangs must not hide the others for long.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// Why each of these brokers gave no answer.
pub type Missing = BTreeMap<BrokerId, String>;

pub struct Answers<T> {
    pub given: BTreeMap<BrokerId, T>,
    pub missing: Missing,
}

/// The brokers that aren't fenced. Only they lead partitions and coordinate groups.
pub async fn active(admin: &Admin) -> Result<Vec<BrokerId>, ClientError> {
    let brokers = klamm_admin::brokers::active(admin).await?;
    Ok(brokers.into_keys().collect())
}

/// Asks these brokers at the same time.
pub async fn ask<T, Asked: Future<Output = Result<T, ClientError>>>(
    brokers: &[BrokerId],
    question: impl Fn(BrokerId) -> Asked,
) -> Answers<T> {
    let asked = brokers
        .iter()
        .map(|id| timeout(ANSWER_TIMEOUT, question(*id)));
    let (mut given, mut missing) = (BTreeMap::new(), Missing::new());
    for (id, answer) in brokers.iter().zip(join_all(asked).await) {
        match answer {
            Ok(Ok(answer)) => drop(given.insert(*id, answer)),
            Ok(Err(error)) => drop(missing.insert(*id, error.to_string())),
            Err(_) => drop(missing.insert(*id, "it didn't answer in time".into())),
        }
    }
    Answers { given, missing }
}
