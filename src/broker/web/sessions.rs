//! [`Sessions`]: the logins of browsers. A browser gets a random cookie, and the node keeps the identity in memory.

use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use axum::http::HeaderMap;
use axum::http::header::COOKIE;

use klamm_model::lock;
use klamm_security::authentication::Identity;

const LIFETIME: Duration = Duration::from_secs(8 * 3600);
/// Beyond either, the oldest session ends.
const SESSIONS_MAX: usize = 10_000;
const SESSIONS_OF_USER_MAX: usize = 50;
/// With `__Host-`, browsers accept it only from this host over HTTPS, or from loopback.
const ATTRIBUTES: &str = "Path=/; Secure; HttpOnly; SameSite=Strict";

/// By their cookies' values, each with its start.
#[derive(Default)]
pub struct Sessions(Mutex<HashMap<String, (Identity, Instant)>>);

impl Sessions {
    /// Returns the cookie's value.
    pub fn start(&self, identity: Identity) -> Result<String, getrandom::Error> {
        let mut secret = [0; 32];
        getrandom::fill(&mut secret)?;
        let mut sessions = self.locked();
        sessions.retain(|_, (_, start)| start.elapsed() < LIFETIME);
        let own = sessions
            .iter()
            .filter(|(_, (it, _))| it.principal == identity.principal);
        let oldest = match own.clone().count() >= SESSIONS_OF_USER_MAX {
            true => own.min_by_key(|(_, (_, start))| *start),
            false => (sessions.iter().min_by_key(|(_, (_, start))| *start))
                .filter(|_| sessions.len() >= SESSIONS_MAX),
        };
        if let Some(oldest) = oldest.map(|(secret, _)| secret.clone()) {
            sessions.remove(&oldest);
        }
        sessions.insert(hex::encode(secret), (identity, Instant::now()));
        Ok(hex::encode(secret))
    }

    /// The caller has to check that the identity hasn't ended.
    pub fn identity(&self, secret: &str) -> Option<Identity> {
        let (identity, start) = self.locked().get(secret)?.clone();
        (start.elapsed() < LIFETIME).then_some(identity)
    }

    pub fn end(&self, secret: &str) {
        self.locked().remove(secret);
    }

    fn locked(&self) -> MutexGuard<'_, HashMap<String, (Identity, Instant)>> {
        lock(&self.0)
    }
}

/// The cookie of the listener with this port. Browsers don't keep the cookies of a host's ports apart.
#[derive(Clone, Copy)]
pub struct Cookie(pub u16);

impl Cookie {
    fn name(self) -> String {
        format!("__Host-klamm-{}", self.0)
    }

    pub fn value_in(self, headers: &HeaderMap) -> Option<String> {
        let lists = headers
            .get_all(COOKIE)
            .iter()
            .map(|it| String::from_utf8_lossy(it.as_bytes()));
        let value_in = |list: &str| {
            let mut pairs = list.split(';').filter_map(|it| it.trim().split_once('='));
            pairs
                .find(|(name, _)| *name == self.name())
                .map(|(_, value)| value.to_owned())
        };
        lists.filter_map(|list| value_in(&list)).next()
    }

    /// The value of `Set-Cookie` that sets it, or with `None` removes it.
    pub fn header(self, value: Option<&str>) -> String {
        let lifetime = value.map_or(0, |_| LIFETIME.as_secs());
        format!(
            "{}={}; Max-Age={lifetime}; {ATTRIBUTES}",
            self.name(),
            value.unwrap_or_default()
        )
    }
}
