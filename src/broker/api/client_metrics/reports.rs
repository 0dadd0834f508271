//! The last report of each client, within limits. Clients that are already reporting keep their room.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use klamm_protocol::describe_client_metrics::{ClientReport, Label, MetricValue};

const CLIENTS_MAX: usize = 1_000;
const VALUES_OF_CLIENT_MAX: usize = 2_000;
/// For all values together. It bounds both their memory and their part of a scrape.
const BYTES_MAX: usize = 16 << 20;

#[derive(Default)]
pub struct Reports {
    /// By instance id and principal, so that nobody can replace the values of another user.
    clients: BTreeMap<(String, String), Kept>,
    pub dropped: u64,
}

struct Kept {
    report: Arc<ClientReport>,
    bytes: usize,
    until: Instant,
}

impl Reports {
    pub fn replace(&mut self, mut report: ClientReport, now: Instant, kept: Duration) {
        let key = (report.instance_id.clone(), report.principal.clone());
        self.clients
            .retain(|other, it| now < it.until && *other != key);
        let room = match self.clients.len() < CLIENTS_MAX {
            true => BYTES_MAX - self.clients.values().map(|it| it.bytes).sum::<usize>(),
            false => 0,
        };
        let (mut fitting, mut bytes) = (0, 0);
        for value in report.values.iter().take(VALUES_OF_CLIENT_MAX) {
            let total = bytes + size(&report, value);
            if total > room {
                break;
            }
            (fitting, bytes) = (fitting + 1, total);
        }

        report.dropped = (report.values.len() - fitting) as u64;
        self.dropped += report.dropped;
        if fitting > 0 {
            report.values.truncate(fitting);
            report.values.shrink_to_fit();
            self.clients.insert(
                key,
                Kept {
                    report: Arc::new(report),
                    bytes,
                    until: now + kept,
                },
            );
        }
    }

    pub fn current(&mut self, now: Instant) -> Vec<Arc<ClientReport>> {
        self.clients.retain(|_, it| now < it.until);
        self.clients.values().map(|it| it.report.clone()).collect()
    }
}

/// The client's names count for each value, since a scrape repeats them.
fn size(report: &ClientReport, value: &MetricValue) -> usize {
    let labels = value
        .labels
        .iter()
        .map(|it| size_of::<Label>() + it.name.len() + it.value.len());
    let names = [
        &report.instance_id,
        &report.principal,
        &report.client_id,
        &report.software,
        &value.name,
    ]
    .map(String::len);
    size_of::<MetricValue>() + labels.chain(names).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: Duration = Duration::from_secs(60);

    fn report(client: usize, values: usize) -> ClientReport {
        ClientReport {
            instance_id: client.to_string(),
            values: vec![MetricValue::default(); values],
            ..Default::default()
        }
    }

    #[test]
    fn a_further_client_is_dropped_until_the_others_have_expired() {
        let (mut reports, now) = (Reports::default(), Instant::now());
        (0..=CLIENTS_MAX).for_each(|client| reports.replace(report(client, 2), now, MINUTE));
        reports.replace(report(0, 3), now, MINUTE);
        assert_eq!(
            (reports.current(now).len(), reports.dropped),
            (CLIENTS_MAX, 2)
        );

        reports.replace(report(CLIENTS_MAX, 1), now + MINUTE, MINUTE);
        assert_eq!(
            reports.current(now + MINUTE),
            [Arc::new(report(CLIENTS_MAX, 1))]
        );
    }

    #[test]
    fn a_long_client_id_counts_for_each_value() {
        let (mut reports, now) = (Reports::default(), Instant::now());
        reports.replace(
            ClientReport {
                client_id: "x".repeat(BYTES_MAX / 16),
                ..report(0, 20)
            },
            now,
            MINUTE,
        );
        assert_eq!(
            (reports.current(now)[0].values.len(), reports.dropped),
            (15, 5)
        );
    }
}
