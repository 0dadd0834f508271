//! A client of the HTTP listener.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};

use serde_json::{Value, json};

use crate::WAIT_MAX;
use crate::process::Process;

/// The address that the broker's log names.
pub fn http_address(broker: &Process) -> SocketAddr {
    let line = broker.wait_for_log("metrics and health at http://");
    let address = line
        .split("http://")
        .nth(1)
        .and_then(|rest| rest.split('/').next());
    address
        .and_then(|address| address.parse().ok())
        .expect("the log names an address")
}

/// The status and the body of the answer.
pub fn get(address: SocketAddr, path: &str) -> (u16, String) {
    request(address, "GET", path, "").expect("the HTTP listener answers")
}

/// The same for any method. An error means that the broker is gone.
pub fn request(
    address: SocketAddr,
    method: &str,
    path: &str,
    body: &str,
) -> io::Result<(u16, String)> {
    request_with(address, method, path, &[], body)
}

/// The same with further headers, each as `Name: value`.
pub fn request_with(
    address: SocketAddr,
    method: &str,
    path: &str,
    headers: &[&str],
    body: &str,
) -> io::Result<(u16, String)> {
    let headers: String = headers.iter().map(|it| format!("{it}\r\n")).collect();
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(WAIT_MAX))?;
    let length = body.len();
    let request = format!(
        "{method} {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n{headers}Content-Length: {length}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes())?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    let cut = || io::Error::from(io::ErrorKind::UnexpectedEof);
    let (head, body) = answer.split_once("\r\n\r\n").ok_or_else(cut)?;
    let status = head
        .split(' ')
        .nth(1)
        .and_then(|status| status.parse().ok());
    Ok((status.ok_or_else(cut)?, body.to_owned()))
}

/// Registers an Avro schema, and returns the bytes with which its records begin.
pub fn register_schema(address: SocketAddr, subject: &str, schema: &str) -> Vec<u8> {
    let path = format!("/subjects/{subject}/versions");
    let body = json!({ "schema": schema }).to_string();
    let (_, answer) = request(address, "POST", &path, &body).expect("the registry answers");
    let parsed: Value = serde_json::from_str(&answer).expect(&answer);
    let id = parsed["id"].as_u64().expect(&answer);
    [&[0], &(id as u32).to_be_bytes()[..]].concat()
}
