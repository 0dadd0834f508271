//! Faults of nodes, their disks, clocks and actors, and of the network. A fault is over when [`Fault::inject`] returns,
//! except that a clock stays wrong until its next step or its node's restart, and that the object store's fault lasts
//! until [`Testbed::heal_store`]. The cluster recovers by itself.

use std::fmt;
use std::time::{Duration, Instant};

use klamm::client::Client;
use klamm::model::{BrokerId, ErrorCode, SHARE_STATE_TOPIC};
use klamm_harness::mixed_writers::{PARTITIONS, TOPIC};
use klamm_harness::network::{Cut, Network, others};
use klamm_harness::proxy::{Corruption, DIRECTIONS};
use klamm_harness::raw_producer::STATE_TOPIC;
use klamm_harness::requests::VITAL_SERVICE;
use klamm_harness::rng::Rng;
use klamm_harness::{Cluster, NODES, WAIT_MAX};
use tokio::time::sleep;

use crate::bucket::{self, Bucket};
use crate::disk_fault::DiskFault;
use crate::groups::{COORDINATORS, OFFSETS_TOPIC};
use crate::guest::{GUEST, Visit};
use crate::queue;
use crate::sickness::Sickness;
use crate::store::StoreFault;
use crate::transactions::SOURCE;

/// Longer than a broker's session, so that others sometimes take over.
pub const DURATION_MAX: Duration = Duration::from_secs(3);
const DELAY_MAX: Duration = Duration::from_millis(300);
/// The most space left on a full disk. Sometimes all writes during the fault fit, sometimes only part of the next one.
const SPACE_MAX_BYTES: usize = 256 << 10;
/// How wrong a clock can be: by about a session, by more than any timeout, and by almost half an hour. If two clocks were an
/// hour apart, one node would refuse the records of the other's connectors as coming from the future.
const CLOCK_ERRORS_MS_MAX: [usize; 3] = [5_000, 10 * 60_000, 29 * 60_000];

/// The system that faults are injected into.
pub struct Testbed {
    pub cluster: Cluster,
    pub network: Network,
    pub client: Client,
    pub bucket: Option<Bucket>,
    /// How many replicas the balancer has given to nodes that joined.
    pub balanced: u64,
}

impl Testbed {
    pub fn heal_store(&self) {
        self.bucket.iter().for_each(|it| it.store.heal());
    }
}

/// Chooses a node.
#[derive(Clone, Copy, Debug)]
pub enum Target {
    Node(BrokerId),
    /// The fourth node, while there is one.
    Guest,
    /// The active controller.
    Controller,
    /// The leader of this partition.
    Leader(&'static str, i32),
    /// The coordinator of the groups in this partition of `__consumer_offsets`.
    Coordinator(i32),
    /// The coordinator of the transactional ids in this partition of `__transaction_state`.
    TransactionCoordinator(i32),
}

#[derive(Clone, Debug)]
pub enum Fault {
    /// Only the group members have a fault.
    None(Duration),
    /// `kill -9`, and a restart after this time.
    Kill(Target, Duration),
    KillMajority(BrokerId, Duration),
    KillAll,
    /// SIGSTOP, and SIGCONT after this time.
    Pause(Target, Duration),
    /// Stops one node after the other in good order.
    RollingRestart,
    /// Stops all nodes in good order at the same time, under load.
    StopAll,
    /// Cuts the links to all other nodes.
    Isolate(Target, Cut, Duration),
    /// Cuts the link between two nodes. Both still reach the third.
    CutLink(BrokerId, BrokerId, Cut, Duration),
    /// The delay, and for how long.
    Delay(Target, Duration, Duration),
    Reset(Target),
    /// On all links of a node.
    Corrupt(Target, Corruption),
    BreakActor(Target, ActorFault, Actor),
    /// Only so many more bytes fit, for this time.
    FillDisk(Target, u64, Meanwhile, Duration),
    /// On all nodes. The seed says which unsynced writes are lost.
    PowerLoss(u64),
    /// Sets the wall clock to so many milliseconds ahead of the machine's, or behind. Then the other fault follows.
    StepClock(Target, i64, Box<Fault>),
    /// These nodes lose their votes one after the other, and get them back. The other fault begins after this time.
    ChangeVoters(Vec<Target>, Duration, Box<Fault>),
    /// It hits one in so many requests to the object store. The other fault begins after this time.
    Store(StoreFault, usize, Duration, Box<Fault>),
    /// A fourth node joins, gets replicas, and leaves again.
    Visit(Box<Visit>),
    Disk(Box<DiskFault>),
    Sickness(Sickness),
}

/// An additional event while a disk is full or a node is sick.
#[derive(Clone, Copy, Debug)]
pub enum Meanwhile {
    Nothing,
    /// The node may have to take over from it, and to write what that needs.
    KillAnother,
}

/// A fault to inject into an actor.
#[derive(Clone, Copy, Debug)]
pub enum ActorFault {
    Stop,
    Panic,
    Stall(Duration),
}

/// An actor or a service of a node.
#[derive(Clone, Copy, Debug)]
pub enum Actor {
    /// The leader or follower of this partition.
    Replica(&'static str, i32),
    /// The coordinator of the groups in this partition.
    Coordinator(i32),
    /// The coordinator of the transactional ids in this partition.
    TransactionCoordinator(i32),
    /// It delivers this partition to the share group.
    SharePartition(i32),
    ShareCoordinator,
    Controller,
    Supervisor,
    /// One of the services that the node lists, chosen by this number.
    Service(usize),
    /// One of the tasks of connectors on the node, likewise.
    ConnectorTask(usize),
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

impl Fault {
    /// One in eight is the visit of a fourth node, and one in four a bad disk. Both may contain other faults. One in
    /// eight is a sick node.
    pub fn random(rng: &mut Rng) -> Fault {
        match rng.below(8) {
            0 | 1 => Fault::Disk(Box::new(DiskFault::random(rng))),
            2 => Fault::Visit(Box::new(Visit::random(rng))),
            3 => Fault::Sickness(Sickness::random(rng)),
            _ => Fault::random_brief(rng),
        }
    }

    /// One fault in four happens while the voters change, and one in two while the object store has a fault. One in three
    /// begins with the step of a clock.
    pub fn random_brief(rng: &mut Rng) -> Fault {
        let mut fault = Fault::random_kind(rng);
        if rng.below(4) == 0 {
            let targets = (0..=rng.below(2)).map(|_| Target::random(rng)).collect();
            fault = Fault::ChangeVoters(targets, rng.duration_below(DURATION_MAX), Box::new(fault));
        }
        if rng.one_in(2) {
            let (one_in, delay) = (1 + rng.below(4), rng.duration_below(DURATION_MAX));
            fault = Fault::Store(bucket::random_fault(rng), one_in, delay, Box::new(fault));
        }
        if rng.below(3) > 0 {
            return fault;
        }
        let error_ms_max = CLOCK_ERRORS_MS_MAX[rng.below(CLOCK_ERRORS_MS_MAX.len())];
        let ahead_ms = rng.below(2 * error_ms_max) as i64 - error_ms_max as i64;
        Fault::StepClock(Target::random(rng), ahead_ms, Box::new(fault))
    }

    /// Breaks an actor that the share group needs.
    pub fn random_of_queue(rng: &mut Rng) -> Fault {
        let (partition, stall) = (partition(rng), rng.duration_below(DURATION_MAX));
        let coordinator = Target::Leader(SHARE_STATE_TOPIC, 0);
        let (target, actor) = match rng.below(4) {
            0 => (coordinator, Actor::ShareCoordinator),
            1 => (coordinator, Actor::Replica(SHARE_STATE_TOPIC, 0)),
            _ => (
                Target::Leader(TOPIC, partition),
                Actor::SharePartition(partition),
            ),
        };
        Fault::BreakActor(target, ActorFault::random(rng, stall), actor)
    }

    /// All kinds are equally likely.
    fn random_kind(rng: &mut Rng) -> Fault {
        let target = Target::random(rng);
        let duration = rng.duration_below(DURATION_MAX);
        let cut = Cut::ALL[rng.below(3)];
        let corruption = [
            Corruption::FlipBit,
            Corruption::DropBytes,
            Corruption::Duplicate,
        ][rng.below(3)];
        match rng.below(16) {
            0 => Fault::None(duration),
            1 => Fault::Kill(target, duration),
            2 => Fault::KillMajority(node(rng), duration),
            3 => Fault::KillAll,
            4 => Fault::Pause(target, duration),
            5 => Fault::RollingRestart,
            6 => Fault::StopAll,
            7 => Fault::Isolate(target, cut, duration),
            8 => {
                let from = node(rng);
                Fault::CutLink(from, BrokerId(from.0 % 3 + 1), cut, duration)
            }
            9 => {
                let delay = rng.duration_below(DELAY_MAX);
                Fault::Delay(target, delay, duration)
            }
            10 => Fault::Reset(target),
            12 => {
                let (fault, actor) = (ActorFault::random(rng, duration), Actor::random(rng));
                Fault::BreakActor(actor.target(target), fault, actor)
            }
            13 => {
                let meanwhile = match rng.below(2) {
                    0 => Meanwhile::Nothing,
                    _ => Meanwhile::KillAnother,
                };
                Fault::FillDisk(
                    target,
                    rng.below(SPACE_MAX_BYTES) as u64,
                    meanwhile,
                    duration,
                )
            }
            14 => Fault::PowerLoss(rng.number()),
            15 => {
                let fault = ActorFault::random(rng, duration);
                Fault::BreakActor(target, fault, Actor::Service(rng.below(1 << 16)))
            }
            _ => Fault::Corrupt(target, corruption),
        }
    }

    pub async fn inject(&self, testbed: &mut Testbed) {
        match self {
            Fault::None(duration) => sleep(*duration).await,
            Fault::Kill(target, duration) => {
                let target = target.find(testbed).await;
                testbed.cluster.node(target).kill();
                sleep(*duration).await;
                testbed.cluster.restart(&[target]);
            }
            Fault::KillMajority(survivor, duration) => {
                let targets = others(*survivor);
                kill(&mut testbed.cluster, &targets);
                sleep(*duration).await;
                testbed.cluster.restart(&targets);
            }
            Fault::KillAll => {
                let all = testbed.cluster.ids();
                kill(&mut testbed.cluster, &all);
                testbed.cluster.restart(&all);
            }
            Fault::Pause(target, duration) => {
                let target = target.find(testbed).await;
                testbed.cluster.node(target).pause();
                sleep(*duration).await;
                testbed.cluster.node(target).resume();
            }
            Fault::RollingRestart => rolling_restart(&mut testbed.cluster).await,
            Fault::StopAll => {
                testbed.cluster.stop();
                testbed.cluster.restart(&testbed.cluster.ids());
            }
            Fault::Isolate(target, cut, duration) => {
                let target = target.find(testbed).await;
                testbed.network.isolate(target, *cut);
                sleep(*duration).await;
                testbed.network.heal();
            }
            Fault::CutLink(from, to, cut, duration) => {
                testbed.network.cut(*from, *to, *cut);
                sleep(*duration).await;
                testbed.network.heal();
            }
            Fault::Delay(target, delay, duration) => {
                let target = target.find(testbed).await;
                testbed.network.delay(target, *delay);
                sleep(*duration).await;
                testbed.network.heal();
            }
            Fault::Reset(target) => {
                let target = target.find(testbed).await;
                testbed.network.on_each_link(target, |proxy| proxy.reset());
            }
            Fault::Corrupt(target, corruption) => {
                let target = target.find(testbed).await;
                corrupt_links(&testbed.network, target, *corruption);
            }
            Fault::BreakActor(target, fault, actor) => {
                let target = target.find(testbed).await;
                break_actor(&testbed.client, target, *fault, *actor).await;
            }
            Fault::FillDisk(target, space, meanwhile, duration) => {
                let target = target.find(testbed).await;
                fill_disk(testbed, target, *space, *meanwhile, *duration).await;
            }
            Fault::PowerLoss(seed) => lose_power(&mut testbed.cluster, *seed),
            Fault::StepClock(target, ahead_ms, next) => {
                let target = target.find(testbed).await;
                step_clock(&testbed.client, target, *ahead_ms).await;
                Box::pin(next.inject(testbed)).await;
            }
            Fault::ChangeVoters(targets, delay, next) => {
                let mut nodes = Vec::new();
                for target in targets {
                    nodes.push(target.find(testbed).await);
                }
                let changes = tokio::spawn(change_voters(testbed.client.clone(), nodes));
                sleep(*delay).await;
                Box::pin(next.inject(testbed)).await;
                changes.await.unwrap();
            }
            Fault::Store(fault, one_in, delay, next) => {
                if let Some(bucket) = &testbed.bucket {
                    bucket.store.inject(*fault, *one_in);
                    sleep(*delay).await;
                }
                Box::pin(next.inject(testbed)).await;
            }
            Fault::Visit(visit) => Box::pin(visit.happen(testbed)).await,
            Fault::Sickness(sickness) => sickness.inject(testbed).await,
            Fault::Disk(fault) => Box::pin(fault.inject(testbed)).await,
        }
    }
}

impl Target {
    pub fn random(rng: &mut Rng) -> Target {
        match rng.below(7) {
            6 => Target::Guest,
            0 => Target::Node(node(rng)),
            1 => Target::Leader(TOPIC, partition(rng)),
            2 => Target::Leader(SOURCE, partition(rng)),
            3 => Target::Coordinator(coordinator(rng)),
            4 => Target::Controller,
            _ => Target::TransactionCoordinator(coordinator(rng)),
        }
    }

    /// Returns any node if the leader is unknown.
    pub async fn find(&self, testbed: &Testbed) -> BrokerId {
        let is_there = |id: &BrokerId| testbed.cluster.ids().contains(id);
        let (topic, partition) = match self {
            Target::Node(id) => return *id,
            Target::Guest => return Some(GUEST).filter(is_there).unwrap_or(NODES[2]),
            Target::Controller => {
                let described = testbed.client.admin().describe_cluster().await;
                let controller = described.ok().map(|cluster| cluster.controller_id);
                return controller.filter(is_there).unwrap_or(NODES[0]);
            }
            Target::Leader(topic, partition) => (*topic, *partition),
            Target::TransactionCoordinator(partition) => (STATE_TOPIC, *partition),
            Target::Coordinator(partition) => (OFFSETS_TOPIC, *partition),
        };
        let leader = testbed.cluster.leader_of(&testbed.client, topic, partition);
        let any = NODES[partition as usize % NODES.len()];
        leader.await.filter(is_there).unwrap_or(any)
    }
}

impl ActorFault {
    fn random(rng: &mut Rng, stall: Duration) -> ActorFault {
        match rng.below(3) {
            0 => ActorFault::Stop,
            1 => ActorFault::Panic,
            _ => ActorFault::Stall(stall),
        }
    }
}

impl Actor {
    fn random(rng: &mut Rng) -> Actor {
        match rng.below(12) {
            0 => Actor::Controller,
            1 => Actor::Supervisor,
            2 => Actor::Coordinator(coordinator(rng)),
            3 => Actor::Replica(OFFSETS_TOPIC, coordinator(rng)),
            4 | 5 => Actor::TransactionCoordinator(coordinator(rng)),
            6 => Actor::Replica(STATE_TOPIC, coordinator(rng)),
            7 => Actor::Replica(SOURCE, partition(rng)),
            8 | 9 => Actor::ConnectorTask(rng.below(100)),
            _ => Actor::Replica(TOPIC, partition(rng)),
        }
    }

    /// The node to break it on. A coordinator runs on one node only.
    fn target(self, any: Target) -> Target {
        match self {
            Actor::Coordinator(partition) => Target::Coordinator(partition),
            Actor::TransactionCoordinator(partition) => Target::TransactionCoordinator(partition),
            _ => any,
        }
    }
}

fn partition(rng: &mut Rng) -> i32 {
    rng.below(PARTITIONS as usize) as i32
}

/// A partition of either internal topic.
fn coordinator(rng: &mut Rng) -> i32 {
    rng.below(COORDINATORS as usize) as i32
}

fn node(rng: &mut Rng) -> BrokerId {
    NODES[rng.below(NODES.len())]
}

fn kill(cluster: &mut Cluster, nodes: &[BrokerId]) {
    for id in nodes {
        cluster.node(*id).kill();
    }
}

async fn rolling_restart(cluster: &mut Cluster) {
    for id in cluster.ids() {
        cluster.node(id).stop();
        cluster.restart(&[id]);
        // Otherwise two nodes may be down at the same time.
        for topic in [TOPIC, SOURCE, OFFSETS_TOPIC, STATE_TOPIC] {
            cluster.await_three_in_sync(topic).await;
        }
    }
}

fn lose_power(cluster: &mut Cluster, seed: u64) {
    let (all, mut rng) = (cluster.ids(), Rng::new(seed));
    kill(cluster, &all);
    for id in &all {
        let marked = crate::power_loss::apply(cluster.node(*id).data_dir(), &mut rng);
        assert!(
            marked > 0 || *id == GUEST,
            "no log file has the attribute for synced bytes"
        );
    }
    cluster.restart(&all);
}

fn corrupt_links(network: &Network, node: BrokerId, corruption: Corruption) {
    network.on_each_link(node, |proxy| {
        for direction in DIRECTIONS {
            proxy.corrupt(direction, corruption);
        }
    });
}

/// Does nothing if the node is unreachable now.
async fn break_actor(client: &Client, node: BrokerId, fault: ActorFault, actor: Actor) {
    let (kinds, name): (&[&str], String) = match actor {
        Actor::Replica(topic, partition) => (
            &["partition_leader", "partition_follower"],
            format!("{topic}-{partition}"),
        ),
        Actor::Coordinator(partition) => (
            &["group_coordinator"],
            format!("{OFFSETS_TOPIC}-{partition}"),
        ),
        Actor::TransactionCoordinator(partition) => (
            &["transaction_coordinator"],
            format!("{STATE_TOPIC}-{partition}"),
        ),
        Actor::SharePartition(partition) => (
            &["share_partition"],
            format!("{}/{TOPIC}-{partition}", queue::GROUP),
        ),
        Actor::ShareCoordinator => (&["share_coordinator"], format!("{SHARE_STATE_TOPIC}-0")),
        Actor::Controller => (&["controller"], "controller".into()),
        Actor::Supervisor => (&["guardian"], "guardian".into()),
        Actor::Service(number) => (&["service"], choose(client, node, "service", number).await),
        Actor::ConnectorTask(number) => (
            &["connector_task"],
            choose(client, node, "connector_task", number).await,
        ),
    };
    let (fault, stall) = match fault {
        ActorFault::Stop => ("stop", Duration::ZERO),
        ActorFault::Panic => ("panic", Duration::ZERO),
        ActorFault::Stall(time) => ("stall", time),
    };
    for kind in kinds {
        let admin = client.admin();
        let asked = admin.inject_fault(Some(node), kind, &name, fault, stall);
        if asked.await.is_ok() {
            println!("          {fault}: {kind} {name} of node {node}");
        }
    }
}

/// A removal may fail during a fault. In the end all nodes vote again.
async fn change_voters(client: Client, nodes: Vec<BrokerId>) {
    let (admin, began) = (client.admin(), Instant::now());
    for node in &nodes {
        if admin.remove_voter(*node).await.is_ok() {
            println!("          node {node} is no longer a voter");
        }
    }
    for node in nodes {
        while let Err(error) = admin.add_voter(node).await {
            if error.code() == Some(ErrorCode::DuplicateVoter) {
                break;
            }
            assert!(began.elapsed() < 2 * WAIT_MAX, "{error}");
            sleep(Duration::from_millis(100)).await;
        }
    }
}

/// Does nothing if the node is unreachable now.
async fn step_clock(client: &Client, node: BrokerId, ahead_ms: i64) {
    if client.admin().set_clock(Some(node), ahead_ms).await.is_ok() {
        println!("          the clock of node {node} is {ahead_ms} ms ahead");
    }
}

/// A broker with a full disk still answers, so it can be told that the fault is over.
async fn fill_disk(
    testbed: &mut Testbed,
    node: BrokerId,
    space: u64,
    meanwhile: Meanwhile,
    duration: Duration,
) {
    let admin = testbed.client.admin();
    if admin.fill_disk(Some(node), Some(space)).await.is_err() {
        return;
    }
    println!("          the disk of node {node} is full");
    sleep(duration / 2).await;
    let other = others(node)[0];
    if let Meanwhile::KillAnother = meanwhile {
        testbed.cluster.node(other).kill();
    }
    sleep(duration / 2).await;
    admin.fill_disk(Some(node), None).await.unwrap();
    if let Meanwhile::KillAnother = meanwhile {
        testbed.cluster.restart(&[other]);
    }
}

/// The name of one of the node's actors of this kind, or an empty one if it has none.
async fn choose(client: &Client, node: BrokerId, kind: &str, number: usize) -> String {
    let listed = client.admin().describe_actors(Some(node), Some(kind)).await;
    let names = listed.into_iter().flatten().map(|actor| actor.name);
    let names = Vec::from_iter(names.filter(|name| name != VITAL_SERVICE));
    names
        .get(number % names.len().max(1))
        .cloned()
        .unwrap_or_default()
}
