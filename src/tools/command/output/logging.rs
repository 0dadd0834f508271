//! The log on stderr.

use klamm_config::log_levels::{self, LogLevels};

use super::escape;

/// Logs with these filters, unless `RUST_LOG` is set.
pub fn start_logging(default: &str) {
    let filters = std::env::var("RUST_LOG").map(|filters| log_levels::by_crate(&filters));
    log_levels::update(|levels| *levels = LogLevels::new(filters.as_deref().unwrap_or(default)));
    let logger = env_logger::Builder::new()
        .filter_level(log::LevelFilter::Trace)
        .parse_write_style(&std::env::var("RUST_LOG_STYLE").unwrap_or_default())
        .format_timestamp_millis()
        .build();
    // It fails only if the process has a logger already.
    _ = log::set_logger(Box::leak(Box::new(EscapingLogger(logger))));
}

/// A logger that escapes each message.
struct EscapingLogger(env_logger::Logger);

impl log::Log for EscapingLogger {
    fn enabled(&self, metadata: &log::Metadata<'_>) -> bool {
        log_levels::current().is_enabled(metadata)
    }

    fn log(&self, record: &log::Record<'_>) {
        if log_levels::current().matches(record) {
            let message = escape::line(&record.args().to_string());
            self.0.log(
                &log::Record::builder()
                    .metadata(record.metadata().clone())
                    .module_path(record.module_path())
                    .args(format_args!("{message}"))
                    .build(),
            );
        }
    }

    fn flush(&self) {
        self.0.flush();
    }
}
