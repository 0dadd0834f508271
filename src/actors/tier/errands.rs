//! [`Errand`]: what one node's archiver asks of another's.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{LocalBoxFuture, join_all};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::Tiers;
use super::cut::CutStep;
use super::inspection::Inspect;
use super::registration::AskStanding;
use super::restore::Reach;
use super::saving::Save;
use crate::peer::{Handlers, decode_with_enums};
use klamm_model::{BrokerId, ErrorCode, Refusal};
use klamm_protocol::peer::{Kind, encode_body};

/// How long an errand waits for the metadata that its sender has.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// The error is a reason that can follow a broker's name.
pub type Answered<T> = Result<T, String>;

/// A request that the receiver carries out on its archiver's thread.
pub trait Errand: Serialize + DeserializeOwned + Send + 'static {
    const KIND: Kind;
    const TIMEOUT: Duration;
    type Answer: Serialize + DeserializeOwned + Send + 'static;

    fn carry_out(self, tiers: &Tiers) -> LocalBoxFuture<'_, Answered<Self::Answer>>;
}

impl Tiers {
    pub(super) fn serve(self: &Arc<Self>, handlers: &Handlers) {
        self.serve_errands::<CutStep>(handlers);
        self.serve_errands::<Save>(handlers);
        self.serve_errands::<Inspect>(handlers);
        self.serve_errands::<AskStanding>(handlers);
        self.serve_errands::<Reach>(handlers);
    }

    fn serve_errands<E: Errand>(self: &Arc<Self>, handlers: &Handlers) {
        let tiers = self.clone();
        handlers.answer_with(E::KIND, decode_with_enums::<E>, move |errand: E| {
            let answer = tiers.on_own_thread(async |tiers| Ok(errand.carry_out(tiers).await));
            async move { Ok(answer.await.unwrap_or_else(|refusal| Err(refusal.message))) }
        });
    }

    /// Runs work to its end even if the caller gives up. A slow store takes no threads from the caller's runtime.
    pub(super) fn on_own_thread<T, Work>(
        self: &Arc<Self>,
        work: Work,
    ) -> impl Future<Output = Result<T, Refusal>> + use<T, Work>
    where
        T: Send + 'static,
        Work: AsyncFnOnce(&Tiers) -> super::Result<T> + Send + 'static,
    {
        let (tiers, (sender, done)) = (self.clone(), oneshot::channel());
        match (&self.thread, self.reader()) {
            (Some(thread), Ok(_)) => {
                thread.spawn_fn(move || {
                    let run = async move { _ = sender.send(work(&tiers).await) };
                    actix_rt::spawn(Box::pin(run));
                });
            }
            (_, reader) => _ = reader.map_err(|refusal| sender.send(Err(refusal.into()))),
        }
        async { Ok(done.await.map_err(|_| ErrorCode::BrokerNotAvailable)??) }
    }

    /// The broker may be this one. The error names it.
    pub(super) async fn ask<E: Errand>(&self, broker: BrokerId, errand: E) -> Answered<E::Answer> {
        let answer = async {
            if broker == self.node.controller.node {
                return errand.carry_out(self).await;
            }
            let peer = self.node.controller.peer(broker);
            let peer = peer.ok_or("it can't be reached")?;
            let body = encode_body(&errand).map_err(|error| error.to_string())?;
            let answer = peer.call_over_data_link(E::KIND, body, E::TIMEOUT).await;
            decode_with_enums(&answer.map_err(|error| error.to_string())?)?
        };
        let named = |reason| format!("broker {broker}: {reason}");
        answer.await.map_err(named)
    }

    /// Asks these brokers at the same time.
    pub(super) async fn ask_all<E: Errand + Clone>(
        &self,
        brokers: impl IntoIterator<Item = &BrokerId>,
        errand: E,
    ) -> Vec<Answered<E::Answer>> {
        let ask = |broker: &BrokerId| self.ask(*broker, errand.clone());
        join_all(brokers.into_iter().map(ask)).await
    }

    /// Waits until this node has this version of the metadata.
    pub(super) async fn catch_up(&self, version: u64) -> Answered<()> {
        let mut images = self.node.controller.raft().image();
        let caught_up = images.wait_for(|image| image.version() >= version);
        let is_caught_up = matches!(timeout(CATCH_UP_TIMEOUT, caught_up).await, Ok(Ok(_)));
        (is_caught_up.then_some(())).ok_or_else(|| "it lacks the latest metadata".into())
    }
}
