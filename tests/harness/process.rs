//! A broker's process: its log, signals, memory and open files.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Child, ChildStderr, Command, ExitStatus, Stdio};
use std::sync::{Arc, Condvar, Mutex};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Resource, Rlimit, Signal, getrlimit, kill_process, prlimit};

use crate::WAIT_MAX;

/// The limit for an orderly stop, which may have much to write.
const STOP_TIMEOUT: Duration = Duration::from_secs(180);

/// A process that is killed when it is dropped.
pub struct Process {
    child: Child,
    log: Arc<Log>,
}

impl Process {
    /// `shows_log`: whether its log also goes to the test's stderr.
    pub fn start(mut command: Command, shows_log: bool) -> Process {
        command.stdin(Stdio::null()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("the binary can be run");
        let stderr = child.stderr.take().expect("it is piped");
        let log = Log::follow(stderr, shows_log);
        Process { child, log }
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    pub fn signal(&self, signal: Signal) {
        self::signal(&self.child, signal);
    }

    /// Stops it with SIGSTOP. Its connections stay open.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
    }

    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    /// `kill -9`. Returns when the process is gone.
    pub fn kill(&mut self) {
        // An error means that it has ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Whether it hasn't ended, by itself or otherwise.
    pub fn is_running(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    /// Waits for the end of a process that was told to end.
    pub fn wait(&mut self) -> ExitStatus {
        let has_ended = self.log.wait_for_end();
        assert!(has_ended, "the broker doesn't end\n{}", self.log.text());
        self.child.wait().expect("it is a child")
    }

    /// Everything that it has logged.
    pub fn log(&self) -> String {
        self.log.text()
    }

    /// Waits for a line of the log that contains `text`, and returns it.
    pub fn wait_for_log(&self, text: &str) -> String {
        let line = self.try_wait_for_log(text);
        line.unwrap_or_else(|| panic!("the broker never logged {text:?}, but\n{}", self.log()))
    }

    /// The same, but `None` if the process ends without such a line.
    pub fn try_wait_for_log(&self, text: &str) -> Option<String> {
        self.log.wait_for(text)
    }

    /// The memory that it uses now, without its code, which is large in a build without optimisation.
    pub fn allocated_bytes(&self) -> u64 {
        memory_bytes(&self.id().to_string(), "RssAnon:")
    }

    /// The most of [`Self::allocated_bytes`] so far.
    pub fn peak_allocated_bytes(&self) -> u64 {
        let code = memory_bytes(&self.id().to_string(), "RssFile:");
        self.peak_resident_bytes() - code
    }

    /// The most memory that it has used so far, with its code.
    pub fn peak_resident_bytes(&self) -> u64 {
        memory_bytes(&self.id().to_string(), "VmHWM:")
    }

    /// [`Self::peak_resident_bytes`] counts from now on.
    pub fn reset_peak_resident_bytes(&self) {
        let path = format!("/proc/{}/clear_refs", self.id());
        fs::write(path, "5").expect("the process exists");
    }

    /// From now on it can open only so many more files.
    pub fn limit_open_files(&self, more: u64) {
        let open = fs::read_dir(format!("/proc/{}/fd", self.id())).unwrap();
        let number = |entry: std::io::Result<fs::DirEntry>| -> Option<u64> {
            entry.ok()?.file_name().to_str()?.parse().ok()
        };
        let open: BTreeSet<u64> = open.filter_map(number).collect();
        let mut free = (0..).filter(|number| !open.contains(number));
        self.set_file_limit(free.nth(more as usize));
    }

    /// Ends [`Self::limit_open_files`].
    pub fn unlimit_open_files(&self) {
        self.set_file_limit(None);
    }

    /// No file gets a descriptor from this number on.
    fn set_file_limit(&self, current: Option<u64>) {
        let pid = Pid::from_child(&self.child);
        let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
        let current = current.or(maximum);
        prlimit(Some(pid), Resource::Nofile, Rlimit { current, maximum }).unwrap();
    }
}

/// Sends a signal to any child.
pub fn signal(child: &Child, signal: Signal) {
    kill_process(Pid::from_child(child), signal).expect("the process exists");
}

/// A field of `/proc/PROCESS/status`, such as `VmRSS:`.
pub fn memory_bytes(process: &str, field: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{process}/status")).expect("the process exists");
    let line = status.lines().find(|line| line.starts_with(field));
    let kib = line.and_then(|line| line.split_whitespace().nth(1));
    let kib: u64 = kib.expect("the kernel knows it").parse().unwrap();
    kib * 1024
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// The lines that a process writes to stderr.
struct Log {
    state: Mutex<LogState>,
    changed: Condvar,
}

#[derive(Default)]
struct LogState {
    lines: Vec<String>,
    has_ended: bool,
}

impl Log {
    fn follow(stderr: ChildStderr, shows: bool) -> Arc<Log> {
        let log = Arc::new(Log {
            state: Mutex::default(),
            changed: Condvar::new(),
        });
        let writer = log.clone();
        std::thread::spawn(move || {
            for line in BufReader::new(stderr).lines().map_while(Result::ok) {
                if shows {
                    eprintln!("{line}");
                }
                writer.state.lock().unwrap().lines.push(line);
                writer.changed.notify_all();
            }
            // stderr is closed by the end of the process.
            writer.state.lock().unwrap().has_ended = true;
            writer.changed.notify_all();
        });
        log
    }

    fn text(&self) -> String {
        self.state.lock().unwrap().lines.join("\n")
    }

    /// `None` if the process ends without it, or it takes too long.
    fn wait_for(&self, text: &str) -> Option<String> {
        let found = |state: &LogState| state.lines.iter().find(|line| line.contains(text)).cloned();
        let deadline = Instant::now() + WAIT_MAX;
        let mut state = self.state.lock().unwrap();
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            match found(&state) {
                Some(line) => return Some(line),
                None if state.has_ended || left.is_zero() => return None,
                None => state = self.changed.wait_timeout(state, left).unwrap().0,
            }
        }
    }

    fn wait_for_end(&self) -> bool {
        let state = self.state.lock().unwrap();
        let is_open = |state: &mut LogState| !state.has_ended;
        let waited = self
            .changed
            .wait_timeout_while(state, STOP_TIMEOUT, is_open);
        waited.unwrap().0.has_ended
    }
}
