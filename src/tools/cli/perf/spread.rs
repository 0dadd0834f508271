//! Spreads a load over several connections, each with its own thread.

use std::sync::Barrier;
use std::thread;
use std::time::{Duration, Instant};

use super::target::Topic;
use super::wire::Wire;
use crate::error::CliError;

/// The partitions that one connection uses. All are led by the broker at `address`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Share {
    pub address: String,
    pub partitions: Vec<i32>,
}

impl Topic {
    /// Spreads the partitions over `connections`. Each connection goes to one leader and has at least
    /// one partition, so there are at least as many connections as leaders.
    pub fn shares(&self, connections: usize) -> Vec<Share> {
        let mut by_leader: Vec<Share> = Vec::new();
        for (partition, address) in self.leaders.iter().enumerate() {
            let partition = partition as i32;
            match by_leader.iter_mut().find(|share| share.address == *address) {
                Some(share) => share.partitions.push(partition),
                None => by_leader.push(Share {
                    address: address.clone(),
                    partitions: vec![partition],
                }),
            }
        }
        let each = (connections / by_leader.len().max(1)).max(1);
        let mut shares = Vec::new();
        for leader in by_leader {
            for connection in 0..each {
                // With more connections than partitions, several use the same one.
                let first = connection % leader.partitions.len();
                let partitions = leader.partitions[first..].iter().step_by(each);
                shares.push(Share {
                    address: leader.address.clone(),
                    partitions: partitions.copied().collect(),
                });
            }
        }
        shares
    }
}

/// Runs `work` for each of `connections` at the same time, each in its own thread. Returns the
/// results, and the time from when all connections were open until the last thread ended.
pub fn on_connections<T: Send>(
    topic: &Topic,
    connections: usize,
    work: impl Fn(Wire, Connection) -> Result<T, CliError> + Sync,
) -> Result<(Duration, Vec<T>), CliError> {
    let shares = topic.shares(connections.max(1));
    let count = shares.len();
    let mut open = Vec::new();
    for (index, share) in shares.into_iter().enumerate() {
        let wire = Wire::connect(&share.address, &topic.security)?;
        let connection = Connection {
            index,
            count,
            share,
        };
        open.push((wire, connection));
    }
    let barrier = Barrier::new(count + 1);
    thread::scope(|scope| {
        let (work, barrier) = (&work, &barrier);
        let threads: Vec<_> = open
            .into_iter()
            .map(|(wire, connection)| {
                scope.spawn(move || {
                    barrier.wait();
                    work(wire, connection)
                })
            })
            .collect();
        // Taken before the barrier opens: threads may run before this one wakes up.
        let start = Instant::now();
        barrier.wait();
        let mut results = Vec::with_capacity(count);
        for thread in threads {
            let result = thread.join();
            results.push(result.map_err(|_| CliError::failed("a load thread panicked"))??);
        }
        Ok((start.elapsed(), results))
    })
}

/// One of several connections of a load.
pub struct Connection {
    index: usize,
    count: usize,
    share: Share,
}

impl Connection {
    pub fn partitions(&self) -> &[i32] {
        &self.share.partitions
    }

    /// This connection's part of the total.
    pub fn part_of(&self, total: u64) -> u64 {
        part(total, self.count, self.index)
    }

    /// How long this connection takes to send `records`, if all connections together send `per_second`.
    pub fn time_for(&self, records: u64, per_second: u64) -> Duration {
        Duration::from_secs_f64(records as f64 * self.count as f64 / per_second as f64)
    }
}

/// Divides `total` into `parts` whose sum is exactly `total`, and returns one of them.
fn part(total: u64, parts: usize, index: usize) -> u64 {
    let (parts, index) = (parts as u64, index as u64);
    total / parts + u64::from(index < total % parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(leaders: &[&str]) -> Topic {
        Topic {
            name: "t".into(),
            leaders: leaders.iter().map(|l| l.to_string()).collect(),
            security: Default::default(),
        }
    }

    fn partitions(shares: &[Share]) -> Vec<Vec<i32>> {
        shares
            .iter()
            .map(|share| share.partitions.clone())
            .collect()
    }

    #[test]
    fn connections_share_the_partitions_of_a_leader() {
        let one = topic(&["a", "a", "a", "a", "a"]);
        assert_eq!(partitions(&one.shares(1)), [vec![0, 1, 2, 3, 4]]);
        assert_eq!(partitions(&one.shares(2)), [vec![0, 2, 4], vec![1, 3]]);
        assert_eq!(partitions(&topic(&["a", "a"]).shares(3)), [[0], [1], [0]]);

        let two = topic(&["a", "b", "a"]).shares(2);
        assert_eq!(partitions(&two), [vec![0, 2], vec![1]]);
        assert_eq!(two[1].address, "b");
        assert_eq!(topic(&["a", "b"]).shares(1).len(), 2);
    }

    #[test]
    fn parts_add_up_to_the_total() {
        for (total, parts) in [(10, 3), (2, 3), (9, 3), (0, 1)] {
            let sum: u64 = (0..parts).map(|index| part(total, parts, index)).sum();
            assert_eq!(sum, total);
        }
    }
}
