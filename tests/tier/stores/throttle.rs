//! [`Throttle`]: a proxy that refuses half of the requests, as an overloaded store does.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::thread;

/// So many requests in a row are refused, and then as many pass.
const RUN_LENGTH: usize = 4;
const STATUSES: [&str; 2] = ["503 Service Unavailable", "429 Too Many Requests"];
const SLOW_DOWN: &str =
    "<Error><Code>SlowDown</Code><Message>Please reduce your request rate.</Message></Error>";

pub struct Throttle {
    /// The URL that takes the endpoint's place.
    pub url: String,
    requests: Arc<AtomicUsize>,
}

impl Throttle {
    /// The endpoint may have a path.
    pub fn start(endpoint: &str) -> Throttle {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = endpoint.split('/').nth(2).unwrap().to_owned();
        let url = endpoint.replace(&address, &listener.local_addr().unwrap().to_string());
        let requests = Arc::new(AtomicUsize::new(0));
        let counter = requests.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let (server, counter) = (TcpStream::connect(&address).unwrap(), counter.clone());
                thread::spawn(move || {
                    thread::scope(|scope| {
                        scope.spawn(|| {
                            _ = io::copy(&mut &server, &mut &client);
                            client.shutdown(Shutdown::Both)
                        });
                        _ = forward_or_refuse(&client, &server, &counter);
                        server.shutdown(Shutdown::Both)
                    })
                });
            }
        });
        Throttle { url, requests }
    }

    /// Whether both a refused and a forwarded request have come.
    pub fn was_used(&self) -> bool {
        self.requests.load(SeqCst) > RUN_LENGTH
    }
}

/// A refusal can't land inside another response, since a client waits for each response.
fn forward_or_refuse(
    mut client: &TcpStream,
    mut server: &TcpStream,
    counter: &AtomicUsize,
) -> io::Result<()> {
    let mut reader = BufReader::new(client);
    loop {
        let request = read_request(&mut reader)?;
        let number = counter.fetch_add(1, SeqCst);
        if number % (2 * RUN_LENGTH) >= RUN_LENGTH {
            server.write_all(&request)?;
            continue;
        }
        let (status, length) = (STATUSES[number % STATUSES.len()], SLOW_DOWN.len());
        let body = if request.starts_with(b"HEAD ") {
            ""
        } else {
            SLOW_DOWN
        };
        let response = format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\n\r\n{body}");
        client.write_all(response.as_bytes())?;
    }
}

fn read_request(reader: &mut BufReader<&TcpStream>) -> io::Result<Vec<u8>> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if reader.read_line(&mut head)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    let length = (head.lines()).find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
    reader.read_exact(&mut body)?;
    Ok([head.into_bytes(), body].concat())
}
