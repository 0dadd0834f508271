//! Starts a broker, step by step.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use actix::{Arbiter, ArbiterHandle};
use tokio_util::sync::CancellationToken;

use super::accidents::AccidentGuard;
use super::broker_settings::{broker_defaults, warn_of_overrides};
use super::cleaner::start_cleaner;
use super::coordinators::start_coordinators;
use super::invitation::InvitationService;
use super::links::Links;
use super::listeners::{BoundListener, node_listener};
use super::membership::{await_unfenced, previous_run, unless_faulty, watch_quorum};
use super::metadata_start::MetadataStart;
use super::process::runtime;
use super::registration::{Registrar, registration};
use super::security::{Security, authorizer, protect_new_data};
use super::settings::{
    api_settings, balance_settings, change_settings, growth, internal_topic_settings,
    partition_settings, slowness_threshold,
};
use super::stray_logs::remove_stray_logs;
use super::{Node, NodeError, Versions, audit, initial_topics, integrity, local_client};
use klamm_actors::balance::{Balancing, LoadReporter};
use klamm_actors::client_sockets::ClientSockets;
use klamm_actors::controller::{
    ChangeService, ControllerHandle, QuorumService, keep_growing, keep_recovering, keep_sessions,
};
use klamm_actors::health::{DiskSensor, HealthMonitor, WaitTally};
use klamm_actors::log_dir::LogDir;
use klamm_actors::partition::{
    LogLeases, LogWorkers, Partitions, ReplicationReceiver, follow_links,
};
use klamm_actors::peer::Peers;
use klamm_actors::replication::{Replicator, keep_throttles};
use klamm_actors::service::{OnFailure, Services};
use klamm_actors::supervisor::{NodeResources, SupervisorHandle};
use klamm_actors::thread_pool::ThreadPool;
use klamm_actors::tier::{TierSetup, Tiers};
use klamm_api::{ApiContext, Cluster, Coordinators, InternalTopics, ProducerIds, Replicas};
use klamm_config::Config;
use klamm_engine::metadata::BrokerDefaults;
use klamm_engine::metadata::change::ChangeSettings;
use klamm_engine::metadata::register_broker::PreviousRun;
use klamm_engine::tier::Home;
use klamm_model::{ClusterId, Incarnation, PartitionId, Uptime};
use klamm_protocol::peer::Kind;
use klamm_raft::Raft;
use klamm_remote::Archive;
use klamm_security::authentication::AuthenticationSettings;
use klamm_server::NodeListener;
use klamm_services::{Broker, NodeHandle, SchemaRegistry, Setup};
use klamm_storage::data_dir::DataDir;
use klamm_storage::fs::RealFs;
use klamm_storage::replica_table::ReplicaTable;
use klamm_storage::syncer::{AbortProcess, JournalingSyncer, SyncPool};
use klamm_web::{JoinedBroker, Routes, Web};

impl Node {
    /// Returns when all partitions on this broker are ready or known to be offline. The log contains the reasons.
    pub async fn start(
        config: Config,
        versions: Versions,
        services: Services,
    ) -> Result<Node, NodeError> {
        DataDir::check_not_foreign(&config.node.data_dir)?;
        let guard = AccidentGuard::new(&config);
        guard.check_earlier_runs()?;
        tokio::select! {
            started = Node::start_guarded(config, versions, services, guard.clone()) => started,
            verdict = guard.verdict() => Err(verdict),
        }
    }

    async fn start_guarded(
        config: Config,
        versions: Versions,
        services: Services,
        guard: AccidentGuard,
    ) -> Result<Node, NodeError> {
        let defaults = broker_defaults(&config).map_err(NodeError::Defaults)?;
        let security = Security::start(&config, &services)?;
        let archive = Archive::open(&config.remote).map_err(NodeError::Remote)?;
        protect_new_data(&config.node.data_dir);
        let mut data_dir = DataDir::open(Arc::new(RealFs), &config.node.data_dir)?;
        data_dir.check_node(config.node.id)?;
        integrity::watch_directory(&data_dir, &services)?;
        let member =
            Member::join(config, versions, services, &security, &guard, &mut data_dir).await?;
        let listeners = BoundListener::bind_all(&member.config.listeners, &security).await?;
        let control = member.start_controller(&defaults, &data_dir);
        member
            .register(&control.controller, &listeners, &data_dir)
            .await?;
        let node = member.config.node.id;
        let epoch =
            await_unfenced(&member.raft, &data_dir, &member.config, member.incarnation).await?;
        // Before any log is opened.
        integrity::check_journal(&data_dir, &member.raft, node)?;
        let image = member.raft.image().borrow().clone();
        let logs = ReplicaTable::open(&data_dir, epoch.0, &member.lost_logs)?;
        remove_stray_logs(&image, &data_dir, &logs, node, member.incarnation);
        warn_of_overrides(&defaults.as_of(&image, Some(node)));
        let resources = member.start_replicas(data_dir, logs, &control, defaults)?;
        initial_topics::create_missing(&member.config, &control.controller, &member.raft).await?;
        member.start_balancing(control.balancing.clone());
        let tiers = member.start_tiers(&resources, archive).await;
        let own_security = security.own_client(&member.config);
        let context = Arc::new(member.api_context(
            &resources,
            control.balancing,
            tiers,
            security.authentication,
        )?);
        let node_listener = member.serve_nodes(&context);
        let dialer = local_client::dialer(&context.cluster, node_listener.clone(), own_security);
        member.web.joined(JoinedBroker {
            id: node,
            security: context.security.clone(),
            images: member.raft.image(),
            has_quorum: watch_quorum(&member.raft, &member.config, &member.services),
            clients: member.clients.clone(),
        });
        member
            .handle
            .set_joined(Broker::new(context.clone(), dialer, member.schemas));
        let node = Node {
            resources,
            front: member.front,
            services: member.services,
            supervisor: control.supervisor,
            links: member.links,
            guard,
            listeners,
            node_listener,
            web: member.web,
            handle: member.handle,
            context,
            incarnation: member.incarnation,
            drain_timeout: Duration::from_millis(member.config.shutdown.drain_timeout_ms),
            raft_heartbeat: Duration::from_millis(member.config.metadata.heartbeat_ms),
            arbiters: member.arbiters,
        };
        node.await_partitions().await;
        Ok(node)
    }
}

/// A node that has joined its cluster and has the metadata, but hasn't opened any log.
struct Member {
    config: Config,
    versions: Versions,
    incarnation: Incarnation,
    front: Services,
    services: Services,
    arbiters: Vec<Arbiter>,
    web: Web,
    /// How the services reach this node.
    handle: NodeHandle,
    schemas: Arc<SchemaRegistry>,
    links: Option<Links>,
    clients: Arc<ClientSockets>,
    /// The state that the previous run has left, and the missing logs.
    previous_run: (PreviousRun, BTreeSet<PartitionId>),
    /// All missing logs, however many there are.
    lost_logs: BTreeSet<PartitionId>,
    raft: Raft,
    cluster_id: ClusterId,
}

/// The controller, the supervisor, and the state that they share.
struct Control {
    controller: ControllerHandle,
    supervisor: SupervisorHandle,
    balancing: Balancing,
    partitions: Partitions,
    changes: Arc<ChangeSettings>,
}

impl Member {
    async fn join(
        config: Config,
        versions: Versions,
        services: Services,
        security: &Security,
        guard: &AccidentGuard,
        data_dir: &mut DataDir,
    ) -> Result<Member, NodeError> {
        let incarnation = Incarnation::random();
        let arbiters = start_arbiters(config.actors.arbiters);
        let (mut routes, handle) = (Routes::default(), NodeHandle::default());
        let front = services.new_set();
        let mut setup = Setup {
            config: &config,
            routes: &mut routes,
            services: &services,
            front: &front,
            metrics: Default::default(),
            node: &handle,
            arbiters: &handles(&arbiters),
            certificate: security.tls().map(|(certificate, _)| certificate),
        };
        let schemas = klamm_services::install(&mut setup);
        klamm_worker::install(&mut setup)?;
        klamm_console::install(&mut setup);
        let web = Web::start(
            &config,
            routes,
            security.tls(),
            handles(&arbiters),
            &services,
        );
        let links = Links::start(
            &config,
            &versions,
            data_dir,
            incarnation,
            &services,
            &handles(&arbiters),
        );
        let lost_logs = data_dir.lost_logs()?;
        let previous_run = previous_run(data_dir, &config, lost_logs.clone());
        let start = MetadataStart {
            config: &config,
            versions: &versions,
            services: &services,
            guard,
            incarnation,
        };
        let (raft, links, cluster_id) = start.run(data_dir, links).await?;
        Ok(Member {
            config,
            versions,
            incarnation,
            front,
            services,
            arbiters,
            web,
            handle,
            schemas,
            links,
            clients: Arc::default(),
            previous_run,
            lost_logs,
            raft,
            cluster_id,
        })
    }

    fn peers(&self) -> Option<Peers> {
        self.links.as_ref().map(|links| links.peers.clone())
    }

    /// Starts the controller, and registers the handlers for requests of other nodes.
    fn start_controller(&self, defaults: &BrokerDefaults, data_dir: &DataDir) -> Control {
        let (node, raft) = (self.config.node.id, &self.raft);
        let partitions = Partitions::default();
        let registry = self.services.registry();
        let supervisor = SupervisorHandle::new(registry, &partitions);
        let controller =
            ControllerHandle::new(node, raft, self.peers(), supervisor.clone(), registry);
        let changes = Arc::new(change_settings(&self.config, defaults.clone()));
        // Before the supervisor, so that this run doesn't start as leader of the previous run's partitions.
        let exit_guard = supervisor.controller_exit_guard();
        controller.start(raft.clone(), changes.clone(), exit_guard);
        if let Some(links) = &self.links {
            let service = Arc::new(ChangeService::new(controller.clone(), raft.image()));
            links.handlers.serve(Kind::CONTROLLER, service);
            let service = Arc::new(QuorumService(raft.clone()));
            links.handlers.serve(Kind::QUORUM, service);
            supervisor.serve(&links.handlers);
            let service = InvitationService::new(
                &self.config,
                self.cluster_id.clone(),
                controller.clone(),
                links,
            );
            links.handlers.serve(Kind::JOIN, Arc::new(service));
            let handle = controller.clone();
            let recover = async move || keep_recovering(&handle).await;
            self.services
                .start("elections", OnFailure::Restart, recover);
            let (growth, controller) = (growth(&self.config), controller.clone());
            let grow = async move || keep_growing(growth, &controller).await;
            self.services.start("growth", OnFailure::Restart, grow);
        }
        let log_dir = LogDir::new(data_dir.file_system(), &self.config.node.data_dir);
        let reporter = LoadReporter::new(partitions.clone(), log_dir);
        let settings = balance_settings(&self.config);
        let balancing = Balancing::new(node, settings, controller.clone(), reporter);
        self.start_fencing(controller.clone(), balancing.clone());
        Control {
            controller,
            supervisor,
            balancing,
            partitions,
            changes,
        }
    }

    fn start_fencing(&self, controller: ControllerHandle, balancing: Balancing) {
        let session = Duration::from_millis(self.config.cluster.broker_session_timeout_ms);
        let (node, incarnation, peers) = (self.config.node.id, self.incarnation, self.peers());
        let fence = async move || {
            let busy = || balancing.busy_partitions();
            keep_sessions(
                node,
                incarnation,
                session,
                &controller,
                peers.as_ref(),
                busy,
            )
            .await;
        };
        self.services.start("fencing", OnFailure::Restart, fence);
    }

    /// Registers this broker with the active controller, and later with each new one.
    async fn register(
        &self,
        controller: &ControllerHandle,
        listeners: &[BoundListener],
        data_dir: &DataDir,
    ) -> Result<(), NodeError> {
        let for_clients = listeners.iter().map(BoundListener::endpoint);
        let for_nodes = self.links.iter().map(|links| Ok(links.endpoint.clone()));
        let registrar = Registrar {
            controller: controller.clone(),
            raft: self.raft.clone(),
            registration: registration(
                &self.config,
                for_clients.chain(for_nodes).collect::<io::Result<_>>()?,
                &self.cluster_id,
                self.incarnation,
                self.previous_run.clone(),
                data_dir.record_run(self.incarnation)?,
                &self.versions,
            ),
        };
        unless_faulty(&self.raft, registrar.register()).await?;
        let repeat = async move || registrar.repeat().await;
        self.services
            .start("registration", OnFailure::Restart, repeat);
        Ok(())
    }

    /// Starts the supervisor, which opens the logs and starts the replicas.
    fn start_replicas(
        &self,
        data_dir: DataDir,
        logs: ReplicaTable,
        control: &Control,
        defaults: BrokerDefaults,
    ) -> Result<Arc<NodeResources>, NodeError> {
        let (node, log) = (self.config.node.id, &self.config.log);
        let pool = SyncPool::start(log.sync_threads, Arc::new(AbortProcess))?;
        let syncs = JournalingSyncer::start(data_dir.journal(), log.journal_min_logs, pool);
        let syncs = Arc::new(syncs?);
        let cleaner = start_cleaner(node, defaults.clone(), self.raft.image(), &self.services)?;
        let resources = Arc::new(NodeResources {
            node,
            incarnation: self.incarnation,
            file_system: data_dir.file_system(),
            data_dir,
            logs,
            findings: Default::default(),
            workers: LogWorkers {
                syncer: syncs.clone(),
                cleaner,
            },
            raft: self.raft.clone(),
            defaults,
            settings: partition_settings(&self.config),
            changes: control.changes.clone(),
            arbiters: handles(&self.arbiters),
            registry: self.services.registry().clone(),
            partitions: control.partitions.clone(),
            log_leases: LogLeases::default(),
            controller: control.controller.clone(),
            replicator: Replicator::new(
                self.peers(),
                WaitTally::new(slowness_threshold(&self.config)),
            ),
        });
        let (images, catch_up) = (self.raft.image(), resources.replicator.catch_up.clone());
        let throttles = move || keep_throttles(node, images.clone(), catch_up.clone());
        self.services
            .start("throttles", OnFailure::Restart, throttles);
        control.supervisor.start(resources.clone(), &self.services);
        if let Some(links) = &self.links {
            self.start_replication(links, &resources, syncs);
        }
        Ok(resources)
    }

    /// Connects the replicas to the links, and starts to watch the node's health.
    fn start_replication(
        &self,
        links: &Links,
        resources: &NodeResources,
        syncs: Arc<JournalingSyncer>,
    ) {
        let (peers, partitions) = (links.peers.clone(), resources.partitions.clone());
        let receiver = ReplicationReceiver::new(partitions.clone());
        links.handlers.receive(Arc::new(receiver));
        let follow = async move || follow_links(&peers, &partitions).await;
        self.services
            .start("link_events", OnFailure::Restart, follow);
        let disk = DiskSensor::new(resources.data_dir.disk_probe(), syncs, &resources.arbiters);
        let mut monitor = HealthMonitor::new(
            resources.controller.clone(),
            (links.peers.clone(), &links.handlers),
            self.clients.clone(),
            resources.replicator.tally.clone(),
            disk,
        );
        let (thread, monitor) = (links.control.handle(), async move || monitor.run().await);
        (self.services).start_on(&thread, "health", OnFailure::Restart, monitor);
    }

    async fn start_tiers(&self, resources: &NodeResources, archive: Option<Archive>) -> Arc<Tiers> {
        let setup = TierSetup {
            cluster: self.cluster_id.clone(),
            config: self.config.remote.clone(),
            controller: resources.controller.clone(),
            partitions: resources.partitions.clone(),
            log_dir: LogDir::new(resources.file_system.clone(), &self.config.node.data_dir),
            home: Home {
                broker: resources.node,
                branch: resources.data_dir.branch_checksum(),
                place: resources.data_dir.place(),
            },
            defaults: resources.defaults.clone(),
            restored_connector: klamm_worker::restored_connector,
        };
        let handlers = self.links.as_ref().map(|links| &links.handlers);
        Tiers::start(setup, archive, &self.front, handlers).await
    }

    fn start_balancing(&self, balancing: Balancing) {
        if let Some(links) = &self.links {
            balancing.serve(&links.handlers);
        }
        let balance = async move || balancing.run().await;
        self.services.start("balancer", OnFailure::Restart, balance);
    }

    /// Starts to serve the nodes of the cluster as clients, including this one.
    fn serve_nodes(&self, context: &Arc<ApiContext>) -> Arc<NodeListener> {
        let arbiters = handles(&self.arbiters);
        let listener = Arc::new(node_listener(&self.config.listeners, context, arbiters));
        if let Some(links) = &self.links {
            links.handlers.serve_clients(listener.clone());
        }
        listener
    }

    /// Starts the services that keep users and the token issuer's keys up to date.
    fn start_security(
        &self,
        authentication: AuthenticationSettings,
    ) -> io::Result<Arc<klamm_security::Security>> {
        let (services, has_issuer) = (&self.services, authentication.issuer.is_some());
        let security = Arc::new(klamm_security::Security::start(
            authentication,
            authorizer(&self.config),
            audit::start(&self.config, services),
            self.cluster_id.clone(),
            self.raft.image(),
        )?);
        let shared = security.clone();
        let follow = async move || shared.authenticator.follow_metadata().await;
        // Without it, deleted users would stay logged in.
        services.start("login_revocation", OnFailure::Exit, follow);
        if has_issuer {
            let shared = security.clone();
            let follow = async move || shared.authenticator.follow_issuer().await;
            services.start("token_keys", OnFailure::Restart, follow);
        }
        Ok(security)
    }

    /// Creates the context for requests. Also starts the coordinators, which belong to it.
    fn api_context(
        &self,
        resources: &Arc<NodeResources>,
        balancing: Balancing,
        tiers: Arc<Tiers>,
        authentication: AuthenticationSettings,
    ) -> Result<ApiContext, NodeError> {
        let config = &self.config;
        let stopping = CancellationToken::new();
        let (groups, transactions, shares) = start_coordinators(
            config,
            resources,
            self.peers(),
            tiers.clone(),
            &self.services,
            &stopping,
        );
        if let Some(links) = &self.links {
            transactions.serve(&links.handlers);
            shares.serve(&links.handlers);
        }
        let cluster = Arc::new(Cluster {
            node: config.node.id,
            id: self.cluster_id.clone(),
            kafka_id: (config.cluster.kafka_id.clone()).map_or(self.cluster_id.clone(), ClusterId),
            started: Uptime::now(),
            images: self.raft.image(),
            controller: resources.controller.clone(),
            balancing,
            peers: self.peers(),
        });
        let handlers = self.links.as_ref().map(|links| &links.handlers);
        Ok(ApiContext {
            replicas: Replicas {
                cluster: cluster.clone(),
                settings: api_settings(config, resources.defaults.clone()),
                partitions: resources.partitions.clone(),
                log_dir: LogDir::new(resources.file_system.clone(), &config.node.data_dir),
                integrity: integrity::start(config, resources, &self.services, handlers),
                tiers,
                checkers: ThreadPool::start("checker", cores())?,
                readers: ThreadPool::start("reader", cores())?,
                schemas: self.schemas.clone(),
                fetch_sessions: Arc::default(),
            },
            coordinators: Coordinators {
                cluster: cluster.clone(),
                groups,
                transactions,
                shares,
                share_sessions: Arc::default(),
                producer_ids: ProducerIds::default(),
                stopping: stopping.clone(),
            },
            cluster,
            security: self.start_security(authentication)?,
            internal_topics: InternalTopics::new(internal_topic_settings(config)),
            registry: self.services.registry().clone(),
            activity: Arc::default(),
            clients: self.clients.clone(),
            stopping,
        })
    }
}

fn handles(arbiters: &[Arbiter]) -> Vec<ArbiterHandle> {
    arbiters.iter().map(Arbiter::handle).collect()
}

/// Starts this number of arbiters, or one for each two cores if it is 0.
fn start_arbiters(configured: usize) -> Vec<Arbiter> {
    let count = if configured == 0 {
        cores().div_ceil(2)
    } else {
        configured
    };
    (0..count)
        .map(|_| Arbiter::with_tokio_rt(runtime))
        .collect()
}

fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}
