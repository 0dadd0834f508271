//! The topic configs of `klamm mirror`. Apache Kafka doesn't have them.

use std::collections::BTreeMap;
use std::sync::Arc;

use klamm_model::{MIRROR_CUT_OVER_CONFIG, MIRROR_SOURCE_CONFIG};

/// Whether a topic config is one of these.
pub(super) fn is_mirror_config(name: &str) -> bool {
    [MIRROR_SOURCE_CONFIG, MIRROR_CUT_OVER_CONFIG].contains(&name)
}

/// The source of a topic with these configs, until its cut-over.
pub fn mirror_source(set: &BTreeMap<String, String>) -> Option<Arc<str>> {
    let source = set.get(MIRROR_SOURCE_CONFIG)?.trim();
    let is_cut_over =
        (set.get(MIRROR_CUT_OVER_CONFIG)).is_some_and(|it| it.trim().eq_ignore_ascii_case("true"));
    (!source.is_empty() && !is_cut_over).then(|| source.into())
}
