//! The log on stderr.

use super::escape;

/// Logs with these filters, unless `RUST_LOG` is set.
pub fn start_logging(default: &str) {
    let filters = std::env::var("RUST_LOG").map(|filters| by_crate(&filters));
    let logger = env_logger::Builder::new()
        .parse_filters(filters.as_deref().unwrap_or(default))
        .parse_write_style(&std::env::var("RUST_LOG_STYLE").unwrap_or_default())
        .format_timestamp_millis()
        .build();
    log::set_max_level(logger.filter());
    // It fails only if the process has a logger already.
    _ = log::set_logger(Box::leak(Box::new(EscapingLogger(logger))));
}

/// Accepts a module's path in the package `klamm` too: `klamm::raft` is the crate `klamm_raft`.
fn by_crate(filters: &str) -> String {
    filters.replace("klamm::", "klamm_")
}

/// A logger that escapes each message.
struct EscapingLogger(env_logger::Logger);

impl log::Log for EscapingLogger {
    fn enabled(&self, metadata: &log::Metadata<'_>) -> bool {
        self.0.enabled(metadata)
    }

    fn log(&self, record: &log::Record<'_>) {
        if self.enabled(record.metadata()) {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_filters_accept_module_paths_of_the_package() {
        assert_eq!(by_crate("warn,klamm::raft=debug"), "warn,klamm_raft=debug");
    }
}
