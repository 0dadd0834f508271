//! Share groups: their members, their records and their start offsets.

pub mod alter_share_group_offsets;
pub mod delete_share_group_offsets;
pub mod describe_share_group_offsets;
pub mod prepare_queue;
pub mod sessions;
pub mod share_acknowledge;
pub mod share_fetch;
pub mod share_group_describe;
pub mod share_group_heartbeat;
mod state;

pub use state::delete_state;
