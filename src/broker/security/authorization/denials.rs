//! Counts denials in a table of limited size, and limits how many of them are logged.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use klamm_model::{Operation, Principal, Resource, ResourceType, lock};

/// The most rows of the table.
const ROWS_MAX: usize = 10_000;
/// The most rows of one principal, so that it leaves room for others.
const ROWS_OF_A_PRINCIPAL_MAX: usize = 5_000;
/// A resource with a longer name gets no row.
const NAME_BYTES_MAX: usize = 512;
/// A row is logged once in this time.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// The most lines in [`LOG_INTERVAL`].
const LINES_MAX: u32 = 100;

/// Something that the ACLs haven't allowed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denial {
    /// Who has tried it.
    pub principal: Principal,
    /// The missing right.
    pub operation: Operation,
    /// The type of the resource.
    pub resource_type: ResourceType,
    /// The name of the resource.
    pub resource_name: String,
    /// How often.
    pub count: u64,
}

/// The denials of all connections.
#[derive(Default)]
pub(super) struct Denials(Mutex<Table>);

#[derive(Default)]
struct Table {
    principals: BTreeMap<Principal, Rows>,
    rows: usize,
    /// The denials without a row.
    overflow: u64,
    /// When the current interval of the log began, and its lines.
    logged: Option<(Instant, u32)>,
}

/// The rows of one principal.
#[derive(Default)]
struct Rows {
    by_right: BTreeMap<(ResourceType, Operation), BTreeMap<Box<str>, Row>>,
    len: usize,
}

#[derive(Default)]
struct Row {
    count: u64,
    logged: Option<Instant>,
}

impl Denials {
    /// Counts a denial, and returns whether to log it.
    pub fn count(&self, principal: &Principal, operation: Operation, on: Resource<'_>) -> bool {
        lock(&self.0).count(principal, operation, on, Instant::now())
    }

    /// All rows, and the number of denials without one.
    pub fn list(&self) -> (Vec<Denial>, u64) {
        let table = lock(&self.0);
        let principals = table.principals.iter();
        let denials = principals.flat_map(|(principal, rows)| rows.list(principal));
        (denials.collect(), table.overflow)
    }
}

impl Table {
    fn count(
        &mut self,
        principal: &Principal,
        operation: Operation,
        resource: Resource<'_>,
        now: Instant,
    ) -> bool {
        let is_recent = |at: Instant| now.duration_since(at) < LOG_INTERVAL;
        let interval = self.logged.filter(|(began, _)| is_recent(*began));
        let (began, lines) = interval.unwrap_or((now, 0));
        let mut is_logged = lines < LINES_MAX;
        match self.row(principal, operation, resource) {
            Some(row) => {
                row.count += 1;
                is_logged &= !row.logged.is_some_and(is_recent);
                if is_logged {
                    row.logged = Some(now);
                }
            }
            None => self.overflow += 1,
        }
        self.logged = Some((began, lines + u32::from(is_logged)));
        is_logged
    }

    /// Finds or adds a row. `None` if it doesn't fit.
    fn row(
        &mut self,
        principal: &Principal,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Option<&mut Row> {
        let right = (resource.kind, operation);
        let rows = self.principals.get(principal);
        let names = rows.and_then(|rows| rows.by_right.get(&right));
        if !names.is_some_and(|names| names.contains_key(resource.name)) {
            if self.rows >= ROWS_MAX
                || rows.is_some_and(|rows| rows.len >= ROWS_OF_A_PRINCIPAL_MAX)
                || resource.name.len() > NAME_BYTES_MAX
            {
                return None;
            }
            let rows = self.principals.entry(principal.clone()).or_default();
            let names = rows.by_right.entry(right).or_default();
            names.insert(resource.name.into(), Row::default());
            rows.len += 1;
            self.rows += 1;
        }
        let rows = self.principals.get_mut(principal)?;
        rows.by_right.get_mut(&right)?.get_mut(resource.name)
    }
}

impl Rows {
    fn list<'a>(&'a self, principal: &'a Principal) -> impl Iterator<Item = Denial> + 'a {
        let rights = self.by_right.iter();
        rights.flat_map(move |(&(resource_type, operation), names)| {
            names.iter().map(move |(name, row)| Denial {
                principal: principal.clone(),
                operation,
                resource_type,
                resource_name: name.to_string(),
                count: row.count,
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Operation::Read;

    fn read(table: &mut Table, user: &str, topic: impl ToString, now: Instant) -> bool {
        let topic = topic.to_string();
        table.count(&Principal::user(user), Read, Resource::topic(&topic), now)
    }

    #[test]
    fn the_log_has_a_row_once_a_minute_and_a_limit_for_all() {
        let (mut table, now) = (Table::default(), Instant::now());
        assert!(read(&mut table, "a", "t", now));
        assert!(!read(&mut table, "a", "t", now + LOG_INTERVAL / 2));
        let logged = (0..1_000).filter(|topic| read(&mut table, "b", topic, now));
        assert_eq!(logged.count(), LINES_MAX as usize - 1);
        assert!(read(&mut table, "a", "t", now + LOG_INTERVAL));
        assert!(read(&mut table, "b", 999, now + LOG_INTERVAL));
    }

    #[test]
    fn a_full_table_counts_its_rows_and_what_does_not_fit() {
        let (mut table, now) = (Table::default(), Instant::now());
        read(&mut table, "a", "t".repeat(NAME_BYTES_MAX + 1), now);
        for user in ["a", "b"] {
            for topic in 0..=ROWS_OF_A_PRINCIPAL_MAX {
                read(&mut table, user, topic, now);
            }
        }
        read(&mut table, "c", 0, now);
        read(&mut table, "a", 0, now);
        let (denials, overflow) = Denials(Mutex::new(table)).list();
        assert_eq!((denials.len(), overflow), (ROWS_MAX, 4));
        assert_eq!((&*denials[0].resource_name, denials[0].count), ("0", 2));
    }
}
