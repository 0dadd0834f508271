//! Mistakes of operators, which must not cost the cluster.

use std::fs;
use std::path::Path;

use klamm::model::BrokerId;
use klamm_harness::binary::klamm;
use klamm_harness::damage::Backup;
use klamm_harness::node::free_address;
use klamm_harness::{Cluster, NODES, Node, eventually};
use tempfile::TempDir;

use crate::command_line::succeeds;
use crate::damaged_metadata::{
    FIRST, assert_first_node_votes, assert_has_the_order, await_healed, grown, with_orders,
    write_an_order,
};
use crate::growth::{await_voters, json_of};

const SECRET: (&str, &str) = (
    "KLAMM__CLUSTER__SECRET",
    "a secret that only these tests use",
);
const SEEDS: &str = "KLAMM__CLUSTER__NODES";
const ADVERTISED: &str = "KLAMM__LISTENERS__PEER__ADVERTISED";
const SECOND: BrokerId = BrokerId(2);
const THIRD: BrokerId = BrokerId(3);

/// The settings of one node, for its broker and for commands.
struct Settings(Vec<(&'static str, String)>);

impl Settings {
    fn new(id: BrokerId, disk: &Path, address: &str, seeds: &str) -> Settings {
        Settings(vec![
            ("KLAMM__NODE__ID", id.to_string()),
            ("KLAMM__NODE__DATA_DIR", disk.display().to_string()),
            ("KLAMM__LISTENERS__PEER__BIND", address.into()),
            (ADVERTISED, address.into()),
            (SEEDS, seeds.into()),
            (SECRET.0, SECRET.1.into()),
        ])
    }

    fn of(cluster: &mut Cluster, id: BrokerId) -> Settings {
        let address = cluster.peer_address(id).to_owned();
        Settings::new(id, cluster.node(id).data_dir(), &address, "")
    }

    fn launch(&self) -> Node {
        Node::launch_with(&Vec::from_iter(
            self.0.iter().map(|(key, value)| (*key, &**value)),
        ))
    }

    /// The command's output, as an error if it has failed.
    fn run(&self, arguments: &[&str]) -> Result<String, String> {
        let output = klamm()
            .args(arguments)
            .envs(self.0.clone())
            .output()
            .unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        match output.status.success() {
            true => Ok(printed),
            false => Err(printed),
        }
    }
}

fn assert_gives_up(node: &mut Node, reason: &str) {
    assert!(!node.wait().success());
    let log = node.log();
    assert!(
        log.lines()
            .any(|it| it.starts_with("klamm: ") && it.contains(reason)),
        "{log}"
    );
}

#[test]
fn the_first_node_founds_no_second_cluster_when_it_has_lost_its_disk_and_its_secret() {
    let mut cluster = grown(&[]);
    let address = cluster.peer_address(FIRST).to_owned();
    let seeds = format!("2@{}", cluster.peer_address(SECOND));
    let first = cluster.node(FIRST);
    let secret = fs::read_to_string(first.data_dir().join("cluster.secret")).unwrap();
    first.kill();
    first.wipe();
    for _ in 0..2 {
        first.launch();
        assert_gives_up(first, "seems to have lost its disk");
    }
    first.wipe();
    first.configure(&[
        (SEEDS, &seeds),
        (ADVERTISED, &address),
        (SECRET.0, secret.trim()),
    ]);
    first.restart();
    assert_first_node_votes(&mut cluster);
}

#[test]
fn former_peers_that_come_late_stop_a_new_cluster_but_no_established_one() {
    let mut cluster = Cluster::start_single(&[]);
    cluster.join();
    cluster.stop();
    cluster.node(FIRST).wipe();
    cluster.node(FIRST).restart();
    cluster.node(SECOND).launch();
    let first = cluster.node(FIRST);
    assert_gives_up(first, "has founded a new cluster");
    fs::remove_file(first.data_dir().join("start-refused")).unwrap();
    first.restart();
    first.wait_for_log("and its peer to cluster");
    succeeds(&cluster, &["topic", "create", "anew"]);
}

/// As in the Helm chart with two replicas.
#[test]
fn the_first_of_two_nodes_rejoins_with_an_empty_disk_however_late_the_second_starts() {
    let (addresses, disks) = (
        [(); 2].map(|()| free_address()),
        [(); 2].map(|()| TempDir::new().unwrap()),
    );
    let both = format!("1@{},2@{}", addresses[0], addresses[1]);
    let settings = [0, 1].map(|n| Settings::new(NODES[n], disks[n].path(), &addresses[n], &both));
    let [mut first, mut second] = settings.each_ref().map(Settings::launch);
    second.await_listening();
    let create = ["topic", "create", "orders", "-b", &second.address];
    settings[1].run(&create).unwrap();
    first.kill();
    second.kill();
    fs::remove_dir_all(&disks[0]).unwrap();
    first.configure(&[("RUST_LOG", "warn,klamm_node=info")]);
    first.launch();
    first.wait_for_log("waiting for the other one");
    // The first node was the only voter.
    settings[1]
        .run(&["cluster", "recover", "--lost", "1", "--yes"])
        .unwrap();
    second.restart();
    first.await_listening();
    let topics = settings[0].run(&["topic", "list", "-b", &first.address]);
    assert!(topics.unwrap().contains("orders"));
}

#[test]
fn a_copy_at_other_addresses_starts_only_when_it_is_separate_from_the_original() {
    let mut original = grown(&[SECRET]);
    original.stop();
    let disks = NODES.map(|id| Backup::of(original.node(id).data_dir()).restore_elsewhere());
    let addresses = NODES.map(|_| free_address());
    let listed = [0, 1, 2].map(|n| format!("{}@{}", NODES[n], addresses[n]));
    let settings = [0, 1, 2].map(|n| {
        let seeds = if n == 0 { "" } else { &listed[0] };
        Settings::new(NODES[n], disks[n].path(), &addresses[n], seeds)
    });
    for mut node in settings.each_ref().map(Settings::launch) {
        assert_gives_up(&mut node, "klamm cluster relocate");
    }

    let partial = settings[0].run(&["cluster", "relocate", &listed[0]]);
    assert!(partial.unwrap_err().contains("lacks node 2"));
    for node in &settings {
        node.run(&["cluster", "relocate", &listed.join(",")])
            .unwrap();
    }
    let mut copy = settings.each_ref().map(Settings::launch);
    copy.iter_mut().for_each(Node::await_listening);
    let on_copy =
        |command: &[&str]| settings[0].run(&[command, &["-b", &copy[0].address]].concat());
    let is_whole = || on_copy(&["cluster", "status", "--check"]).is_ok();
    eventually("the copy is whole", is_whole);
    on_copy(&["topic", "delete", "orders"]).unwrap();
    original.restart(&NODES);
    await_healed(&original);
    assert_has_the_order(&original);
    eventually("the copy is still whole", is_whole);
}

#[test]
fn the_last_voter_is_recovered_and_locks_the_others_out() {
    let mut cluster = with_orders(Cluster::start());
    let single = [
        "topic",
        "create",
        "single",
        "--partitions",
        "3",
        "--replication-factor",
        "1",
    ];
    succeeds(&cluster, &single);
    let observer = cluster.join();
    eventually("the survivor knows the observer", || {
        let status = [
            "cluster",
            "status",
            "--check",
            "-b",
            &cluster.nodes()[3].address,
        ];
        klamm().args(status).output().unwrap().status.success()
    });
    let survivor = Settings::of(&mut cluster, FIRST);
    let recover = |options: &[&str]| survivor.run(&[&["cluster", "recover"], options].concat());
    assert!(recover(&["--yes"]).unwrap_err().contains("in use"));
    cluster.nodes().iter().for_each(|node| node.pause());
    cluster.ids().iter().for_each(|id| cluster.node(*id).kill());

    let asked = recover(&[]).unwrap_err();
    for words in [
        "locks out nodes 2, 3",
        "LOSE ALL RECORDS",
        "single: partitions",
        "nothing was changed",
    ] {
        assert!(asked.contains(words), "{asked}");
    }
    assert!(
        recover(&["--follow", "2"])
            .unwrap_err()
            .contains("isn't a branch")
    );
    let recovered = recover(&["--yes"]).unwrap();
    let branch = recovered
        .split("--follow ")
        .nth(1)
        .unwrap()
        .lines()
        .next()
        .unwrap();
    let follow = ["cluster", "recover", "--follow", branch, "--yes"];
    let follower = Settings::of(&mut cluster, observer);
    assert!(
        follower
            .run(&follow[..4])
            .unwrap_err()
            .contains("MAY BE CUT")
    );
    follower.run(&follow).unwrap();
    cluster.restart(&[FIRST, observer]);
    succeeds(&cluster, &["config", "set", "min.insync.replicas=1"]);
    write_an_order(&cluster);
    assert_has_the_order(&cluster);
    succeeds(&cluster, &["topic", "delete", "single"]);

    cluster.node(SECOND).launch();
    cluster
        .node(SECOND)
        .wait_for_log(&format!("branch {branch}"));
    cluster.node(SECOND).kill();
    let status = json_of(&cluster, &["cluster", "status"]);
    assert_eq!(status["brokers"].as_array().unwrap().len(), 2, "{status}");

    cluster.node(observer).stop();
    for id in [SECOND, THIRD] {
        cluster.node(id).wipe();
    }
    cluster.restart(&[SECOND, THIRD]);
    await_voters(&cluster, &[1, 2, 3]);
    cluster.node(FIRST).kill();
    // The new disks know the branch.
    cluster.node(THIRD).kill();
    cluster.restart(&[FIRST, THIRD]);
    await_voters(&cluster, &[1, 2, 3]);
    assert_has_the_order(&cluster);
}

#[test]
fn a_duplicate_gives_up_for_good_and_so_does_a_process_that_was_replaced() {
    let mut cluster = grown(&[SECRET]);
    let (disk, seeds) = (
        TempDir::new().unwrap(),
        format!("1@{}", cluster.peer_address(FIRST)),
    );
    let mut duplicate = Settings::new(THIRD, disk.path(), &free_address(), &seeds).launch();
    assert_gives_up(&mut duplicate, "node 3 is already running");
    cluster.node(THIRD).stop();
    duplicate.launch();
    assert_gives_up(&mut duplicate, "node 3 is already running");
    cluster.node(THIRD).restart();
    await_healed(&cluster);

    cluster.node(THIRD).pause();
    fs::remove_file(disk.path().join("start-refused")).unwrap();
    duplicate.restart();
    let status = ["cluster", "status", "--check", "-b", &duplicate.address];
    let is_whole = || klamm().args(status).output().unwrap().status.success();
    eventually("it has replaced the node", is_whole);
    cluster.node(THIRD).resume();
    assert_gives_up(cluster.node(THIRD), "node 3");
    eventually("it is unharmed", is_whole);
}
