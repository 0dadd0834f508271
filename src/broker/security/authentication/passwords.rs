//! Checks passwords that clients send as they are: SASL's PLAIN and HTTP's Basic.
//!
//! Hashing one takes milliseconds. A single thread does it, so that unauthenticated connections can't take more
//! than a core. HTTP sends the password with each request, so a correct one is cached for a while.

use std::collections::HashMap;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use tokio::sync::{Semaphore, SemaphorePermit, oneshot};

use super::ListenerUsers;
use super::identity::{Identity, Password};
use klamm_engine::access::Access;
use klamm_model::{ScramCredential, ScramMechanism, lock};
use klamm_protocol::sasl::node::NodeKey;
use klamm_protocol::sasl::scram::is_password;

const REMEMBERED_FOR: Duration = Duration::from_secs(60);
/// About a second of work.
const LOGINS_MAX: usize = 256;

pub struct Passwords {
    node_key: NodeKey,
    /// The thread ends when this is dropped.
    jobs: mpsc::Sender<Box<dyn FnOnce() + Send>>,
    /// Callers queue here and not at the thread, so that a cancelled check leaves no work behind.
    turn: Arc<Semaphore>,
    logins: Semaphore,
    /// The keyed hashes of right passwords with their credentials, and when they were checked.
    remembered: Mutex<HashMap<[u8; 32], Instant>>,
}

impl Passwords {
    pub fn start(node_key: NodeKey) -> io::Result<Passwords> {
        let (jobs, queue) = mpsc::channel::<Box<dyn FnOnce() + Send>>();
        let run = |job| drop(catch_unwind(AssertUnwindSafe(job)));
        let thread = thread::Builder::new().name("passwords".into());
        thread.spawn(move || queue.iter().for_each(run))?;
        Ok(Passwords {
            node_key,
            jobs,
            turn: Arc::new(Semaphore::new(1)),
            logins: Semaphore::new(LOGINS_MAX),
            remembered: Mutex::default(),
        })
    }

    /// A place for a login with PLAIN, whose connection doesn't notice meanwhile if its client has gone. `None` if too
    /// many wait.
    pub fn admit_login(&self) -> Option<SemaphorePermit<'_>> {
        self.logins.try_acquire().ok()
    }

    /// Who has this name and password: one of the listener's users if it has any, and otherwise one of the cluster's. An unknown
    /// user takes as long as a wrong password.
    pub(super) async fn check(
        &self,
        access: &Access,
        listed: &ListenerUsers,
        user: &str,
        password: &str,
    ) -> Option<Identity> {
        let sha256 = ScramMechanism::Sha256;
        let known = match listed.is_empty() {
            true => Password::all_of(user, access).next().map(|stored| {
                let (mechanism, credential) = (stored.mechanism, stored.credential.clone());
                (Some(Identity::of_password(stored)), mechanism, credential)
            }),
            false => (listed.credential(user, sha256))
                .map(|credential| (Some(Identity::of_listed(user)), sha256, credential.clone())),
        };
        let (identity, mechanism, credential) =
            known.unwrap_or_else(|| (None, sha256, self.node_key.decoy(user, "")));
        let fits = self.fits(mechanism, credential, password).await;
        identity.filter(|_| fits)
    }

    async fn fits(
        &self,
        mechanism: ScramMechanism,
        credential: ScramCredential,
        password: &str,
    ) -> bool {
        let parts = [&credential.stored_key[..], password.as_bytes()];
        let hash = self.node_key.sign("remembered password", &parts);
        if self.is_remembered(&hash) {
            return true;
        }
        let turn = self.turn.clone().acquire_owned().await;
        // Another connection of this user may just have had its turn.
        if self.is_remembered(&hash) {
            return true;
        }
        let (password, (reply, checked)) = (password.to_owned(), oneshot::channel());
        let _ = self.jobs.send(Box::new(move || {
            let fits = is_password(mechanism, &credential, password.as_bytes());
            let _ = reply.send((fits, turn));
        }));
        let Ok((true, _turn)) = checked.await else {
            return false;
        };
        let mut remembered = lock(&self.remembered);
        remembered.retain(|_, checked| checked.elapsed() < REMEMBERED_FOR);
        remembered.insert(hash, Instant::now());
        true
    }

    fn is_remembered(&self, hash: &[u8; 32]) -> bool {
        let checked = lock(&self.remembered).get(hash).copied();
        checked.is_some_and(|checked| checked.elapsed() < REMEMBERED_FOR)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_waiting_logins_is_limited() {
        let passwords = Passwords::start(NodeKey::random()).unwrap();
        let places = (0..2 * LOGINS_MAX).filter_map(|_| passwords.admit_login());
        let mut places = Vec::from_iter(places);
        assert_eq!(places.len(), LOGINS_MAX);
        places.pop();
        assert!(passwords.admit_login().is_some());
    }
}
