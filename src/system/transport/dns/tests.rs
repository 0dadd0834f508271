//! Look-ups with a name server that answers when the test says so.

use std::sync::mpsc;

use tokio::net::TcpListener;

use super::*;

const NAME: &str = "broker.test:7070";

type Answers = mpsc::Sender<io::Result<Vec<SocketAddr>>>;

/// Each look-up waits for the next answer.
fn resolver() -> (Resolver, Answers) {
    let (answers, next) = mpsc::channel();
    let next = Mutex::new(next);
    let lookup = move |_: &str| next.lock().unwrap().recv().unwrap_or(Ok(Vec::new()));
    (Resolver::new(lookup), answers)
}

fn at(port: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], port))
}

async fn addresses(resolver: &Resolver) -> Vec<SocketAddr> {
    resolver.resolve(NAME).await.unwrap().addresses
}

async fn await_answer(resolver: &Resolver) {
    let mut name = resolver.name(NAME).subscribe();
    name.wait_for(|it| it.asked_at.is_none()).await.unwrap();
}

#[tokio::test]
async fn the_last_addresses_are_used_while_dns_hangs_or_fails_and_a_late_answer_replaces_them() {
    let (resolver, answers) = resolver();
    answers.send(Ok(vec![at(1)])).unwrap();
    assert_eq!(addresses(&resolver).await, [at(1)]);
    // Both share one look-up.
    assert_eq!(addresses(&resolver).await, [at(1)]);
    assert_eq!(addresses(&resolver).await, [at(1)]);
    answers.send(Err(io::Error::other("no server"))).unwrap();
    await_answer(&resolver).await;
    assert_eq!(addresses(&resolver).await, [at(1)]);
    answers.send(Ok(vec![at(2)])).unwrap();
    await_answer(&resolver).await;
    assert_eq!(addresses(&resolver).await, [at(2)]);
}

#[tokio::test]
async fn without_any_address_the_error_names_dns() {
    let (resolver, answers) = resolver();
    answers.send(Err(io::Error::other("no server"))).unwrap();
    let error = resolver.resolve(NAME).await.err().unwrap();
    assert_eq!(error.to_string(), "the DNS lookup failed: no server");
    assert!(resolver.resolve("127.0.0.1:1").await.is_ok());
    let without_port = Resolver::system().resolve("localhost").await;
    assert!(matches!(without_port, Err(LookupError::Malformed(_))));
}

#[tokio::test]
async fn the_address_that_has_accepted_a_connection_is_tried_first_from_then_on() {
    let listener = TcpListener::bind(at(0)).await.unwrap();
    // Bound, so that no other test gets the port, but it doesn't listen.
    let refusing = tokio::net::TcpSocket::new_v4().unwrap();
    refusing.bind(at(0)).unwrap();
    let (bad, good) = (
        refusing.local_addr().unwrap(),
        listener.local_addr().unwrap(),
    );
    let (resolver, answers) = resolver();
    answers.send(Ok(vec![bad, good])).unwrap();
    let resolved = resolver.resolve(NAME).await.unwrap();
    resolved.connect(LOOKUP_TIMEOUT).await.unwrap();
    answers.send(Ok(vec![bad, good])).unwrap();
    addresses(&resolver).await;
    await_answer(&resolver).await;
    assert_eq!(addresses(&resolver).await, [good, bad]);
}
