//! The metadata version of the cluster, and when it is upgraded.
//!
//! A node that reads a command of a later version than its build supports has to stop. So nothing of a later version
//! may be proposed until all nodes support that version. Each broker reports the latest version that its build supports
//! when it registers, as KRaft brokers do with their features. If the commands of a change need a later version than
//! the cluster's, the same proposal upgrades the cluster to exactly that version, provided that all registered brokers
//! and all voters support it. Otherwise the change is refused, and the refusal names the nodes that don't support the
//! version (`docs/internals/adr/0025-metadata-version.md`).
//!
//! So the nodes of a cluster can be upgraded one at a time, in any order. They can also be downgraded as long as no
//! change has needed a new version. Registrations and changes are replayed in one order, so no node with an earlier
//! build can join unnoticed during an upgrade of the version: it either registers before and is taken into account, or
//! registers after and is refused.

use super::change::Decided;
use super::register_broker::BrokerRegistration;
use super::{MetadataCommand, MetadataImage, Refusal, VERSION_OF_RECOVERY};
use klamm_model::{BrokerId, ErrorCode};

/// The latest version that a build may support if it doesn't report one.
const UNREPORTED_VERSION_MAX: u16 = 5;

/// Returns the commands. If they need a later metadata version, the command that upgrades it comes first. `gone` is a
/// broker whose supported version doesn't count.
///
/// Refused with UNSUPPORTED_VERSION if any other node isn't known to support the version.
pub(super) fn raised_for(
    image: &MetadataImage,
    commands: Vec<MetadataCommand>,
    voters: &[BrokerId],
    gone: Option<BrokerId>,
) -> Decided {
    let version = commands.iter().map(MetadataCommand::needs).max();
    let Some(version) = version.filter(|version| *version > image.metadata_version()) else {
        return Ok(commands);
    };
    check_supported(image, version, voters, gone)?;
    let raise = raise_to(image, version);
    Ok(match commands == raise {
        true => raise,
        false => raise.into_iter().chain(commands).collect(),
    })
}

/// The command that upgrades the cluster to this version, unless it has that already.
pub(super) fn raise_to(image: &MetadataImage, version: u16) -> Vec<MetadataCommand> {
    let raise = MetadataCommand::SetMetadataVersion { version };
    Vec::from_iter((version > image.metadata_version()).then_some(raise))
}

impl MetadataImage {
    /// Whether all brokers can report their logs, so that elections from outside the ISR go by those.
    pub fn compares_logs(&self) -> bool {
        self.metadata_version() >= VERSION_OF_RECOVERY
            || (self.brokers()).all(|it| it.metadata_version_max >= Some(VERSION_OF_RECOVERY))
    }

    /// Fails if a registered broker prevents this metadata version. For changes that an active controller of an earlier
    /// build would make without raising the version.
    pub fn check_brokers_support(&self, version: u16) -> Result<(), Refusal> {
        match self.metadata_version() >= version {
            true => Ok(()),
            false => check_supported(self, version, &[], None),
        }
    }
}

fn check_supported(
    image: &MetadataImage,
    version: u16,
    voters: &[BrokerId],
    gone: Option<BrokerId>,
) -> Result<(), Refusal> {
    let behind = held_back_by(image, version, voters, gone);
    if !behind.is_empty() {
        let message = format!(
            "This needs metadata version {version}, but the cluster is at version {}, because {}. Upgrade all nodes to a build that supports version {version} first.",
            image.metadata_version(),
            behind.join(", ")
        );
        return Err(Refusal::new(ErrorCode::UnsupportedVersion, message));
    }
    Ok(())
}

/// A description of each node that isn't known to support this version, for the error message.
fn held_back_by(
    image: &MetadataImage,
    version: u16,
    voters: &[BrokerId],
    gone: Option<BrokerId>,
) -> Vec<String> {
    let counts = |id: BrokerId| gone != Some(id);
    let brokers = image.brokers().filter(|broker| counts(broker.id));
    let behind = brokers.filter_map(|broker| match broker.metadata_version_max {
        Some(known) if known >= version => None,
        Some(known) => Some(format!(
            "broker {} supports only versions up to {known}",
            broker.id
        )),
        None => Some(format!(
            "broker {} doesn't report which versions it supports",
            broker.id
        )),
    });
    let is_missing = |id: &BrokerId| counts(*id) && image.broker(*id).is_none();
    let missing = voters.iter().copied().filter(is_missing);
    let missing = missing.map(|id| format!("voter {id} isn't registered"));
    behind.chain(missing).collect()
}

/// Refuses a broker that doesn't support the cluster's metadata version.
pub(super) fn check_knows(
    image: &MetadataImage,
    broker: &BrokerRegistration,
) -> Result<(), Refusal> {
    let known = broker
        .metadata_version_max
        .unwrap_or(UNREPORTED_VERSION_MAX);
    let spoken = image.metadata_version();
    if known >= spoken {
        return Ok(());
    }
    let message = format!(
        "Broker {} supports only metadata versions up to {known}, but the cluster uses version {spoken}: upgrade it.",
        broker.id
    );
    Err(Refusal::new(ErrorCode::UnsupportedVersion, message))
}
