//! Reads and changes the offsets of connectors (KIP-875).

use serde::Deserialize;
use serde_json::json;

use super::call::{event, no_connector};
use super::configs::invalid;
use super::{Answer, Call, bad_request, body, conflict, internal_error, ok};
use crate::config::ConnectorConfig;
use crate::offsets::{self, Entry};
use crate::secrets::Redactor;
use crate::state::{Connector, Target};
use klamm_connect::{Error, ErrorKind};
use klamm_web::HttpError;

#[derive(Deserialize)]
struct Offsets {
    offsets: Option<Vec<Entry>>,
}

impl Call<'_> {
    pub(super) async fn show_offsets(&self, name: &str) -> Answer {
        let connector = self.read(name).await?;
        let (config, redactor) = self.parse(&connector).await?;
        let entries = offsets::read(&self.worker.host, &config, &connector.owner).await;
        ok(json!({ "offsets": entries.map_err(|error| failure(&redactor, &error))? }))
    }

    pub(super) async fn alter_offsets(&self, name: &str) -> Answer {
        let entries = body::parse::<Offsets>(self.body)?
            .offsets
            .unwrap_or_default();
        if entries.is_empty() {
            return Err(bad_request(
                "Partitions / offsets need to be provided for an alter offsets request",
            ));
        }
        self.change_offsets(name, Some(entries)).await?;
        ok(json!({ "message": "The offsets for this connector have been altered successfully" }))
    }

    pub(super) async fn reset_offsets(&self, name: &str) -> Answer {
        self.change_offsets(name, None).await?;
        ok(json!({ "message": "The offsets for this connector have been reset successfully" }))
    }

    /// Without entries it removes all offsets.
    async fn change_offsets(
        &self,
        name: &str,
        entries: Option<Vec<Entry>>,
    ) -> Result<(), HttpError> {
        let connector = self.manage(name, no_connector).await?;
        if connector.target != Target::Stopped {
            return Err(bad_request(format!(
                "Connectors must be in the STOPPED state before their offsets can be modified. This can be done for the \
                 specified connector by issuing a 'PUT' request to the '/connectors/{name}/stop' endpoint"
            )));
        }
        let (config, redactor) = self.parse(&connector).await?;
        if !self.await_no_tasks(name).await {
            return Err(conflict(format!(
                "The tasks of connector {name} haven't stopped yet. Try again"
            )));
        }
        let event = match &entries {
            Some(entries) => event(
                "alter_connector_offsets",
                name,
                json!({ "offsets": entries }),
            ),
            None => event("reset_connector_offsets", name, json!({})),
        };
        let change = async {
            let (host, owner) = (&self.worker.host, &connector.owner);
            let changed = match entries {
                Some(entries) => offsets::alter(host, &config, owner, entries).await,
                None => offsets::reset(host, &config, owner).await,
            };
            changed.map_err(|error| failure(&redactor, &error))?;
            match self.worker.store.current().await?.tasks_of(name).next() {
                Some(_) => Err(internal_error(format!(
                    "Connector {name} was resumed during the request, so it may have started at its old offsets"
                ))),
                None => Ok(()),
            }
        };
        self.audited(event, change).await
    }

    pub(super) async fn parse(
        &self,
        connector: &Connector,
    ) -> Result<(ConnectorConfig, Redactor), HttpError> {
        let (worker, config) = (self.worker.clone(), connector.config.clone());
        let parse = async move { worker.parse(&config) };
        self.run_job(Box::new(|| Box::pin(parse)))
            .await?
            .map_err(invalid)
    }
}

fn failure(redactor: &Redactor, error: &Error) -> HttpError {
    match error.kind() {
        ErrorKind::Data => bad_request(redactor.error(error)),
        _ => internal_error(redactor.error(error)),
    }
}
