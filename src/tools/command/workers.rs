//! The names that `klamm sql serve` uses, and that `klamm user create --sql` allows.

use klamm_model::SQL_PREFIX;
use sha2::{Digest, Sha256};

/// A generated transactional id has only this much of the client id: `NAME_PREFIX_CHARS_MAX` in the client.
const PREFIX_CHARS_MAX: usize = 32;

/// How the client ids and transactional ids of a user's workers begin, given the prefix of that user's topics.
///
/// A long prefix is hashed. Truncated, it would let users with similar names fence each other's workers.
pub fn id_prefix(topic_prefix: &str) -> String {
    if topic_prefix.len() <= PREFIX_CHARS_MAX {
        return topic_prefix.into();
    }
    let mut prefix = SQL_PREFIX.to_owned() + &hex::encode(Sha256::digest(topic_prefix));
    prefix.truncate(PREFIX_CHARS_MAX);
    prefix
}
