//! The sink with OAuth, a proxy and replacements.

use klamm_connect::{AddressRules, ErrorKind, TaskContext};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

use super::sink::{Server, keyed, put, records, status};
use super::source::Receiver;
use super::{certificates, sandbox};
use crate::sink_fixtures::context;

#[tokio::test]
async fn a_token_is_reused_until_it_expires_or_is_refused() {
    let issuer = Server::start(|number, _| match number {
        0 => status(503, ""),
        1 => status(200, r#"{"access_token":"t1","expires_in":0}"#),
        2 | 3 => status(200, &format!(r#"{{"access_token":"t{number}"}}"#)),
        _ => status(400, r#"{"error":"invalid_client"}"#),
    })
    .await;
    let server = Server::start(|number, _| status([200, 200, 401, 422][number], "for t3")).await;
    let keys = format!(
        "auth.type=OAUTH2\noauth2.token.url=http://{}/\noauth2.client.id=a\noauth2.client.secret=b&",
        issuer.address
    );
    server.put("/", &keys, records([1, 2, 3])).await.unwrap();
    assert_eq!(
        server.headers("authorization"),
        [1, 2, 2, 3].map(|it| format!("Bearer t{it}"))
    );
    assert_eq!(issuer.headers("authorization"), ["Basic YTpiJTI2"; 4]);
    server.reports.assert_rejected(&[(2, "for [hidden]")]);

    let keys = format!("{keys}\noauth2.client.auth.mode=url");
    let error = server.put("/", &keys, records([1])).await.unwrap_err();
    assert!(error.kind() == ErrorKind::Fatal && error.to_string().ends_with("invalid_client"));
    assert_eq!(
        issuer.take()[4],
        "POST / grant_type=client_credentials&scope=any&client_id=a&client_secret=b%26"
    );
}

#[tokio::test]
async fn an_expired_token_restarts_the_task() {
    let server = Server::start(|_, _| status(401, "Token Expired")).await;
    let error = server.put("/", "", records([1])).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Retriable);
}

#[tokio::test]
async fn replaces_patterns_and_batches_by_key() {
    let server = Server::accepting().await;
    let keys = "regex.patterns=(v*)~^~$\nregex.replacements=<$1>~ä~!\nbatch.max.size=9\nbatch.key.pattern=${key}";
    server.put("/", keys, keyed(["a", "a", "b"])).await.unwrap();
    assert_eq!(server.take(), ["POST / ä<v><>!,ä<v><>!", "POST / ä<v><>!"]);
}

#[tokio::test]
async fn warns_if_the_url_contradicts_ssl_enabled() {
    let server = Server::accepting().await;
    server
        .put("/", "ssl.enabled=true", Vec::new())
        .await
        .unwrap();
    assert!(server.reports.warnings.lock().unwrap()[0].contains("aren't encrypted"));
}

#[tokio::test]
async fn a_proxy_tunnels_tls() {
    let files = certificates();
    let mut receiver =
        Receiver::with_files(files.path(), "ssl.certificate.location=server.pem").await;
    let (proxy, target) = (
        TcpListener::bind("127.0.0.1:0").await.unwrap(),
        receiver.address.to_string(),
    );
    let keys = format!(
        "http.api.url=https://{target}\nmax.retries=0\nhttps.ssl.truststore.location=ca.pem\n\
         http.proxy.host=127.0.0.1\nhttp.proxy.port={}\nhttp.proxy.user=a\nhttp.proxy.password=b",
        proxy.local_addr().unwrap().port()
    );
    let (sender, heads) = std::sync::mpsc::channel();
    tokio::spawn(async move {
        let (mut client, mut head) = (proxy.accept().await?.0, String::new());
        while !head.ends_with("\r\n\r\n") {
            head.push(client.read_u8().await?.into());
        }
        sender.send(head).unwrap();
        client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
        copy_bidirectional(&mut client, &mut TcpStream::connect(target).await?).await
    });
    let context = TaskContext::new("out", sandbox(files.path()));
    let (result, received) = receiver.during(put(context, &keys, records([7]))).await;
    assert_eq!((result, received.len()), (Ok(()), 1));
    let head = heads.try_recv().unwrap();
    assert!(
        head.starts_with(&format!("CONNECT {} ", receiver.address)) && head.contains("Basic YTpi"),
        "{head}"
    );
}

#[tokio::test]
async fn the_node_has_to_allow_the_proxy_and_the_host_behind_it() {
    let (proxy, server) = (Server::accepting().await, Server::accepting().await);
    let keys = format!(
        "http.api.url=http://{}\nhttp.proxy.host=127.0.0.1\nhttp.proxy.port={}",
        server.address,
        proxy.address.port()
    );
    for allowed in [proxy.address, server.address] {
        let mut context = context();
        context.sandbox = context.sandbox.dialing(AddressRules::from_iter([allowed
            .to_string()
            .parse()
            .unwrap()]));
        let error = put(context, &keys, records([1])).await.unwrap_err();
        assert!(error.to_string().contains("connect.hosts"), "{error}");
    }
    assert!(proxy.take().is_empty() && server.take().is_empty());
}

#[tokio::test]
async fn connecting_has_its_own_timeout() {
    // A listener whose backlog is full doesn't answer.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let listener = socket.listen(0).unwrap();
    let address = listener.local_addr().unwrap();
    let _waiting = TcpStream::connect(address).await.unwrap();
    let keys = format!(
        "http.api.url=http://{address}\nmax.retries=0\nhttp.connect.timeout.ms=20\nhttp.request.timeout.ms=9000"
    );
    let error = put(context(), &keys, records([1])).await.unwrap_err();
    assert!(error.to_string().contains("can't connect"), "{error}");
}
