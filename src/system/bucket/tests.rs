//! Requests to stores that differ from MinIO, which `tests/tier` uses.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, channel};

use klamm_config::{CredentialSource, Remote};
use tempfile::NamedTempFile;

use crate::Bucket;
use crate::crc_uploads::CRC_HEADER;

const CONTENTS: &str = "contents";
const CRC: &str = "U3FbsVgcqhc=";

struct MockStore {
    bucket: Bucket,
    /// The head of each request.
    requests: Receiver<String>,
    _credentials: NamedTempFile,
}

impl MockStore {
    /// Requests with this header get this status, which further headers may follow. All others succeed.
    fn start(header: &'static str, status: String) -> MockStore {
        let (listener, credentials) = (
            TcpListener::bind("127.0.0.1:0").unwrap(),
            NamedTempFile::new().unwrap(),
        );
        let keys =
            "aws_access_key_id=id\naws_secret_access_key=secret\naws_session_token=temporary";
        std::fs::write(&credentials, keys).unwrap();
        let config = Remote {
            url: Some("s3://bucket".into()),
            endpoint: Some(format!("http://{}", listener.local_addr().unwrap())),
            credentials: Some(CredentialSource::File),
            credentials_file: Some(credentials.path().into()),
            ..Remote::default()
        };
        let (sender, requests) = channel();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let (mut reader, length) = (BufReader::new(&stream), CONTENTS.len());
                let lines = reader.by_ref().lines().map_while(Result::ok);
                let head = String::from_iter(lines.take_while(|it| !it.is_empty()));
                if head.contains(&format!("content-length: {length}")) {
                    reader.read_exact(&mut vec![0; length]).unwrap();
                }
                let status = if head.contains(header) {
                    &status
                } else {
                    "200 OK"
                };
                sender.send(head).unwrap();
                _ = write!(
                    stream,
                    "HTTP/1.1 {status}\r\nETag: 1\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{CONTENTS}"
                );
            }
        });
        MockStore {
            bucket: Bucket::open(&config).unwrap().unwrap(),
            requests,
            _credentials: credentials,
        }
    }
}

#[tokio::test]
async fn uploads_are_signed_unless_the_store_verifies_their_checksums() {
    for (status, expected) in [
        (
            format!("200 OK\r\n{CRC_HEADER}: {CRC}"),
            &["crc", "crc"][..],
        ),
        (
            format!("200 OK\r\n{CRC_HEADER}: AAAAAAAAAAA="),
            &["crc", "signed", "signed"],
        ),
        ("200 OK".into(), &["crc", "signed", "signed"]),
        ("400 Bad Request".into(), &["crc", "signed", "signed"]),
    ] {
        let store = MockStore::start(CRC_HEADER, status);
        for name in ["first", "second"] {
            store.bucket.put(name, CONTENTS.into()).await.unwrap();
        }
        let kind = |head: String| {
            assert!(head.contains("x-amz-security-token: temporary"), "{head}");
            assert_eq!(head.contains("UNSIGNED-PAYLOAD"), head.contains(CRC_HEADER));
            if head.contains(CRC_HEADER) {
                "crc"
            } else {
                "signed"
            }
        };
        assert_eq!(
            Vec::from_iter(store.requests.try_iter().map(kind)),
            expected
        );
    }
}

#[tokio::test]
async fn an_object_is_uploaded_again_if_the_store_cannot_copy_it() {
    let store = MockStore::start("x-amz-copy-source", "405 Method Not Allowed".into());
    store.bucket.copy("original", "copy").await.unwrap();
    let requests = Vec::from_iter(store.requests.try_iter());
    assert!(
        requests[1].starts_with("GET /bucket/original ")
            && requests[2].starts_with("PUT /bucket/copy "),
        "{requests:?}"
    );
}
