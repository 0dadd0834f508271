//! The certificates for the source.

use klamm_client::{ClientTls, TlsError, TlsFile};

use super::SourceConfig;
use crate::Error;

pub fn of(config: &SourceConfig) -> Result<ClientTls, Error> {
    build(config).map_err(|error| Error::Failed(format!("TLS to the source: {error}")))
}

fn build(config: &SourceConfig) -> Result<ClientTls, TlsError> {
    let names = config.0.get("ssl.endpoint.identification.algorithm");
    let ignores_names = names.is_some_and(|it| it.is_empty() || it == "none");
    let tls = match trust_store(config)? {
        Some(store) if ignores_names => ClientTls::trusting_any_name(&store)?,
        Some(store) => ClientTls::trusting_file(&store)?,
        None => ClientTls::trusting_system()?,
    };
    // Java opens a store with the one password, and its key with the other. In PKCS#12 they are the same.
    let passwords = ["ssl.keystore.password", "ssl.key.password"];
    let part = |texts: &[&str], files: &[&str]| {
        let found = find(config, texts, files)?;
        Ok::<_, TlsError>(found.map(|file| with_password(file, config, &passwords)))
    };
    let store = "ssl.keystore.location";
    let certificate = part(
        &["ssl.keystore.certificate.chain"],
        &[store, "ssl.certificate.location"],
    )?;
    let key = part(&["ssl.keystore.key"], &[store, "ssl.key.location"])?;
    match certificate {
        Some(certificate) => {
            tls.with_certificate_files(&certificate, key.as_ref().unwrap_or(&certificate))
        }
        None => Ok(tls),
    }
}

fn trust_store(config: &SourceConfig) -> Result<Option<TlsFile>, TlsError> {
    let files = ["ssl.truststore.location", "ssl.ca.location"];
    let found = find(config, &["ssl.truststore.certificates"], &files)?;
    Ok(found.map(|file| with_password(file, config, &["ssl.truststore.password"])))
}

/// The first of these properties that is set. Some have PEM as their value, and the others a file's name.
fn find(
    config: &SourceConfig,
    texts: &[&str],
    files: &[&str],
) -> Result<Option<TlsFile>, TlsError> {
    if let Some((key, text)) = texts.iter().find_map(|key| Some((key, config.get(key)?))) {
        return Ok(Some(TlsFile::of_bytes(key, with_line_breaks(text).into())));
    }
    files
        .iter()
        .find_map(|key| config.get(key))
        .map(TlsFile::read)
        .transpose()
}

/// In a properties file PEM is usually continued with backslashes, which makes it one line.
fn with_line_breaks(pem: &str) -> String {
    let parts = pem.split("-----").map(str::trim).enumerate();
    let lines = parts.map(|(index, part)| match index % 2 {
        0 => Vec::from_iter(part.split_whitespace()).join("\n"),
        _ => format!("-----{part}-----"),
    });
    Vec::from_iter(lines).join("\n")
}

fn with_password(file: TlsFile, config: &SourceConfig, keys: &[&str]) -> TlsFile {
    let passwords = keys.iter().filter_map(|key| config.get(key));
    passwords.fold(file, |file, password| match file.needs_password() {
        true => file.with_password(password),
        false => file,
    })
}
