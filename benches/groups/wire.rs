//! An async connection with Kafka's protocol, which sends one request after the other.

use bytes::BytesMut;
use klamm::protocol::Api;
use klamm::protocol::frame::{FRAME_BYTES_MAX, split_frame};
use klamm_harness::wire::{kafka_frame, kafka_response};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub struct Wire {
    stream: TcpStream,
    received: BytesMut,
    last_id: i32,
}

impl Wire {
    pub async fn connect(address: &str) -> Wire {
        let stream = TcpStream::connect(address).await.unwrap();
        stream.set_nodelay(true).unwrap();
        Wire {
            stream,
            received: BytesMut::new(),
            last_id: 0,
        }
    }

    /// Sends a request in the API's last version, and waits for the response.
    pub async fn ask<A: Api>(&mut self, request: &A::Request) -> A::Response {
        let version = *A::KEY.kafka_versions().unwrap().end();
        self.last_id += 1;
        let frame = kafka_frame::<A>(version, self.last_id, request);
        self.stream.write_all(&frame).await.unwrap();

        let frame = loop {
            match split_frame(&mut self.received, FRAME_BYTES_MAX).unwrap() {
                Some(frame) => break frame,
                None => {
                    let read = self.stream.read_buf(&mut self.received).await.unwrap();
                    assert!(read > 0, "{}: closed", A::KEY.name());
                }
            }
        };
        let (id, response) = kafka_response::<A>(version, &frame).unwrap();
        assert_eq!(id, self.last_id);
        response
    }
}
