//! Starts the log cleaner, and passes changes of its configs on to it.

use std::io;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use klamm_actors::service::{OnFailure, Services};
use klamm_engine::metadata::{BrokerDefaults, MetadataImage};
use klamm_model::BrokerId;
use klamm_storage::cleaner::{Cleaner, CleanerSettings};

pub fn start_cleaner(
    node: BrokerId,
    defaults: BrokerDefaults,
    mut images: watch::Receiver<Arc<MetadataImage>>,
    services: &Services,
) -> io::Result<Arc<Cleaner>> {
    let settings_in = move |image: &MetadataImage| settings(&defaults.as_of(image, Some(node)));
    let started = Arc::new(Cleaner::start(settings_in(&images.borrow()))?);
    let cleaner = started.clone();
    services.start("cleaner_configs", OnFailure::Restart, async move || {
        loop {
            let wanted = settings_in(&images.borrow_and_update());
            if wanted != cleaner.settings() {
                cleaner.configure(wanted)?;
            }
            if images.changed().await.is_err() {
                return io::Result::Ok(());
            }
        }
    });
    Ok(started)
}

fn settings(configs: &BrokerDefaults) -> CleanerSettings {
    let rate: f64 = number(configs, "log.cleaner.io.max.bytes.per.second");
    CleanerSettings {
        threads: number(configs, "log.cleaner.threads"),
        maps_bytes: number(configs, "log.cleaner.dedupe.buffer.size"),
        backoff: Duration::from_millis(number(configs, "log.cleaner.backoff.ms")),
        bytes_per_second: (rate < f64::MAX).then_some(rate),
    }
}

fn number<T: FromStr>(configs: &BrokerDefaults, name: &str) -> T {
    let value = configs.value(name).and_then(|it| it.parse().ok());
    value.expect("the catalogue has this config, and has checked its value")
}
