//! Sends records as HTTP requests, one at a time and in order, with the keys of Confluent's HTTP sink.
//!
//! [`requests`] says what to send, and [`retry`] what an answer means. Nothing is buffered: when [`Sink::put`] returns, the
//! server has accepted or refused each record.

mod keys;
mod requests;
mod retry;
mod secrets;
mod template;

use std::time::SystemTime;

use bytes::Bytes;
use http::Response;
use klamm_connect::{
    async_trait, ConfigError, Connector, Error, ErrorKind, HttpClient, Plugin, Record, Result,
    Sandbox, Settings, Sink, TaskContext,
};
use klamm_transport::{ClientTls, TlsFile};
use tokio::time::sleep;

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
                Err(error) => self.reject(record, error).await?,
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
        let client = HttpClient::new(
            context.sandbox.clone(),
            settings.duration_ms("http.request.timeout.ms"),
        );
        let requests = Requests::new(settings, context.connector.clone())?;
        Ok(HttpSink {
            client: tls(settings, &context.sandbox)?
                .into_iter()
                .fold(client, HttpClient::with_tls),
            policy: Policy::new(settings, &requests)?,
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
    async fn deliver(&self, batch: &[Item<'_>]) -> Result<()> {
        let mut pending = vec![batch];
        while let Some(batch) = pending.pop().filter(|batch| !batch.is_empty()) {
            match (self.send(batch).await, batch) {
                (Err(error), [item]) if error.kind() == ErrorKind::Data => {
                    self.reject(item.record, error).await?
                }
                (Err(error), _) if error.kind() == ErrorKind::Data => {
                    let (first, second) = batch.split_at(batch.len() / 2);
                    pending.extend([second, first]);
                }
                (result, _) => result?,
            }
        }
        Ok(())
    }

    /// Repeats the request as long as the policy says. A refusal of its records is a data error.
    async fn send(&self, batch: &[Item<'_>]) -> Result<()> {
        let request = self.requests.request(batch);
        let mut retries = 0;
        loop {
            let answer = self.client.send(request.clone()).await;
            let cause = || {
                answer
                    .as_ref()
                    .map_or_else(Error::to_string, |response| self.describe(response))
            };
            match self
                .policy
                .judge(request.method(), &answer, retries, SystemTime::now())
            {
                Outcome::Delivered => return Ok(()),
                Outcome::Refused => return Err(Error::data(cause())),
                Outcome::Misconfigured => return Err(Error::fatal(cause())),
                Outcome::Unavailable => return Err(Error::retriable(cause())),
                Outcome::RetryAfter(delay) => {
                    self.context.warn(&format!(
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

    fn describe(&self, response: &Response<Bytes>) -> String {
        let body = self
            .requests
            .secrets
            .hide(&String::from_utf8_lossy(response.body()));
        let excerpt: String = body.trim().chars().take(EXCERPT_CHARS_MAX).collect();
        match response.status() {
            status if status.is_redirection() => format!(
                "the server answered {status}, but redirects aren't followed; change http.api.url"
            ),
            status if excerpt.is_empty() => format!("the server answered {status}"),
            status => format!("the server answered {status}: {excerpt:?}"),
        }
    }

    async fn reject(&self, record: &Record, error: Error) -> Result<()> {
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
