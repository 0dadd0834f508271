//! `[remote.options]`, which are those of `object_store`. It would ignore some of them in Klamm, so those are refused.

use std::str::FromStr;

use klamm_config::{CredentialSource, Remote, StoreOptions};
use object_store::ClientConfigKey;

/// The options that a key of `[remote]` sets, each with that key.
const OWN_KEYS: [(&str, &str); 21] = [
    ("access_key", "secret_access_key"),
    ("access_key_id", "access_key_id"),
    ("account_name", "access_key_id"),
    ("aws_endpoint_url_s3", "endpoint"),
    ("bucket", "url"),
    ("container_authorization_token_file", "credentials"),
    ("container_credentials_full_uri", "credentials"),
    ("container_credentials_relative_uri", "credentials"),
    ("container_name", "url"),
    ("default_region", "region"),
    ("endpoint", "endpoint"),
    ("endpoint_url_sts", "credentials_endpoint"),
    ("metadata_endpoint", "credentials_endpoint"),
    ("msi_endpoint", "credentials_endpoint"),
    ("proxy_ca_certificate", "ca_file"),
    ("region", "region"),
    ("role_arn", "role_arn"),
    ("secret_access_key", "secret_access_key"),
    ("service_account", "credentials_file"),
    ("use_emulator", "endpoint"),
    ("web_identity_token_file", "credentials_file"),
];

/// The options that count only with a kind of `server_side_encryption`.
const ENCRYPTION_KEYS: [(&str, &[&str]); 3] = [
    ("sse_bucket_key_enabled", &["aws:kms", "aws:kms:dsse"]),
    ("sse_kms_key_id", &["aws:kms", "aws:kms:dsse"]),
    ("sse_customer_key_base64", &["sse-c"]),
];

/// The options for one cloud's builder, whose type of keys is `Key`.
pub struct Options<Key>(Vec<(Key, String)>);

impl<Key: FromStr + PartialEq + AsRef<str> + Copy> Options<Key> {
    pub fn parse(config: &Remote) -> Result<Options<Key>, String> {
        let mut options = Options(Vec::new());
        for (name, value) in &config.options.0 {
            let added = options.add(&name.to_lowercase(), value.trim());
            added.map_err(|reason| format!("remote.options.{name} {reason}"))?;
        }
        let encryption = options.get("server_side_encryption").unwrap_or_default();
        for (name, kinds) in ENCRYPTION_KEYS {
            if options.get(name).is_some() && !kinds.contains(&encryption) {
                return Err(format!(
                    "remote.options.{name} needs server_side_encryption = {:?}",
                    kinds[0]
                ));
            }
        }
        if options.get("proxy_excludes").is_some() && options.get("proxy_url").is_none() {
            return Err("remote.options.proxy_excludes needs proxy_url".into());
        }
        if options.get("session_token").is_some()
            && config.credentials != Some(CredentialSource::Static)
        {
            return Err("remote.options.session_token needs static remote.credentials".into());
        }
        Ok(options)
    }

    fn add(&mut self, name: &str, value: &str) -> Result<(), String> {
        let key: Key = (name.parse()).map_err(|_| "isn't an option of this kind of store")?;
        if let Some((_, own)) = OWN_KEYS.iter().find(|(name, _)| is_named(key, name)) {
            return Err(format!("can't be set: use remote.{own}"));
        }
        if is_named(key, "checksum_algorithm") || is_named(key, "unsigned_payload") {
            return Err("isn't supported: Klamm finds out how the store verifies uploads".into());
        }
        match key.as_ref().parse() {
            Ok(ClientConfigKey::ProxyUrl | ClientConfigKey::ProxyExcludes) | Err(_) => {}
            Ok(_) => {
                return Err(
                    "isn't supported: the HTTP client takes only proxy_url and proxy_excludes"
                        .into(),
                );
            }
        }
        if value == StoreOptions::HIDDEN {
            return Err(
                "is only a placeholder for a secret: copy the value from another node's config"
                    .into(),
            );
        }
        if self.0.iter().any(|(other, _)| *other == key) {
            return Err("is also set under another name".into());
        }
        self.0.push((key, value.into()));
        Ok(())
    }

    /// The value of an option, under whichever of its names it is set.
    pub fn get(&self, name: &str) -> Option<&str> {
        let (_, value) = self.0.iter().find(|(key, _)| is_named(*key, name))?;
        Some(value)
    }

    /// Gives all options to a builder, with its method `with_config`.
    pub fn apply<Builder>(
        &self,
        builder: Builder,
        set: fn(Builder, Key, String) -> Builder,
    ) -> Builder {
        (self.0.iter()).fold(builder, |builder, (key, value)| {
            set(builder, *key, value.clone())
        })
    }
}

fn is_named<Key: FromStr + PartialEq>(key: Key, name: &str) -> bool {
    name.parse().is_ok_and(|named: Key| named == key)
}
