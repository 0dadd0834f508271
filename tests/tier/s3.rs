//! MinIO as the bucket, with each source of credentials.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::thread;

use klamm::model::ErrorCode;
use klamm_harness::binary;
use serde_json::json;
use tempfile::NamedTempFile;

use crate::brokers::Brokers;
use crate::bucket::{Bucket, KEY_FILE, URL};
use crate::minio::Minio;
use crate::proxy::{self, Direction};
use crate::topic::*;
use crate::{Output, poll};

const SOURCE: &str = "KLAMM__REMOTE__CREDENTIALS";
const FILE: &str = "KLAMM__REMOTE__CREDENTIALS_FILE";
const KEY_ID: (&str, &str) = ("KLAMM__REMOTE__ACCESS_KEY_ID", "klamm");
const SECRET: (&str, &str) = ("KLAMM__REMOTE__SECRET_ACCESS_KEY", "klamm-secret");
const REGION: (&str, &str) = ("KLAMM__REMOTE__REGION", "eu-central-1");
const STATIC: [(&str, &str); 3] = [(SOURCE, "static"), KEY_ID, SECRET];

/// MinIO, and a mock of the services that give out credentials.
struct Cloud {
    minio: Minio,
    endpoint: String,
    credentials_endpoint: String,
}

impl Cloud {
    fn start() -> Cloud {
        let minio = Minio::start_in(Some(REGION.1));
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let [(_, endpoint), ..] = minio.config();
        let credentials_endpoint = format!("http://{}", listener.local_addr().unwrap());
        thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                let head = String::from_iter(lines.take_while(|it| !it.is_empty()));
                let (status, body) = answer(&head).map_or(
                    (
                        "403 Forbidden",
                        "<Error><Code>AccessDenied</Code></Error>".into(),
                    ),
                    |it| ("200 OK", it),
                );
                _ = write!(
                    stream,
                    "HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
                    body.len()
                );
            }
        });
        Cloud {
            minio,
            endpoint,
            credentials_endpoint,
        }
    }

    /// They always have both endpoints, so that no request can go to a real cloud.
    fn settings<'a>(&'a self, more: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
        let own = [
            (URL, "s3://archive/some/prefix"),
            REGION,
            ("KLAMM__REMOTE__ENDPOINT", &self.endpoint),
            (
                "KLAMM__REMOTE__CREDENTIALS_ENDPOINT",
                &self.credentials_endpoint,
            ),
        ];
        [&own, more].concat()
    }

    fn run(&self, line: &str, settings: &[(&str, &str)]) -> Output {
        let mut command = binary::klamm();
        command.envs(self.settings(settings));
        Output::of(command, line)
    }
}

/// Answers like STS, IMDSv2, and the services of ECS and EKS. The keys are MinIO's root keys, which have no session token.
fn answer(head: &str) -> Option<String> {
    let (id, secret, expiry) = (KEY_ID.1, SECRET.1, "2999-01-01T00:00:00Z");
    let (path, has_session) = (
        head.split(' ').nth(1)?,
        head.contains("metadata-token: session"),
    );
    let credentials = json!({
        "AccessKeyId": id, "SecretAccessKey": secret, "Token": "", "Expiration": expiry,
    });
    match path.trim_start_matches("/latest/meta-data/iam") {
        "/latest/api/token" => Some("session".into()),
        "/security-credentials/" if has_session => Some("broker".into()),
        "/security-credentials/broker" if has_session => Some(credentials.to_string()),
        "/v2/credentials/task" => Some(credentials.to_string()),
        "/v1/credentials" if head.contains("authorization: valid-token") => {
            Some(credentials.to_string())
        }
        _ if path.contains("WebIdentityToken=valid-token") && path.contains("role%2Fbroker") => {
            Some(format!(
                "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>\
             <AccessKeyId>{id}</AccessKeyId><SecretAccessKey>{secret}</SecretAccessKey>\
             <SessionToken></SessionToken><Expiration>{expiry}</Expiration>\
             </Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"
            ))
        }
        _ => None,
    }
}

#[test]
#[ignore = "installs MinIO"]
fn a_cluster_outlasts_a_crash_of_the_store_and_is_restored_from_it() {
    let (mut cloud, key) = (Cloud::start(), Bucket::new());
    let settings = [&STATIC[..], &[(KEY_FILE, &key.key_file)]].concat();
    let mut original = Brokers::start(1, &cloud.settings(&settings));
    let topic = original.create_tiered("events", "");
    topic.write_cold(0..10);
    cloud.minio.kill();
    topic.write(10..30, old);
    original.create("orders", "").write(0..30, old);
    assert_eq!(topic.fetch(0).error_code, ErrorCode::KafkaStorageError);
    cloud.minio.restart();
    topic.await_offset(LOCAL_START, 30);
    poll(|| topic.fetch(0).error_code, |it| it.is_ok());
    topic.assert_has(0..30);
    original.run("backup now");
    original.kill_all();

    let restored = Brokers::start(1, &cloud.settings(&settings));
    restored.run("cluster restore");
    restored.run("backup now");
    for name in ["events", "orders"] {
        Topic::of(&restored, name).assert_has(0..30);
    }
    cloud.run("backup verify", &settings).expect(0, "intact");
}

#[test]
#[ignore = "installs MinIO"]
fn config_check_says_what_the_store_refuses() {
    let cloud = Cloud::start();
    for (setting, code, reason) in [
        (REGION, 0, "s3://archive"),
        ((URL, "s3://unknown"), 1, "NoSuchBucket"),
        ((KEY_ID.0, "unknown"), 1, "InvalidAccessKeyId"),
        (
            (SECRET.0, "klamm-secret-mistyped"),
            1,
            "SignatureDoesNotMatch",
        ),
        ((REGION.0, "us-west-2"), 1, REGION.1),
    ] {
        let output = cloud.run("config check", &[&STATIC[..], &[setting]].concat());
        output.expect(code, reason);
        assert!(!output.text.contains(SECRET.1), "{output:?}");
    }
}

#[test]
#[ignore = "installs MinIO"]
fn credentials_come_from_a_role_a_web_identity_or_a_file_that_is_renewed() {
    let (cloud, file) = (Cloud::start(), NamedTempFile::new().unwrap());
    let path = (FILE, file.path().to_str().unwrap());
    let start = |settings: &[_]| {
        let brokers = Brokers::start(1, &cloud.settings(settings));
        let topic = brokers.create_tiered("events", "");
        topic.write_cold(0..10);
        topic.assert_has(0..10);
        (brokers, topic)
    };
    start(&[(SOURCE, "instance_role")]);

    let identity = [
        (SOURCE, "web_identity"),
        path,
        (
            "KLAMM__REMOTE__ROLE_ARN",
            "arn:aws:iam::123456789012:role/broker",
        ),
    ];
    fs::write(&file, "expired-token").unwrap();
    let refused = cloud.run("config check", &identity);
    refused.expect(1, "AccessDenied");
    assert!(!refused.text.contains("expired-token"), "{refused:?}");
    fs::write(&file, "valid-token").unwrap();
    start(&identity);

    let renew = |secret| {
        fs::write(
            &file,
            format!("[default]\naws_access_key_id = klamm\naws_secret_access_key = {secret}\n"),
        )
        .unwrap()
    };
    renew(SECRET.1);
    let (brokers, topic) = start(&[(SOURCE, "file"), path]);
    renew("revoked");
    topic.write(10..20, old);
    brokers.await_problem("SignatureDoesNotMatch");
    renew(SECRET.1);
    topic.await_offset(LOCAL_START, 20);
    topic.assert_has(0..20);
    brokers.await_no_problem();
}

#[test]
#[ignore = "installs MinIO"]
fn a_container_gets_its_credentials_from_ecs_or_from_eks() {
    let (cloud, file) = (Cloud::start(), NamedTempFile::new().unwrap());
    let check = |variables: &[_]| {
        cloud.run(
            "config check",
            &[&[(SOURCE, "container")], variables].concat(),
        )
    };
    let (ecs, eks) = (
        "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
        "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    );
    check(&[(ecs, ""), (eks, "")]).expect(1, ecs);
    check(&[(ecs, "/v2/credentials/task")]).expect(0, "s3://archive");

    let url = format!("{}/v1/credentials", cloud.credentials_endpoint);
    let token_file = (
        "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
        file.path().to_str().unwrap(),
    );
    for (token, code, text) in [
        ("expired-token", 1, "AccessDenied"),
        ("valid-token\n", 1, "line break"),
        ("valid-token", 0, "s3://archive"),
    ] {
        fs::write(&file, token).unwrap();
        check(&[(ecs, ""), (eks, &url), token_file]).expect(code, text);
    }
}

#[test]
#[ignore = "installs MinIO"]
fn records_are_uploaded_once_however_often_their_manifest_fails() {
    /// Three attempts of the broker, each with two retries of its client.
    const DROPPED: usize = 9;
    static MANIFESTS: AtomicUsize = AtomicUsize::new(0);
    static UPLOADS: AtomicUsize = AtomicUsize::new(0);
    let mut cloud = Cloud::start();
    cloud.endpoint = proxy::start(&cloud.endpoint, |direction, bytes| {
        let text = String::from_utf8_lossy(bytes);
        let puts = |kind| {
            direction == Direction::Request && text.starts_with("PUT ") && text.contains(kind)
        };
        UPLOADS.fetch_add(puts(".data ").into(), SeqCst);
        match puts(".manifest ") && MANIFESTS.fetch_add(1, SeqCst) < DROPPED {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    });
    let mut brokers = Brokers::start(1, &cloud.settings(&STATIC));
    let topic = brokers.create_tiered("events", "");
    topic.write_cold(0..10);
    topic.assert_has(0..10);
    brokers.node(1).wait_for_log(".manifest");
    assert_eq!(UPLOADS.load(SeqCst), 1);
}

#[test]
#[ignore = "installs MinIO"]
fn records_stay_on_the_disk_while_the_store_answers_ranges_wrongly() {
    static IS_BROKEN: AtomicBool = AtomicBool::new(true);
    let mut cloud = Cloud::start();
    cloud.endpoint = proxy::start(&cloud.endpoint, |_, bytes| {
        // The status of a store that ignores the range.
        if IS_BROKEN.load(SeqCst) && bytes.starts_with(b"HTTP/1.1 206") {
            bytes[..12].copy_from_slice(b"HTTP/1.1 200");
        }
        ControlFlow::Continue(())
    });
    cloud.run("config check", &STATIC).expect(1, "can't read");
    let brokers = Brokers::start(1, &cloud.settings(&STATIC));
    let topic = brokers.create_tiered("events", "");
    topic.write(0..10, old);
    brokers.await_problem(".data");
    brokers.await_retention(1);
    assert_eq!(topic.offset(LOCAL_START), 0);

    IS_BROKEN.store(false, SeqCst);
    topic.await_offset(LOCAL_START, 10);
    topic.assert_has(0..10);
    brokers.await_no_problem();
}

#[test]
#[ignore = "installs MinIO"]
fn a_cluster_with_read_only_credentials_is_restored() {
    let (cloud, key) = (Cloud::start(), Bucket::new());
    let settings = cloud.settings(&[STATIC[0], KEY_ID, SECRET, (KEY_FILE, &key.key_file)]);
    let mut original = Brokers::start(1, &settings);
    original.create_tiered("events", "").write_cold(0..20);
    original.create("orders", "").write_recent(0..20);
    original.run("backup now");
    original.kill_all();

    // The store answers with 403, since the path no longer fits the signature.
    let read_only = proxy::start(&cloud.endpoint, |direction, bytes| {
        let starts = [
            &b"PUT /archive/s"[..],
            b"POST /archive/s",
            b"DELETE /archive/s",
        ];
        let start = starts.into_iter().find(|start| bytes.starts_with(start));
        if let Some(start) = start.filter(|_| direction == Direction::Request) {
            bytes[start.len() - 1] = b'x';
        }
        ControlFlow::Continue(())
    });
    let endpoint = ("KLAMM__REMOTE__ENDPOINT", &*read_only);
    let restored = Brokers::start_without_waiting(3, &[&settings[..], &[endpoint]].concat());
    restored.await_problem("with read-only credentials");
    restored.run("cluster restore");
    for name in ["events", "orders"] {
        let topic = Topic::of(&restored, name);
        topic.write_recent(20..30);
        topic.assert_has(0..30);
    }
}
