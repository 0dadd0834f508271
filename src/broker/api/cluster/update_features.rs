//! UpdateFeatures (KIP-584). Levels can't be changed manually, so only a request for the current level succeeds.

use std::cmp::Ordering;

use super::features::{Feature, features};
use crate::{Cluster, Session, with_error};
use klamm_model::{BrokerId, ErrorCode, Refusal};
use klamm_protocol::update_features::{
    FeatureUpdateKey, Request, Response, SAFE_DOWNGRADE, UNSAFE_DOWNGRADE, UPGRADE,
    UpdatableFeatureResult,
};

pub async fn answer(cluster: &Cluster, request: Request, _: &Session) -> Response {
    let features = features(&cluster.image(), cluster.node);
    let updates = request.feature_updates.iter();
    let mut refused = updates.filter_map(|update| check(&features, update, cluster.node).err());
    if let Some(reason) = refused.next() {
        let message = format!(
            "The update failed for all features since the following feature had an error: {reason}"
        );
        let refusal = Refusal::new(ErrorCode::InvalidUpdateVersion, message);
        return with_error!(refusal, Response);
    }
    let updates = request.feature_updates.iter();
    let results = updates.map(|update| UpdatableFeatureResult {
        feature: update.feature.clone(),
        ..Default::default()
    });
    Response {
        results: results.collect(),
        ..Default::default()
    }
}

/// The checks have Kafka's order and messages, which tools show.
fn check(features: &[Feature], update: &FeatureUpdateKey, node: BrokerId) -> Result<(), String> {
    let (name, requested) = (&*update.feature, update.max_version_level);
    let invalid = |reason: &str| {
        Err(format!(
            "Invalid update version {requested} for feature {name}. {reason}"
        ))
    };
    if ![UPGRADE, SAFE_DOWNGRADE, UNSAFE_DOWNGRADE].contains(&update.upgrade_type) {
        return invalid("The controller does not support the given upgrade type.");
    }
    if requested < 0 {
        return invalid("A feature version cannot be less than 0.");
    }
    let Some(feature) = features.iter().find(|feature| feature.name == name) else {
        return match requested {
            0 => Ok(()),
            _ => invalid(&format!(
                "Local controller {node} does not support this feature."
            )),
        };
    };
    if !feature.supported.contains(&requested) {
        let (from, to) = (feature.supported.start(), feature.supported.end());
        let range = match from == to {
            true => from.to_string(),
            false => format!("{from}-{to}"),
        };
        return invalid(&format!(
            "Local controller {node} only supports versions {range}"
        ));
    }
    let is_upgrade = update.upgrade_type == UPGRADE;
    match requested.cmp(&feature.level) {
        Ordering::Equal => Ok(()),
        Ordering::Less if is_upgrade => invalid(
            "Can't downgrade the version of this feature without setting the upgrade type to either safe or \
             unsafe downgrade.",
        ),
        Ordering::Less => invalid("Can't downgrade the version of this feature."),
        Ordering::Greater if !is_upgrade => invalid("Can't downgrade to a newer version."),
        Ordering::Greater => {
            invalid("It is raised by the first change that needs it, and can't be raised manually.")
        }
    }
}
