//! Users, roles, ACLs and quotas.

use klamm::client::{Credentials, ScramMechanism};
use klamm::model::ErrorCode;
use klamm_harness::batches::batch;
use klamm_harness::requests::ACKS_ALL;
use klamm_harness::security::set_password;

use crate::Subject;
use crate::fixture::Release;
use crate::server::Server;

pub const SUBJECT: Subject = Subject {
    since: Release(0, 2, 0),
    write,
    check,
    resume,
};

const USERS: [(ScramMechanism, &str, &str); 2] = [
    (ScramMechanism::Sha256, "alice", "the password of alice"),
    (ScramMechanism::Sha512, "bob", "the password of bob"),
];

const COMMANDS: [&str; 9] = [
    "role add ops bob",
    "acl add --user alice write topic shop-*",
    "acl add --role ops read group billing",
    "acl add --user bob --deny --host 192.0.2.7 all topic *",
    "acl add --user bob write topic shop-orders",
    "acl remove --user bob write topic shop-orders",
    "quota set --user alice --produce 10MiB",
    "quota set --client-id batch --request-time 12.5%",
    "quota set --default-ip --connections 1000",
];

/// Commands, and the rows that they print below their header.
const LISTS: [(&str, &[&str]); 3] = [
    ("role list", &["ops User:bob"]),
    (
        "acl list",
        &[
            "Role:ops allow read group literal billing *",
            "User:alice allow write topic prefixed shop- *",
            "User:bob deny all topic literal * 192.0.2.7",
        ],
    ),
    (
        "quota list",
        &[
            "- - (default) connections 1000/s",
            "- batch - request-time 12.5%",
            "alice - - produce 10MiB/s",
        ],
    ),
];

fn write(server: &Server) {
    for (mechanism, name, password) in USERS {
        set_password(&mut server.wire(), mechanism, name, "replaced");
        set_password(&mut server.wire(), mechanism, name, password);
    }
    for command in COMMANDS {
        server.run(command);
    }
}

fn check(server: &Server) {
    for (mechanism, name, password) in USERS {
        for (attempt, works) in [(password, true), ("replaced", false)] {
            let credentials = Credentials::scram(mechanism, name, attempt);
            let answer = server.wire().try_log_in(&credentials);
            assert_eq!(answer.error_code.is_ok(), works, "{name}: {answer:?}");
        }
    }
    for (command, expected) in LISTS {
        let unpadded = |row: &str| Vec::from_iter(row.split_whitespace()).join(" ");
        let mut rows = Vec::from_iter(server.run(command).lines().skip(1).map(unpadded));
        rows.sort();
        assert_eq!(rows, expected, "{command}");
    }
}

fn resume(server: &Server) {
    server.create_topic("shop-orders", 1, &[]);
    let verdicts = [ErrorCode::None, ErrorCode::TopicAuthorizationFailed];
    for ((mechanism, name, password), verdict) in USERS.into_iter().zip(verdicts) {
        let mut wire = server.wire();
        let answer = wire.try_log_in(&Credentials::scram(mechanism, name, password));
        assert_eq!(answer.error_code, ErrorCode::None);
        let result = wire.produce("shop-orders", 0, ACKS_ALL, batch(&["order"]));
        assert_eq!(result.error_code, verdict, "{name}");
    }
}
