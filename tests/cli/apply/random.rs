//! Applies random files with random options, while somebody else changes the cluster with other commands.
//!
//! The oracle is a model of the cluster. It predicts whether a file is refused, and what the client library then finds.

use std::collections::{BTreeMap, BTreeSet};

use klamm::client::{Admin, Client, Resource};
use klamm::model::AclFilter;
use klamm_harness::env_number;
use klamm_harness::rng::Rng;

use super::Site;

const DAY_MS: i64 = 86_400_000;
/// The broker's default.
const WEEK_MS: i64 = 7 * DAY_MS;
/// As a file may have it, and in milliseconds.
const RETENTIONS: [(&str, i64); 5] = [
    ("1d", DAY_MS),
    ("604800000", WEEK_MS),
    ("30 d", 30 * DAY_MS),
    ("forever", -1),
    ("-1", -1),
];

#[derive(Clone, Debug, PartialEq)]
struct Topic {
    partitions: usize,
    retention_ms: Option<i64>,
    is_compacted: bool,
}

impl Topic {
    fn keeps_less_than(&self, old: &Topic) -> bool {
        let retention = |topic: &Topic| match topic.retention_ms {
            Some(-1) => i64::MAX,
            ms => ms.unwrap_or(WEEK_MS),
        };
        self.is_compacted != old.is_compacted
            || !self.is_compacted && retention(self) < retention(old)
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
struct Model {
    topics: BTreeMap<String, Topic>,
    /// Each user, and whether its ACL allows or denies.
    acls: BTreeSet<(String, bool)>,
}

impl Model {
    /// A state near this one, and a file that declares it.
    fn vary(&self, rng: &mut Rng) -> (Model, String) {
        let (mut model, mut topics, mut acls) = (Model::default(), Vec::new(), Vec::new());
        for name in ["a", "b", "c"] {
            if rng.one_in(5) {
                continue;
            }
            let (text, ms) = rng.pick(&RETENTIONS).unwrap();
            let old = self.topics.get(name);
            let topic = match old {
                Some(old) if rng.one_in(2) => old.clone(),
                _ => Topic {
                    partitions: (old.map_or(1, |old| old.partitions) + rng.below(2)
                        - usize::from(rng.one_in(8)))
                    .max(1),
                    retention_ms: (!rng.one_in(3)).then_some(ms),
                    is_compacted: old.is_some_and(|old| old.is_compacted) != rng.one_in(5),
                },
            };
            let retention = topic.retention_ms.map(|set| match set == ms {
                true => format!("retention.ms: {text}"),
                false => format!("retention.ms: {set}"),
            });
            let policy = topic
                .is_compacted
                .then(|| "cleanup.policy: compact".to_owned());
            let config = Vec::from_iter(retention.into_iter().chain(policy)).join(", ");
            topics.push(format!(
                "{{name: {name}, partitions: {}, config: {{{config}}}}}",
                topic.partitions
            ));
            model.topics.insert(name.into(), topic);
        }
        for (user, allows) in [("x", true), ("x", false), ("y", true)] {
            if self.acls.contains(&(user.into(), allows)) != rng.one_in(4) {
                let permission = if allows { "allow" } else { "deny" };
                acls.push(format!(
                    "{{principal: 'User:{user}', {permission}: read, resource: topic, name: a}}"
                ));
                model.acls.insert((user.into(), allows));
            }
        }
        let file = format!(
            "topics: [{}]\nacls: [{}]\n",
            topics.join(", "),
            acls.join(", ")
        );
        (model, file)
    }

    /// The state after the file was applied, or `None` if that must be refused.
    fn after(&self, declared: &Model, options: &str) -> Option<Model> {
        let mut next = if options.contains("--prune") {
            Model::default()
        } else {
            self.clone()
        };
        next.topics.extend(declared.topics.clone());
        next.acls.extend(declared.acls.clone());
        let pairs = || {
            self.topics
                .iter()
                .map(|(name, old)| (old, next.topics.get(name)))
        };
        let shrinks =
            pairs().any(|(old, new)| new.is_some_and(|new| new.partitions < old.partitions));
        let deletes = pairs().any(|(old, new)| new.is_none_or(|new| new.keeps_less_than(old)));
        let revokes = self.acls.difference(&next.acls).any(|acl| acl.1)
            || next.acls.difference(&self.acls).any(|acl| !acl.1);
        let lacks = |option| !options.contains(option);
        (!(shrinks || deletes && lacks("--delete-records") || revokes && lacks("--revoke")))
            .then_some(next)
    }

    async fn read(admin: &Admin) -> Model {
        let mut model = Model::default();
        for topic in admin
            .newest_topics()
            .await
            .unwrap()
            .into_iter()
            .filter(|topic| !topic.is_internal)
        {
            let configs = admin
                .describe_configs(&Resource::Topic(topic.name.to_string()))
                .await
                .unwrap();
            let own = |name| {
                configs
                    .iter()
                    .find(|config| config.name == name && config.config_source == 1)?
                    .value
                    .clone()
            };
            let described = Topic {
                partitions: topic.partitions.len(),
                retention_ms: own("retention.ms").map(|ms| ms.parse().unwrap()),
                is_compacted: own("cleanup.policy").is_some(),
            };
            model.topics.insert(topic.name.to_string(), described);
        }
        for acl in admin.describe_acls(&AclFilter::default()).await.unwrap() {
            let user = acl.principal.user_name().unwrap().to_owned();
            model.acls.insert((user, acl.permission.name() == "allow"));
        }
        model
    }
}

#[tokio::test]
async fn the_cluster_becomes_what_the_file_declares_or_stays_as_it_was() {
    let (site, mut rng) = (Site::start(), Rng::from_environment());
    let admin = Client::connect(&*site.broker.address)
        .await
        .unwrap()
        .admin();
    for _ in 0..env_number("KLAMM_APPLY_ROUNDS", 40) {
        let interference = [
            "topic alter a --config retention.ms=90d",
            "topic alter b --default retention.ms",
            "topic create d --if-not-exists",
            "acl add --user z read topic a",
        ];
        site.run(rng.pick(&interference).unwrap());
        let before = Model::read(&admin).await;
        let (declared, file) = before.vary(&mut rng);
        let chosen = ["--prune", "--delete-records", "--revoke"]
            .into_iter()
            .filter(|_| rng.one_in(2));
        let options = Vec::from_iter(chosen).join(" ");
        let expected = before.after(&declared, &options);

        let drifts = expected.as_ref() != Some(&before);
        let (code, printed) = site.apply(&file, &format!("{options} --check"));
        assert_eq!(
            code,
            if drifts { 3 } else { 0 },
            "{before:?}\n{file}{options}\n{printed}"
        );
        let (code, printed) = site.apply(&file, &options);
        let context = format!("{before:?}\n{file}{options}\n{printed}");
        assert_eq!(code, i32::from(expected.is_none()), "{context}");
        assert_eq!(
            Model::read(&admin).await,
            expected.unwrap_or(before),
            "{context}"
        );
    }
}
