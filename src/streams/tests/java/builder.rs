//! Builds a topology from the words that `topologies.txt` explains. Its twin is `Builder.java`.

use std::collections::VecDeque;
use std::time::Duration;

use crate::format::{Nullable, Text};
use crate::*;

/// A key or value, like a `String` in Java.
type Item = Option<String>;
type Events = Stream<Item, Item>;
type Rows<K = Item> = Table<K, Item>;

pub fn topic(name: &str) -> Topic<Item, Item> {
    Topic::new(name, Nullable(Text), Nullable(Text))
}

pub fn parse(text: &str) -> Item {
    (text != "null").then(|| text.into())
}

pub fn show(item: &Item) -> &str {
    item.as_deref().unwrap_or("null")
}

pub fn build(text: &str) -> Topology {
    let mut builder = Builder {
        words: text.split(' ').filter(|it| !it.starts_with('+')).collect(),
        ..Builder::default()
    };
    while let Some(word) = builder.words.pop_front() {
        builder.apply(word, &format!("operator-{}", builder.words.len()));
    }
    match builder.streams.pop() {
        Some(stream) => stream.to(&topic("out")),
        None => builder.table().to(&topic("out")),
    }
    builder.topology
}

#[derive(Default)]
struct Builder<'a> {
    words: VecDeque<&'a str>,
    topology: Topology,
    streams: Vec<Events>,
    tables: Vec<Rows>,
}

impl Builder<'_> {
    fn apply(&mut self, word: &str, name: &str) {
        if let Some(table) = self.new_table(word, name) {
            return self.tables.push(table);
        }
        let stream = match word {
            "stream" | "nullable" => self.topology.clone().stream(&topic(self.word())),
            "twice" => self.streams.last().unwrap().clone(),
            "changes" => self.table().changes().map_values(Option::flatten),
            "updates" => self.table().updates(),
            _ => self.on_stream(word, name),
        };
        self.streams.push(stream);
    }

    fn new_table(&mut self, word: &str, name: &str) -> Option<Rows> {
        Some(match word {
            "table" => self.topology.clone().table(&topic(self.word())),
            "table.twice" => self.tables.last().unwrap().clone(),
            "to_table" => self
                .stream()
                .map_values(|it| it.map(Some))
                .changes_to_table(),
            "count" => text(self.stream().count(name)),
            "reduce" => self.stream().reduce(name, combine),
            "aggregate" => self.stream().aggregate(name, parse("0"), append('+')),
            _ => self.on_table(word.strip_prefix("table.")?, name),
        })
    }

    fn on_stream(&mut self, word: &str, name: &str) -> Events {
        let stream = self.stream();
        match word {
            "filter" => stream.filter(holds),
            "inspect" => stream.inspect(|_, _| ()),
            "map_values" => stream.map_values(mark),
            "try_map_values" => stream.try_map_values(|it| Ok::<_, String>(mark(it))),
            "flat_map_values" => stream.flat_map_values(parts),
            "key_by" => stream.key_by(|_, value| group(value)),
            "map" => stream.map(|key, value| (group(&value), pair((key, value)))),
            "flat_map" => stream.flat_map(|_, value| parts(value).map(|it| (group(&it), it))),
            "repartition" => stream.repartition(name),
            "merge" => self.stream().merge(&stream),
            "branch" => {
                let (matching, others) = stream.branch(holds);
                self.streams.push(matching);
                others
            }
            "join_table" => stream.join_table(name, &self.table()).map_values(pair),
            "left_join_table" => stream.left_join_table(name, &self.table()).map_values(pair),
            "windows" => self.windows(stream, name),
            "sessions" => self.sessions(stream, name),
            _ => self.join(stream, word, name),
        }
    }

    fn on_table(&mut self, word: &str, name: &str) -> Rows {
        let table = self.table();
        let grouped = || table.group_by(|_, value| (group(&value), value));
        match word {
            "filter" => table.filter(holds),
            "map_values" => table.map_values(mark),
            "materialize" => table.materialize(name),
            "count" => text(grouped().count(name)),
            "aggregate" => grouped().aggregate(name, parse("0"), append('+'), append('-')),
            "join" => self.table().join(name, &table).map_values(pair),
            "left_join" => self.table().left_join(name, &table).map_values(pair),
            "outer_join" => self.table().outer_join(name, &table).map_values(pair),
            _ => panic!("tables have no operator {word}"),
        }
    }

    fn join(&mut self, right: Events, word: &str, name: &str) -> Events {
        let left = self.stream();
        let window = JoinWindow::around(self.millis(), self.millis()).grace(self.millis());
        match word {
            "join" => left.join(name, &right, window).map_values(pair),
            "left_join" => left.left_join(name, &right, window).map_values(pair),
            "outer_join" => left.outer_join(name, &right, window).map_values(pair),
            _ => panic!("streams have no operator {word}"),
        }
    }

    fn windows(&mut self, stream: Events, name: &str) -> Events {
        let windows = Windows::hopping(self.millis(), self.millis()).grace(self.millis());
        let mut grouped = stream.windows(windows);
        if self.accept("final") {
            grouped = grouped.final_results();
        }
        let table = match self.word() {
            "count" => text(grouped.count(name)),
            "reduce" => grouped.reduce(name, combine),
            _ => grouped.aggregate(name, parse("0"), append('+')),
        };
        self.results(table)
    }

    fn sessions(&mut self, stream: Events, name: &str) -> Events {
        let mut grouped = stream.sessions(Sessions::with_gap(self.millis()).grace(self.millis()));
        if self.accept("final") {
            grouped = grouped.final_results();
        }
        let table = match self.word() {
            "count" => text(grouped.count(name)),
            "reduce" => grouped.reduce(name, combine),
            _ => grouped.aggregate(name, parse("0"), append('+'), append('/')),
        };
        self.results(table)
    }

    fn results(&mut self, mut table: Rows<Windowed<Item>>) -> Events {
        if self.accept("table.filter") {
            table = table.filter(holds);
        }
        table.changes().map(|it, value| {
            let key = format!("{}@{}-{}", show(&it.key), it.start.0, it.end.0);
            (Some(key), value.flatten())
        })
    }

    fn stream(&mut self) -> Events {
        self.streams.pop().expect("a stream")
    }

    fn table(&mut self) -> Rows {
        self.tables.pop().expect("a table")
    }

    fn word(&mut self) -> &str {
        self.words.pop_front().expect("an argument")
    }

    fn accept(&mut self, word: &str) -> bool {
        self.words.front() == Some(&word) && self.words.pop_front().is_some()
    }

    fn millis(&mut self) -> Duration {
        Duration::from_millis(self.word().parse().expect("a number"))
    }
}

fn text<K: Data>(counts: Table<K, u64>) -> Rows<K> {
    counts.map_values(|count| Some(count.to_string()))
}

/// Aggregates are texts, so that they show every value and the order.
fn append(sign: char) -> impl Fn(&mut Item, Item) {
    move |sum, value| *sum = Some(format!("{}{sign}{}", show(sum), show(&value)))
}

fn combine(sum: Item, value: Item) -> Item {
    Some(format!("{}*{}", show(&sum), show(&value)))
}

fn pair((left, right): (impl Into<Option<Item>>, impl Into<Option<Item>>)) -> Item {
    let (left, right) = (left.into().flatten(), right.into().flatten());
    Some(format!("{}&{}", show(&left), show(&right)))
}

fn mark(value: Item) -> Item {
    Some(format!("{}!", show(&value)))
}

fn hash(value: &Item) -> usize {
    show(value).bytes().map(usize::from).sum()
}

fn holds<K>(_: &K, value: &Item) -> bool {
    !hash(value).is_multiple_of(3)
}

fn group(value: &Item) -> Item {
    parse(["a", "b", "c", "a", "b", "a", "null"][hash(value) % 7])
}

fn parts(value: Item) -> impl Iterator<Item = Item> {
    let both = ['x', 'y'].map(|suffix| Some(format!("{}{suffix}", show(&value))));
    both.into_iter().take(hash(&value) % 3)
}
