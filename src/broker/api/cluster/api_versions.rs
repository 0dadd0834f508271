//! ApiVersions: the versions of the APIs, and the cluster's features.

use super::features::{Feature, features};
use crate::{Cluster, Session};
use klamm_model::ErrorCode;
use klamm_protocol::Encoding;
use klamm_protocol::api_versions::{
    FinalizedFeatureKey, NO_NODE, Request, Response, SupportedFeatureKey,
};

pub async fn answer(cluster: &Cluster, request: Request, session: &Session) -> Response {
    let (name, version) = (
        &request.client_software_name,
        &request.client_software_version,
    );
    let error_code = match is_plain(name) && is_plain(version) {
        true => check_destination(cluster, &request),
        false => ErrorCode::InvalidRequest,
    };
    if error_code.is_ok() {
        log::debug!("a client has connected: {name} {version}");
        session.set_client_software(name, version);
    }
    let response = match session.listener.encoding {
        Encoding::MessagePack => Response::of_message_pack(cluster.id.0.clone(), error_code),
        Encoding::Kafka => Response::of_kafka(error_code),
    };
    let image = cluster.image();
    let features = features(&image, cluster.node);
    Response {
        supported_features: features.iter().map(supported).collect(),
        finalized_features_epoch: i64::try_from(image.version()).unwrap_or(i64::MAX),
        finalized_features: features.iter().map(finalized).collect(),
        ..response
    }
}

/// A client may say whom it expects at this address, which another broker may have taken over (KIP-1242).
fn check_destination(cluster: &Cluster, request: &Request) -> ErrorCode {
    match (&request.cluster_id, request.node_id) {
        (None, NO_NODE) => ErrorCode::None,
        (None, _) | (Some(_), NO_NODE) => ErrorCode::InvalidRequest,
        (Some(id), node) if cluster.has_id(id) && node == cluster.node.0 => ErrorCode::None,
        _ => ErrorCode::RebootstrapRequired,
    }
}

fn supported(feature: &Feature) -> SupportedFeatureKey {
    SupportedFeatureKey {
        name: feature.name.to_owned(),
        min_version: *feature.supported.start(),
        max_version: *feature.supported.end(),
    }
}

fn finalized(feature: &Feature) -> FinalizedFeatureKey {
    FinalizedFeatureKey {
        name: feature.name.to_owned(),
        max_version_level: feature.level,
        min_version_level: feature.level,
    }
}

/// Whether a client's name or version is valid (KIP-511): letters and digits, with `-` and `.` between them. Older
/// versions of the request don't contain them, so they may be empty.
fn is_plain(text: &str) -> bool {
    let is_inner = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '.';
    let is_end = |c: Option<char>| c.is_none_or(|c| c.is_ascii_alphanumeric());
    text.chars().all(is_inner) && is_end(text.chars().next()) && is_end(text.chars().next_back())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_names_are_checked() {
        for name in [
            "",
            "a",
            "librdkafka",
            "apache-kafka-java",
            "4.3.1",
            "v1.7-rc.2",
        ] {
            assert!(is_plain(name), "{name}");
        }
        for name in ["-a", "a.", "a b", "a\nb", "größe", "a/b"] {
            assert!(!is_plain(name), "{name:?}");
        }
    }
}
