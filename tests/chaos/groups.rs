//! Consumer groups that work during the whole test. Each member is a process. The committed offsets of each group are
//! observed all the time.

use std::path::PathBuf;
use std::process::Child;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use klamm::client::Client;
use klamm_harness::mixed_writers::{PARTITIONS, TOPIC};
use klamm_harness::process;
use klamm_harness::{Cluster, WAIT_MAX};
use rustix::process::Signal;
use tempfile::TempDir;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::group_history::{GroupHistory, Observation, Run, Violation};
use crate::journal::{self, Moment};
use crate::member::{GroupKind, Library, Task};
use crate::member_fault::Members;

/// Where groups are stored. It has a partition for each node, so that each can be a coordinator.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";
pub const COORDINATORS: i32 = 3;
/// Members of each group.
const MEMBERS: usize = 2;
const OBSERVATION_INTERVAL: Duration = Duration::from_millis(20);

/// A member of a group. When its process ends, another one takes its place.
struct Member {
    kind: GroupKind,
    library: Library,
    name: String,
    bootstrap: String,
    journals: PathBuf,
    /// The number of processes so far.
    runs: usize,
    process: Option<Child>,
    /// The start of the current pause.
    paused_since: Option<Moment>,
    /// The start and the end of each pause so far.
    pauses: Vec<(Moment, Moment)>,
}

/// A group for each [`GroupKind`].
pub struct Groups {
    members: Vec<Member>,
    watches: Vec<Watch>,
    journals: TempDir,
}

impl Groups {
    pub async fn start(cluster: &Cluster) -> Groups {
        let journals = tempfile::tempdir().unwrap();
        let (mut members, mut watches) = (Vec::new(), Vec::new());
        for kind in GroupKind::ALL {
            for number in 0..MEMBERS {
                let library = kind.library(number);
                let mut member = Member {
                    kind,
                    library,
                    name: format!("{}-{number}", kind.group_id()),
                    bootstrap: match library {
                        Library::Librdkafka => cluster.kafka_bootstrap(),
                        Library::Klamm => cluster.bootstrap(),
                    },
                    journals: journals.path().into(),
                    runs: 0,
                    process: None,
                    paused_since: None,
                    pauses: Vec::new(),
                };
                member.start();
                members.push(member);
            }
            watches.push(Watch::start(kind, cluster.client().await));
        }
        Groups {
            members,
            watches,
            journals,
        }
    }

    /// Asserts that no member has failed.
    pub fn assert_running(&mut self) {
        self.members.iter_mut().for_each(Member::assert_running);
    }

    /// Waits until every group has committed these offsets, one for each partition.
    pub async fn await_committed(&mut self, ends: &[i64]) {
        let begun = Instant::now();
        while let Some(behind) = self.watches.iter().find(|watch| !watch.has_committed(ends)) {
            self.members.iter_mut().for_each(Member::assert_running);
            if begun.elapsed() > WAIT_MAX {
                let (group, state) = (behind.kind.group_id(), behind.describe().await);
                let kept = self.keep_journals();
                let kept = kept.display();
                panic!(
                    "group {group} hasn't committed {ends:?}: {state}; the journals are in {kept}"
                );
            }
            sleep(Duration::from_millis(5)).await;
        }
    }

    /// Stops all members, and compares what they did with the records of each partition, from offset 0 on.
    pub async fn stop_and_check(mut self, records: &[Vec<(i64, Vec<u8>)>]) {
        self.members.iter_mut().for_each(Member::leave);
        for watch in std::mem::take(&mut self.watches) {
            let group = watch.kind.group_id();
            let mut history = GroupHistory::new(records);
            watch
                .stop()
                .await
                .into_iter()
                .for_each(|observation| history.add_observation(observation));
            let members = self.members.iter().filter(|m| m.kind.group_id() == group);
            let runs: usize = members.clone().map(|member| member.runs).sum();
            let mut added = members.map(|member| member.add_to(&mut history));
            let added = added.find(Result::is_err).unwrap_or(Ok(()));
            println!(
                "group {group}: {} generations in {runs} runs",
                history.generations()
            );
            if let Err(violation) = added.and_then(|()| history.check()) {
                let kept = self.keep_journals();
                panic!(
                    "group {group}: {violation}; the journals are in {}",
                    kept.display()
                );
            }
        }
    }

    /// Leaves the journals on disk, to find the cause of a violation.
    fn keep_journals(&mut self) -> PathBuf {
        self.journals.disable_cleanup(true);
        self.journals.path().into()
    }
}

impl Members for Groups {
    const COUNT: usize = MEMBERS * GroupKind::ALL.len();

    fn name(&self, member: usize) -> &str {
        &self.members[member].name
    }

    fn start_member(&mut self, member: usize) {
        self.members[member].start();
    }

    fn kill(&mut self, member: usize) {
        self.members[member].kill();
    }

    fn leave(&mut self, member: usize) {
        self.members[member].leave();
    }

    fn pause(&mut self, member: usize) {
        self.members[member].pause();
    }

    fn resume(&mut self, member: usize) {
        self.members[member].resume();
    }
}

impl Member {
    fn start(&mut self) {
        self.runs += 1;
        let task = Task {
            kind: self.kind,
            library: self.library,
            name: self.name.clone(),
            bootstrap: self.bootstrap.clone(),
            journal: self.journal(self.runs),
        };
        self.process = Some(task.start());
    }

    /// A static member may be fenced. Then another process takes its place.
    fn assert_running(&mut self) {
        let Some(process) = &mut self.process else {
            return;
        };
        if let Some(status) = process.try_wait().unwrap() {
            let is_fenced = self.kind.is_static() && status.success();
            assert!(is_fenced, "{} has failed: {status}", self.name);
            self.start();
        }
    }

    fn journal(&self, run: usize) -> PathBuf {
        self.journals.join(format!("{}.{run}", self.name))
    }

    fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill().unwrap();
            process.wait().unwrap();
        }
    }

    fn leave(&mut self) {
        if let Some(mut process) = self.process.take() {
            drop(process.stdin.take());
            let status = process.wait().unwrap();
            assert!(status.success(), "{} has failed: {status}", self.name);
        }
    }

    fn pause(&mut self) {
        self.paused_since = Some(Moment::now());
        self.signal(Signal::STOP);
    }

    fn resume(&mut self) {
        self.signal(Signal::CONT);
        if let Some(since) = self.paused_since.take() {
            self.pauses.push((since, Moment::now()));
        }
    }

    fn signal(&self, signal: Signal) {
        if let Some(process) = &self.process {
            process::signal(process, signal);
        }
    }

    /// Adds what all its processes did.
    fn add_to(&self, history: &mut GroupHistory) -> Result<(), Violation> {
        for run in 1..=self.runs {
            let owner = match self.kind.is_static() {
                true => self.name.clone(),
                false => format!("{}.{run}", self.name),
            };
            history.add_run(Run {
                owner: &owner,
                pauses: &self.pauses,
                is_librdkafka: self.library == Library::Librdkafka,
                entries: journal::read(&self.journal(run)).unwrap(),
            })?;
        }
        Ok(())
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        if let Some(process) = &mut self.process {
            // An error means that it has ended already.
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

/// Observes a group's committed offsets.
struct Watch {
    kind: GroupKind,
    client: Client,
    stop: Arc<AtomicBool>,
    observations: Arc<Mutex<Vec<Observation>>>,
    task: JoinHandle<()>,
}

impl Watch {
    fn start(kind: GroupKind, client: Client) -> Watch {
        let stop = Arc::new(AtomicBool::new(false));
        let observations = Arc::<Mutex<Vec<Observation>>>::default();
        let watching = watch(
            kind.group_id(),
            client.clone(),
            stop.clone(),
            observations.clone(),
        );
        Watch {
            kind,
            client,
            stop,
            observations,
            task: tokio::spawn(watching),
        }
    }

    fn has_committed(&self, ends: &[i64]) -> bool {
        let observations = self.observations.lock().unwrap();
        let last = observations.last();
        last.is_some_and(|observation| {
            observation
                .committed
                .iter()
                .zip(ends)
                .all(|(has, end)| has >= end)
        })
    }

    /// The last observation, and the group's description.
    async fn describe(&self) -> String {
        let described = self
            .client
            .admin()
            .describe_group(self.kind.group_id())
            .await;
        let last = self.observations.lock().unwrap().last().cloned();
        format!("{last:?} of {described:?}")
    }

    async fn stop(self) -> Vec<Observation> {
        self.stop.store(true, SeqCst);
        self.task.await.unwrap();
        std::mem::take(&mut self.observations.lock().unwrap())
    }
}

async fn watch(
    group: &'static str,
    client: Client,
    stop: Arc<AtomicBool>,
    observations: Arc<Mutex<Vec<Observation>>>,
) {
    while !stop.load(SeqCst) {
        let asked = Moment::now();
        // All nodes may be down.
        if let Ok(offsets) = client.admin().group_offsets(group).await {
            let committed = |partition| {
                let offset = offsets.get(&(TOPIC.to_owned(), partition));
                offset.map_or(0, |offset| offset.0)
            };
            let observation = Observation {
                asked,
                answered: Moment::now(),
                committed: (0..PARTITIONS).map(committed).collect(),
            };
            observations.lock().unwrap().push(observation);
        }
        sleep(OBSERVATION_INTERVAL).await;
    }
}
