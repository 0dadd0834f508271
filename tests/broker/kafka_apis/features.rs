//! Features and their levels.

use klamm::model::ErrorCode;
use klamm::protocol::update_features::{FeatureUpdateKey, SAFE_DOWNGRADE, UPGRADE};
use klamm::protocol::{api_versions, update_features};
use klamm_harness::Setup;
use klamm_harness::wire::{Wire, greeting};

use super::ask;

/// The level of a feature in the cluster, which must be one that the broker supports.
fn level(wire: &mut Wire, name: &str) -> Option<i16> {
    let features = ask::<api_versions::Api>(wire, 4, &greeting());
    let mut supported = features.supported_features.iter();
    let mut finalized = features.finalized_features.iter();
    let supported = supported.find(|feature| feature.name == name)?;
    let level = finalized
        .find(|feature| feature.name == name)?
        .max_version_level;
    let levels = supported.min_version..=supported.max_version;
    assert!(levels.contains(&level), "{name}");
    Some(level)
}

#[test]
fn features_have_kafkas_levels() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    assert_eq!(level(&mut wire, "metadata.version"), Some(33));
    assert_eq!(level(&mut wire, "group.version"), Some(1));
    assert_eq!(
        level(&mut wire, "eligible.leader.replicas.version"),
        Some(1)
    );
    assert_eq!(level(&mut wire, "transaction.version"), Some(2));
}

#[test]
fn features_can_only_be_set_to_their_current_levels() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    let own = level(&mut wire, "klamm.metadata.version").unwrap();
    let mut update = |version, updates: &[(&str, i16, i8)]| {
        let updates = updates.iter();
        let updates = updates.map(|(feature, level, upgrade_type)| FeatureUpdateKey {
            feature: (*feature).into(),
            max_version_level: *level,
            upgrade_type: *upgrade_type,
            ..Default::default()
        });
        let request = update_features::Request {
            feature_updates: updates.collect(),
            ..Default::default()
        };
        let updated = ask::<update_features::Api>(&mut wire, version, &request);
        let message = updated.error_message.unwrap_or_default();
        (updated.error_code, updated.results.len(), message)
    };
    let current = [
        ("metadata.version", 33, UPGRADE),
        ("klamm.metadata.version", own, UPGRADE),
        ("group.version", 1, SAFE_DOWNGRADE),
    ];
    for version in 0..=2 {
        let results = if version < 2 { 3 } else { 0 };
        assert_eq!(
            update(version, &current),
            (ErrorCode::None, results, String::new())
        );
    }
    let refused = [
        (
            ("metadata.version", 29, SAFE_DOWNGRADE),
            "Local controller 1 only supports versions 33",
        ),
        (
            ("other.version", 1, UPGRADE),
            "Local controller 1 does not support this feature.",
        ),
        (
            ("group.version", -1, UPGRADE),
            "A feature version cannot be less than 0.",
        ),
        (
            ("group.version", 1, 7),
            "does not support the given upgrade type.",
        ),
        (
            ("klamm.metadata.version", own + 1, UPGRADE),
            "Invalid update version",
        ),
    ];
    for (asked, reason) in refused {
        let (code, results, message) = update(1, &[("group.version", 1, UPGRADE), asked]);
        assert_eq!(
            (code, results),
            (ErrorCode::InvalidUpdateVersion, 0),
            "{asked:?}"
        );
        assert!(message.contains(reason), "{message}");
    }
}
