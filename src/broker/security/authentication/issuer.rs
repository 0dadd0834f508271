//! An outside issuer of tokens, and the loading of its keys.
//!
//! The keys are loaded at the start, then at an interval, and when a token names an unknown one. That login waits for
//! the next load. Loads are seconds apart, so that unauthenticated clients can't make the broker flood the issuer.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use jsonwebtoken::{Algorithm, DecodingKey};
use tokio::sync::{Semaphore, oneshot, watch};
use tokio::time::{sleep, timeout};

use super::identity::Identity;
use super::key_set::KeySet;
use super::tokens::TokenError::{Invalid, Unavailable};
use super::tokens::{Expected, Signature, TokenError, WRONG_SIGNATURE};
use klamm_model::plural;

/// Kafka's `sasl.oauthbearer.clock.skew.seconds`.
const CLOCK_SKEW: Duration = Duration::from_secs(30);
/// The least time between the end of a load and the start of the next.
const LOAD_INTERVAL_MIN: Duration = Duration::from_secs(3);
/// After a load that has failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// The longest time that a login waits for a load.
const WAIT_MAX: Duration = Duration::from_secs(8);
/// Their connections don't notice meanwhile if the client has gone.
const WAITING_LOGINS_MAX: usize = 256;

/// Returns the issuer's keys, or why it can't. It may block.
pub type KeySource = Box<dyn Fn() -> Result<KeySet, String> + Send + Sync>;

/// `[security.oauth]`.
pub struct IssuerSettings {
    /// The value of the claim `iss`.
    pub issuer: String,
    /// A token that names audiences must name one of these.
    pub audiences: Vec<String>,
    /// The claim with the audiences.
    pub audience_claim: String,
    /// Whether a token without that claim is refused.
    pub requires_audience: bool,
    /// The names of the accepted algorithms.
    pub algorithms: Vec<String>,
    /// The claim with the user's name.
    pub subject_claim: String,
    /// The claim with the names of roles.
    pub roles_claim: Option<String>,
    /// The time between two loads of the keys.
    pub refresh_interval: Duration,
}

pub(super) struct Issuer {
    settings: IssuerSettings,
    algorithms: Vec<Algorithm>,
    source: Arc<KeySource>,
    loaded: watch::Sender<Loaded>,
    /// Asks for a load.
    demand: watch::Sender<()>,
    waiting: Semaphore,
}

#[derive(Default)]
struct Loaded {
    /// From the last load that has succeeded.
    keys: Arc<KeySet>,
    /// When the last load began.
    began: Option<Instant>,
    has_failed: bool,
}

impl Issuer {
    pub fn new(settings: IssuerSettings, source: KeySource) -> Issuer {
        let names = settings.algorithms.iter();
        let algorithms = names.filter_map(|name| name.parse().ok()).collect();
        Issuer {
            settings,
            algorithms,
            source: Arc::new(source),
            loaded: watch::Sender::default(),
            demand: watch::Sender::default(),
            waiting: Semaphore::new(WAITING_LOGINS_MAX),
        }
    }

    pub async fn verify(&self, token: &str, signature: &Signature) -> Result<Identity, TokenError> {
        let (settings, algorithm) = (&self.settings, signature.algorithm);
        if !self.algorithms.contains(&algorithm) {
            return Err(Invalid(
                "the token's algorithm isn't in security.oauth.algorithms",
            ));
        }
        let key = self.key(signature).await?;
        let expected = Expected {
            issuer: &settings.issuer,
            audiences: &settings.audiences,
            audience_claim: &settings.audience_claim,
            requires_audience: settings.requires_audience,
            clock_skew: CLOCK_SKEW,
            subject_claim: &settings.subject_claim,
            roles_claim: settings.roles_claim.as_deref(),
        };
        let claims = expected.claims(token, algorithm, &key);
        if matches!(claims, Err(WRONG_SIGNATURE)) {
            // The issuer may have a new key with the same id, or without any.
            self.demand.send_replace(());
        }
        expected.identity(&claims?, None)
    }

    async fn key(&self, signature: &Signature) -> Result<DecodingKey, TokenError> {
        let find = |loaded: &Loaded| loaded.keys.find(signature).cloned();
        if let Some(key) = find(&self.loaded.borrow()) {
            return Ok(key);
        }
        let _place = (self.waiting.try_acquire())
            .map_err(|_| Unavailable("too many logins are waiting for the issuer's keys"))?;
        let asked = Some(Instant::now());
        self.demand.send_replace(());
        let mut loaded = self.loaded.subscribe();
        let loaded = loaded.wait_for(|it| it.began >= asked || find(it).is_some());
        let unavailable = Unavailable("the token's key is unknown, and the keys can't be loaded");
        let Ok(Ok(loaded)) = timeout(WAIT_MAX, loaded).await else {
            return Err(unavailable);
        };
        find(&loaded).ok_or(match loaded.has_failed {
            true => unavailable,
            false => Invalid("the issuer has no key with the token's id and algorithm"),
        })
    }

    /// Keeps the keys up to date. Never returns.
    pub async fn keep_loading(&self) {
        let (interval, mut demands) = (self.settings.refresh_interval, self.demand.subscribe());
        let mut warned: Option<Instant> = None;
        loop {
            // This load answers all demands until now.
            demands.mark_unchanged();
            let began = Some(Instant::now());
            let keys = self.load().await;
            let pause = match &keys {
                Ok(keys) => {
                    let level = warned
                        .take()
                        .map_or(log::Level::Debug, |_| log::Level::Info);
                    let count = plural(keys.count(), "key");
                    log::log!(level, "loaded {count} from the token issuer");
                    interval
                }
                Err(reason) => {
                    if warned.is_none_or(|time| time.elapsed() >= RETRY_INTERVAL) {
                        warned = Some(Instant::now());
                        log::warn!("can't load the token issuer's keys: {reason}");
                    }
                    interval.min(RETRY_INTERVAL)
                }
            };
            self.loaded.send_modify(|loaded| {
                (loaded.began, loaded.has_failed) = (began, keys.is_err());
                if let Ok(keys) = keys {
                    loaded.keys = Arc::new(keys);
                }
            });
            sleep(LOAD_INTERVAL_MIN).await;
            let _ = timeout(pause.saturating_sub(LOAD_INTERVAL_MIN), demands.changed()).await;
        }
    }

    /// On a thread of its own, since a runtime would wait for its blocking threads when the process ends.
    async fn load(&self) -> Result<KeySet, String> {
        let (source, (sender, keys)) = (self.source.clone(), oneshot::channel());
        let thread = thread::Builder::new().name("token-keys".into());
        let spawned = thread.spawn(move || drop(sender.send(source())));
        spawned.map_err(|error| format!("can't start a thread: {error}"))?;
        keys.await.map_err(|_| "the thread panicked")?
    }
}
