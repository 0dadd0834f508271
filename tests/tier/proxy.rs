//! A proxy in front of a store, which lets a test change or drop what passes.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::ops::ControlFlow;
use std::thread;

#[derive(Clone, Copy, PartialEq)]
pub enum Direction {
    Request,
    Response,
}

/// It gets the bytes of each read. A break closes their connection.
type Filter = fn(Direction, &mut [u8]) -> ControlFlow<()>;

/// Returns the URL that takes the endpoint's place.
pub fn start(endpoint: &str, filter: Filter) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let address = endpoint.replace("http://", "");
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let server = TcpStream::connect(&address).unwrap();
            thread::spawn(move || {
                thread::scope(|scope| {
                    scope.spawn(|| forward(&client, &server, Direction::Request, filter));
                    forward(&server, &client, Direction::Response, filter)
                })
            });
        }
    });
    url
}

fn forward(
    mut from: &TcpStream,
    mut to: &TcpStream,
    direction: Direction,
    filter: Filter,
) -> io::Result<()> {
    let mut buffer = [0; 4096];
    while let Ok(length @ 1..) = from.read(&mut buffer) {
        let bytes = &mut buffer[..length];
        if filter(direction, bytes).is_break() || to.write_all(bytes).is_err() {
            break;
        }
    }
    to.shutdown(Shutdown::Both)
        .and(from.shutdown(Shutdown::Both))
}
