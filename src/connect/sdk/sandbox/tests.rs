//! The sandbox on real files, and on loopback.

use std::fs;
use std::os::unix::fs::symlink;

use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;
use crate::ErrorKind;

/// `files` is its home, `logs` may be read, and `secret` lies beside them.
fn sandbox() -> (TempDir, Sandbox) {
    let top = tempfile::tempdir().unwrap();
    for file in ["files/a", "logs/b", "secret"] {
        fs::create_dir_all(top.path().join(file).parent().unwrap()).unwrap();
        fs::write(top.path().join(file), file).unwrap();
    }
    let directories =
        Directories::new(top.path().join("files")).with(top.path().join("logs"), Access::Read);
    (top, Sandbox::new(directories))
}

fn read(sandbox: &Sandbox, path: impl AsRef<Path>) -> Option<String> {
    io::read_to_string(sandbox.locate(path, Access::Read).ok()?.open().ok()?).ok()
}

#[test]
fn paths_and_links_within_the_directories_work() {
    let (top, sandbox) = sandbox();
    symlink(top.path().join("logs/b"), top.path().join("files/link")).unwrap();
    assert_eq!(read(&sandbox, "a").unwrap(), "files/a");
    assert_eq!(read(&sandbox, top.path().join("logs/b")).unwrap(), "logs/b");
    assert_eq!(read(&sandbox, "link").unwrap(), "logs/b");
    for path in ["new", "deep/below/new"] {
        sandbox
            .locate(path, Access::Write)
            .unwrap()
            .append()
            .unwrap();
        assert!(top.path().join("files").join(path).exists());
    }
}

#[test]
fn the_home_is_created_at_its_first_use() {
    let (top, sandbox) = sandbox();
    for (path, expected) in [("../logs/b", Some("logs/b")), ("a", None)] {
        fs::remove_dir_all(top.path().join("files")).unwrap();
        assert_eq!(read(&sandbox, path).as_deref(), expected);
        assert!(top.path().join("files").is_dir());
    }
}

#[test]
fn an_allowed_directory_may_be_a_link_that_changes() {
    let (top, _) = sandbox();
    let current = top.path().join("current");
    let directories = Directories::new(top.path().join("home")).with(&current, Access::Read);
    let sandbox = Sandbox::new(directories);
    symlink("logs", &current).unwrap();
    assert_eq!(read(&sandbox, current.join("b")).unwrap(), "logs/b");
    fs::remove_file(&current).unwrap();
    symlink("files", &current).unwrap();
    assert_eq!(read(&sandbox, current.join("a")).unwrap(), "files/a");
    assert_eq!(read(&sandbox, top.path().join("logs/b")), None);
}

#[test]
fn nothing_leads_out() {
    let (top, sandbox) = sandbox();
    symlink("../secret", top.path().join("files/link")).unwrap();
    symlink("..", top.path().join("files/up")).unwrap();
    symlink("../created", top.path().join("files/dangling")).unwrap();
    for path in ["../secret", "link", "up/secret", "missing/../../secret"] {
        assert_eq!(read(&sandbox, path), None, "{path}");
    }
    for path in [
        "dangling",
        "up/created",
        "missing/../../created",
        "../logs/created",
    ] {
        let file = sandbox
            .locate(path, Access::Write)
            .ok()
            .and_then(|place| place.append().ok());
        assert!(file.is_none(), "{path}");
    }
    assert!(!top.path().join("created").exists());
}

#[test]
fn a_link_that_appears_after_the_check_is_not_followed() {
    let (top, sandbox) = sandbox();
    let place = sandbox.locate("later", Access::Read).unwrap();
    symlink("../secret", top.path().join("files/later")).unwrap();
    assert!(place.open().is_err());
}

#[test]
fn only_regular_files_are_opened() {
    let (_top, sandbox) = sandbox();
    let error = sandbox
        .locate(".", Access::Read)
        .unwrap()
        .open()
        .unwrap_err();
    assert_eq!(error.to_string(), "it isn't a regular file");
}

#[tokio::test]
async fn only_allowed_addresses_are_listened_on() {
    let (_top, sandbox) = sandbox();
    assert!(sandbox.check_listen(([0, 0, 0, 0], 0).into()).is_err());
    let sandbox = sandbox.listening_on(["::1".parse().unwrap()].into_iter().collect());
    let address = ([127, 0, 0, 1], 0).into();
    for refusal in [
        sandbox.listen_tcp(address).await.unwrap_err(),
        sandbox.listen_udp(address).await.unwrap_err(),
    ] {
        assert!(refusal.to_string().contains("connect.listen"), "{refusal}");
    }
}

#[tokio::test]
async fn only_allowed_hosts_are_dialled() {
    let (_top, sandbox) = sandbox();
    let listener = sandbox
        .listen_tcp(([127, 0, 0, 1], 0).into())
        .await
        .unwrap();
    let port = listener.local_addr().unwrap().port();
    let allowing = |rule: &str| {
        sandbox
            .clone()
            .dialing([rule.parse().unwrap()].into_iter().collect())
    };
    assert!(
        allowing("127.0.0.1")
            .connect("localhost", port)
            .await
            .is_ok()
    );
    let refusal = allowing("127.0.0.2")
        .connect("localhost", port)
        .await
        .unwrap_err();
    assert_eq!(refusal.kind(), ErrorKind::Fatal);
    assert!(refusal.to_string().contains("connect.hosts"));
}

#[tokio::test]
async fn http_requests_share_a_connection() {
    let (_top, sandbox) = sandbox();
    let listener = sandbox
        .listen_tcp(([127, 0, 0, 1], 0).into())
        .await
        .unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let (mut socket, _) = listener.accept().await.unwrap();
        let mut request = [0; 1024];
        while let Ok(length @ 1..) = socket.read(&mut request).await {
            let head = format!("HTTP/1.1 200 OK\r\ncontent-length: {length}\r\n\r\n");
            socket
                .write_all(&[head.as_bytes(), &request[..length]].concat())
                .await
                .unwrap();
        }
    });
    let client = HttpClient::new(sandbox, Duration::from_secs(30));
    for _ in 0..2 {
        let request =
            ::http::Request::get(format!("http://{address}/a?b")).body(Default::default());
        let echo = client.send(request.unwrap()).await.unwrap().into_body();
        assert_eq!(
            echo,
            format!("GET /a?b HTTP/1.1\r\nhost: {address}\r\n\r\n")
        );
    }
}

#[tokio::test]
async fn a_request_is_not_repeated_for_a_response_that_is_too_large() {
    let (_top, sandbox) = sandbox();
    let listener = sandbox
        .listen_tcp(([127, 0, 0, 1], 0).into())
        .await
        .unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let (mut socket, _) = listener.accept().await.unwrap();
        assert!(socket.read(&mut [0; 1024]).await.unwrap() > 0);
        let mut response = b"HTTP/1.1 200 OK\r\n\r\n".to_vec();
        response.extend(vec![b'x'; RESPONSE_BYTES_MAX + 1]);
        socket.write_all(&response).await.unwrap();
    });
    let request = ::http::Request::get(format!("http://{address}/")).body(Default::default());
    let client = HttpClient::new(sandbox, Duration::from_secs(30));
    let error = client.send(request.unwrap()).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Fatal);
    assert!(error.to_string().ends_with("has more than 16 MiB"));
}
