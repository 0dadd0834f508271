//! The quotas of one connection, and its pause.
//!
//! A charge tells when the bucket will have refilled it, and the connection pauses until then. It doesn't wait for
//! later charges of other connections, so those that share a bucket take turns.
//!
//! While the cluster has no quotas, a throttle has no state. Its callers ask [`Throttle::is_active`] first.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep};

use super::buckets::{QuotaBuckets, SharedBucket};
use super::fetches::PORTION_MIN;
use crate::Security;
use klamm_engine::metadata::MetadataImage;
use klamm_engine::quota::{Quota, Quotas, Scope, portion_bytes};
use klamm_model::Principal;
use klamm_model::QuotaKind::{
    self, ConsumerByteRate, ControllerMutationRate, ProducerByteRate, RequestPercentage,
};

/// The kinds that apply to a user or client ID.
const KINDS: [QuotaKind; 4] = [
    ProducerByteRate,
    ConsumerByteRate,
    RequestPercentage,
    ControllerMutationRate,
];

/// The longest pause after a request that can't be refused. Clients give up after 30 s without an answer.
pub(super) const LONG_PAUSE_MAX: Duration = Duration::from_secs(20);
/// The longest pause after any other request.
pub(super) const SHORT_PAUSE_MAX: Duration = Duration::from_secs(1);
/// How often a waiting connection looks whether its quotas have changed.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// How often the reader looks whether the requests that waited for a pause have started.
const START_CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// Produce requests are handled in this fraction of a portion, since each connection of a bucket may be that far ahead.
const PRODUCE_PORTION_DIVISOR: usize = 4;
/// The size of the requests that are handled together under a `request_percentage`.
const TIMED_BYTES_MAX: usize = 16 * 1024;

/// Charges the requests of a connection to its client's quotas.
pub struct Throttle {
    /// Whether there is a state.
    is_active: Cell<bool>,
    pub(super) images: RefCell<watch::Receiver<Arc<MetadataImage>>>,
    state: RefCell<Option<Box<State>>>,
    pub(super) buckets: Arc<QuotaBuckets>,
    /// Requests that wait for the end of a pause start in order.
    starting: Mutex<()>,
    /// Set when requests arrive, which is after a pause, and until one of them has started.
    may_start_one: Cell<bool>,
    /// Concurrent Fetch requests get their records in order.
    pub(super) fetching: Mutex<()>,
}

struct State {
    quotas: Arc<Quotas>,
    /// The sender of the last request, and its client ID.
    client: Option<(Principal, Arc<str>)>,
    /// By kind.
    meters: [Option<Meter>; KINDS.len()],
    /// By kind. They stay when the client ID changes.
    paused_until: [Option<Instant>; KINDS.len()],
}

/// A quota that applies to the connection.
pub(super) struct Meter {
    pub quota: Quota,
    key: u64,
    pub bucket: Arc<SharedBucket>,
    /// When the bucket will have refilled the connection's last charge. `None` before the first one.
    pub due: Option<Instant>,
    /// The last Fetch response could have what the quota gives in this time.
    pub portion: Duration,
}

impl Throttle {
    /// The throttle of a new connection.
    pub fn new(security: &Security) -> Throttle {
        let throttle = Throttle {
            is_active: Cell::new(false),
            images: RefCell::new(security.images.clone()),
            state: RefCell::new(None),
            buckets: security.quotas.clone(),
            starting: Mutex::new(()),
            may_start_one: Cell::new(false),
            fetching: Mutex::new(()),
        };
        throttle.load_quotas();
        throttle
    }

    /// Whether the cluster had any quota at the last [`Throttle::refresh`].
    #[inline]
    pub fn is_active(&self) -> bool {
        self.is_active.get()
    }

    /// Adopts changed quotas, and returns [`Throttle::is_active`]. It takes no lock unless the metadata have changed.
    #[inline]
    pub fn refresh(&self) -> bool {
        if matches!(self.images.borrow().has_changed(), Ok(true)) {
            self.load_quotas();
        }
        self.is_active()
    }

    #[cold]
    fn load_quotas(&self) {
        let quotas = (self.images.borrow_mut().borrow_and_update().quotas()).clone();
        self.is_active.set(!quotas.is_empty());
        let mut state = self.state.borrow_mut();
        match &mut *state {
            _ if quotas.is_empty() => *state = None,
            Some(known) if Arc::ptr_eq(&known.quotas, &quotas) => {}
            Some(known) => known.change_quotas(quotas, &self.buckets),
            None => *state = Some(Box::new(State::new(quotas))),
        }
    }

    /// Sets whose quotas apply from now on.
    pub fn set_client(&self, principal: &Principal, client_id: &Arc<str>) {
        let mut state = self.state.borrow_mut();
        let Some(state) = state.as_mut() else {
            return;
        };
        let is_same = |(known, id): &(Principal, Arc<str>)| known == principal && id == client_id;
        if !state.client.as_ref().is_some_and(is_same) {
            state.client = Some((principal.clone(), client_id.clone()));
            for kind in KINDS {
                state.update_meter(kind, &self.buckets);
            }
        }
    }

    /// A Fetch request has to wait for its quota.
    pub(super) fn note_delayed(&self) {
        let state = self.state.borrow();
        if let Some((_, client_id)) = state.as_ref().and_then(|it| it.client.as_ref()) {
            self.buckets.note_delayed(client_id.clone());
        }
    }

    /// Calls `action` if the client has a quota of this kind.
    pub(super) fn with_meter<T>(
        &self,
        kind: QuotaKind,
        action: impl FnOnce(&mut Meter) -> T,
    ) -> Option<T> {
        let mut state = self.state.borrow_mut();
        state.as_mut()?.meters[kind as usize].as_mut().map(action)
    }

    /// Charges a Produce request of this size.
    pub fn charge_produce(&self, bytes: usize) {
        self.charge(ProducerByteRate, bytes as u64, LONG_PAUSE_MAX);
    }

    /// Whether the client has a `request_percentage`.
    pub fn is_timed(&self) -> bool {
        self.with_meter(RequestPercentage, |_| ()).is_some()
    }

    /// Charges time that the connection's thread has spent on its requests.
    pub fn charge_time(&self, time: Duration) {
        self.charge(RequestPercentage, time.as_nanos() as u64, SHORT_PAUSE_MAX);
    }

    pub(super) fn charge(&self, kind: QuotaKind, amount: u64, pause_max: Duration) {
        if let Some(wait) = self.with_meter(kind, |meter| meter.charge(amount)) {
            if wait > LONG_PAUSE_MAX && kind == ProducerByteRate {
                self.buckets.count_capped_pause();
            }
            self.pause_for(kind, wait.min(pause_max));
        }
    }

    /// Pauses the connection for at least this time from now.
    pub(super) fn pause_for(&self, kind: QuotaKind, pause: Duration) {
        let mut state = self.state.borrow_mut();
        let Some(state) = state.as_mut().filter(|_| !pause.is_zero()) else {
            return;
        };
        let (now, until) = (Instant::now(), &mut state.paused_until[kind as usize]);
        let remaining = until.map_or(Duration::ZERO, |until| until.duration_since(now));
        if pause > remaining {
            *until = Some(now + pause);
            self.buckets.count_pause(kind, pause - remaining);
        }
    }

    /// The rest of the connection's pause, if it has one.
    pub fn pause(&self) -> Option<Duration> {
        self.pause_of(&KINDS)
    }

    /// How long to wait before asking again; `None` if the pause is over, and the requests that waited for it have
    /// started. Adopts changed quotas.
    pub fn next_wait(&self) -> Option<Duration> {
        let others_start = || self.starting.try_lock().is_err();
        (self.next_wait_of(&KINDS)).or_else(|| others_start().then_some(START_CHECK_INTERVAL))
    }

    fn next_wait_of(&self, kinds: &[QuotaKind]) -> Option<Duration> {
        self.refresh();
        self.pause_of(kinds).map(|pause| pause.min(CHECK_INTERVAL))
    }

    fn pause_of(&self, kinds: &[QuotaKind]) -> Option<Duration> {
        let mut state = self.state.borrow_mut();
        let ends = &mut state.as_mut()?.paused_until;
        let until = kinds.iter().map(|kind| ends[*kind as usize]).max()??;
        let pause = until.duration_since(Instant::now());
        if pause.is_zero() {
            // So that the clock isn't read again.
            kinds.iter().for_each(|kind| ends[*kind as usize] = None);
        }
        Some(pause).filter(|pause| !pause.is_zero())
    }

    /// Whether requests other than Produce need [`Throttle::may_start`].
    pub fn delays_starts(&self) -> bool {
        self.is_timed() || self.with_meter(ControllerMutationRate, |_| ()).is_some()
    }

    /// Requests have arrived. The first one doesn't wait for the pause that their own decoding causes.
    pub fn note_arrival(&self) {
        self.may_start_one.set(true);
    }

    /// Whether a request starts without [`Throttle::may_start`].
    pub fn starts_at_once(&self) -> bool {
        self.may_start_one.take() && self.starting.try_lock().is_ok()
    }

    /// Waits until a request may start that was read before the pause began. Those are charged only when they have
    /// run, so a client could otherwise send thousands at once.
    pub async fn may_start(&self) {
        let _turn = self.starting.lock().await;
        while let Some(wait) = self.next_wait_of(&[RequestPercentage, ControllerMutationRate]) {
            sleep(wait).await;
        }
    }

    /// The size of the requests that may be handled together, before the next pause. One is handled in any case.
    pub fn request_bytes_max(&self) -> usize {
        let state = self.state.borrow();
        let Some(state) = state.as_ref() else {
            return usize::MAX;
        };
        let quota = |kind: QuotaKind| state.meters[kind as usize].as_ref().map(|it| it.quota);
        let limits = [
            state.client.is_none().then_some(0),
            quota(ProducerByteRate)
                .map(|it| portion_bytes(it.thousandths) / PRODUCE_PORTION_DIVISOR),
            quota(RequestPercentage).map(|_| TIMED_BYTES_MAX),
        ];
        limits.into_iter().flatten().min().unwrap_or(usize::MAX)
    }
}

impl State {
    fn new(quotas: Arc<Quotas>) -> State {
        State {
            quotas,
            client: None,
            meters: Default::default(),
            paused_until: Default::default(),
        }
    }

    /// A pause ends if its quota is gone, and is shortened if the new quota needs less.
    fn change_quotas(&mut self, quotas: Arc<Quotas>, buckets: &QuotaBuckets) {
        self.quotas = quotas;
        for kind in KINDS {
            self.update_meter(kind, buckets);
            let due = self.meters[kind as usize].as_ref().and_then(|it| it.due);
            let until = &mut self.paused_until[kind as usize];
            *until = due.min(*until);
        }
    }

    /// Looks up the client's quota of this kind.
    fn update_meter(&mut self, kind: QuotaKind, buckets: &QuotaBuckets) {
        let known = self.meters[kind as usize].take();
        let Some((principal, client_id)) = self.client.as_ref().filter(|it| !it.0.is_node()) else {
            return;
        };
        let user = principal.user_name().unwrap_or(principal.as_str());
        let Some(quota) = self.quotas.of_client(kind, user, client_id) else {
            return;
        };
        let owner = match quota.scope {
            Scope::User => (user, ""),
            Scope::Client => ("", &**client_id),
            Scope::UserAndClient | Scope::Address => (user, &**client_id),
        };
        let key = buckets.key(kind, quota, owner);
        self.meters[kind as usize] = Some(match known.filter(|known| known.key == key) {
            Some(known) if known.quota == quota => known,
            known => {
                let bucket = buckets.bucket(key, kind, quota);
                let due = known.and_then(|known| known.due);
                Meter {
                    due: due.map(|due| due.min(Instant::now() + bucket.charge(0))),
                    portion: PORTION_MIN,
                    quota,
                    key,
                    bucket,
                }
            }
        });
    }
}

impl Meter {
    /// Returns the time until the connection is due again.
    pub fn charge(&mut self, amount: u64) -> Duration {
        let wait = self.bucket.charge(amount);
        self.due = Some(Instant::now() + wait);
        wait
    }
}
