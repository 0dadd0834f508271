//! Turns `[connect]` of the node's config into what connectors may touch.

use std::path::{Path, PathBuf};

use crate::s3_account;
use crate::secrets::Providers;
use klamm_config::{BucketUrl, Config, ConfigError, List};
use klamm_connect::{Access, AddressRules, Directories, Sandbox};

/// The directory, within the data directory, in which the relative paths of connectors begin.
const HOME: &str = "files";
/// The same for placeholders. It isn't `files`, where every connector may write.
const SECRETS_HOME: &str = "secrets";

/// The sandbox of tasks, and the sources of placeholders. It creates nothing.
pub fn from_config(config: &Config) -> Result<(Sandbox, Providers), ConfigError> {
    let connect = &config.connect;
    let home = Directories::resolve(&config.node.data_dir).join(HOME);
    for (key, directory) in connect.directories() {
        check_harmless(config, &home, directory)
            .map_err(|reason| ConfigError::value(key, reason))?;
    }
    for directory in &connect.secret_directories.0 {
        check_unwritable(config, &home, Path::new(directory))
            .map_err(|reason| ConfigError::value("connect.secret_directories", reason))?;
    }
    let allow = |all: Directories, list: &List, access| {
        list.0.iter().fold(all, |all, path| all.with(path, access))
    };
    let readable = allow(
        Directories::new(&home),
        &connect.read_directories,
        Access::Read,
    );
    let sandbox = Sandbox::new(allow(readable, &connect.write_directories, Access::Write))
        .listening_on(rules("connect.listen", &connect.listen)?)
        .with_s3_account(s3_account::from_config(config)?)
        .dialing(rules("connect.hosts", &connect.hosts)?);
    let providers = Providers {
        files: Sandbox::new(allow(
            Directories::new(home.with_file_name(SECRETS_HOME)),
            &connect.secret_directories,
            Access::Read,
        )),
        variables: connect.secret_variables.0.clone(),
    };
    Ok((sandbox, providers))
}

fn rules(key: &str, list: &List) -> Result<AddressRules, ConfigError> {
    let rules: Result<_, String> = list.0.iter().map(|rule| rule.parse()).collect();
    rules.map_err(|reason| ConfigError::value(key, format!("is invalid: {reason}")))
}

/// Fails if the directory contains the logs, the cluster's secret or the node's key, with which a connector would get
/// around all ACLs.
fn check_harmless(config: &Config, home: &Path, directory: &Path) -> Result<(), String> {
    let (data, resolved) = (
        Directories::resolve(&config.node.data_dir),
        Directories::resolve(directory),
    );
    let exposes = |what| {
        Err(format!(
            "has {}, which would expose {what} to connectors",
            directory.display()
        ))
    };
    if data.starts_with(&resolved) || (resolved.starts_with(&data) && !resolved.starts_with(home)) {
        return exposes("node.data_dir");
    }
    let (tls, remote) = (&config.tls, &config.remote);
    if let Ok(Some(BucketUrl::Directory(bucket))) = remote.bucket_url() {
        let bucket = Directories::resolve(bucket);
        if bucket.starts_with(&resolved) || resolved.starts_with(&bucket) {
            return exposes("remote.url");
        }
    }
    let secrets = [
        ("cluster.secret_file", config.cluster.secret_file.as_ref()),
        (
            "the key of [tls]",
            tls.key_file.as_ref().or(tls.certificate_file.as_ref()),
        ),
        ("tls.key_password_file", tls.key_password_file.as_ref()),
        ("remote.backup_key_file", remote.backup_key_file.as_ref()),
        ("remote.credentials_file", remote.credentials_file.as_ref()),
    ];
    let is_inside = |file: &PathBuf| Directories::resolve(file).starts_with(&resolved);
    let exposed = secrets
        .into_iter()
        .find(|(_, file)| file.is_some_and(is_inside));
    exposed.map_or(Ok(()), |(what, _)| exposes(what))
}

/// Fails if connectors may write to this directory of secrets. One user's sink could then change the values in another's
/// config, such as the host that gets a password.
fn check_unwritable(config: &Config, home: &Path, secrets: &Path) -> Result<(), String> {
    let resolved = Directories::resolve(secrets);
    let writable = config
        .connect
        .write_directories
        .0
        .iter()
        .map(|it| Directories::resolve(Path::new(it)));
    let overlaps = |other: &PathBuf| other.starts_with(&resolved) || resolved.starts_with(other);
    match writable.chain([home.to_owned()]).find(overlaps) {
        Some(other) => Err(format!(
            "has {}, but connectors may write to {}",
            secrets.display(),
            other.display()
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_directory_may_expose_the_data_or_the_secrets_of_the_node() {
        let top = tempfile::tempdir().unwrap();
        let path = |name: &str| top.path().join(name);
        std::fs::create_dir_all(path("node/data/logs")).unwrap();
        std::os::unix::fs::symlink(path("node"), path("link")).unwrap();
        let refusal = |directory: &str| {
            let mut config = Config::default();
            config.node.data_dir = path("node/data");
            config.cluster.secret_file = Some(path("etc/secret"));
            config.tls.key_file = Some(path("tls/node.key"));
            config.remote.url = Some(path("mnt/bucket").display().to_string());
            config.remote.backup_key_file = Some(path("backup/key"));
            config.connect.read_directories = path(directory).display().to_string().into();
            from_config(&config).err().map(|error| error.to_string())
        };
        for directory in [
            "",
            "node",
            "link",
            "node/data",
            "link/data/logs",
            "node/data/metadata",
        ] {
            assert!(
                refusal(directory).is_some_and(|it| it.contains("node.data_dir")),
                "{directory}"
            );
        }
        assert!(refusal("etc").is_some_and(|it| it.contains("cluster.secret_file")));
        assert!(refusal("tls").is_some_and(|it| it.contains("the key of [tls]")));
        assert!(refusal("backup").is_some_and(|it| it.contains("remote.backup_key_file")));
        for directory in ["mnt", "mnt/bucket/cluster"] {
            assert!(refusal(directory).is_some_and(|it| it.contains("remote.url")));
        }
        for directory in ["node/data/files/in", "node/database", "elsewhere"] {
            assert_eq!(refusal(directory), None);
        }
    }

    #[test]
    fn each_list_of_the_config_allows_only_what_it_names() {
        let top = tempfile::tempdir().unwrap();
        let directories = ["in", "out", "keys"].map(|name| top.path().join(name));
        let mut config = Config::default();
        config.node.data_dir = top.path().join("data");
        let connect = &mut config.connect;
        [
            connect.read_directories,
            connect.write_directories,
            connect.secret_directories,
        ] = directories.each_ref().map(|it| {
            std::fs::create_dir(it).unwrap();
            it.display().to_string().into()
        });
        connect.listen = "192.0.2.1:514".to_owned().into();
        let (sandbox, providers) = from_config(&config).unwrap();
        let allowed = |sandbox: &Sandbox, access| {
            directories
                .each_ref()
                .map(|it| sandbox.locate(it, access).is_ok())
        };
        assert_eq!(allowed(&sandbox, Access::Read), [true, true, false]);
        assert_eq!(allowed(&sandbox, Access::Write), [false, true, false]);
        assert_eq!(
            allowed(&providers.files, Access::Read),
            [false, false, true]
        );
        let may_listen = |address: &str| sandbox.check_listen(address.parse().unwrap()).is_ok();
        assert_eq!(
            ["192.0.2.1:514", "127.0.0.1:514"].map(may_listen),
            [true, false]
        );
    }

    #[test]
    fn no_connector_may_write_where_placeholders_read() {
        let is_refused = |secrets: &str| {
            let mut config = Config::default();
            config.node.data_dir = "/klamm/data".into();
            config.connect.write_directories = "/klamm/shared/out".to_owned().into();
            config.connect.secret_directories = secrets.to_owned().into();
            from_config(&config).is_err()
        };
        assert!(
            [
                "/klamm/shared",
                "/klamm/shared/out/keys",
                "/klamm/data/files"
            ]
            .into_iter()
            .all(is_refused)
        );
        assert!(!is_refused("/klamm/shared/keys"));
    }
}
