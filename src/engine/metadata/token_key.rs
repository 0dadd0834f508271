//! Sets the key with which the cluster signs its tokens.

use super::{MetadataCommand, MetadataImage};
use crate::access::Access;
use klamm_model::TokenKey;

/// Without `replace` an existing key stays, so all brokers that propose a first key end up with the same one.
pub fn set_token_key(image: &MetadataImage, key: &TokenKey, replace: bool) -> Vec<MetadataCommand> {
    let key = takes_effect(image.access(), key, replace).then(|| key.clone());
    Vec::from_iter(key.map(|key| MetadataCommand::SetTokenKey { key, replace }))
}

/// Whether there is another key afterwards.
pub(super) fn takes_effect(access: &Access, key: &TokenKey, replace: bool) -> bool {
    let known = access.token_key();
    known.is_none_or(|known| replace && known != key)
}
