//! The listeners for clients: those in the config, and one for the nodes of the cluster.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use actix::ArbiterHandle;

use super::NodeError;
use super::capacity::{request_bytes_max, response_bytes_max};
use super::security::Security;
use klamm_actors::service::{OnFailure, Services};
use klamm_api::ApiContext;
use klamm_config as config;
use klamm_engine::metadata::{Endpoint, NODE_LISTENER};
use klamm_protocol::Encoding;
use klamm_protocol::frame::FRAME_BYTES_MAX_INITIAL;
use klamm_security::authentication::{ListenerSettings, ListenerUsers};
use klamm_server::{Budget, ConnectionLimits, Listener, ListenerLimits, ListenerTls, NodeListener};

/// The name of the built-in listener for Klamm's own protocol.
pub const NATIVE_LISTENER: &str = "native";
/// The name of the built-in listener for Kafka's protocol.
pub const KAFKA_LISTENER: &str = "kafka";

/// A listener that is bound to its address.
pub struct BoundListener {
    /// The name of the listener's section in the config. Brokers register their addresses under it.
    name: &'static str,
    encoding: Encoding,
    config: config::Listener,
    listener: Arc<Listener>,
}

impl BoundListener {
    /// Binds the enabled listeners. They share a memory budget.
    pub async fn bind_all(
        listeners: &config::Listeners,
        security: &Security,
    ) -> Result<Vec<BoundListener>, NodeError> {
        let budget = Budget::new(request_bytes_max(listeners), response_bytes_max(listeners));
        let mut all = Vec::new();
        for (name, config) in listeners.for_clients() {
            // Each request refers to it, and it lives as long as the process.
            let name = name.to_owned().leak();
            let tls = security.listener_tls(config.tls);
            all.push(BoundListener::bind(name, config, tls, budget.clone()).await?);
        }
        Ok(all)
    }

    async fn bind(
        name: &'static str,
        config: &config::Listener,
        tls: Option<ListenerTls>,
        budget: Arc<Budget>,
    ) -> Result<BoundListener, NodeError> {
        let encoding = match config.protocol {
            config::Protocol::Kafka => Encoding::Kafka,
            config::Protocol::Native => Encoding::MessagePack,
        };
        let settings = settings(name, encoding, config);
        let limits = limits(encoding, config);
        let bound = Listener::bind(config.bind.address, settings, tls, limits, budget).await;
        let listener = bound.map_err(|source| NodeError::Bind {
            listener: name,
            address: config.bind.address,
            source,
        })?;
        Ok(BoundListener {
            name,
            encoding,
            config: config.clone(),
            listener: Arc::new(listener),
        })
    }

    /// The address that clients of this listener get.
    pub fn endpoint(&self) -> io::Result<Endpoint> {
        let (host, port) = self.config.advertised(self.listener.local_address()?);
        Ok(Endpoint {
            listener: self.name.to_owned(),
            host,
            port,
        })
    }

    /// The address and the kind of clients, for the log.
    pub fn description(&self) -> io::Result<String> {
        let address = self.listener.local_address()?;
        let clients = match self.encoding {
            Encoding::MessagePack => "Klamm's own clients",
            Encoding::Kafka => "Kafka's clients",
        };
        let tls = match self.config.tls {
            config::TlsMode::Off => "",
            config::TlsMode::Optional => " with or without TLS",
            config::TlsMode::Required => " with TLS",
        };
        Ok(match self.name {
            NATIVE_LISTENER | KAFKA_LISTENER => format!("on {address} for {clients}{tls}"),
            name => format!("on {address} for {clients}{tls} (listener {name})"),
        })
    }

    /// Starts the service that accepts connections.
    pub fn start(
        &self,
        services: &Services,
        context: &Arc<ApiContext>,
        arbiters: &[ArbiterHandle],
    ) {
        let (listener, context) = (self.listener.clone(), context.clone());
        let (name, arbiters) = (format!("{}_listener", self.name), arbiters.to_vec());
        services.start(&name, OnFailure::Restart, async move || {
            listener.accept_all(context.clone(), &arbiters).await;
        });
    }

    /// Returns when all connections are closed.
    pub async fn all_closed(&self) {
        self.listener.all_closed().await;
    }
}

/// The listener for nodes has the native listener's limits of sizes and times, also if that is disabled. Its memory budget
/// is its own, so that the requests of users don't hold up those of services.
pub fn node_listener(
    listeners: &config::Listeners,
    context: &Arc<ApiContext>,
    arbiters: Vec<ArbiterHandle>,
) -> NodeListener {
    let (encoding, config) = (Encoding::MessagePack, &listeners.native);
    let settings = ListenerSettings {
        name: NODE_LISTENER,
        encoding,
        authentication: config::Authentication::NONE,
        plain_without_tls: false,
        users: ListenerUsers::default(),
    };
    let budget = Budget::new(request_bytes_max(listeners), response_bytes_max(listeners));
    let limits = limits(encoding, config).connection;
    NodeListener::new(settings, limits, budget, context, arbiters)
}

fn settings(name: &'static str, encoding: Encoding, config: &config::Listener) -> ListenerSettings {
    ListenerSettings {
        name,
        encoding,
        authentication: config
            .authentication
            .unwrap_or(config::Authentication::NONE),
        plain_without_tls: config.plain_without_tls,
        users: ListenerUsers::new(config.users.iter().flat_map(config::Users::iter)),
    }
}

fn limits(encoding: Encoding, config: &config::Listener) -> ListenerLimits {
    let frame_bytes_max = config.frame_bytes_max;
    ListenerLimits {
        connections_max: config.connections_max,
        connections_per_address_max: config.connections_per_address_max,
        connection: ConnectionLimits {
            frame_bytes_max,
            initial_frame_bytes_max: match encoding {
                Encoding::MessagePack => frame_bytes_max.min(FRAME_BYTES_MAX_INITIAL),
                // Kafka's clients know the versions from other connections, so the first request may be a large
                // Produce.
                Encoding::Kafka => frame_bytes_max,
            },
            in_flight_bytes_max: config.in_flight_bytes_max,
            fetch_bytes_max: frame_bytes_max.min(config.in_flight_bytes_max),
            greeting_timeout: Duration::from_millis(config.greeting_timeout_ms),
            frame_timeout: Duration::from_millis(config.frame_timeout_ms),
            idle_timeout: Duration::from_millis(config.idle_timeout_ms),
        },
    }
}
