//! Sends records as HTTP requests, one at a time and in order, with the keys of Confluent's HTTP sink.
//!
//! [`requests`] says what to send, and [`retry`] what an answer means. Nothing is buffered: when [`Sink::put`] returns, the
//! server has accepted or refused each record.

mod keys;
mod oauth;
mod reports;
mod requests;
mod retry;
mod secrets;
mod template;

use std::time::SystemTime;

use bytes::Bytes;
use http::Response;
use klamm_connect::{
    ConfigError, Connector, Error, HttpClient, Plugin, Proxy, Record, Result, Sandbox, Settings,
    Sink, TaskContext, async_trait,
};
use klamm_transport::{ClientTls, TlsFile};
use tokio::time::sleep;

use oauth::OAuth;
use reports::{Refusal, Reports};
use requests::{Item, Requests};
use retry::{Outcome, Policy};

/// Sends records as HTTP requests.
pub static SINK: Connector = Connector::sink::<HttpSink>(Plugin::new(
    "io.confluent.connect.http.HttpSinkConnector",
    keys::KEYS,
));

/// How much of an answer's body an error quotes.
const EXCERPT_CHARS_MAX: usize = 300;

struct HttpSink {
    client: HttpClient,
    requests: Requests,
    policy: Policy,
    oauth: Option<OAuth>,
    reports: Reports,
    on_null: OnNull,
    /// Whether `behavior.on.error` decides about refused records, instead of `errors.tolerance`.
    skips_errors: bool,
    context: TaskContext,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum OnNull {
    Ignore,
    Log,
    Delete,
    Fail,
}

#[async_trait]
impl Sink for HttpSink {
    async fn start(settings: &Settings, context: TaskContext) -> Result<HttpSink> {
        let is_plain = settings
            .text("http.api.url")
            .to_lowercase()
            .starts_with("http:");
        if is_plain && settings.text("ssl.enabled") == "true" {
            context.warn(
                "ssl.enabled is true, but requests aren't encrypted, since http.api.url \
                 begins with http://",
            );
        }
        Ok(HttpSink::new(settings, context)?)
    }

    async fn put(&mut self, records: Vec<Record>) -> Result<()> {
        let mut batch: Vec<Item> = Vec::new();
        for record in &records {
            let item = match (record.value.value.is_null(), self.on_null) {
                (false, _) | (true, OnNull::Delete) => self.requests.item(record),
                (true, OnNull::Fail) => Err(Error::data(
                    "the value is null, and behavior.on.null.values is fail",
                )),
                (true, OnNull::Log) => {
                    self.context.warn(&format!(
                        "{} is skipped, since its value is null",
                        place(record)
                    ));
                    continue;
                }
                (true, OnNull::Ignore) => continue,
            };
            if !item
                .as_ref()
                .is_ok_and(|item| self.requests.may_join(&batch, item))
            {
                self.deliver(&batch).await?;
                batch.clear();
            }
            match item {
                Ok(item) => batch.push(item),
                Err(error) => self.reject(record, error, None).await?,
            }
        }
        self.deliver(&batch).await
    }

    async fn validate(settings: &Settings, sandbox: &Sandbox) -> Vec<ConfigError> {
        HttpSink::new(settings, TaskContext::new("", sandbox.clone()))
            .err()
            .into_iter()
            .collect()
    }
}

impl HttpSink {
    fn new(settings: &Settings, context: TaskContext) -> Result<HttpSink, ConfigError> {
        let timeout = settings.duration_ms("http.request.timeout.ms");
        let connect_timeout =
            Some(settings.duration_ms("http.connect.timeout.ms")).filter(|it| !it.is_zero());
        let sandbox =
            (context.sandbox.clone()).with_connect_timeout(connect_timeout.unwrap_or(timeout));
        let client = HttpClient::new(sandbox, timeout).with_proxy(proxy(settings)?);
        let requests = Requests::new(settings, context.connector.clone())?;
        Ok(HttpSink {
            client: tls(settings, &context.sandbox)?
                .into_iter()
                .fold(client, HttpClient::with_tls),
            policy: Policy::new(settings, &requests)?,
            oauth: OAuth::new(settings)?,
            reports: Reports::new(settings),
            on_null: match settings.text("behavior.on.null.values") {
                "ignore" => OnNull::Ignore,
                "log" => OnNull::Log,
                "delete" if requests.names_records() => OnNull::Delete,
                "delete" => {
                    let message = "delete needs ${key} in http.api.url or in a header, or it would delete the same resource for each record";
                    return Err(ConfigError::new("behavior.on.null.values", message));
                }
                _ => OnNull::Fail,
            },
            requests,
            skips_errors: settings.text("behavior.on.error") != "fail",
            context,
        })
    }

    /// A batch that the server refuses is halved, until the records that it refuses are alone.
    async fn deliver(&mut self, batch: &[Item<'_>]) -> Result<()> {
        let mut pending = vec![batch];
        while let Some(batch) = pending.pop().filter(|batch| !batch.is_empty()) {
            match (self.send(batch).await?, batch) {
                ((Outcome::Refused, response), [item]) => {
                    let refusal = Refusal {
                        url: self.hide(item.url.to_string().as_bytes()),
                        payload: String::from_utf8_lossy(item.body.as_deref().unwrap_or_default())
                            .into(),
                        status: response.status(),
                        body: self.hide(response.body()),
                    };
                    self.reject(
                        item.record,
                        Error::data(self.describe(&response)),
                        Some(&refusal),
                    )
                    .await?;
                }
                ((Outcome::Refused, _), _) => {
                    let (first, second) = batch.split_at(batch.len() / 2);
                    pending.extend([second, first]);
                }
                ((_, response), _) => {
                    for item in batch {
                        if let Some(report) = self.reports.result(item.record, response.body())? {
                            self.context.publish(item.record, report).await?;
                        }
                    }
                }
            }
        }
        Ok(())
    }

    /// Repeats the request as long as the policy says, until its records are delivered or refused.
    async fn send(&mut self, batch: &[Item<'_>]) -> Result<(Outcome, Response<Bytes>)> {
        let request = self.requests.request(batch);
        let mut retries = 0;
        loop {
            let answer = match &mut self.oauth {
                Some(oauth) => oauth.send(&self.client, &request).await,
                None => self.client.send(request.clone()).await,
            };
            let cause = || {
                answer
                    .as_ref()
                    .map_or_else(Error::to_string, |response| self.describe(response))
            };
            match self
                .policy
                .judge(request.method(), &answer, retries, SystemTime::now())
            {
                outcome @ (Outcome::Delivered | Outcome::Refused) => return Ok((outcome, answer?)),
                Outcome::Misconfigured => return Err(Error::fatal(cause())),
                Outcome::Unavailable => return Err(Error::retriable(cause())),
                Outcome::RetryAfter(delay) => {
                    self.context.warn_of_delay(&format!(
                        "{}; trying again in {} ms",
                        cause(),
                        delay.as_millis()
                    ));
                    sleep(delay).await;
                }
            }
            retries += 1;
        }
    }

    fn hide(&self, text: &[u8]) -> String {
        let text = String::from_utf8_lossy(text).into_owned();
        let secrets = self
            .oauth
            .iter()
            .map(|it| &it.secrets)
            .chain([&self.requests.secrets]);
        secrets.fold(text, |text, it| it.hide(&text))
    }

    fn describe(&self, response: &Response<Bytes>) -> String {
        let body = self.hide(response.body());
        let excerpt: String = body.trim().chars().take(EXCERPT_CHARS_MAX).collect();
        match response.status() {
            status if status.is_redirection() => format!(
                "the server answered {status}, but redirects aren't followed; change http.api.url"
            ),
            status if excerpt.is_empty() => format!("the server answered {status}"),
            status => format!("the server answered {status}: {excerpt:?}"),
        }
    }

    async fn reject(&self, record: &Record, error: Error, refusal: Option<&Refusal>) -> Result<()> {
        if let Some(report) = self.reports.error(record, &error, refusal)? {
            self.context.publish(record, report).await?;
        }
        if !self.skips_errors {
            return self.context.reject(record, error).await;
        }
        self.context
            .warn(&format!("{} is skipped: {error}", place(record)));
        Ok(())
    }
}

fn place(record: &Record) -> String {
    let origin = record.origin.as_ref();
    origin.map_or("a record".into(), |it| {
        format!(
            "offset {} of {}-{}",
            it.offset, it.partition.topic, it.partition.partition
        )
    })
}

fn proxy(settings: &Settings) -> Result<Option<Proxy>, ConfigError> {
    let proxy = settings.get("http.proxy.host").map(|host| {
        let address = format!("{host}:{}", settings.text("http.proxy.port"));
        Proxy::new(
            &address,
            settings.get("http.proxy.user"),
            settings.text("http.proxy.password"),
        )
    });
    proxy
        .transpose()
        .map_err(|error| ConfigError::new("http.proxy.host", error))
}

/// `None` for the operating system's authorities and no certificate of our own.
fn tls(settings: &Settings, sandbox: &Sandbox) -> Result<Option<ClientTls>, ConfigError> {
    const TRUST_STORE: &str = "https.ssl.truststore.location";
    const KEY_STORE: &str = "https.ssl.keystore.location";
    let read = |key, password: Option<&str>| -> Result<Option<TlsFile>, ConfigError> {
        let file = settings
            .get(key)
            .map(|path| sandbox.tls_file(path))
            .transpose();
        Ok(file
            .map_err(|error| ConfigError::new(key, error))?
            .map(|file| file.with_password(password.unwrap_or_default())))
    };
    let authorities = read(TRUST_STORE, settings.get("https.ssl.truststore.password"))?;
    let own = read(
        KEY_STORE,
        settings
            .get("https.ssl.keystore.password")
            .or(settings.get("https.ssl.key.password")),
    )?;
    let tls = match (&authorities, &own) {
        (None, None) => return Ok(None),
        (None, Some(_)) => ClientTls::trusting_system(),
        (Some(file), _) => ClientTls::trusting_file(file),
    };
    let tls = tls.map_err(|error| ConfigError::new(TRUST_STORE, error))?;
    match own {
        Some(file) => tls
            .with_certificate_files(&file, &file)
            .map(Some)
            .map_err(|error| ConfigError::new(KEY_STORE, error)),
        None => Ok(Some(tls)),
    }
}
