//! Topologies in the test driver.

mod buffers;
mod formats;
mod java;
mod processors;
mod time;
mod topologies;

use std::time::Duration;

use crate::format::{Json, Text};
use crate::*;

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

fn input() -> Topic<String, u32> {
    Topic::new("in", Text, Json)
}

fn output<K: Data, V: Data>() -> Topic<K, V> {
    Topic::new("out", Json, Json)
}

/// A topology from one input to one output.
struct Pipe<K, V> {
    driver: TestDriver,
    output: Topic<K, V>,
}

impl<K: Data, V: Data> Pipe<K, V> {
    fn new(build: impl FnOnce(Stream<String, u32>) -> Stream<K, V>) -> Self {
        Pipe::with(Config::new("test"), build)
    }

    fn with(config: Config, build: impl FnOnce(Stream<String, u32>) -> Stream<K, V>) -> Self {
        let topology = Topology::new();
        build(topology.stream(&input())).to(&output());
        Pipe {
            driver: TestDriver::new(&topology, config).unwrap(),
            output: output(),
        }
    }

    /// Returns the values of the results.
    fn send(&mut self, key: &str, value: u32, timestamp: i64) -> Vec<V> {
        self.driver.send(&input(), key, value, timestamp).unwrap();
        self.results()
    }

    fn wait(&mut self, duration: Duration) -> Vec<V> {
        self.driver.wait(duration).unwrap();
        self.results()
    }

    fn results(&mut self) -> Vec<V> {
        self.driver
            .read(&self.output)
            .unwrap()
            .into_iter()
            .map(|it| it.value)
            .collect()
    }
}
