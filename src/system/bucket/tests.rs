//! Requests to stores that differ from MinIO, which `tests/tier` uses.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::mpsc::{Receiver, channel};

use klamm_config::{CredentialSource, Remote, Secret, StoreOptions};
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
        MockStore::start_with(header, status, |_| {})
    }

    /// `adjust` gets a config whose endpoint is the mock, which is also a proxy that answers everything itself.
    fn start_with(
        header: &'static str,
        status: String,
        adjust: impl FnOnce(&mut Remote),
    ) -> MockStore {
        let (listener, credentials) = (
            TcpListener::bind("127.0.0.1:0").unwrap(),
            NamedTempFile::new().unwrap(),
        );
        let keys =
            "aws_access_key_id=id\naws_secret_access_key=secret\naws_session_token=temporary";
        std::fs::write(&credentials, keys).unwrap();
        let mut config = Remote {
            url: Some("s3://bucket".into()),
            endpoint: Some(format!("http://{}", listener.local_addr().unwrap())),
            credentials: Some(CredentialSource::File),
            credentials_file: Some(credentials.path().into()),
            ..Remote::default()
        };
        adjust(&mut config);
        let (sender, requests) = channel();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let (mut reader, mut writer) = (BufReader::new(&stream), &stream);
                let mut head = read_head(&mut reader);
                if head.starts_with("CONNECT ") {
                    sender.send(head).unwrap();
                    write!(writer, "HTTP/1.1 200 OK\r\n\r\n").unwrap();
                    head = read_head(&mut reader);
                }
                let length = CONTENTS.len();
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
                    writer,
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

    /// All requests succeed.
    fn accepting(adjust: impl FnOnce(&mut Remote)) -> MockStore {
        MockStore::start_with(CRC_HEADER, format!("200 OK\r\n{CRC_HEADER}: {CRC}"), adjust)
    }

    /// The requests since the last call have these parts, one list for each.
    #[track_caller]
    fn assert_requests(&self, expected: &[&[&str]]) {
        let requests = Vec::from_iter(self.requests.try_iter());
        let has_parts =
            |(head, parts): (&String, &&[&str])| parts.iter().all(|part| head.contains(part));
        assert!(
            requests.len() == expected.len() && requests.iter().zip(expected).all(has_parts),
            "{requests:#?}"
        );
    }
}

fn read_head(reader: &mut impl BufRead) -> String {
    let lines = reader.lines().map_while(Result::ok);
    String::from_iter(lines.take_while(|line| !line.is_empty()))
}

fn options(pairs: &[(&str, &str)]) -> StoreOptions {
    let owned = pairs
        .iter()
        .map(|(name, value)| (name.to_string(), value.to_string()));
    StoreOptions(owned.collect())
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

#[tokio::test]
async fn a_throttled_request_is_repeated_until_its_timeout() {
    for status in ["429 Too Many Requests", "503 Service Unavailable"] {
        let store = MockStore::start_with("GET ", status.into(), |config| {
            config.request_timeout_ms = 2000;
        });
        let error = store.bucket.get("first", None).await.unwrap_err();
        assert!(error.to_string().contains(status), "{error}");
        let attempts = store.requests.try_iter().count();
        assert!((4..=8).contains(&attempts), "{attempts} attempts");
    }
}

#[tokio::test]
async fn uploads_and_copies_ask_for_encryption_and_deletions_can_do_without_the_bulk_call() {
    let store = MockStore::accepting(|config| {
        config.options = options(&[
            ("AWS_SERVER_SIDE_ENCRYPTION", "aws:kms"),
            ("sse_kms_key_id", " alias/klamm "),
            ("disable_bulk_delete", "true"),
        ]);
    });
    store
        .bucket
        .put("folder/first", CONTENTS.into())
        .await
        .unwrap();
    store
        .bucket
        .copy("folder/first", "folder/second")
        .await
        .unwrap();
    store
        .bucket
        .delete("folder", vec!["first".into()])
        .await
        .unwrap();
    let (kind, key) = (
        "x-amz-server-side-encryption: aws:kms",
        "-kms-key-id: alias/klamm",
    );
    store.assert_requests(&[
        &["PUT /bucket/folder/first ", kind, key],
        &["PUT /bucket/folder/second ", kind, key],
        &["DELETE /bucket/folder/first "],
    ]);
}

#[tokio::test]
async fn a_proxy_leads_to_the_buckets_virtual_host() {
    let store = MockStore::accepting(|config| {
        let mock = config
            .endpoint
            .replace("http://localhost:9".into())
            .unwrap();
        config.options = options(&[
            ("proxy_url", &mock.replace("://", "://user:pass%40word@")),
            ("proxy_excludes", "elsewhere.localhost"),
            ("virtual_hosted_style_request", "true"),
        ]);
    });
    store.bucket.put("first", CONTENTS.into()).await.unwrap();
    store.assert_requests(&[
        &["CONNECT bucket.localhost:9 ", "Basic dXNlcjpwYXNzQHdvcmQ="],
        &["PUT /first ", "host: bucket.localhost:9"],
    ]);
}

#[tokio::test]
async fn a_proxy_leads_to_googles_store_too() {
    let store = MockStore::accepting(|config| {
        let account = r#"{"gcs_base_url": "http://localhost:9", "disable_oauth": true,
            "client_email": "", "private_key": "", "private_key_id": ""}"#;
        std::fs::write(config.credentials_file.as_ref().unwrap(), account).unwrap();
        config.url = Some("gs://bucket".into());
        config.options = options(&[("proxy_url", &config.endpoint.take().unwrap())]);
    });
    store.bucket.put("first", CONTENTS.into()).await.unwrap();
    store.assert_requests(&[&["CONNECT localhost:9 "], &["PUT /bucket/first "]]);
}

#[tokio::test]
async fn neither_an_excluded_host_nor_a_metadata_service_is_asked_through_the_proxy() {
    let store = MockStore::accepting(|config| {
        let mock = config.endpoint.clone().unwrap();
        config.options = options(&[
            ("proxy_url", &mock),
            ("proxy_excludes", "localhost, 127.0.0.1"),
        ]);
    });
    store.bucket.put("first", CONTENTS.into()).await.unwrap();
    store.assert_requests(&[&["PUT /bucket/first "]]);

    let store = MockStore::start_with("/latest/", "401 Unauthorized".into(), |config| {
        let mock = config.endpoint.clone().unwrap();
        config.options = options(&[("proxy_url", &mock)]);
        config.credentials = Some(CredentialSource::InstanceRole);
        config.credentials_endpoint = Some(mock);
    });
    store.bucket.get("first", None).await.unwrap_err();
    store.assert_requests(&[&["PUT /latest/api/token "]]);
}

#[test]
fn an_option_that_would_be_ignored_is_refused() {
    for (url, name, value, reason) in [
        (
            "s3://bucket",
            "proxy",
            "http://localhost:9",
            "isn't an option",
        ),
        (
            "az://container",
            "disable_bulk_delete",
            "true",
            "isn't an option",
        ),
        ("s3://bucket", "aws_bucket_name", "other", "use remote.url"),
        (
            "az://container",
            "azure_storage_account_key",
            "secret",
            "use remote.secret_access_key",
        ),
        ("s3://bucket", "aws_allow_http", "true", "isn't supported"),
        (
            "s3://bucket",
            "checksum_algorithm",
            "sha256",
            "isn't supported",
        ),
        (
            "s3://bucket",
            "proxy_excludes",
            "localhost",
            "needs proxy_url",
        ),
        (
            "s3://bucket",
            "proxy_url",
            "http://localhost:99999",
            "must be like",
        ),
        ("s3://bucket", "timeout", "5s", "isn't supported"),
        (
            "s3://bucket",
            "sse_kms_key_id",
            "alias/klamm",
            "needs server_side_encryption",
        ),
        ("s3://bucket", "server_side_encryption", "kms", "kms"),
        (
            "s3://bucket",
            "proxy_url",
            "socks5://user:secret@localhost:9",
            "must be like",
        ),
        (
            "s3://bucket",
            "proxy_url",
            StoreOptions::HIDDEN,
            "placeholder",
        ),
        (
            "s3://bucket",
            "virtual_hosted_style_request",
            "true",
            "host name",
        ),
    ] {
        let config = Remote {
            url: Some(url.into()),
            endpoint: Some("http://127.0.0.1:9".into()),
            credentials: Some(CredentialSource::Static),
            access_key_id: Some("id".into()),
            secret_access_key: Some(Secret::new("c2VjcmV0")),
            options: options(&[(name, value)]),
            ..Remote::default()
        };
        let error = Bucket::open(&config).err().expect(name);
        assert!(
            error.contains(reason) && !error.contains("secret@"),
            "{name}: {error}"
        );
    }
}
