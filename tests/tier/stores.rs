//! The same scenario with MinIO, SeaweedFS and Azurite, and a store that Klamm must not rely on.

mod server;
mod throttle;

use std::collections::BTreeSet;

use klamm::config::{CredentialSource, Remote, Secret};
use klamm_harness::binary;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;

use crate::brokers::Brokers;
use crate::bucket::{Bucket, KEY_FILE, URL};
use crate::minio::Minio;
use crate::topic::*;
use crate::{Output, poll};
use server::{AZURITE, RCLONE, SEAWEEDFS, Server};
use throttle::Throttle;

const KEY_ID: &str = "klamm";
const REGION: &str = "eu-central-1";
/// How many of the objects that fill a page are written at the same time.
const WRITERS: usize = 8;

struct Api {
    url: &'static str,
    secret: &'static str,
    /// The most objects in one page of a listing.
    page_size: usize,
}

const S3: Api = Api {
    url: "s3://archive/some/prefix",
    secret: "klamm-secret",
    page_size: 1000,
};
const AZURE: Api = Api {
    url: "az://archive/some/prefix",
    secret: "a2xhbW0tc2VjcmV0",
    page_size: 5000,
};

/// A running store, and the test's own client of it.
struct Store {
    api: Api,
    endpoint: String,
    client: klamm_bucket::Bucket,
    runtime: Runtime,
}

impl Store {
    fn new(api: Api, endpoint: String) -> Store {
        let config = Remote {
            url: Some(api.url.into()),
            endpoint: Some(endpoint.clone()),
            region: REGION.into(),
            credentials: Some(CredentialSource::Static),
            access_key_id: Some(KEY_ID.into()),
            secret_access_key: Some(Secret::new(api.secret)),
            ..Remote::default()
        };
        Store {
            api,
            endpoint,
            client: klamm_bucket::Bucket::open(&config).unwrap().unwrap(),
            runtime: Builder::new_current_thread().enable_all().build().unwrap(),
        }
    }

    /// The endpoint is the store's or a proxy's.
    fn settings<'a>(&self, endpoint: &'a str) -> Vec<(&'a str, &'a str)> {
        vec![
            (URL, self.api.url),
            ("KLAMM__REMOTE__ENDPOINT", endpoint),
            ("KLAMM__REMOTE__REGION", REGION),
            ("KLAMM__REMOTE__CREDENTIALS", "static"),
            ("KLAMM__REMOTE__ACCESS_KEY_ID", KEY_ID),
            ("KLAMM__REMOTE__SECRET_ACCESS_KEY", self.api.secret),
        ]
    }

    fn names(&self, folder: &str) -> BTreeSet<String> {
        let listed = self.runtime.block_on(self.client.list(folder)).unwrap();
        listed.into_iter().map(|(name, _)| name).collect()
    }

    /// The folder of a topic's first partition, which only one cluster may have.
    fn folder_of(&self, topic: &Topic) -> String {
        let clusters = self.runtime.block_on(self.client.folders("")).unwrap();
        let mut folders = (clusters.iter()).map(|cluster| format!("{cluster}/{}/0", topic.id));
        (folders.find(|folder| !self.names(folder).is_empty())).unwrap()
    }

    /// Writes a page of objects whose names come before those of a broker's objects, and returns the names.
    fn fill_first_page(&self, folder: &str) -> Vec<String> {
        let names = Vec::from_iter((0..self.api.page_size).map(|number| format!("-{number}")));
        let writers = names.chunks(names.len() / WRITERS).map(|share| {
            let paths = Vec::from_iter(share.iter().map(|name| format!("{folder}/{name}")));
            let client = self.client.clone();
            async move {
                for path in paths {
                    client.put(&path, "filler".into()).await.unwrap();
                }
            }
        });
        (self.runtime).block_on(async { JoinSet::from_iter(writers).join_all().await });
        names
    }
}

fn run(line: &str, settings: &[(&str, &str)]) -> Output {
    let mut command = binary::klamm();
    command.envs(settings.iter().copied());
    Output::of(command, line)
}

fn run_scenario(store: &Store) {
    run("config check", &store.settings(&store.endpoint)).expect(0, store.api.url);
    tier_and_delete_garbage(store);
    back_up_and_restore(store);
}

fn tier_and_delete_garbage(store: &Store) {
    let brokers = Brokers::start(1, &store.settings(&store.endpoint));
    let topic = brokers.create_tiered("events", "");
    topic.write_cold(0..30);
    topic.assert_has(0..30);
    // Each upload has made the previous manifest garbage.
    let folder = store.folder_of(&topic);
    let count = |names: &BTreeSet<String>, ending: &str| {
        names.iter().filter(|name| name.ends_with(ending)).count()
    };
    poll(
        || store.names(&folder),
        |names| (count(names, ".data"), count(names, ".manifest")) == (3, 1),
    );
    brokers.await_no_problem();
}

/// The restore is throttled, and finds the tiered topic's objects only on the second page of their folder.
fn back_up_and_restore(store: &Store) {
    let (key, throttle) = (Bucket::new(), Throttle::start(&store.endpoint));
    let [direct, throttled] = [&store.endpoint, &throttle.url].map(|endpoint| {
        let mut settings = store.settings(endpoint);
        settings.push((KEY_FILE, &key.key_file));
        settings
    });
    let mut original = Brokers::start(1, &direct);
    let events = original.create_tiered("events", "");
    events.write_cold(0..30);
    original.create("orders", "").write(0..30, old);
    original.run("backup now");
    original.kill_all();

    let folder = store.folder_of(&events);
    let (objects, fillers) = (store.names(&folder), store.fill_first_page(&folder));
    assert_eq!(store.names(&folder).len(), fillers.len() + objects.len());
    run("backup verify", &throttled).expect(0, "intact");

    let restored = Brokers::start(1, &throttled);
    restored.run("cluster restore");
    restored.run("backup now");
    for name in ["events", "orders"] {
        Topic::of(&restored, name).assert_has(0..30);
    }
    assert!(throttle.was_used());
    drop(restored);
    run("backup verify", &direct).expect(0, "intact");

    // This takes several bulk calls, and names an object that doesn't exist.
    let deleted = (store.client).delete(&folder, [fillers, vec!["gone".into()]].concat());
    store.runtime.block_on(deleted).unwrap();
    assert_eq!(store.names(&folder), objects);
}

#[test]
#[ignore = "installs MinIO"]
fn minio_holds_a_tier_and_a_backup() {
    let minio = Minio::start_in(Some(REGION));
    let [(_, endpoint), ..] = minio.config();
    run_scenario(&Store::new(S3, endpoint));
}

#[test]
#[ignore = "installs SeaweedFS"]
fn seaweedfs_holds_a_tier_and_a_backup() {
    let server = Server::start(&SEAWEEDFS);
    run_scenario(&Store::new(S3, server.url()));
}

#[test]
#[ignore = "installs Azurite"]
fn azurite_holds_a_tier_and_a_backup() {
    let server = Server::start(&AZURITE);
    run_scenario(&Store::new(AZURE, format!("{}/{KEY_ID}", server.url())));
}

/// rclone answers a request for a range with the status 200.
#[test]
#[ignore = "installs rclone"]
fn records_stay_on_the_disk_since_rclone_cannot_serve_them() {
    let server = Server::start(&RCLONE);
    let store = Store::new(S3, server.url());
    let settings = store.settings(&store.endpoint);
    let brokers = Brokers::start(1, &settings);
    let topic = brokers.create_tiered("events", "");
    topic.write(0..10, old);
    brokers.await_problem(".data");
    brokers.await_retention(1);
    assert_eq!(topic.offset(LOCAL_START), 0);
    topic.assert_has(0..10);
    run("config check", &settings).expect(1, "can't read");
}
