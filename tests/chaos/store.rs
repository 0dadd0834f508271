//! An object store that fails, hangs and acts late. It has the part of S3's API that uploads, reads and garbage collection
//! use, and checks no signatures. Its objects are the files in a directory.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use klamm_harness::rng::Rng;
use tempfile::TempDir;

/// What happens to a request.
#[derive(Clone, Copy, Debug)]
pub enum StoreFault {
    /// It is answered with 503.
    Refuse,
    /// It has no effect, and is never answered.
    Hang,
    /// It takes effect, and the connection ends in the middle of the answer.
    CutAnswer,
    /// It takes effect after up to this time, even if its client has given up.
    Delay(Duration),
}

/// A server on loopback with one bucket.
pub struct ObjectStore {
    address: SocketAddr,
    state: Arc<Mutex<State>>,
}

struct State {
    directory: TempDir,
    /// It hits one in so many requests.
    fault: Option<(StoreFault, usize)>,
    rng: Rng,
    /// The requests that are delayed now.
    delayed: usize,
    /// The requests that a fault has hit so far.
    disturbed: usize,
    has_ended: bool,
}

#[derive(Default)]
struct Request {
    method: String,
    key: String,
    query: String,
    /// The first and the last byte.
    range: Option<(u64, u64)>,
    body: Vec<u8>,
}

impl ObjectStore {
    pub fn start() -> ObjectStore {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let state = Arc::new(Mutex::new(State {
            directory: tempfile::tempdir().unwrap(),
            fault: None,
            rng: Rng::new(1),
            delayed: 0,
            disturbed: 0,
            has_ended: false,
        }));
        let shared = state.clone();
        thread::spawn(move || {
            let streams = listener.incoming().flatten();
            for stream in streams.take_while(|_| !shared.lock().unwrap().has_ended) {
                let state = shared.clone();
                thread::spawn(move || serve(&stream, &state));
            }
        });
        ObjectStore { address, state }
    }

    /// The environment with which a node uses it.
    pub fn settings(&self) -> Vec<(&'static str, String)> {
        vec![
            ("KLAMM__REMOTE__URL", "s3://bucket".into()),
            (
                "KLAMM__REMOTE__ENDPOINT",
                format!("http://{}", self.address),
            ),
            ("KLAMM__REMOTE__CREDENTIALS", "static".into()),
            ("KLAMM__REMOTE__ACCESS_KEY_ID", "klamm".into()),
            ("KLAMM__REMOTE__SECRET_ACCESS_KEY", "klamm-secret".into()),
            // The machine's own disk may be nearly full.
            ("KLAMM__REMOTE__BACKLOG_DISK_PERCENT_MAX", "100".into()),
        ]
    }

    pub fn directory(&self) -> PathBuf {
        self.state().directory.path().into()
    }

    /// From now on, the fault hits one in so many requests.
    pub fn inject(&self, fault: StoreFault, one_in: usize) {
        self.state().fault = Some((fault, one_in));
    }

    /// Requests that are delayed already stay so.
    pub fn heal(&self) {
        self.state().fault = None;
    }

    pub fn has_delayed_requests(&self) -> bool {
        self.state().delayed > 0
    }

    /// How many requests the faults have hit.
    pub fn disturbed_requests(&self) -> usize {
        self.state().disturbed
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }
}

impl Drop for ObjectStore {
    fn drop(&mut self) {
        if thread::panicking() {
            self.state().directory.disable_cleanup(true);
            eprintln!("the bucket is in {:?}", self.directory());
        }
        self.state().has_ended = true;
        // Wakes up the listener's thread.
        let _ = TcpStream::connect(self.address);
    }
}

fn serve(mut stream: &TcpStream, state: &Mutex<State>) -> Option<()> {
    let (mut reader, state) = (BufReader::new(stream), || state.lock().unwrap());
    stream.set_nodelay(true).ok()?;
    loop {
        let request = Request::read(&mut reader)?;
        let fault = state().next_fault();
        let answer = match fault {
            None => state().carry_out(&request),
            Some(StoreFault::Refuse) => refusal("503 Slow Down", "SlowDown"),
            Some(StoreFault::Hang) => continue,
            Some(StoreFault::CutAnswer) => {
                let answer = state().carry_out(&request);
                return stream.write_all(&answer[..answer.len() / 2]).ok();
            }
            Some(StoreFault::Delay(max)) => {
                let delay = state().rng.duration_below(max);
                thread::sleep(delay);
                let mut state = state();
                state.delayed -= 1;
                state.carry_out(&request)
            }
        };
        stream.write_all(&answer).ok()?;
    }
}

impl Request {
    /// `None` if the connection ends first.
    fn read(reader: &mut BufReader<&TcpStream>) -> Option<Request> {
        let mut lines = reader.lines().map_while(Result::ok);
        let first = lines.next()?;
        let (method, target) = first.strip_suffix(" HTTP/1.1")?.split_once(" /bucket")?;
        let (key, query) = target.split_once('?').unwrap_or((target, ""));
        let mut request = Request {
            method: method.into(),
            key: key.trim_start_matches('/').into(),
            query: query.replace("%2F", "/"),
            ..Request::default()
        };
        while let Some(header) = lines.next()?.to_lowercase().split_once(": ") {
            match header {
                ("content-length", bytes) => request.body.resize(bytes.parse().ok()?, 0),
                ("range", range) => {
                    let (first, last) = range.strip_prefix("bytes=")?.split_once('-')?;
                    request.range = first.parse().ok().zip(last.parse().ok());
                }
                ("x-amz-copy-source", _) => request.method = "COPY".into(),
                _ => {}
            }
        }
        reader.read_exact(&mut request.body).ok()?;
        Some(request)
    }
}

impl State {
    fn next_fault(&mut self) -> Option<StoreFault> {
        let (fault, _) = self.fault.filter(|(_, times)| self.rng.one_in(*times))?;
        self.disturbed += 1;
        self.delayed += usize::from(matches!(fault, StoreFault::Delay(_)));
        Some(fault)
    }

    fn carry_out(&self, request: &Request) -> Vec<u8> {
        let done = match (&*request.method, &*request.key) {
            ("GET", "") => self.list(&request.query),
            ("GET", key) => self.get(key, request.range),
            ("PUT", key) => self.put(key, &request.body),
            ("POST", "") => Ok(self.delete(&String::from_utf8_lossy(&request.body))),
            _ => Err(io::ErrorKind::Unsupported.into()),
        };
        done.unwrap_or_else(|error| match error.kind() {
            io::ErrorKind::NotFound => refusal("404 Not Found", "NoSuchKey"),
            _ => refusal("500 Internal Server Error", &error.to_string()),
        })
    }

    fn get(&self, key: &str, range: Option<(u64, u64)>) -> io::Result<Vec<u8>> {
        let path = self.directory.path().join(key);
        let Some((first, last)) = range else {
            return Ok(answer("200 OK", fs::read(path)?));
        };
        let (file, mut bytes) = (File::open(path)?, vec![0; (last + 1 - first) as usize]);
        file.read_exact_at(&mut bytes, first)?;
        let size = file.metadata()?.len();
        let head = format!("206 Partial Content\r\nContent-Range: bytes {first}-{last}/{size}");
        Ok(answer(&head, bytes))
    }

    fn put(&self, key: &str, contents: &[u8]) -> io::Result<Vec<u8>> {
        let path = self.directory.path().join(key);
        fs::create_dir_all(path.parent().unwrap())?;
        fs::write(path, contents)?;
        Ok(answer("200 OK", ""))
    }

    fn list(&self, query: &str) -> io::Result<Vec<u8>> {
        let prefix = query.split('&').find_map(|it| it.strip_prefix("prefix="));
        let (prefix, mut xml) = (prefix.unwrap_or(""), String::from("<ListBucketResult>"));
        let entries = fs::read_dir(self.directory.path().join(prefix));
        for entry in entries.into_iter().flatten().flatten() {
            let key = format!("{prefix}{}", entry.file_name().to_string_lossy());
            xml += &match entry.metadata()? {
                file if file.is_file() => format!(
                    "<Contents><Key>{key}</Key><Size>{}</Size><LastModified>2000-01-01T00:00:00Z</LastModified></Contents>",
                    file.len()
                ),
                _ => format!("<CommonPrefixes><Prefix>{key}/</Prefix></CommonPrefixes>"),
            };
        }
        Ok(answer("200 OK", xml + "</ListBucketResult>"))
    }

    fn delete(&self, request: &str) -> Vec<u8> {
        let mut xml = String::from("<DeleteResult>");
        for (key, _) in request
            .split("<Key>")
            .filter_map(|it| it.split_once("</Key>"))
        {
            // It may be gone already.
            let _ = fs::remove_file(self.directory.path().join(key));
            xml += &format!("<Deleted><Key>{key}</Key></Deleted>");
        }
        answer("200 OK", xml + "</DeleteResult>")
    }
}

/// `head` is the status, and any further headers.
fn answer(head: &str, body: impl AsRef<[u8]>) -> Vec<u8> {
    let length = body.as_ref().len();
    let head = format!("HTTP/1.1 {head}\r\nETag: \"0\"\r\nContent-Length: {length}\r\n\r\n");
    [head.as_bytes(), body.as_ref()].concat()
}

fn refusal(status: &str, code: &str) -> Vec<u8> {
    answer(status, format!("<Error><Code>{code}</Code></Error>"))
}
