//! Who may connect to a listener: mechanisms, users and the issuer of tokens.

use std::path::Path;

use super::given::Setting;
use super::jaas::{self, Module};
use super::listeners::{Listener, Protocol};
use super::translator::{Translated, Translator};
use klamm_config::{Bind, text_file};
use klamm_model::Authentication;

const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";
const SCRAM_MODULE: &str = "org.apache.kafka.common.security.scram.ScramLoginModule";
const OAUTH_MODULE: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule";
/// Kafka accepts any algorithm with a public key.
const ALGORITHMS: &str = "RS256,RS384,RS512,PS256,PS384,PS512,ES256,ES384,EdDSA";
const CLOCK_SKEW_SECONDS: i64 = 30;

/// A name and a password.
pub(super) type User = (String, String);

impl Translator<'_> {
    /// Sets who may connect, and returns that with the listener's users.
    pub fn authentication(
        &mut self,
        listener: &Listener,
        inter_broker: &Listener,
    ) -> Translated<(Authentication, Vec<User>)> {
        let by_certificate = self.by_certificate(listener)?;
        let (methods, users) = match listener.protocol {
            Protocol::Plaintext | Protocol::Ssl => (by_certificate, Vec::new()),
            Protocol::SaslPlaintext | Protocol::SaslSsl => self.logins(listener, inter_broker)?,
        };
        self.set(&listener.key("authentication"), methods.to_string());
        if methods.plain && !listener.protocol.has_tls() {
            self.set(&listener.key("plain_without_tls"), true);
        }
        self.set_users(&listener.key("users"), &users);
        Ok((methods, users))
    }

    /// If all of Kafka's listeners need a login, other users of the machine must not get in through Klamm's own ports either.
    pub fn close_own_listeners(&mut self, users: &[User]) {
        self.set("listeners.native.authentication", "scram");
        self.set("listeners.http.authentication", "plain");
        let is_loopback =
            |bind: &str| Bind::try_from(bind.to_owned()).is_ok_and(|bind| bind.is_loopback());
        if self.own("listeners.http.bind").is_none_or(is_loopback) {
            self.set("listeners.http.plain_without_tls", true);
        }
        self.set_users("listeners.native.users", users);
        self.set_users("listeners.http.users", users);
    }

    fn set_users(&mut self, key: &str, users: &[User]) {
        if !users.is_empty() {
            let lines = users
                .iter()
                .map(|(name, password)| format!("{name}={password}\n"));
            self.set(key, String::from_iter(lines));
        }
    }

    fn logins(
        &mut self,
        listener: &Listener,
        inter_broker: &Listener,
    ) -> Translated<(Authentication, Vec<User>)> {
        let name = listener.name();
        let mechanisms = self
            .take_of(listener, "sasl.enabled.mechanisms")
            .ok_or_else(|| {
                format!(
                    "the listener {name} needs sasl.enabled.mechanisms, since Klamm lacks Kafka's \
                 default, GSSAPI"
                )
            })?;
        let (mut methods, mut users) = (Authentication::default(), Vec::new());
        let of_brokers = self.given.get("sasl.mechanism.inter.broker.protocol");
        let of_brokers = of_brokers.filter(|_| name == inter_broker.name());
        let mut brokers_user = None;
        for mechanism in mechanisms.items().map(str::to_uppercase) {
            let mut options = |class| self.login_options(listener, &mechanism, class);
            match mechanism.as_str() {
                "PLAIN" => {
                    methods.plain = true;
                    let listed = options(PLAIN_MODULE)?.into_iter();
                    users.extend(listed.filter_map(|(key, password)| {
                        Some((key.strip_prefix("user_")?.to_owned(), password))
                    }));
                }
                "SCRAM-SHA-256" | "SCRAM-SHA-512" => {
                    methods.scram = true;
                    // Kafka keeps these users in its metadata. The config only reveals the one as whom brokers log in.
                    let own = options(SCRAM_MODULE)?;
                    let value = |key| {
                        own.iter()
                            .find(|(other, _)| other == key)
                            .map(|(_, value)| value.clone())
                    };
                    if of_brokers.is_some_and(|used| used.value.eq_ignore_ascii_case(&mechanism)) {
                        brokers_user = value("username").zip(value("password"));
                    }
                }
                "OAUTHBEARER" => {
                    methods.token = true;
                    options(OAUTH_MODULE)?;
                    self.token_issuer(listener)?;
                }
                other => {
                    return Err(mechanisms.says(format!(
                        "has {other}, but Klamm supports PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 \
                         and OAUTHBEARER"
                    )));
                }
            }
        }
        // As in Bitnami's image, the users of a JAAS config replace those in variables.
        if users.is_empty() {
            users = self.bitnami_users()?;
        }
        if let Some((user, password)) = brokers_user {
            self.notice(format!(
                "{user} can log in on the listener {name} with the password in its JAAS \
                 config, until you change that config"
            ));
            users.push((user, password));
        }
        self.check_users(listener, methods, users)
            .map(|users| (methods, users))
    }

    /// Returns each user once.
    fn check_users(
        &mut self,
        listener: &Listener,
        methods: Authentication,
        mut users: Vec<User>,
    ) -> Translated<Vec<User>> {
        let (name, key) = (listener.name(), listener.key("users"));
        users.sort();
        users.dedup();
        if let Some([(user, _), _]) = users
            .array_windows()
            .find(|[(first, _), (second, _)]| first == second)
        {
            return Err(format!(
                "the user {user} has two passwords on the listener {name}, but Klamm allows one"
            ));
        }
        let is_unwritable = |(user, password): &&User| {
            user.contains(['=', '\n']) || password.is_empty() || password.contains(['\n', '\r'])
        };
        if let Some((user, _)) = users.iter().find(is_unwritable) {
            return Err(format!(
                "the user {user:?} needs a name without =, and a password of one line"
            ));
        }
        let is_missing = users.is_empty() && !self.has_own(&key);
        if is_missing && methods.plain {
            return Err(format!(
                "the listener {name} has PLAIN, but no users: list them in {}, or in KAFKA_CLIENT_USERS and \
                 KAFKA_CLIENT_PASSWORDS. A JAAS file in KAFKA_OPTS is read with --kafka-env",
                listener.prefixed("plain.sasl.jaas.config").to_lowercase()
            ));
        }
        if is_missing && methods.scram {
            self.notice(format!(
                "Kafka's SCRAM users aren't in its config: create them again, or list them in \
                 klamm.{key} as NAME=PASSWORD"
            ));
        }
        Ok(users)
    }

    fn bitnami_users(&mut self) -> Translated<Vec<User>> {
        let split = |setting: Option<&Setting>| {
            let items = setting
                .iter()
                .flat_map(|setting| setting.value.split([',', ';', ' ']));
            Vec::from_iter(items.filter(|item| !item.is_empty()).map(str::to_owned))
        };
        let (names, passwords) = (
            split(self.take("client.users")),
            split(self.take("client.passwords")),
        );
        match names.len() == passwords.len() {
            true => Ok(names.into_iter().zip(passwords).collect()),
            false => Err(
                "KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS must have the same number of \
                 entries, which commas, semicolons and spaces separate"
                    .to_owned(),
            ),
        }
    }

    /// The options of a mechanism's login module: from the listener's setting, or else from the JAAS file.
    fn login_options(
        &mut self,
        listener: &Listener,
        mechanism: &str,
        class: &str,
    ) -> Translated<Vec<(String, String)>> {
        let inline = self.take(&listener.prefixed(&format!("{mechanism}.sasl.jaas.config")));
        let (setting, modules) = match (inline, self.take("java.security.auth.login.config")) {
            (Some(setting), _) => (setting, jaas::modules(&setting.value)),
            (None, Some(file)) => (file, modules_in_file(file.value.as_ref(), listener)),
            (None, None) => return Ok(Vec::new()),
        };
        let modules = modules.map_err(|reason| {
            setting.says(format!("has a JAAS config that can't be read: {reason}"))
        })?;
        let is_foreign = |module: &&Module| {
            ![PLAIN_MODULE, SCRAM_MODULE, OAUTH_MODULE].contains(&&*module.class)
        };
        if let Some(module) = modules.iter().find(is_foreign) {
            return Err(setting.says(format!(
                "has the login module {}, but Klamm can't load Java classes",
                module.class
            )));
        }
        let module = modules.into_iter().find(|module| module.class == class);
        Ok(module.map(|module| module.options).unwrap_or_default())
    }

    /// Sets `[security.oauth]`, which all listeners share.
    fn token_issuer(&mut self, listener: &Listener) -> Translated {
        let mut take = |name: &str| {
            let name = format!("sasl.oauthbearer.{name}");
            self.take_first([
                &listener.prefixed(&format!("oauthbearer.{name}")),
                &listener.prefixed(&name),
                &name,
            ])
        };
        let (Some(url), Some(issuer), true) = (
            take("jwks.endpoint.url"),
            take("expected.issuer"),
            listener.protocol.has_tls(),
        ) else {
            return Err(format!(
                "the listener {} has OAUTHBEARER, for which Klamm needs SASL_SSL, sasl.oauthbearer.jwks.endpoint.url and \
                 sasl.oauthbearer.expected.issuer",
                listener.name()
            ));
        };
        let (audience, is_optional) =
            (take("expected.audience"), take("allow.unverified.audience"));
        let (refresh, subject) = (take("jwks.endpoint.refresh.ms"), take("sub.claim.name"));
        if let Some(skew) = take("clock.skew.seconds") {
            if skew.number()? < CLOCK_SKEW_SECONDS {
                return Err(skew.says(format!(
                    "is refused: Klamm accepts tokens for {CLOCK_SKEW_SECONDS} seconds after \
                     they expire"
                )));
            }
            self.bounded(skew, CLOCK_SKEW_SECONDS, CLOCK_SKEW_SECONDS)?;
        }
        let (source, keys) = match url.value.strip_prefix("file:") {
            Some(path) => ("jwks_file", format!("/{}", path.trim_start_matches('/'))),
            None => ("jwks_url", url.value.clone()),
        };
        self.set("security.oauth.algorithms", ALGORITHMS);
        self.set_shared(url, source, &keys)?;
        self.set_shared(issuer, "issuer", &issuer.value)?;
        self.set_shared(
            audience.unwrap_or(url),
            "audience",
            audience.map_or("", |audience| &audience.value),
        )?;
        self.set_shared(
            subject.unwrap_or(url),
            "subject_claim",
            subject.map_or("sub", |subject| &subject.value),
        )?;
        if let Some(refresh) = refresh {
            self.set_from(refresh, "security.oauth.jwks_refresh_ms", refresh.number()?);
        }
        if audience.is_none() && is_optional.map_or(Ok(false), Setting::flag)? {
            self.set("security.oauth.require_audience", false);
        }
        Ok(())
    }

    /// Fails if another listener has set the key of `[security.oauth]` to another value.
    fn set_shared(&mut self, setting: &Setting, key: &str, value: &str) -> Translated {
        let key = format!("security.oauth.{key}");
        if self.value_of(&key).is_some_and(|earlier| earlier != value) {
            return Err(
                setting.says("differs between listeners, but Klamm accepts the same tokens on all")
            );
        }
        self.set_from(setting, &key, value);
        Ok(())
    }
}

/// The section for this listener, or else the one for all.
fn modules_in_file(file: &Path, listener: &Listener) -> Translated<Vec<Module>> {
    let text = text_file::read(file).map_err(|reason| format!("{}: {reason}", file.display()))?;
    if text.contains("${") {
        return Err("Java would fill in ${…}, but Klamm has no system properties".to_owned());
    }
    let mut sections = jaas::sections(&text)?;
    let own = sections.remove(&format!("{}.KafkaServer", listener.name().to_lowercase()));
    Ok(own
        .or_else(|| sections.remove("KafkaServer"))
        .unwrap_or_default())
}
