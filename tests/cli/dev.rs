//! `klamm dev`, and the library on top of it.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader};
use std::net::TcpStream;
use std::os::unix::process::ExitStatusExt;
use std::process::Child;
use std::thread;

use klamm_dev::{Addresses, Builder, Cluster};
use klamm_harness::process::signal;
use klamm_harness::{binary, eventually, http};

use super::*;

fn builder() -> Builder {
    Cluster::builder().binary(binary::path())
}

/// A temporary directory for `klamm dev`, which also marks the processes that it starts.
struct Sandbox(TempDir);

impl Sandbox {
    fn new() -> Sandbox {
        Sandbox(
            tempfile::Builder::new()
                .prefix("it's a test ")
                .tempdir()
                .unwrap(),
        )
    }

    fn shell(&self, script: &str) -> Command {
        let mut command = Command::new("sh");
        command
            .args(["-c", script])
            .env("KLAMM", binary::path())
            .env("TMPDIR", self.0.path());
        command
    }

    fn run(&self, script: &str) -> Output {
        self.shell(script).output().unwrap()
    }

    /// Returns with the first line of output.
    fn start(&self, script: &str) -> (Child, String) {
        let mut child = self
            .shell(script)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let line = BufReader::new(child.stdout.as_mut().unwrap())
            .lines()
            .next();
        (child, line.unwrap().unwrap())
    }

    fn directories(&self) -> usize {
        fs::read_dir(&self.0).unwrap().count()
    }

    fn processes(&self) -> usize {
        let mark = format!("TMPDIR={}", self.0.path().display());
        let environments = fs::read_dir("/proc")
            .unwrap()
            .flatten()
            .flat_map(|it| fs::read(it.path().join("environ")));
        environments
            .filter(|it| String::from_utf8_lossy(it).contains(&mark))
            .count()
    }

    fn is_clean(&self) -> bool {
        self.processes() == 0 && self.directories() == 0
    }
}

#[test]
fn a_command_gets_the_addresses_and_stdin_and_its_exit_code_is_returned() {
    let sandbox = Sandbox::new();
    let output = sandbox.run(
        r#"echo hello | "$KLAMM" dev -- sh -ec '
            "$KLAMM" topic create t >&2
            "$KLAMM" produce t
            "$KLAMM" consume t --group g --max 1
            "$KLAMM" schema list >&2
            klamm config show | grep -q "group.streams.initial.rebalance.delay.ms  *0"
            exit 42'"#,
    );
    assert_eq!(output.status.code(), Some(42), "{}", stderr(&output));
    assert_eq!(output.stdout, b"hello\n");
    for (command, code) in [
        ("/no/such/command", 127),
        ("/dev/null", 126),
        ("sh -c 'kill -9 $$'", 137),
    ] {
        let output = sandbox.run(&format!(r#"exec "$KLAMM" dev -- {command}"#));
        assert_eq!(output.status.code(), Some(code), "{command}");
    }
    assert!(sandbox.is_clean());
}

#[test]
fn the_settings_and_the_login_of_a_real_cluster_are_not_used() {
    let sandbox = Sandbox::new();
    let output = sandbox.run(
        r#"export KLAMM__NODE__DATA_DIR="$TMPDIR/data" KLAMM__REMOTE__URL="$TMPDIR/bucket"
           export KLAMM_CLIENT_PROFILE=/none KLAMM_TOKEN=x
           "$KLAMM" dev -- "$KLAMM" topic create t"#,
    );
    assert!(output.status.success(), "{}", stderr(&output));
    assert!(stderr(&output).contains("ignoring KLAMM__REMOTE__URL"));
    assert!(sandbox.is_clean());
}

#[test]
fn a_signal_ends_everything() {
    let sandbox = Sandbox::new();
    for sent in [Signal::INT, Signal::TERM, Signal::HUP, Signal::USR1] {
        let (mut dev, line) = sandbox.start(r#"exec env --default-signal "$KLAMM" dev"#);
        assert!(line.starts_with("export KAFKA_BOOTSTRAP_SERVERS='127.0.0.1:"));
        signal(&dev, sent);
        assert!(dev.wait().unwrap().success() && sandbox.is_clean());
    }
}

#[test]
fn a_terminated_command_still_has_its_broker_while_it_shuts_down() {
    let sandbox = Sandbox::new();
    let (mut dev, _) = sandbox.start(
        r#"exec "$KLAMM" dev -- sh -c '
            finish() { "$KLAMM" topic create t && exit 7; }
            trap finish TERM
            echo started
            while sleep 0.05; do :; done'"#,
    );
    signal(&dev, Signal::TERM);
    assert_eq!(dev.wait().unwrap().code(), Some(7));
    assert!(sandbox.is_clean());
}

#[test]
fn ctrl_c_reaches_a_command_that_has_left_the_process_group() {
    let sandbox = Sandbox::new();
    let (mut terminal, _) = sandbox.start(
        r#"exec script --quiet --return /dev/null \
           --command 'exec env --default-signal "$KLAMM" dev -- \
                      setsid sh -c "echo started; exec sleep 60"'"#,
    );
    terminal.stdin.as_mut().unwrap().write_all(b"\x03").unwrap();
    assert_eq!(terminal.wait().unwrap().code(), Some(130));
}

#[test]
fn a_scripts_background_cluster_outlasts_ctrl_c_for_its_teardown() {
    let sandbox = Sandbox::new();
    let script = r#"mkfifo "$TMPDIR/addresses"
        "$KLAMM" dev >"$TMPDIR/addresses" &
        eval "$(sed '/^#/q' "$TMPDIR/addresses")"
        trap '"$KLAMM" topic create t; exit' INT
        echo started
        while sleep 0.05; do :; done"#;
    fs::write(sandbox.0.path().join("script"), script).unwrap();
    let (mut terminal, _) = sandbox.start(
        r#"exec script --quiet --return /dev/null \
           --command 'exec env --default-signal sh "$TMPDIR/script"'"#,
    );
    terminal.stdin.as_mut().unwrap().write_all(b"\x03").unwrap();
    eventually("the script ends", || terminal.try_wait().unwrap().is_some());
    let shown = terminal.wait_with_output().unwrap().stdout;
    assert!(String::from_utf8_lossy(&shown).contains("created t"));
    eventually("the cluster ends", || sandbox.processes() == 0);
}

#[test]
fn the_exit_code_is_returned_whatever_the_parent_did_with_sigchld() {
    for option in ["--ignore-signal=CHLD", "--block-signal=CHLD"] {
        let script = format!(r#"env {option} "$KLAMM" dev -- sh -c 'exit 7'"#);
        assert_eq!(
            Sandbox::new().run(&script).status.code(),
            Some(7),
            "{option}"
        );
    }
}

#[test]
fn sigint_from_a_process_is_forwarded_in_a_terminal_too() {
    let sandbox = Sandbox::new();
    let output = sandbox.run(
        r#"script --quiet --return /dev/null \
           --command 'exec "$KLAMM" dev -- sh -c "kill -INT \$PPID; exec sleep 20"'"#,
    );
    assert_eq!(output.status.code(), Some(130));
}

#[test]
fn a_calling_shell_learns_of_an_interrupt_so_that_it_leaves_its_loop() {
    let sandbox = Sandbox::new();
    let output = sandbox.run(r#"exec "$KLAMM" dev -- sh -c 'kill -INT $$'"#);
    assert_eq!(output.status.signal(), Some(Signal::INT.as_raw()));
    assert!(sandbox.is_clean());
}

#[test]
fn with_nohup_the_command_and_its_broker_survive_a_hangup() {
    let sandbox = Sandbox::new();
    let output =
        sandbox.run(r#"nohup "$KLAMM" dev -- sh -c 'kill -HUP $PPID $$; "$KLAMM" topic create t'"#);
    assert!(output.status.success(), "{}", stderr(&output));
}

#[test]
fn nothing_starts_if_the_parent_has_already_exited() {
    let sandbox = Sandbox::new();
    let output = sandbox.run(
        r#"setsid sh -c '(while kill -0 $$; do sleep 0.01; done
                         exec "$KLAMM" dev -- true) &'; true"#,
    );
    assert!(stderr(&output).contains("its parent process has exited"));
    eventually("all is gone", || sandbox.is_clean());
}

#[test]
fn a_command_without_the_two_dashes_gets_a_hint() {
    for arguments in ["pytest", "--nodes 3 pytest tests", "npm test"] {
        let output = Sandbox::new().run(&format!(r#""$KLAMM" dev {arguments}"#));
        assert_eq!(output.status.code(), Some(2));
        assert!(stderr(&output).contains("put -- before it"), "{arguments}");
    }
}

#[test]
fn nothing_is_left_when_the_parent_is_killed() {
    let sandbox = Sandbox::new();
    for command in ["", "-- sh -c 'echo started; exec sleep 600'"] {
        let (mut parent, _) = sandbox.start(&format!(r#""$KLAMM" dev {command}; true"#));
        assert!(sandbox.processes() >= 3);
        parent.kill().and_then(|()| parent.wait()).unwrap();
        eventually("all is gone", || sandbox.is_clean());
    }
}

#[test]
fn sigkill_leaves_no_process_and_the_next_start_removes_only_that_directory() {
    let sandbox = Sandbox::new();
    let (mut other, json) = sandbox.start(r#"exec "$KLAMM" dev --output json"#);
    let (mut dev, abandoned) = sandbox.start(
        r#"exec "$KLAMM" dev -n 3 -- sh -ec '
            "$KLAMM" dev pause 1
            mkdir "$KLAMM_DEV_DIR.copy" && cp "$KLAMM_DEV_DIR"/*.* "$KLAMM_DEV_DIR.copy"
            echo "$KLAMM_DEV_DIR"
            exec sleep 600'"#,
    );
    dev.kill().and_then(|()| dev.wait()).unwrap();
    eventually("only the other cluster runs", || sandbox.processes() == 2);

    assert!(sandbox.run(r#""$KLAMM" dev -- true"#).status.success());
    let in_use: Addresses = serde_json::from_str(&json).unwrap();
    assert!(in_use.nodes[0].data_dir.exists() && !Path::new(&abandoned).exists());
    assert_eq!(sandbox.directories(), 2);
    signal(&other, Signal::TERM);
    other.wait().unwrap();
}

#[test]
fn twenty_brokers_run_at_once_and_outlive_the_threads_that_started_them() {
    let starts = Vec::from_iter((0..20).map(|_| thread::spawn(|| builder().start().unwrap())));
    let brokers = Vec::from_iter(starts.into_iter().map(|it| it.join().unwrap()));
    let nodes = Vec::from_iter(brokers.iter().map(|it| it.addresses().nodes[0].clone()));
    let addresses = BTreeSet::from_iter(nodes.iter().flat_map(|it| [it.kafka, it.native, it.http]));
    assert_eq!(addresses.len(), 60);
    for broker in brokers {
        broker.run(&["topic", "create", "the-same-name"]).unwrap();
    }
    assert!(nodes.iter().all(|it| !it.data_dir.exists()));
}

#[test]
fn records_survive_each_kind_of_fault() {
    let cluster = builder().nodes(3).start().unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    let write = |record: &str| {
        fs::write(&file, record).unwrap();
        cluster
            .run(&["produce", "t", file.path().to_str().unwrap()])
            .unwrap();
    };
    cluster.run(&["topic", "create", "t"]).unwrap();
    write("a");

    let killed = cluster.leader("t", 0).unwrap();
    let node = &cluster.addresses().nodes[killed as usize - 1];
    cluster.kill(killed).unwrap();
    assert!(TcpStream::connect(node.kafka).is_err());
    let squatter = tokio::net::TcpSocket::new_v4().unwrap();
    assert!(squatter.bind(node.kafka).is_err(), "the port is reserved");
    assert_ne!(cluster.leader("t", 0).unwrap(), killed);
    write("b");
    cluster.restart(killed).unwrap();
    assert_eq!(http::get(node.http, "/subjects").0, 200);

    let paused = cluster.leader("t", 0).unwrap();
    cluster
        .run(&[
            "topic",
            "create",
            "single",
            "--replicas",
            &paused.to_string(),
        ])
        .unwrap();
    cluster.pause(paused).unwrap();
    thread::scope(|scope| {
        let waiting = scope.spawn(|| cluster.leader("single", 0).unwrap());
        assert_ne!(cluster.leader("t", 0).unwrap(), paused);
        cluster.resume(paused).unwrap();
        assert_eq!(waiting.join().unwrap(), paused);
    });
    cluster.restart(paused).unwrap();
    write("c");

    (1..=3).for_each(|id| cluster.kill(id).unwrap());
    (1..=3).for_each(|id| cluster.restart(id).unwrap());
    assert_eq!(cluster.run(&["consume", "t"]).unwrap(), "a\nb\nc\n");
}

#[test]
fn mistakes_are_reported_with_their_cause() {
    let broker = builder().set("topics.num_partitions", 2).start().unwrap();
    broker.run(&["topic", "create", "t"]).unwrap();
    assert_eq!(broker.leader("t", 1).unwrap(), 1);
    for (error, cause) in [
        (
            builder().set("topics.partitons", 2).start().err(),
            "partitons",
        ),
        (
            builder().set("Node.Data_Dir", "/").start().err(),
            "depends on node.data_dir",
        ),
        (
            builder().set("num.partitions", 2).start().err(),
            "did you mean topics.num_partitions?",
        ),
        (
            builder().set("log.flsh", "os").start().err(),
            "did you mean log.flush?",
        ),
        (
            builder().set("listeners", "PLAINTEXT://:1").start().err(),
            "picks free ports",
        ),
        (
            builder().set("listeners.kafka", 1).start().err(),
            "no key listeners.kafka",
        ),
        (
            builder().set("log.flush", "never").start().err(),
            "node 1 has failed: config key log.flush",
        ),
        (builder().nodes(10).start().err(), "1..=9"),
        (
            builder().binary("/no/klamm").start().err(),
            "can't start /no/klamm",
        ),
        (broker.leader("missing", 0).err(), "missing"),
        (broker.leader("t", 2).err(), "no partition 2"),
        (broker.kill(2).err(), "no node 2"),
        (broker.kill(1).and(broker.pause(1)).err(), "node 1 is down"),
        (broker.leader("t", 0).err(), "too many nodes are down"),
    ] {
        let error = error.expect(cause).to_string();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn a_fixed_address_has_its_own_advertised_name_and_the_free_ports_stay() {
    let fixed = klamm_harness::node::free_address();
    let broker = builder()
        .kafka_address(&fixed, "host.docker.internal")
        .start()
        .unwrap();
    let advertised = |address| {
        let mut wire = klamm_harness::wire::Wire::kafka(address).unwrap();
        let broker = wire
            .call::<klamm::protocol::metadata::Api>(&Default::default())
            .brokers
            .remove(0);
        format!("{}:{}", broker.host, broker.port)
    };
    assert_eq!(
        advertised(fixed.parse().unwrap()),
        fixed.replace("127.0.0.1", "host.docker.internal")
    );
    let free = broker.addresses().nodes[0].kafka;
    assert_eq!(advertised(free), free.to_string());
    for (builder, cause) in [
        (builder().kafka_address(&fixed, "kafka"), &*fixed),
        (
            builder().kafka_address("65535", "kafka").nodes(2),
            "more ports",
        ),
        (
            builder().kafka_address(&fixed, "PLAINTEXT://kafka:1"),
            "must be a host",
        ),
    ] {
        let error = builder.start().unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}
