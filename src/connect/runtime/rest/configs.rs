//! Validates configs, and creates and reconfigures connectors.

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::http::StatusCode;
use axum::http::header::LOCATION;
use axum::response::IntoResponse;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::json;

use super::body::{self, Entries, NewConnector};
use super::call::{event, no_connector};
use super::{Answer, Call, bad_request, conflict, ok};
use crate::Worker;
use crate::config::NODE;
use crate::limits::{CONFIG_BYTES_MAX, CONFIG_KEYS_MAX, NAME_BYTES_MAX, TRANSFORMS_MAX};
use crate::state::{Connector, Definition, Kind, Pin, State, Target};
use crate::task::Owner;
use klamm_connect::{Config, ConfigError, Direction};
use klamm_model::{BrokerId, join};
use klamm_web::HttpError;

/// How long the first connector waits for the other nodes to find the new topic, so that its tasks spread over all.
const WORKERS_WAIT_MAX: Duration = Duration::from_secs(2);
const ESCAPED_IN_PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// The outcome of a validation that could be carried out.
pub type Checked = Result<Definition, Vec<ConfigError>>;

/// What a request does with a config.
enum Edit {
    Create(Entries, Target),
    Replace(Entries),
    Patch(Entries),
}

impl Call<'_> {
    pub(super) async fn create(&self) -> Answer {
        let new: NewConnector = body::parse(self.body)?;
        let (name, initial) = (new.name.clone().unwrap_or_default(), new.initial_state()?);
        self.configure(name.trim(), &Edit::Create(new.config, initial))
            .await
    }

    pub(super) async fn put_config(&self, name: &str) -> Answer {
        self.configure(name, &Edit::Replace(body::parse(self.body)?))
            .await
    }

    pub(super) async fn patch_config(&self, name: &str) -> Answer {
        self.configure(name, &Edit::Patch(body::parse(self.body)?))
            .await
    }

    async fn configure(&self, name: &str, edit: &Edit) -> Answer {
        let old = self.replaced(&*self.worker.store.current().await?, name, edit)?;
        let shown = old.as_ref().map(|old| self.worker.shown(&old.config));
        let (mut config, initial) = match edit {
            Edit::Create(entries, initial) => (entries.applied_to(Config::new()), *initial),
            Edit::Replace(entries) => (entries.applied_to(Config::new()), Target::Running),
            Edit::Patch(entries) => (
                entries.applied_to(shown.clone().unwrap_or_default()),
                Target::Running,
            ),
        };
        let included = config.entry("name".into()).or_insert_with(|| name.into());
        if included != name {
            return Err(bad_request(format!(
                "Connector name configuration ({included}) doesn't match connector name in the URL ({name})"
            )));
        }
        let new = self
            .check(config.clone(), old.as_deref())
            .await?
            .map_err(invalid)?;
        let builds_on_old = matches!(edit, Edit::Patch(_)) || new.config != config;
        self.prepare_cluster().await?;

        let details = json!({ "config": self.worker.shown(&new.config) });
        let event = match &old {
            Some(old) => event("alter_connector", name, details)
                .replacing(json!({ "config": shown, "owner": old.owner.principal })),
            None => event("create_connector", name, details),
        };
        let mut is_new = false;
        let mut define = |state: &mut State| {
            let current = self.replaced(state, name, edit)?;
            let revision = |it: &Option<Arc<Connector>>| it.as_ref().map(|it| it.revision);
            if builds_on_old && revision(&current) != revision(&old) {
                return Err(conflict(format!(
                    "Connector {name} was changed during the request. Try again"
                )));
            }
            is_new = current.is_none();
            state
                .define(name, new.clone(), initial)
                .map_err(bad_request)
        };
        let state = self.store_change(event, &mut define).await?;
        let info = self.info(name, &state.connectors[name]);
        if !is_new {
            return ok(info);
        }
        let location = format!("/connectors/{}", utf8_percent_encode(name, ESCAPED_IN_PATH));
        Ok((StatusCode::CREATED, [(LOCATION, location)], Json(info)).into_response())
    }

    /// The connector that the edit replaces.
    fn replaced(
        &self,
        state: &State,
        name: &str,
        edit: &Edit,
    ) -> Result<Option<Arc<Connector>>, HttpError> {
        match (edit, state.connectors.contains_key(name)) {
            (Edit::Create(..), true) => Err(conflict(format!("Connector {name} already exists"))),
            (Edit::Patch(_), false) => Err(no_connector(name)),
            _ => self.manageable(state, name),
        }
    }

    /// Validates a config that would replace `old`. It fails as a whole if the config is too large or has no known class.
    pub(super) async fn check(
        &self,
        config: Config,
        old: Option<&Connector>,
    ) -> Result<Checked, HttpError> {
        check_size(&config).map_err(bad_request)?;
        let connector = self.class_of(&config)?;
        let stored = old.map(|old| old.config.clone()).unwrap_or_default();
        let prepared = check_name(&config).and_then(|()| {
            let config = self.worker.passwords(&stored).restore(&stored, config)?;
            Ok((pin(self.worker, &config, connector.is_local)?, config))
        });
        let (pin, config) = match prepared {
            Ok(prepared) => prepared,
            Err(errors) => return Ok(Err(errors)),
        };
        let definition = Definition {
            config,
            owner: Owner::new(&self.caller, &self.worker.host.broker),
            kind: match connector.direction {
                Direction::Source(_) => Kind::Source,
                Direction::Sink(_) => Kind::Sink,
            },
            tasks: 0,
            pin,
        };
        let runs_here = pin
            .node(old)
            .is_none_or(|node| node == self.worker.membership().me);
        let worker = self.worker.clone();
        self.run_job(Box::new(move || {
            Box::pin(complete(worker, definition, runs_here))
        }))
        .await
    }

    async fn prepare_cluster(&self) -> Result<(), HttpError> {
        let (worker, store) = (self.worker, &self.worker.store);
        store.create_topic().await?;
        worker.create_offsets_topic().await?;
        let is_ready = |state: &State| {
            !state.connectors.is_empty() || state.has_all_workers(&worker.membership())
        };
        store.reaches(WORKERS_WAIT_MAX, &is_ready).await;
        Ok(())
    }
}

/// Parses the config, and adds the number of tasks. Files and addresses are checked only on a node where they can run.
async fn complete(worker: Arc<Worker>, definition: Definition, runs_here: bool) -> Checked {
    let (parsed, redactor) = worker.parse(&definition.config)?;
    let errors = match runs_here {
        true => parsed.validate(&worker.host, &definition.owner).await,
        false => Vec::new(),
    };
    let tasks = parsed.tasks;
    match errors.is_empty() {
        true => Ok(Definition {
            tasks,
            ..definition
        }),
        false => Err(redactor.config_errors(errors)),
    }
}

fn check_size(config: &Config) -> Result<(), String> {
    let aliases = |key| config.get(key).map_or(0, |list| list.split(',').count());
    if json!(config).to_string().len() > CONFIG_BYTES_MAX {
        Err(format!(
            "The config is larger than {CONFIG_BYTES_MAX} bytes"
        ))
    } else if config.len() > CONFIG_KEYS_MAX {
        Err(format!("The config has more than {CONFIG_KEYS_MAX} keys"))
    } else if aliases("transforms") + aliases("predicates") > TRANSFORMS_MAX {
        Err(format!(
            "The config has more than {TRANSFORMS_MAX} transforms and predicates"
        ))
    } else {
        Ok(())
    }
}

fn check_name(config: &Config) -> Result<(), Vec<ConfigError>> {
    let refuse = |message: &str| Err(vec![ConfigError::new("name", message)]);
    match config.get("name") {
        Some(name) if name.trim().is_empty() => refuse("must not be empty"),
        // The parsed config is trimmed, so it would share the offsets of another connector.
        Some(name) if name.trim() != name => refuse("must not begin or end with a space"),
        Some(name) if name.contains(char::is_control) => {
            refuse("must not contain control characters")
        }
        Some(name) if name.len() > NAME_BYTES_MAX => {
            refuse(&format!("must have at most {NAME_BYTES_MAX} bytes"))
        }
        _ => Ok(()),
    }
}

fn pin(worker: &Worker, config: &Config, is_local: bool) -> Result<Pin, Vec<ConfigError>> {
    let cluster = &worker.host.context().cluster;
    let nodes = Vec::from_iter(cluster.image().brokers().map(|broker| broker.id));
    match config.get(NODE).map_or("", |value| value.trim()) {
        "" if is_local => Ok(Pin::Initially(cluster.node)),
        value if value.is_empty() || value.eq_ignore_ascii_case("any") => Ok(Pin::Anywhere),
        value => match value.parse().map(BrokerId) {
            Ok(node) if nodes.contains(&node) => Ok(Pin::To(node)),
            _ => {
                let nodes = join(nodes.iter(), ", ");
                Err(vec![ConfigError::new(
                    NODE,
                    format!("must be any, or the id of a node: {nodes}"),
                )])
            }
        },
    }
}

pub(super) fn invalid(errors: Vec<ConfigError>) -> HttpError {
    let lines: String = errors.iter().map(|error| format!("{error}\n")).collect();
    bad_request(format!(
        "Connector configuration is invalid and contains the following {} error(s):\n{lines}You can also find the above \
         list of errors at the endpoint `/connector-plugins/{{connectorType}}/config/validate`",
        errors.len()
    ))
}
