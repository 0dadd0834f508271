//! [`OAuth`]: gets tokens with the client credentials grant (RFC 6749, section 4.4).

use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, Request, Response, StatusCode};
use klamm_connect::{ConfigError, Error, HttpClient, Result, Settings};
use serde_json::Value;

use super::secrets::Secrets;
use super::template::Template;

const URL: &str = "oauth2.token.url";

pub struct OAuth {
    request: Request<Bytes>,
    property: String,
    token: Option<Token>,
    /// The last token.
    pub secrets: Secrets,
}

struct Token {
    header: HeaderValue,
    renew_at: Option<Instant>,
}

impl OAuth {
    pub fn new(settings: &Settings) -> Result<Option<OAuth>, ConfigError> {
        match (settings.text("auth.type"), settings.get(URL)) {
            ("OAUTH2", _) => {}
            (_, None) => return Ok(None),
            _ => {
                return Err(ConfigError::new(
                    "auth.type",
                    "must be OAUTH2 for oauth2.token.url",
                ));
            }
        }
        let required = |key| {
            settings
                .get(key)
                .ok_or_else(|| ConfigError::new(key, "OAUTH2 requires this key"))
        };
        let (url, id, secret) = (
            required(URL)?,
            required("oauth2.client.id")?,
            required("oauth2.client.secret")?,
        );
        Template::of_url(url).map_err(|cause| ConfigError::new(URL, cause))?;
        let mut request = Request::post(url)
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .header(ACCEPT, "application/json");
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.append_pair("grant_type", "client_credentials");
        form.extend_pairs(settings.get("oauth2.client.scope").map(|it| ("scope", it)));
        if settings.text("oauth2.client.auth.mode") == "url" {
            form.extend_pairs([("client_id", id), ("client_secret", secret)]);
        } else {
            // RFC 6749, section 2.3.1.
            let [id, secret] = [id, secret]
                .map(|text| String::from_iter(form_urlencoded::byte_serialize(text.as_bytes())));
            let login = BASE64_STANDARD.encode(format!("{id}:{secret}"));
            request = request.header(AUTHORIZATION, format!("Basic {login}"));
        }
        Ok(Some(OAuth {
            request: request
                .body(form.finish().into())
                .map_err(|error| ConfigError::new(URL, error))?,
            property: settings.text("oauth2.token.property").into(),
            token: None,
            secrets: Secrets::default(),
        }))
    }

    /// Sends the request with a token. If the server refuses one that was used before, it is sent again with a new one.
    pub async fn send(
        &mut self,
        client: &HttpClient,
        request: &Request<Bytes>,
    ) -> Result<Response<Bytes>> {
        let send_with = |token: &Token| {
            let mut request = request.clone();
            request
                .headers_mut()
                .insert(AUTHORIZATION, token.header.clone());
            client.send(request)
        };
        let is_fresh = |token: &&Token| token.renew_at.is_none_or(|at| Instant::now() < at);
        if let Some(token) = self.token.as_ref().filter(is_fresh) {
            let response = send_with(token).await?;
            if ![StatusCode::UNAUTHORIZED, StatusCode::FORBIDDEN].contains(&response.status()) {
                return Ok(response);
            }
        }
        let token = self
            .fetch(client)
            .await
            .map_err(|error| error.context("can't get an OAuth token"))?;
        send_with(self.token.insert(token)).await
    }

    async fn fetch(&mut self, client: &HttpClient) -> Result<Token> {
        let asked_at = Instant::now();
        let response = client.send(self.request.clone()).await?;
        let answer: Value = serde_json::from_slice(response.body()).unwrap_or_default();
        // Only the error's code is quoted, since the rest may have credentials.
        let code = answer["error"]
            .as_str()
            .map(|code| format!(": {code:.100}"));
        let message = format!(
            "the server answered {}{}",
            response.status(),
            code.unwrap_or_default()
        );
        match response.status().as_u16() {
            200..300 => {}
            408 | 425 | 429 | 500.. => return Err(Error::retriable(message)),
            _ => return Err(Error::fatal(message)),
        }
        let missing = || {
            Error::fatal(format!(
                "the answer has no token in {}; see oauth2.token.property",
                self.property
            ))
        };
        let token = answer[&self.property].as_str().ok_or_else(missing)?;
        self.secrets = Secrets::default();
        self.secrets.add(token);
        let lifetime = answer["expires_in"].as_u64().map(Duration::from_secs);
        Ok(Token {
            header: format!("Bearer {token}")
                .try_into()
                .map_err(|_| missing())?,
            renew_at: lifetime.and_then(|it| asked_at.checked_add(it - it / 10)),
        })
    }
}
