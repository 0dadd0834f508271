//! The two ways to keep requests in flight.
//!
//! A *closed* loop keeps a number of requests in flight and sends the next when one is answered. It
//! measures how much the broker can do. An *open* loop sends at a fixed rate, and measures a request's
//! latency from the time at which it was due, so that a stalled broker is charged for the requests
//! that piled up meanwhile (coordinated omission).

use std::collections::HashMap;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use super::wire::Wire;
use crate::error::CliError;
use klamm_protocol::Api;

/// Keeps up to `in_flight` requests in flight until `next` returns none and all are answered. `done`
/// gets each response and its latency.
pub fn closed_loop<A: Api>(
    wire: &mut Wire,
    in_flight: usize,
    mut next: impl FnMut() -> Result<Option<A::Request>, CliError>,
    mut done: impl FnMut(A::Response, Duration),
) -> Result<(), CliError> {
    let mut sent: HashMap<i32, Instant> = HashMap::with_capacity(in_flight);
    let mut frames = Vec::new();
    let mut is_over = false;
    loop {
        while !is_over && sent.len() < in_flight {
            match next()? {
                Some(request) => {
                    let id = wire.queue::<A>(&request)?;
                    sent.insert(id, Instant::now());
                }
                None => is_over = true,
            }
        }
        wire.flush()?;
        if sent.is_empty() {
            return Ok(());
        }
        wire.receive(&mut frames)?;
        let now = Instant::now();
        for frame in frames.drain(..) {
            let (id, response) = wire.decode::<A>(&frame)?;
            if let Some(sent_at) = sent.remove(&id) {
                done(response, now - sent_at);
            }
        }
    }
}

/// Sends one request each `interval`, with at most `in_flight_max` in flight, until `next` returns
/// none and all are answered. `done` gets each response and the time since its request was due.
pub fn open_loop<A: Api>(
    wire: &mut Wire,
    interval: Duration,
    in_flight_max: usize,
    mut next: impl FnMut() -> Result<Option<A::Request>, CliError>,
    done: impl FnMut(A::Response, Duration) + Send,
) -> Result<(), CliError> {
    let receiver = wire.receiver()?;
    let ((announce, requests), (report, answered)) = (channel(), channel());
    // It ends early if the receiving thread has failed, which closes both channels.
    let mut send_all = move |announce: Sender<(i32, Instant)>| {
        let (mut due, mut in_flight) = (Instant::now(), 0);
        while let Some(request) = next()? {
            let now = Instant::now();
            if due > now {
                wire.flush()?;
                thread::sleep(due - now);
            }
            in_flight -= answered.try_iter().sum::<usize>();
            if in_flight >= in_flight_max {
                wire.flush()?;
                in_flight -= answered.iter().find(|count| *count > 0).unwrap_or(0);
            }
            if announce.send((wire.queue::<A>(&request)?, due)).is_err() {
                return Ok(());
            }
            in_flight += 1;
            due += interval;
        }
        wire.flush()
    };
    thread::scope(|scope| {
        let receiving = scope.spawn(|| receive_all::<A>(receiver, report, requests, done));
        let sent = send_all(announce);
        let panicked = |_| Err(CliError::failed("a receiving thread panicked"));
        sent.and(receiving.join().unwrap_or_else(panicked))
    })
}

/// `requests` has the correlation ID and due time of each request, from before it is written. `report` gets the number
/// of responses in each read.
fn receive_all<A: Api>(
    mut wire: Wire,
    report: Sender<usize>,
    requests: Receiver<(i32, Instant)>,
    mut done: impl FnMut(A::Response, Duration),
) -> Result<(), CliError> {
    let (mut due, mut frames) = (HashMap::new(), Vec::new());
    loop {
        if due.is_empty() {
            let Ok((id, at)) = requests.recv() else {
                return Ok(());
            };
            due.insert(id, at);
        }
        wire.receive(&mut frames)?;
        let now = Instant::now();
        due.extend(requests.try_iter());
        let before = due.len();
        for frame in frames.drain(..) {
            let (id, response) = wire.decode::<A>(&frame)?;
            if let Some(due) = due.remove(&id) {
                done(response, now.saturating_duration_since(due));
            }
        }
        // The sender may have finished.
        _ = report.send(before - due.len());
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpListener;

    use bytes::BytesMut;

    use super::*;
    use klamm_model::ErrorCode;
    use klamm_protocol::{
        FRAME_BYTES_MAX, Request, Response, api_versions, decode_request, describe_cluster,
        encode_response, split_frame,
    };

    /// A broker that holds back its responses until `hold` requests wait, then answers them in reverse
    /// order. Returns the largest number of waiting requests.
    fn reversing_broker(hold: usize) -> (String, thread::JoinHandle<usize>) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let broker = thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut received = BytesMut::new();
            let mut waiting = Vec::new();
            let mut waiting_max = 0;
            let described = Response::from(describe_cluster::Response::default());
            let mut block = [0; 4096];
            loop {
                let read = stream.read(&mut block).unwrap();
                if read == 0 {
                    return waiting_max;
                }
                received.extend_from_slice(&block[..read]);
                while let Some(frame) = split_frame(&mut received, FRAME_BYTES_MAX).unwrap() {
                    let (header, request) = decode_request(&frame).unwrap();
                    let response: Response = match request {
                        Request::ApiVersions(_) => {
                            api_versions::Response::of_message_pack(String::new(), ErrorCode::None)
                                .into()
                        }
                        _ => {
                            waiting.push(header.correlation_id);
                            continue;
                        }
                    };
                    let bytes = encode_response(header.correlation_id, &response).unwrap();
                    stream.write_all(&bytes.to_bytes()).unwrap();
                }
                waiting_max = waiting_max.max(waiting.len());
                if waiting.len() < hold {
                    continue;
                }
                for id in waiting.drain(..).rev() {
                    let bytes = encode_response(id, &described).unwrap();
                    stream.write_all(&bytes.to_bytes()).unwrap();
                }
            }
        });
        (address, broker)
    }

    fn requests(
        count: usize,
    ) -> impl FnMut() -> Result<Option<describe_cluster::Request>, CliError> {
        let mut left = count;
        move || {
            let request = (left > 0).then_some(describe_cluster::Request::default());
            left = left.saturating_sub(1);
            Ok(request)
        }
    }

    #[test]
    fn a_closed_loop_limits_requests_in_flight() {
        let (address, broker) = reversing_broker(4);
        let mut wire = Wire::connect(&address, &Default::default()).unwrap();
        let mut answered = 0;
        let done = |_, _| answered += 1;
        closed_loop::<describe_cluster::Api>(&mut wire, 4, requests(20), done).unwrap();
        drop(wire);
        assert_eq!(answered, 20);
        assert_eq!(broker.join().unwrap(), 4);
    }

    #[test]
    fn an_open_loop_limits_requests_in_flight() {
        let (address, broker) = reversing_broker(4);
        let mut wire = Wire::connect(&address, &Default::default()).unwrap();
        let done = |_, _| {};
        open_loop::<describe_cluster::Api>(&mut wire, Duration::ZERO, 4, requests(20), done)
            .unwrap();
        drop(wire);
        assert_eq!(broker.join().unwrap(), 4);
    }

    #[test]
    fn an_open_loop_keeps_its_rate_without_responses() {
        let (address, broker) = reversing_broker(20);
        let mut wire = Wire::connect(&address, &Default::default()).unwrap();
        let interval = Duration::from_millis(5);
        let mut times = Vec::new();
        let done = |_, time| times.push(time);
        open_loop::<describe_cluster::Api>(&mut wire, interval, 100, requests(20), done).unwrap();
        drop(wire);
        assert_eq!(broker.join().unwrap(), 20);
        // The last is answered first, and the first was due 19 intervals before it.
        let (last, first) = (times[0], times[19]);
        assert!(first >= interval * 19, "{first:?}");
        assert!(first - last >= interval * 18, "{first:?} {last:?}");
    }
}
