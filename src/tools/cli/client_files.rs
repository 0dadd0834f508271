//! The files with which a client connects: one for each family of clients, and copies of its certificates.
//!
//! A client with a token has no file for librdkafka, which takes tokens only from a callback or an identity provider.

use std::fmt::Write;
use std::path::{Path, PathBuf, absolute};

use super::error::CliError;
use super::output::print;
use super::profile::{PROFILE_FILE, Profile, read_text};
use super::secret_file;
use klamm_protocol::sasl::Mechanism;

const JAVA_FILE: &str = "client.properties";
const LIBRDKAFKA_FILE: &str = "kcat.properties";
pub const CA_FILE: &str = "ca.crt";
pub const CERTIFICATE_FILE: &str = "client.crt";
pub const KEY_FILE: &str = "client.key";
pub const TOKEN_FILE: &str = "token";

const JAVA_SECURITY: &str = "org.apache.kafka.common.security";
/// Kafka's Java client reads a token only from a URL in this system property.
const JAVA_ALLOWED_URLS: &str = "org.apache.kafka.sasl.oauthbearer.allowed.urls";
/// Besides letters and digits. Kafka's Java client decodes no escapes in a token's URL.
const URL_PUNCTUATION: &str = "/._-+@~";

type Settings = Vec<(&'static str, String)>;

/// Fails if the directory has a client's files.
pub fn check_free(dir: &Path) -> Result<(), CliError> {
    let files = [PROFILE_FILE, JAVA_FILE, LIBRDKAFKA_FILE].map(|name| dir.join(name));
    match files.iter().find(|file| file.exists()) {
        Some(file) => Err(CliError::failed(format!(
            "{} already exists: choose another directory with --out",
            file.display()
        ))),
        None => Ok(()),
    }
}

/// Writes the files, and says what each is for.
pub fn write(dir: &Path, profile: &Profile) -> Result<(), CliError> {
    let pems = Pems::read(profile)?;
    for (name, pem) in pems.files() {
        secret_file::write(&dir.join(name), pem)?;
    }
    let whole = absolute(dir).map_err(|error| CliError::io(dir.display().to_string(), error))?;
    let mut files = vec![
        (PROFILE_FILE, own(profile), "klamm --profile"),
        (
            JAVA_FILE,
            java(profile, &pems, &whole)?,
            "Kafka's Java client, and its tools with --command-config",
        ),
    ];
    if !profile.has_token() {
        let text = librdkafka(profile, &whole)?;
        files.push((LIBRDKAFKA_FILE, text, "librdkafka, and kcat -F"));
    }
    for (name, text, purpose) in files {
        let file = dir.join(name);
        secret_file::write(&file, &text)?;
        print(&format!("{}: for {purpose}", file.display()))?;
    }
    if profile.has_token() {
        print(&java_hint(&whole))?;
    }
    Ok(())
}

/// The token's file in this absolute directory.
fn token_url(dir: &Path) -> String {
    format!("file://{}", dir.join(TOKEN_FILE).display())
}

/// What Kafka's Java client needs to read the token in this absolute directory.
fn java_hint(dir: &Path) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || URL_PUNCTUATION.contains(c);
    let url = token_url(dir);
    match dir.to_string_lossy().chars().find(|c| !is_plain(*c)) {
        None => format!("Java also needs: export KAFKA_OPTS=-D{JAVA_ALLOWED_URLS}={url}"),
        Some(character) => format!(
            "Java may fail to read a token whose path contains {character:?}: choose another directory with --out"
        ),
    }
}

/// The contents of a profile's certificates and key.
struct Pems {
    ca: Option<String>,
    certificate: Option<String>,
    key: Option<String>,
}

impl Pems {
    fn read(profile: &Profile) -> Result<Pems, CliError> {
        let read = |file: &Option<PathBuf>| file.as_deref().map(read_text).transpose();
        let ca = profile.trust_store()?.map(|it| it.trusted_pem());
        Ok(Pems {
            ca: ca.transpose()?,
            certificate: read(&profile.certificate_file)?,
            key: read(&profile.key_file)?,
        })
    }

    fn files(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let all = [
            (CA_FILE, &self.ca),
            (CERTIFICATE_FILE, &self.certificate),
            (KEY_FILE, &self.key),
        ];
        all.into_iter()
            .filter_map(|(name, pem)| Some((name, pem.as_ref()?)))
    }
}

fn own(profile: &Profile) -> String {
    let settings = [
        ("bootstrap", profile.bootstrap.as_deref()),
        ("kafka_bootstrap", profile.kafka_bootstrap.as_deref()),
        ("registry", profile.registry.as_deref()),
        ("ca_file", profile.ca_file.as_ref().map(|_| CA_FILE)),
        (
            "certificate_file",
            profile.certificate_file.as_ref().map(|_| CERTIFICATE_FILE),
        ),
        ("key_file", profile.key_file.as_ref().map(|_| KEY_FILE)),
        ("username", profile.username.as_deref()),
        ("password", profile.password.as_deref()),
        ("sasl_mechanism", profile.sasl_mechanism.as_deref()),
        ("token_file", profile.has_token().then_some(TOKEN_FILE)),
    ];
    let line =
        |(key, value): (&str, Option<&str>)| Some(format!("{key} = {}\n", toml_string(value?)));
    let lines: String = settings.into_iter().filter_map(line).collect();
    let permission = match profile.plain_without_tls {
        true => "plain_without_tls = true\n",
        false => "",
    };
    format!("{lines}{permission}tls = {}\n", profile.tls)
}

/// A string of JSON is one of TOML too.
pub fn toml_string(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// The settings that all of Kafka's clients share.
fn common(profile: &Profile) -> Result<Settings, CliError> {
    let mut settings = Settings::new();
    settings.extend(
        profile
            .kafka_bootstrap
            .clone()
            .map(|it| ("bootstrap.servers", it)),
    );
    let protocol = match (profile.logs_in(), profile.tls) {
        (false, false) => "PLAINTEXT",
        (false, true) => "SSL",
        (true, false) => "SASL_PLAINTEXT",
        (true, true) => "SASL_SSL",
    };
    settings.push(("security.protocol", protocol.into()));
    if profile.logs_in() {
        settings.push(("sasl.mechanism", profile.mechanism()?.to_string()));
    }
    Ok(settings)
}

/// The file contains the certificates, so it can be moved. It names a token by its path.
fn java(profile: &Profile, pems: &Pems, dir: &Path) -> Result<String, CliError> {
    let mut settings = common(profile)?;
    if let Some((user, password)) = profile.username.as_ref().zip(profile.password.as_ref()) {
        let module = match profile.mechanism()? {
            Mechanism::Plain => "plain.PlainLoginModule",
            _ => "scram.ScramLoginModule",
        };
        let [user, password] =
            [user, password].map(|it| it.replace('\\', r"\\").replace('"', "\\\""));
        let login = format!(
            "{JAVA_SECURITY}.{module} required username=\"{user}\" password=\"{password}\";"
        );
        settings.push(("sasl.jaas.config", login));
    }
    if profile.has_token() {
        let login = format!("{JAVA_SECURITY}.oauthbearer.OAuthBearerLoginModule required;");
        let handler = format!("{JAVA_SECURITY}.oauthbearer.OAuthBearerLoginCallbackHandler");
        settings.push(("sasl.jaas.config", login));
        settings.push(("sasl.login.callback.handler.class", handler));
        settings.push(("sasl.oauthbearer.token.endpoint.url", token_url(dir)));
    }
    if let Some(ca) = &pems.ca {
        settings.push(("ssl.truststore.type", "PEM".into()));
        settings.push(("ssl.truststore.certificates", ca.clone()));
    }
    if let Some((certificate, key)) = pems.certificate.clone().zip(pems.key.clone()) {
        settings.push(("ssl.keystore.type", "PEM".into()));
        settings.push(("ssl.keystore.certificate.chain", certificate));
        settings.push(("ssl.keystore.key", key));
    }
    let line = |(key, value): (&str, String)| format!("{key}={}\n", java_property(&value));
    Ok(settings.into_iter().map(line).collect())
}

/// Java reads properties as Latin-1, with escapes.
fn java_property(value: &str) -> String {
    let mut escaped = String::new();
    for unit in value.encode_utf16() {
        match u8::try_from(unit) {
            Ok(b'\\') => escaped.push_str(r"\\"),
            Ok(b'\n') => escaped.push_str(r"\n"),
            Ok(ascii @ b' '..=b'~') => escaped.push(ascii.into()),
            _ => write!(escaped, "\\u{unit:04x}").expect("a string takes any text"),
        }
    }
    escaped
}

/// The format has no escapes, and names the certificates by their paths.
fn librdkafka(profile: &Profile, dir: &Path) -> Result<String, CliError> {
    let mut settings = common(profile)?;
    settings.extend(profile.username.clone().map(|it| ("sasl.username", it)));
    settings.extend(profile.password.clone().map(|it| ("sasl.password", it)));
    for (key, file, name) in [
        ("ssl.ca.location", &profile.ca_file, CA_FILE),
        (
            "ssl.certificate.location",
            &profile.certificate_file,
            CERTIFICATE_FILE,
        ),
        ("ssl.key.location", &profile.key_file, KEY_FILE),
    ] {
        settings.extend(
            file.as_ref()
                .map(|_| (key, dir.join(name).display().to_string())),
        );
    }
    let line = |(key, value): (&str, String)| match value.contains(char::is_control) {
        true => Err(CliError::failed(format!(
            "{key} can't contain control characters"
        ))),
        false => Ok(format!("{key}={value}\n")),
    };
    settings.into_iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_option_for_java_is_printed_only_if_it_is_one_word_and_one_url() {
        let hint = |dir| java_hint(Path::new(dir));
        assert!(hint("/home/zoë/ci-1").ends_with(".urls=file:///home/zoë/ci-1/token"));
        for dir in ["/a b", "/a,b", "/a%20b", "/$(a)", "/a#b"] {
            assert!(!hint(dir).contains("export"), "{dir}");
        }
    }

    #[test]
    fn a_password_stays_one_value_in_each_format() {
        let profile = Profile {
            username: Some("zoë".into()),
            password: Some(r#"a"b\c"#.into()),
            ..Profile::default()
        };
        let java = java(&profile, &Pems::read(&profile).unwrap(), Path::new("/")).unwrap();
        assert!(
            java.contains(r#"username="zo\u00eb" password="a\\"b\\\\c";"#),
            "{java}"
        );
        assert!(own(&profile).contains(r#"password = "a\"b\\c""#));
        let two_lines = Profile {
            password: Some("a\nb=c".into()),
            ..profile
        };
        assert!(librdkafka(&two_lines, Path::new("/")).is_err());
    }
}
