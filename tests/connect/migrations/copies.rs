//! Reads a table and its copies as their users would.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

use serde_json::{Map, Value};

use super::application::Column;
use super::types::{Spelling, canonical};
use crate::postgresql_server::PostgreSql;

/// In order. A row has no entry for a null.
pub type Rows = Vec<BTreeMap<String, String>>;

/// `columns` are those of the original. Any other field shows as a difference, unless it is null.
pub fn rows(objects: Vec<Value>, columns: &[Column], spelling: Spelling) -> Rows {
    let cell = |(name, value): (&String, &Value)| {
        let column = columns.iter().find(|column| column.name == *name);
        let type_name = column.map_or("text", |column| &column.type_name);
        (name.clone(), canonical(type_name, value, spelling))
    };
    let row = |object: &Value| {
        let fields = object.as_object().expect("a row is an object").iter();
        fields
            .filter(|(_, value)| !value.is_null())
            .map(cell)
            .collect()
    };
    let mut rows: Rows = objects.iter().map(row).collect();
    rows.sort();
    rows
}

/// The rows of a table, with each value as its text. A table that doesn't exist has none.
pub fn table(server: &PostgreSql, database: &str, table: &str) -> Vec<Value> {
    let lines = server.sql(&format!(
        "\\connect {database}
         SET TimeZone = 'UTC';
         SELECT format('SELECT json_build_object(%s) FROM {table}',
             string_agg(format('%L, %I::text', attname, attname), ', '))
         FROM pg_attribute WHERE attrelid = to_regclass('{table}')
             AND attnum > 0 AND NOT attisdropped HAVING count(*) > 0
         \\set ON_ERROR_STOP off
         \\gexec"
    ));
    lines.lines().map(|line| line.parse().unwrap()).collect()
}

/// The rows that a consumer has after these events. It knows only Debezium's operations, and skips truncates.
pub fn replay(events: impl IntoIterator<Item = Value>) -> Vec<Value> {
    let key = |row: &Value| {
        let fields = row.as_object().expect("the event has a row").clone();
        let key = Map::from_iter(fields.into_iter().filter(|(name, _)| name.starts_with('k')));
        Value::Object(key).to_string()
    };
    let mut rows = BTreeMap::new();
    for event in events {
        match event["op"].as_str() {
            Some("r" | "c" | "u") => rows.insert(key(&event["after"]), event["after"].clone()),
            Some("d") => rows.remove(&key(&event["before"])),
            Some("t") => None,
            _ => panic!("an unknown event: {event}"),
        };
    }
    rows.into_values().collect()
}

/// An HTTP server that keeps the events that it gets, by their paths.
pub struct Receiver {
    pub address: SocketAddr,
    events: Arc<Mutex<BTreeMap<String, Vec<Value>>>>,
}

impl Receiver {
    pub fn start() -> Receiver {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let receiver = Receiver {
            address: listener.local_addr().unwrap(),
            events: Arc::default(),
        };
        let events = receiver.events.clone();
        thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let events = events.clone();
                thread::spawn(move || {
                    let mut socket = BufReader::new(socket);
                    while let Some((path, batch)) = read_request(&mut socket) {
                        events
                            .lock()
                            .unwrap()
                            .entry(path)
                            .or_default()
                            .extend(batch);
                        let _ = socket
                            .get_mut()
                            .write_all(b"HTTP/1.1 204 No Content\r\n\r\n");
                    }
                });
            }
        });
        receiver
    }

    pub fn events(&self, topic: &str) -> Vec<Value> {
        let events = self.events.lock().unwrap();
        events
            .get(&format!("/{topic}"))
            .cloned()
            .unwrap_or_default()
    }
}

/// The path, and the array in the body. `None` if the connection has ended.
fn read_request(socket: &mut BufReader<TcpStream>) -> Option<(String, Vec<Value>)> {
    let lines = socket.lines().map_while(Result::ok);
    let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
    let length = (head.iter()).find_map(|line| line.strip_prefix("content-length: "))?;
    let mut body = vec![0; length.parse().ok()?];
    socket.read_exact(&mut body).ok()?;
    let path = head[0].split(' ').nth(1)?;
    Some((path.into(), serde_json::from_slice(&body).unwrap()))
}
