//! A proxy that cuts, delays, resets, refuses and corrupts connections.
//!
//! It runs in its own thread, so that a test that blocks doesn't stop it. Each command has taken effect when it
//! returns.

use std::io;
use std::net::SocketAddr;
use std::sync::mpsc::{Sender, channel};
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

/// The most that is read at once.
const CHUNK_BYTES: usize = 16 * 1024;
/// The most delayed chunks of one connection and direction. The proxy reads no more until one is passed on.
const DELAYED_MAX: usize = 256;

/// The direction of bytes, as the client of the proxy sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    ToTarget,
    FromTarget,
}

pub const DIRECTIONS: [Direction; 2] = [Direction::ToTarget, Direction::FromTarget];

/// A corruption that is applied once, to the next bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Corruption {
    /// One bit is flipped.
    FlipBit,
    /// The last bytes of a chunk are dropped.
    DropBytes,
    /// A chunk arrives twice.
    Duplicate,
}

/// The faults of one direction.
#[derive(Clone, Copy, Debug, Default)]
struct Faults {
    is_cut: bool,
    delay: Duration,
    /// The latest, with the number of those so far.
    corruption: Option<(u64, Corruption)>,
}

#[derive(Clone, Copy, Debug, Default)]
struct State {
    to_target: Faults,
    from_target: Faults,
    /// The number of resets so far.
    resets: u64,
}

impl State {
    fn of(&mut self, direction: Direction) -> &mut Faults {
        match direction {
            Direction::ToTarget => &mut self.to_target,
            Direction::FromTarget => &mut self.from_target,
        }
    }
}

enum Command {
    Listen,
    Refuse,
    End,
}

/// A running proxy. It ends with its connections when it is dropped.
pub struct Proxy {
    address: SocketAddr,
    state: watch::Sender<State>,
    commands: mpsc::UnboundedSender<(Command, Sender<()>)>,
    thread: Option<JoinHandle<()>>,
}

impl Proxy {
    /// Listens on a free port of its own.
    pub fn start(target: SocketAddr) -> Proxy {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        listener.set_nonblocking(true).unwrap();
        let (state, changes) = watch::channel(State::default());
        let (commands, received) = mpsc::unbounded_channel();
        let thread = std::thread::spawn(move || {
            let runtime = runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .unwrap();
            runtime.block_on(async {
                let listener = TcpListener::from_std(listener).unwrap();
                run(listener, address, target, changes, received).await;
            });
        });
        Proxy {
            address,
            state,
            commands,
            thread: Some(thread),
        }
    }

    /// Where to connect instead of to the target.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Holds everything in this direction: bytes, and the ends of connections. Clients can still connect.
    pub fn cut(&self, direction: Direction) {
        self.change(|state| state.of(direction).is_cut = true);
    }

    pub fn cut_both(&self) {
        for direction in DIRECTIONS {
            self.cut(direction);
        }
    }

    /// Ends all cuts and delays. Held bytes are delivered now.
    pub fn heal(&self) {
        self.change(|state| {
            for direction in DIRECTIONS {
                state.of(direction).is_cut = false;
                state.of(direction).delay = Duration::ZERO;
            }
        });
    }

    /// Delays what arrives from now on.
    pub fn delay(&self, direction: Direction, delay: Duration) {
        self.change(|state| state.of(direction).delay = delay);
    }

    /// Resets all connections, at both ends.
    pub fn reset(&self) {
        self.change(|state| state.resets += 1);
    }

    /// Refuses new connections. Open ones stay.
    pub fn refuse(&self) {
        self.order(Command::Refuse);
    }

    /// Accepts connections again, on the same port.
    pub fn listen(&self) {
        self.order(Command::Listen);
    }

    /// Does what a client sees when the target's process ends.
    pub fn kill(&self) {
        self.refuse();
        self.reset();
    }

    /// Corrupts the next bytes in this direction, on each open connection.
    pub fn corrupt(&self, direction: Direction, corruption: Corruption) {
        self.change(|state| {
            let last = &mut state.of(direction).corruption;
            let number = last.map_or(0, |(number, _)| number);
            *last = Some((number + 1, corruption));
        });
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        self.state.send_modify(change);
    }

    fn order(&self, command: Command) {
        let (done, is_done) = channel();
        if self.commands.send((command, done)).is_ok() {
            // An error means that the proxy has ended.
            let _ = is_done.recv();
        }
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.order(Command::End);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

async fn run(
    listener: TcpListener,
    address: SocketAddr,
    target: SocketAddr,
    state: watch::Receiver<State>,
    mut commands: mpsc::UnboundedReceiver<(Command, Sender<()>)>,
) {
    let mut listener = Some(listener);
    loop {
        let accepted = async {
            match &listener {
                Some(listener) => listener.accept().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            Ok((socket, _)) = accepted => {
                tokio::spawn(connection(socket, target, state.clone()));
            }
            command = commands.recv() => {
                let Some((command, done)) = command else { return };
                match command {
                    Command::Listen if listener.is_none() => {
                        listener = Some(TcpListener::bind(address).await.unwrap());
                    }
                    Command::Listen => {}
                    Command::Refuse => listener = None,
                    Command::End => return drop(done),
                }
                drop(done);
            }
        }
    }
}

async fn connection(socket: TcpStream, target: SocketAddr, mut state: watch::Receiver<State>) {
    let resets = state.borrow_and_update().resets;
    let Ok(onward) = TcpStream::connect(target).await else {
        return reset(&socket);
    };
    for socket in [&socket, &onward] {
        let _ = socket.set_nodelay(true);
    }
    let (from_client, mut to_client) = socket.into_split();
    let (from_target, mut to_target) = onward.into_split();
    let mut until_reset = state.clone();
    let ended = {
        let requests = forward(
            &from_client,
            &mut to_target,
            Direction::ToTarget,
            state.clone(),
        );
        let responses = forward(
            &from_target,
            &mut to_client,
            Direction::FromTarget,
            state.clone(),
        );
        tokio::select! {
            // Both directions have ended in good order, or one has failed.
            ended = async { tokio::try_join!(requests, responses) } => ended.map(|_| ()),
            _ = until_reset.wait_for(|state| state.resets != resets) => Err(reset_by_us()),
        }
    };
    if ended.is_err() {
        reset(from_client.as_ref());
        reset(from_target.as_ref());
        // Dropped, they would end in good order.
        to_client.forget();
        to_target.forget();
    }
}

fn reset_by_us() -> io::Error {
    io::ErrorKind::ConnectionReset.into()
}

/// The socket is reset when it is closed.
#[allow(deprecated, reason = "it doesn't block with a time of zero")]
fn reset(socket: &TcpStream) {
    let _ = socket.set_linger(Some(Duration::ZERO));
}

/// Forwards bytes in one direction, and then its end.
async fn forward(
    from: &OwnedReadHalf,
    to: &mut OwnedWriteHalf,
    direction: Direction,
    mut state: watch::Receiver<State>,
) -> io::Result<()> {
    let (delayed, due) = mpsc::channel(DELAYED_MAX);
    let receiving = receive(from, direction, state.clone(), delayed);
    let delivering = deliver(to, direction, &mut state, due);
    tokio::try_join!(receiving, delivering).map(|_| ())
}

/// Reads chunks, and adds the time when each is due. An empty chunk is the end.
async fn receive(
    from: &OwnedReadHalf,
    direction: Direction,
    state: watch::Receiver<State>,
    delayed: mpsc::Sender<(Instant, Vec<u8>)>,
) -> io::Result<()> {
    loop {
        let mut chunk = vec![0; CHUNK_BYTES];
        from.readable().await?;
        let read = match from.try_read(&mut chunk) {
            Ok(read) => read,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => continue,
            Err(error) => return after_cut(direction, state, error).await,
        };
        chunk.truncate(read);
        let delay = state.borrow().clone().of(direction).delay;
        if delayed.send((Instant::now() + delay, chunk)).await.is_err() || read == 0 {
            return Ok(());
        }
    }
}

/// Holds a reset too while the direction is cut.
async fn after_cut(
    direction: Direction,
    mut state: watch::Receiver<State>,
    error: io::Error,
) -> io::Result<()> {
    await_uncut(direction, &mut state).await;
    Err(error)
}

async fn await_uncut(direction: Direction, state: &mut watch::Receiver<State>) {
    // An error means that the proxy has ended.
    let _ = state
        .wait_for(|state| !state.clone().of(direction).is_cut)
        .await;
}

async fn deliver(
    to: &mut OwnedWriteHalf,
    direction: Direction,
    state: &mut watch::Receiver<State>,
    mut due: mpsc::Receiver<(Instant, Vec<u8>)>,
) -> io::Result<()> {
    let latest = |state: &watch::Receiver<State>| state.borrow().clone().of(direction).corruption;
    let mut done = latest(state);
    while let Some((when, mut chunk)) = due.recv().await {
        tokio::time::sleep_until(when).await;
        await_uncut(direction, state).await;
        if chunk.is_empty() {
            return to.shutdown().await;
        }
        let corruption = latest(state);
        if corruption != done {
            done = corruption;
            match corruption {
                Some((_, Corruption::FlipBit)) => {
                    let middle = chunk.len() / 2;
                    chunk[middle] ^= 0x10;
                }
                Some((_, Corruption::DropBytes)) => {
                    chunk.truncate(chunk.len() - chunk.len().min(7))
                }
                Some((_, Corruption::Duplicate)) => chunk.extend_from_within(..),
                None => {}
            }
        }
        to.write_all(&chunk).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
