//! RevokeTokens: replaces the key of the cluster's tokens. Each broker then closes the connections that use them.

use super::create_token::set_key;
use crate::{Cluster, Session, with_error};
use klamm_model::Refusal;
use klamm_protocol::revoke_tokens::{Request, Response};

pub async fn answer(cluster: &Cluster, _: Request, session: &Session) -> Response {
    with_error!(revoke(cluster, session).await.err(), Response)
}

/// Without a key there are no tokens, and the metadata version needn't be raised.
async fn revoke(cluster: &Cluster, session: &Session) -> Result<(), Refusal> {
    let image = cluster.controller.current_image().await?;
    match image.access().token_key() {
        Some(_) => set_key(cluster, session, true).await,
        None => Ok(()),
    }
}
