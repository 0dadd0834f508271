//! The versions that this node supports.

use std::ops::RangeInclusive;

use klamm_engine::metadata::METADATA_VERSION;
use klamm_protocol::peer::VERSIONS;

/// The versions of everything on which nodes must agree. The default is those of this build. Chaos tests simulate other
/// builds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Versions {
    /// The latest supported metadata version. All earlier ones are supported too.
    pub metadata_max: u16,
    /// The supported versions of the protocol between nodes.
    pub links: RangeInclusive<u16>,
}

impl Default for Versions {
    fn default() -> Versions {
        Versions {
            metadata_max: METADATA_VERSION,
            links: VERSIONS,
        }
    }
}
