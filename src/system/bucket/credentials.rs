//! [`CredentialsFile`]: keys in the format of `~/.aws/credentials`, which another program may renew.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;
use klamm_config::text_file;
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;

/// It is read for each request.
#[derive(Debug)]
pub struct CredentialsFile(pub PathBuf);

#[async_trait]
impl CredentialProvider for CredentialsFile {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let parsed = text_file::read(&self.0).and_then(|text| parse(&text));
        parsed
            .map(Arc::new)
            .map_err(|reason| object_store::Error::Generic {
                store: "S3",
                source: format!(
                    "can't use the credentials in {}: {reason}",
                    self.0.display()
                )
                .into(),
            })
    }
}

/// Whether it can be a part of a header.
pub fn is_key(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|it| it.is_ascii_graphic())
}

/// Takes the profile `default`, or the lines before any profile. So a file of environment variables works too.
fn parse(text: &str) -> Result<AwsCredential, String> {
    let (mut values, mut is_default) = (BTreeMap::new(), true);
    for line in text.split(['\n', '\r']).map(str::trim) {
        if line.starts_with('[') {
            is_default = line.eq_ignore_ascii_case("[default]");
        } else if let Some((name, value)) = line.split_once('=').filter(|_| is_default) {
            values.insert(
                name.trim_start_matches("export ").trim().to_lowercase(),
                value.trim().trim_matches(['"', '\'']),
            );
        }
    }
    let get = |name: &str| match values.get(name) {
        None | Some(&"") => Ok(None),
        Some(value) if is_key(value) => Ok(Some(value.to_string())),
        Some(_) => Err(format!("{name} must be ASCII without spaces")),
    };
    let require = |name| get(name)?.ok_or_else(|| format!("the profile [default] has no {name}"));
    Ok(AwsCredential {
        key_id: require("aws_access_key_id")?,
        secret_key: require("aws_secret_access_key")?,
        token: get("aws_session_token")?,
    })
}
