//! The users that a listener's section lists with their passwords, like those in Kafka's JAAS config for PLAIN.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize, Serializer};

use super::Secret;
use klamm_model::validate_user_name;

/// Written as one `NAME=PASSWORD` on each line. Serialization reveals nothing.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Users(BTreeMap<String, Secret>);

impl Users {
    /// Each name with its password.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &[u8])> {
        (self.0.iter()).map(|(name, password)| (name.as_str(), password.as_bytes()))
    }
}

impl TryFrom<String> for Users {
    type Error = String;

    /// The error quotes nothing, since any part may be a password.
    fn try_from(text: String) -> Result<Users, String> {
        let mut users = BTreeMap::new();
        for (number, line) in (1..)
            .zip(text.lines())
            .filter(|(_, line)| !line.trim().is_empty())
        {
            let user = line
                .split_once('=')
                .map(|(name, password)| (name.trim(), password));
            let (name, password) = user
                .filter(|(name, password)| validate_user_name(name).is_ok() && !password.is_empty())
                .ok_or_else(|| format!("line {number} isn't NAME=PASSWORD"))?;
            if users
                .insert(name.to_owned(), Secret::new(password))
                .is_some()
            {
                return Err(format!("line {number} repeats a name"));
            }
        }
        match users.is_empty() {
            true => Err("it names nobody; leave it out to admit the cluster's users".into()),
            false => Ok(Users(users)),
        }
    }
}

impl Serialize for Users {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str("hidden")
    }
}
