//! `klamm security` and `klamm token`, and the commands against a broker with its files.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use klamm_harness::binary::klamm;
use klamm_harness::eventually;
use klamm_harness::node::free_address;
use klamm_harness::process::Process;
use rustix::process::Signal;

use super::{data_dir, failure, stderr};

/// A broker with the config of `klamm security init`, on free ports.
struct Secured<'a> {
    dir: &'a Path,
    process: Process,
    native: String,
    http: String,
}

impl Secured<'_> {
    fn start(dir: &Path) -> Secured<'_> {
        let (native, http) = (free_address(), free_address());
        let mut server = klamm();
        server
            .current_dir(dir)
            .args(["server", "--config", "security/node-1/klamm.toml"]);
        server.env("KLAMM__LISTENERS__NATIVE__BIND", &native);
        server.env("KLAMM__LISTENERS__NATIVE__ADVERTISED", &native);
        server.env("KLAMM__LISTENERS__KAFKA__BIND", "127.0.0.1:0");
        server.env("KLAMM__LISTENERS__HTTP__BIND", &http);
        let process = Process::start(server, false);
        process.wait_for_log(" listens on ");
        Secured {
            dir,
            process,
            native,
            http,
        }
    }

    fn command(&self, line: &str) -> Command {
        let mut command = klamm();
        command.current_dir(self.dir).args(line.split(' '));
        command.env("KLAMM_BOOTSTRAP", &self.native);
        command.env("KLAMM_REGISTRY", format!("https://{}", self.http));
        command
    }

    fn run(&self, line: &str) -> Output {
        self.command(line).output().unwrap()
    }

    fn stdout(&self, line: &str) -> String {
        let output = self.run(line);
        assert!(
            output.status.success(),
            "{line}: {}\n{}",
            stderr(&output),
            self.process.log()
        );
        String::from_utf8(output.stdout).unwrap()
    }
}

fn files(dir: &Path) -> Vec<PathBuf> {
    let paths = dir.read_dir().unwrap().map(|entry| entry.unwrap().path());
    let below = |path: PathBuf| {
        if path.is_dir() {
            files(&path)
        } else {
            vec![path]
        }
    };
    paths.flat_map(below).collect()
}

#[test]
fn two_commands_give_a_secure_broker_and_a_user_with_its_rights() {
    let work = data_dir();
    let dir = work.path();
    let init = || {
        klamm()
            .current_dir(dir)
            .args(["security", "init"])
            .output()
            .unwrap()
    };
    assert!(init().status.success());
    assert!(failure(&init()).contains("isn't empty"));
    let broker = Secured::start(dir);
    let created = broker
        .stdout("user create shop --produce orders --consume orders --profile security/admin");
    for file in [files(&dir.join("security")), files(&dir.join("shop"))].concat() {
        assert_eq!(
            file.metadata().unwrap().permissions().mode() & 0o777,
            0o600,
            "{file:?}"
        );
    }

    fs::write(dir.join("lines"), "a\nb\n").unwrap();
    broker.stdout("topic create orders --profile shop");
    broker.stdout("produce orders lines --profile shop");
    assert!(!broker.process.log().contains("DescribeConfigs"));
    for mechanism in ["scram-sha-512", "plain"] {
        let line =
            format!("consume orders --profile shop/profile.toml --sasl-mechanism {mechanism}");
        assert_eq!(broker.stdout(&line), "a\nb\n");
    }
    assert!(
        broker
            .stdout("topic describe orders --profile shop")
            .contains("orders")
    );
    assert!(failure(&broker.run("actors --profile shop")).contains("may not describe"));
    assert!(
        failure(&broker.run("topic delete orders --profile shop")).contains("AUTHORIZATION_FAILED")
    );
    let transaction = "produce orders lines --transaction --profile shop";
    assert!(failure(&broker.run(transaction)).contains("write transactional-id 'klamm-rust-*'"));
    assert!(
        broker
            .stdout("acl suggest --profile security/admin")
            .contains("'klamm-rust-*'")
    );
    broker
        .stdout("acl add --user shop write transactional-id klamm-rust-* --profile security/admin");
    broker.stdout(transaction);
    assert!(failure(&broker.run("topic list")).contains("requires TLS"));
    assert!(
        failure(&broker.run("topic list --tls-ca shop/ca.crt")).contains("hasn't authenticated")
    );
    fs::write(dir.join("guess"), "guess\r\n").unwrap();
    let guessed = broker.run("topic list --profile shop --password-file guess");
    assert!(failure(&guessed).contains("invalid user name or password"));

    // The registry reaches the log as a client of its own broker.
    fs::write(dir.join("schema"), r#""string""#).unwrap();
    broker.stdout("schema register orders-value schema --profile shop");
    broker.stdout(
        "perf latency --topic orders --records 50 --record-size 50000 --rate 500 --profile shop",
    );

    check_new_certificates(&broker);
    check_password_is_not_shown(&broker, dir, &created);
}

fn check_new_certificates(broker: &Secured) {
    broker.stdout("security certificate --host 127.0.0.1 --days 5 --out security/node-1");
    broker.process.signal(Signal::HUP);
    broker
        .process
        .wait_for_log("the certificate expires within 7 days");
    // The command waits only a second for a broker.
    eventually("the status shows the expiry", || {
        let status = broker.run("cluster status --profile security/admin");
        let text = String::from_utf8(status.stdout).unwrap();
        status.status.success() && text.contains("the certificate of broker 1 expires in 4 d 23 h")
    });
    assert!(
        failure(&broker.run("security certificate --client shop --out shop"))
            .contains("already exists")
    );
    broker.stdout("security certificate --client ops --out ops");
    assert!(
        failure(&broker.run("user list --profile ops")).contains("User:CN=ops may not describe")
    );
}

/// `created` is the output of `user create`.
fn check_password_is_not_shown(broker: &Secured, dir: &Path, created: &str) {
    let profile = fs::read_to_string(dir.join("shop/profile.toml")).unwrap();
    let password = profile
        .split("password = \"")
        .nth(1)
        .unwrap()
        .split('"')
        .next()
        .unwrap();
    assert!(!created.contains(password) && !broker.process.log().contains(password));
    fs::write(
        dir.join("broken"),
        profile.replace(&format!("{password}\""), password),
    )
    .unwrap();
    let broken = failure(&broker.run("topic list --profile broken"));
    assert!(
        broken.contains("line") && !broken.contains(password),
        "{broken}"
    );
}

#[test]
fn a_token_works_from_a_variable_a_file_and_a_profile_until_it_is_revoked() {
    let work = data_dir();
    let dir = work.path();
    let init = klamm().current_dir(dir).args(["security", "init"]).output();
    assert!(init.unwrap().status.success());
    let broker = Secured::start(dir);
    let admin = |line: &str| broker.stdout(&format!("{line} --profile security/admin"));
    admin("acl add --role ops write topic orders");
    let printed = admin("token create --user robot --role ops --ttl 10m");
    let token = printed.strip_suffix('\n').unwrap();
    assert_eq!((token.lines().count(), token.split('.').count()), (1, 3));
    fs::write(dir.join("jwt"), &printed).unwrap();
    let written = admin("token create --user robot --role ops --out robot");
    assert!(written.contains("allowed.urls=file:///"), "{written}");
    assert_eq!(
        admin("token create --user robot --role ops --out robot"),
        written
    );
    for file in files(&dir.join("robot")) {
        let mode = file.metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{file:?}");
    }

    let explain = "acl explain write topic orders --profile";
    let with_variable = |value: &str| {
        let mut command = broker.command(&format!("{explain} security/admin"));
        command.env("KLAMM_TOKEN", value).output().unwrap()
    };
    for answer in [
        String::from_utf8(with_variable(token).stdout).unwrap(),
        broker.stdout(&format!("{explain} security/admin --token-file jwt")),
        broker.stdout(&format!("{explain} robot")),
    ] {
        assert!(answer.starts_with("allowed: User:robot"), "{answer}");
        assert!(answer.ends_with("through the role: ops\n"), "{answer}");
    }
    assert!(failure(&with_variable("")).contains("KLAMM_TOKEN"));
    fs::write(dir.join("schema"), r#""string""#).unwrap();
    broker.stdout("schema register orders-value schema --profile robot");
    let other = broker.run("schema register bills-value schema --profile robot");
    assert!(failure(&other).contains("40301"));
    for wrong in [
        "topic list --token-file jwt",
        "topic list --profile robot --token-file jwt --username robot",
        "token create --ttl 25h --profile security/admin",
    ] {
        assert_eq!(broker.run(wrong).status.code(), Some(2), "{wrong}");
    }

    // No file of another client is replaced, and none gets the caller's token.
    let replacing = broker.run("token create --out security/admin --profile security/admin");
    assert!(failure(&replacing).contains("already exists"));
    let replacing = broker.run("security certificate --client robot --out robot");
    assert!(failure(&replacing).contains("already exists"));
    admin("token create --out root");
    broker.stdout("user create shop --profile root");
    assert!(
        broker
            .stdout(&format!("{explain} shop"))
            .contains("User:shop")
    );

    admin("token revoke-all");
    let refused = failure(&with_variable(token));
    assert!(
        refused.contains("token") && !refused.contains(token),
        "{refused}"
    );
    failure(&broker.run("schema list --profile robot"));
    assert!(!broker.process.log().contains(token));
}
