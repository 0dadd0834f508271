//! What is sent to a store, and what its answers mean.

use super::*;
use crate::http::tests::sink::{Server, status};

/// A store behind a proxy. A path such as `400-Code` chooses the answer.
async fn start(changes: &str) -> (Server, Store) {
    let server = Server::start(|_, request| {
        let (number, code) = request.uri().path().rsplit('/').next()?.split_once('-')?;
        let mut response = status(number.parse().ok()?, &format!("<Code>{code}</Code>"))?;
        response.headers_mut().insert("etag", 1.into());
        Some(response)
    })
    .await;
    let changes = format!(
        "store.url=http://{0} s3.proxy.url=http://{0} s3.part.retries=0 {changes}",
        server.address
    );
    (
        server,
        Store::new(&settings(&changes), &context().sandbox).unwrap(),
    )
}

#[tokio::test]
async fn expired_and_replaced_credentials_restart_the_task() {
    let (_server, store) = start("").await;
    let error = store.head(&"400-ExpiredToken".into()).await.err();
    assert_eq!(error.unwrap().kind(), ErrorKind::Retriable);
    for (answer, expected) in [
        ("400-ExpiredToken", Some(ErrorKind::Retriable)),
        ("400-KMS.ThrottlingException", Some(ErrorKind::Retriable)),
        ("403-InvalidAccessKeyId", Some(ErrorKind::Fatal)),
        ("200-", None),
        ("403-InvalidAccessKeyId", Some(ErrorKind::Retriable)),
        ("403-AccessDenied", Some(ErrorKind::Fatal)),
    ] {
        let result = store.write(&answer.into(), None, "abc".into(), None).await;
        assert_eq!(result.err().map(|it| it.kind()), expected, "{answer}");
    }
}

#[tokio::test]
async fn an_upload_has_its_digest_and_the_login_at_the_proxy() {
    let (server, store) = start("s3.send.digest=true s3.proxy.user=a s3.proxy.password=b").await;
    store
        .write(&"200-".into(), None, "abc".into(), None)
        .await
        .unwrap();
    assert_eq!(server.headers("content-md5"), ["kAFQmDzST7DWlj99KOF/cg=="]);
    assert!(server.headers("authorization")[0].contains("SignedHeaders=content-md5;"));
    assert_eq!(server.headers("proxy-authorization"), ["Basic YTpi"]);
    assert_eq!(
        server.take(),
        [format!("PUT http://{}/archive/200- abc", server.address)]
    );
}
