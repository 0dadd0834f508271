//! Shows what the election of each replica would drop.

use crate::output::joined;
use klamm_model::{BrokerId, plural};
use klamm_protocol::choose_leader::{Choice, Loss, Response};

/// `winner` is marked.
pub fn describe(partition: &str, found: &Response, winner: BrokerId) -> String {
    let mut lines = vec![format!("{partition} has no leader.")];
    lines.extend(found.choices.iter().map(|choice| line(choice, winner)));
    if !found.absent_ids.is_empty() {
        lines.push(format!(
            "  Any choice also drops what only these brokers have, which are down or damaged: {}.",
            joined(&found.absent_ids)
        ));
    }
    lines.join("\n")
}

fn line(choice: &Choice, winner: BrokerId) -> String {
    let losses = Vec::from_iter(choice.losses.iter().map(describe_loss));
    format!(
        "  Broker {}{} ends at offset {}. Electing it drops {}.",
        choice.broker_id,
        if choice.broker_id == winner {
            " (the winner)"
        } else {
            ""
        },
        choice.end_offset,
        match losses.is_empty() {
            true => "nothing that a running replica has".into(),
            false => losses.join(", and "),
        }
    )
}

fn describe_loss(loss: &Loss) -> String {
    format!(
        "offsets {} to {} of broker {} ({}, at least {} committed)",
        loss.start_offset,
        loss.end_offset + -1,
        loss.broker_id,
        plural((loss.end_offset - loss.start_offset) as usize, "offset"),
        loss.committed
    )
}
