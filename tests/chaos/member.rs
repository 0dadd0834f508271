//! A member of a consumer group in its own process, so that it can be killed and paused.
//!
//! The test's binary starts itself as a member: it runs only [`run_member`], with a [`Task`] in the environment. The
//! member leaves its group when its standard input ends.

mod klamm_client;
pub mod librdkafka;

use std::collections::BTreeSet;
use std::env;
use std::io::Read;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use crate::journal::{Entry, Journal};

/// The session timeout.
pub const SESSION: Duration = Duration::from_secs(3);
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(300);
pub const MAX_POLL_INTERVAL: Duration = Duration::from_secs(10);
const COMMIT_INTERVAL: Duration = Duration::from_millis(100);
const POLL: Duration = Duration::from_millis(50);

/// The client library of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Library {
    Librdkafka,
    Klamm,
}

/// How the members of a group share its partitions, and which libraries they use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupKind {
    /// Eager: each rebalance revokes all partitions.
    Range,
    CooperativeSticky,
    /// `Range` with static members (KIP-345).
    Static,
    /// `CooperativeSticky` with members of both libraries.
    Mixed,
    /// The consumer protocol, in which the coordinator assigns the partitions (KIP-848).
    Consumer,
    /// `Consumer` with static members.
    ConsumerStatic,
    /// One member of each protocol. The group changes its own whenever one of them is away for long.
    Migrating,
}

/// The group protocol of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Classic,
    Consumer,
}

impl GroupKind {
    pub const ALL: [GroupKind; 7] = [
        GroupKind::Range,
        GroupKind::CooperativeSticky,
        GroupKind::Static,
        GroupKind::Mixed,
        GroupKind::Consumer,
        GroupKind::ConsumerStatic,
        GroupKind::Migrating,
    ];

    pub fn group_id(self) -> &'static str {
        match self {
            GroupKind::Range => "range",
            GroupKind::CooperativeSticky => "cooperative-sticky",
            GroupKind::Static => "static",
            GroupKind::Mixed => "mixed",
            GroupKind::Consumer => "consumer",
            GroupKind::ConsumerStatic => "consumer-static",
            GroupKind::Migrating => "migrating",
        }
    }

    fn from_group_id(name: &str) -> GroupKind {
        let mut all = GroupKind::ALL.into_iter();
        all.find(|kind| kind.group_id() == name)
            .expect("there is such a group")
    }

    /// The library of the member with this number.
    pub fn library(self, number: usize) -> Library {
        match self {
            GroupKind::Mixed | GroupKind::Migrating if number % 2 == 1 => Library::Klamm,
            _ => Library::Librdkafka,
        }
    }

    pub fn is_static(self) -> bool {
        matches!(self, GroupKind::Static | GroupKind::ConsumerStatic)
    }
}

/// The parameters of a member.
pub struct Task {
    pub kind: GroupKind,
    pub library: Library,
    /// Unique among all members.
    pub name: String,
    pub bootstrap: String,
    pub journal: PathBuf,
}

const GROUP: &str = "KLAMM_MEMBER_GROUP";
const LIBRARY: &str = "KLAMM_MEMBER_LIBRARY";
const NAME: &str = "KLAMM_MEMBER_NAME";
const BOOTSTRAP: &str = "KLAMM_MEMBER_BOOTSTRAP";
const JOURNAL: &str = "KLAMM_MEMBER_JOURNAL";

impl Task {
    fn protocol(&self) -> Protocol {
        match (self.kind, self.library) {
            (GroupKind::Consumer | GroupKind::ConsumerStatic, _) => Protocol::Consumer,
            (GroupKind::Migrating, Library::Librdkafka) => Protocol::Consumer,
            _ => Protocol::Classic,
        }
    }

    /// Whether only partitions that move to another member are revoked.
    fn is_cooperative(&self) -> bool {
        self.protocol() == Protocol::Consumer
            || matches!(self.kind, GroupKind::CooperativeSticky | GroupKind::Mixed)
    }

    pub fn start(&self) -> Child {
        program("member::run_member")
            .env(GROUP, self.kind.group_id())
            .env(LIBRARY, format!("{:?}", self.library))
            .env(NAME, &self.name)
            .env(BOOTSTRAP, &self.bootstrap)
            .env(JOURNAL, &self.journal)
            .spawn()
            .expect("the member starts")
    }

    /// `None` if the process isn't started as a member.
    fn from_environment() -> Option<Task> {
        let group = env::var(GROUP).ok()?;
        let read = |name| env::var(name).expect("all variables are set");
        Some(Task {
            kind: GroupKind::from_group_id(&group),
            library: match &*read(LIBRARY) {
                "Klamm" => Library::Klamm,
                _ => Library::Librdkafka,
            },
            name: read(NAME),
            bootstrap: read(BOOTSTRAP),
            journal: read(JOURNAL).into(),
        })
    }
}

/// The command that runs an ignored test of this binary as a program.
pub fn program(test: &str) -> Command {
    let mut command = Command::new(env::current_exe().expect("this is a program"));
    command.args(["--exact", "--ignored", "--nocapture", test]);
    command.stdin(Stdio::piped()).stdout(Stdio::null());
    command
}

/// Returns a function that tells whether the standard input has ended. It also ends when the parent process does.
pub fn end_of_input() -> impl Fn() -> bool {
    let has_ended = Arc::new(AtomicBool::new(false));
    std::thread::spawn({
        let has_ended = has_ended.clone();
        move || {
            let _ = std::io::stdin().read_to_end(&mut Vec::new());
            has_ended.store(true, SeqCst);
        }
    });
    move || has_ended.load(SeqCst)
}

#[test]
#[ignore = "not a test, but the process of a group member"]
fn run_member() {
    let task = Task::from_environment().expect("a test has started this process");
    let must_leave = end_of_input();
    match task.library {
        Library::Librdkafka => librdkafka::work(&task, must_leave),
        Library::Klamm => klamm_client::work(&task, must_leave),
    }
}

/// A member's partitions and its journal.
struct Member {
    journal: Journal,
    owns: BTreeSet<i32>,
    /// Or the member epoch. 0 or less outside of the group.
    generation: i32,
    /// Partitions are revoked because it leaves the group.
    is_leaving: bool,
}

impl Member {
    fn new(task: &Task) -> Member {
        Member {
            journal: Journal::create(&task.journal),
            owns: BTreeSet::new(),
            generation: -1,
            is_leaving: false,
        }
    }

    fn received(&mut self, partition: i32, offset: i64, value: &[u8]) {
        let value = std::str::from_utf8(value).unwrap();
        self.journal.append(&Entry::Received {
            partition,
            offset,
            value: value.trim_end().into(),
        });
    }

    /// Notes the generation if it is another one.
    fn set_generation(&mut self, generation: i32) {
        if generation != self.generation {
            self.generation = generation;
            self.set_owned(self.owns.clone());
        }
    }

    fn set_owned(&mut self, partitions: BTreeSet<i32>) {
        self.owns = partitions.clone();
        self.journal.append(&Entry::Owns {
            generation: self.generation,
            partitions,
        });
    }

    fn assigned(&mut self, partitions: &BTreeSet<i32>) {
        self.set_owned(self.owns.union(partitions).copied().collect());
    }

    fn revoked(&mut self, partitions: BTreeSet<i32>) {
        if self.is_leaving {
            return self.lost(&partitions);
        }
        self.owns.retain(|owned| !partitions.contains(owned));
        self.journal.append(&Entry::GaveUp {
            generation: self.generation,
            partitions,
        });
    }

    /// Like [`Self::revoked`], but others may have owned the partitions already.
    fn lost(&mut self, partitions: &BTreeSet<i32>) {
        self.set_owned(self.owns.difference(partitions).copied().collect());
    }
}
