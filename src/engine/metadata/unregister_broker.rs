//! UnregisterBroker: removes the registration of a broker that is permanently gone (KIP-631).

use super::broker_catalogue::CORDONED_LOG_DIRS;
use super::fence_broker::{HasKept, Loss, take_away};
use super::sweep::{Sweep, is_full};
use super::{BrokerDefaults, MetadataCommand, MetadataImage, Refusal};
use klamm_model::{BrokerId, ErrorCode};

/// Unregisters the broker. It stops being an eligible leader. It stays the last known leader of the partitions that it
/// led, unless it comes back with a different disk. Its replicas stay assigned to it, as in Kafka; a reassignment can
/// move them to other brokers. Its cordon ends, so that it doesn't apply to a later node with the same id.
///
/// | refused with | because |
/// |---|---|
/// | BROKER_ID_NOT_REGISTERED | the broker isn't registered |
/// | INVALID_REQUEST | the broker isn't fenced: it would keep running as if it were registered, but be in no ISR |
pub fn unregister_broker(
    image: &MetadataImage,
    broker: BrokerId,
    defaults: &BrokerDefaults,
) -> Result<Vec<MetadataCommand>, Refusal> {
    let Some(known) = image.broker(broker) else {
        let message = format!("Broker ID {broker} is not currently registered.");
        return Err(Refusal::new(ErrorCode::BrokerIdNotRegistered, message));
    };
    if !known.is_fenced() {
        let message = format!("Broker {broker} is running. Stop it first.");
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    }
    let loss = Loss::of_broker(broker, HasKept::Something);
    let mut commands = take_away(Sweep::new(image, defaults), &loss);
    if !is_full(&commands) {
        if image.is_cordoned(broker) {
            commands.push(MetadataCommand::SetBrokerConfigs {
                broker: Some(broker),
                set: [].into(),
                removed: [CORDONED_LOG_DIRS.to_owned()].into(),
            });
        }
        commands.push(MetadataCommand::UnregisterBroker {
            id: broker,
            epoch: known.epoch,
        });
    }
    Ok(commands)
}
