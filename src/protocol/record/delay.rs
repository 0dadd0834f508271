//! The headers that delay a record's delivery to share groups.

use klamm_model::Timestamp;
use klamm_model::queue::{DELAY_HEADER, DELIVER_AT_HEADER};

use crate::RecordView;

impl RecordView<'_> {
    /// When the record is due, if its headers delay it. Fails if they are malformed, or name a time that is more than `max_ms`
    /// after `now`.
    #[doc(hidden)]
    pub fn due(&self, now: Timestamp, max_ms: i64) -> Result<Option<Timestamp>, String> {
        let mut delays = self
            .headers
            .iter()
            .filter(|it| [DELAY_HEADER, DELIVER_AT_HEADER].contains(&it.key));
        let Some(header) = delays.next() else {
            return Ok(None);
        };
        if delays.next().is_some() {
            return Err(format!(
                "it may have only one {DELAY_HEADER} or {DELIVER_AT_HEADER}"
            ));
        }
        let text = header.value.and_then(|it| str::from_utf8(it).ok());
        let Some(ms @ 0..) = text.and_then(|it| it.trim().parse::<i64>().ok()) else {
            return Err(format!(
                "its header {} must be milliseconds in decimal digits",
                header.key
            ));
        };
        let due = match header.key {
            DELAY_HEADER => self.timestamp.0.saturating_add(ms),
            _ => ms,
        };
        match due.saturating_sub(now.0) {
            wait if wait > max_ms => Err(format!(
                "it is due in {wait} ms, but klamm.delay.max.ms is {max_ms}"
            )),
            _ => Ok(Some(Timestamp(due))),
        }
    }
}
