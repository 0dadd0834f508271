//! Sets that a source keeps beside its offsets, and that may be too large for its memory.
//!
//! A source adds and removes members with a [`Batch`](crate::Batch), and reads them page by page with
//! [`TaskContext::read_set`](crate::TaskContext::read_set). A reset of the connector's offsets empties its sets.

/// Where a set's log continues. `(0, 0)` is its beginning. It belongs in the source's offset.
pub type SetPosition = (u64, i64);

/// An entry in a set's log. A member's last entry counts, and earlier ones disappear over time.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct SetChange {
    /// The source chooses the numbers of its sets.
    pub set: u32,
    /// At most a few KiB.
    pub member: String,
    /// Otherwise it is removed.
    pub is_added: bool,
}

impl SetChange {
    /// Adds or removes a member.
    pub fn new(set: u32, member: String, is_added: bool) -> SetChange {
        SetChange {
            set,
            member,
            is_added,
        }
    }
}

/// Committed entries of one set.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SetPage {
    /// In order, each with the position after it.
    pub changes: Vec<(SetChange, SetPosition)>,
    /// Where the next page begins. It may advance although this one is empty.
    pub end: SetPosition,
}
