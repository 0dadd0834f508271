//! The topic configs by which `klamm mirror` and the brokers agree on which topics are mirrors.

/// Identifies the topic that this one is a copy of. While it is set, only the mirror writes to the topic.
pub const MIRROR_SOURCE_CONFIG: &str = "klamm.mirror.source";
/// `true` makes a mirror an ordinary topic.
pub const MIRROR_CUT_OVER_CONFIG: &str = "klamm.mirror.cut.over";
