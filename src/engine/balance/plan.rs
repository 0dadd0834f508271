//! The result of planning: moves with their reasons, and what prevents others. All of it can be shown to an operator.

use std::collections::BTreeSet;
use std::fmt;

use crate::metadata::BrokerList;
use klamm_model::{BrokerId, PartitionId, plural};

/// What the balancer spreads evenly over the brokers, by priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Measure {
    /// The bytes per second that clients write and read. They count for the preferred leader.
    Traffic,
    /// The size of the replicas.
    Bytes,
    /// The number of replicas.
    Replicas,
    /// The number of preferred leaders.
    Leaders,
}

impl Measure {
    pub(super) const ALL: [Measure; 4] = [
        Measure::Traffic,
        Measure::Bytes,
        Measure::Replicas,
        Measure::Leaders,
    ];
}

impl fmt::Display for Measure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Measure::Traffic => "traffic",
            Measure::Bytes => "size",
            Measure::Replicas => "number of replicas",
            Measure::Leaders => "number of leaders",
        })
    }
}

/// Why a partition moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// It has a replica on this dead broker.
    Dead(BrokerId),
    /// The disk of this broker is too full. The number is its percentage in use.
    Disk(BrokerId, u64),
    /// Its replica on this broker shares a rack with another one.
    Rack(BrokerId),
    /// The brokers differ too much.
    Uneven {
        /// In what they differ.
        measure: Measure,
        /// The broker that gives and the one that takes, each with its percentage of the mean before this move.
        brokers: [(BrokerId, u64); 2],
    },
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reason::Dead(broker) => write!(f, "broker {broker} is dead"),
            Reason::Disk(broker, percent) => {
                write!(f, "the disk of broker {broker} is {percent} % full")
            }
            Reason::Rack(broker) => {
                write!(f, "broker {broker} is in the same rack as another replica")
            }
            Reason::Uneven {
                measure,
                brokers: [(from, high), (to, low)],
            } => {
                write!(
                    f,
                    "broker {from} has {high} % of the average {measure}, and broker {to} has {low} %"
                )
            }
        }
    }
}

/// A reassignment. If only the order of the replicas changes, it moves the leadership and copies nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    /// The partition that moves.
    pub partition: PartitionId,
    /// Its replicas now, with the preferred leader first.
    pub from: BrokerList,
    /// Its replicas afterwards.
    pub to: BrokerList,
    /// Of all new replicas together.
    pub copied_bytes: u64,
    /// The first reason, if it serves several goals.
    pub reason: Reason,
}

/// Why a goal isn't met.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// This broker has sent no recent report.
    NoReport(BrokerId),
    /// This many of all brokers are down. More likely than not they will return, and the others couldn't take their load.
    ManyDown(usize, usize),
    /// This many replicas on dead brokers have no place to go, or no leader to be copied from.
    Stranded(usize),
    /// The disk of this broker stays too full.
    FullDisk(BrokerId),
    /// No possible move makes the brokers more even.
    Uneven(Measure, Hindrance),
}

/// Why the broker that has the most can't give anything to the one that has the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hindrance {
    /// The disk of this broker, which has the least, is too full.
    NoRoom(BrokerId),
    /// This many partitions of this broker, which has the most, may not move now.
    Unsettled(BrokerId, usize),
    /// Any move would do more harm than good.
    NoUsefulMove,
}

impl fmt::Display for Hindrance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Hindrance::NoRoom(broker) => write!(
                f,
                "the disk of broker {broker} is too full (cluster.balance_disk_percent_max)"
            ),
            Hindrance::Unsettled(broker, count) => write!(
                f,
                "broker {broker} has {} that moved within the last hour, are out of sync, or are \
                 pinned (`klamm topic reassign release`)",
                plural(*count, "partition")
            ),
            Hindrance::NoUsefulMove => f.write_str(
                "any move would be too large, put two replicas into one rack, or make something \
                 else uneven",
            ),
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::NoReport(broker) => write!(
                f,
                "broker {broker} hasn't reported its load lately (releases before 0.3.0 never do), so only replicas of dead brokers move"
            ),
            Obstacle::ManyDown(down, all) => write!(
                f,
                "{down} of {all} brokers are down, so nothing moves; start them, or use `klamm cluster remove`"
            ),
            Obstacle::Stranded(count) => write!(
                f,
                "{} on dead brokers can't be rebuilt: there is no leader to copy from, or no other broker with room",
                plural(*count, "replica")
            ),
            Obstacle::FullDisk(broker) => write!(
                f,
                "the disk of broker {broker} stays fuller than cluster.balance_disk_percent_max: no other broker has room, or its partitions are pinned or can't move now"
            ),
            Obstacle::Uneven(measure, why) => write!(f, "the {measure} stays uneven: {why}"),
        }
    }
}

/// How the balancer regards a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// It gets its share.
    Active,
    /// It gets nothing, and keeps what it has.
    Cordoned,
    /// It is much slower than its peers, and expected to recover.
    Slow,
    /// It is fenced or shutting down, and expected to return.
    Down,
    /// It has been down for too long.
    Dead,
}

impl Standing {
    /// In lower case.
    pub fn name(self) -> &'static str {
        match self {
            Standing::Active => "active",
            Standing::Cordoned => "cordoned",
            Standing::Slow => "slow",
            Standing::Down => "down",
            Standing::Dead => "dead",
        }
    }
}

/// What a broker has once the moves in progress are complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BrokerLoad {
    /// The broker's id.
    pub id: BrokerId,
    /// Only active brokers are compared.
    pub standing: Standing,
    /// `None` without a recent report.
    pub disk_percent: Option<u64>,
    pub(super) amounts: [u64; 4],
}

impl BrokerLoad {
    /// How much of it the broker has.
    pub fn of(&self, measure: Measure) -> u64 {
        self.amounts[measure as usize]
    }
}

/// What the balancer would do now.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Before the moves, by ascending id.
    pub brokers: Vec<BrokerLoad>,
    /// The most urgent first, and at most one for each partition.
    pub moves: Vec<Move>,
    /// What remains after them.
    pub obstacles: Vec<Obstacle>,
    /// What it evens out. The next plan continues with that, although the deviations may be small by then.
    pub(super) uneven: BTreeSet<Measure>,
}
