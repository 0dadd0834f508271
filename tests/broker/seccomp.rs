//! A broker under a seccomp filter that forbids the system calls which it can do without.
#![cfg(target_os = "linux")]

use std::io;
use std::os::unix::process::CommandExt;

use klamm_harness::{Broker, Setup};
use seccompiler::{BpfProgram, SeccompAction, SeccompFilter, apply_filter};

const OPTIONAL_CALLS: [(&str, i64); 8] = [
    ("cachestat", 451),
    ("fadvise64", libc::SYS_fadvise64),
    ("fallocate", libc::SYS_fallocate),
    ("preadv2", libc::SYS_preadv2),
    ("renameat2", libc::SYS_renameat2),
    ("sendfile", libc::SYS_sendfile),
    ("setpriority", libc::SYS_setpriority),
    ("syncfs", libc::SYS_syncfs),
];
const RECORDS: usize = 40;

fn start_filtered(setup: &Setup, calls: &[i64], action: SeccompAction) -> Broker {
    let rules = calls.iter().map(|call| (*call, Vec::new())).collect();
    let architecture = std::env::consts::ARCH.try_into().unwrap();
    let filter = SeccompFilter::new(rules, SeccompAction::Allow, action, architecture);
    let filter = BpfProgram::try_from(filter.unwrap()).unwrap();
    let mut command = setup.command();
    // SAFETY: applying a filter only makes system calls.
    unsafe {
        command.pre_exec(move || apply_filter(&filter).map_err(|_| io::Error::last_os_error()))
    };
    setup.try_start_by(command).unwrap()
}

/// Returns what the last broker has logged.
fn write_crash_and_read(calls: &[i64], action: SeccompAction) -> String {
    let setup = Setup::new().with("log.direct_io", "'always'");
    let broker = start_filtered(&setup, calls, action.clone());
    let mut wire = broker.connect();
    wire.create_topic("orders", 20, &[("segment.bytes", "1048576")]);
    let value = "x".repeat(100_000);
    for _ in 0..RECORDS {
        wire.append("orders", &[&value]);
    }
    assert_eq!(wire.read_all("orders", 0).len(), RECORDS);
    broker.kill();
    let broker = start_filtered(&setup, calls, action);
    assert_eq!(broker.connect().read_all("orders", 0).len(), RECORDS);
    let log = broker.log();
    broker.stop();
    log
}

fn serves_without_optional_calls(action: SeccompAction) {
    let log = write_crash_and_read(&OPTIONAL_CALLS.map(|(_, number)| number), action);
    for (name, _) in OPTIONAL_CALLS {
        let notice = format!("the system call {name} isn't available");
        assert_eq!(log.matches(&notice).count(), 1, "{name}: {log}");
    }
}

#[test]
fn a_broker_serves_under_a_filter_that_kills_for_optional_calls() {
    serves_without_optional_calls(SeccompAction::KillProcess);
}

#[test]
fn a_broker_serves_under_a_filter_that_refuses_optional_calls() {
    for errno in [libc::EPERM, libc::EACCES] {
        serves_without_optional_calls(SeccompAction::Errno(errno as u32));
    }
}

#[test]
fn a_broker_serves_under_a_filter_that_refuses_statx() {
    let refuse = SeccompAction::Errno(libc::EPERM as u32);
    write_crash_and_read(&[libc::SYS_statx], refuse);
}
