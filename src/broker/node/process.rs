//! The broker's process: its limits, its runtime, and signals.

use std::hint::black_box;
use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};

use super::{Node, NodeError, Versions, systemd};
use klamm_actors::exit_guard::remember_panics;
use klamm_actors::service::{OnFailure, Services};
use klamm_actors::status::Registry;
use klamm_config::Config;
use klamm_platform::{descriptors, platform};

/// The maximum number of threads for disk I/O of each runtime.
const BLOCKING_THREADS_MAX: usize = 8;
/// The allocator may keep twice this much unused memory at the end of each of its heaps.
const KEPT_BUFFER_BYTES: usize = 8 << 20;

/// Runs a broker until SIGTERM or SIGINT. Another SIGINT ends the process at once. SIGHUP never ends it.
pub fn run(config: Config, versions: Versions) -> Result<(), NodeError> {
    platform().probe_optional_calls();
    raise_descriptor_limit()?;
    keep_freed_buffers();
    remember_panics();
    let system = actix::System::with_tokio_rt(runtime);
    system.block_on(async {
        let mut signals = Signals::new()?;
        let services = Services::new(&Registry::default());
        log_hangups(&services, config.has_tls_listener())?;
        let node = tokio::select! {
            node = Node::start(config, versions, services.clone()) => node?,
            failure = services.fatal_failure() => return Err(NodeError::Service(failure)),
            name = signals.stop() => {
                log::info!("{name}: stopping during startup");
                systemd::stopping();
                return Ok(());
            }
        };
        let served = tokio::select! {
            served = node.serve() => served,
            failure = services.fatal_failure() => Err(NodeError::Service(failure)),
            name = signals.stop() => {
                log::info!("{name}: stopping; a further SIGINT exits immediately");
                Ok(())
            }
        };
        systemd::stopping();
        tokio::select! {
            stopped = node.stop() => served.and(stopped),
            () = signals.interrupted() => std::process::exit(130),
        }
    })
}

/// Starts the service that logs what a SIGHUP does. The certificate's watcher gets the signal too.
fn log_hangups(services: &Services, has_tls: bool) -> io::Result<()> {
    let mut hangup = signal(SignalKind::hangup())?;
    let effect = match has_tls {
        true => "reloading the files in [tls]",
        false => "no listener has TLS, so there is nothing to reload",
    };
    services.start("sighup", OnFailure::Restart, async move || {
        while hangup.recv().await.is_some() {
            log::info!("SIGHUP: {effect}; config changes need a restart");
        }
    });
    Ok(())
}

/// Keeps glibc from returning the buffers of large frames to the kernel, only to fault them in again for the next frame.
/// Its thresholds for that follow the largest block that was ever freed, unless the operator has set them: see mallopt(3).
fn keep_freed_buffers() {
    drop(black_box(Vec::<u8>::with_capacity(KEPT_BUFFER_BYTES)));
}

/// Raises the limit of open files as far as allowed, since each log needs a file and each connection a socket.
fn raise_descriptor_limit() -> Result<(), NodeError> {
    if let Err(error) = platform().raise_open_files_limit() {
        log::warn!("can't raise the limit of open files: {error}");
    }
    match descriptors::limit() {
        limit if limit < descriptors::LIMIT_MIN => Err(NodeError::FewDescriptors(limit)),
        _ => Ok(()),
    }
}

/// Creates the runtime of an arbiter. Its threads for disk I/O start when they are needed.
pub fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .max_blocking_threads(BLOCKING_THREADS_MAX)
        .build()
        .unwrap_or_else(|error| panic!("can't start a runtime: {error}"))
}

struct Signals {
    terminate: Signal,
    interrupt: Signal,
}

impl Signals {
    fn new() -> io::Result<Signals> {
        Ok(Signals {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
        })
    }

    async fn stop(&mut self) -> &'static str {
        tokio::select! {
            _ = self.terminate.recv() => "SIGTERM",
            _ = self.interrupt.recv() => "SIGINT",
        }
    }

    /// Waits for a SIGINT during the stop.
    async fn interrupted(&mut self) {
        self.interrupt.recv().await;
    }
}
