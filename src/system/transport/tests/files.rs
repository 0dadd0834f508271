//! Files as people have them. The command `openssl` makes those with passwords.
//!
//! `server.jks` is from `keytool -genkeypair -keyalg EC -storetype JKS -storepass changeit -keypass 's3cret pw'`. A second
//! certificate was added with `-importcert`.

use std::path::Path;
use std::process::Command;

use super::*;

const PASSWORD: &str = "s3cret pw";

impl Pki {
    /// Writes the file `out`, with [`PASSWORD`] unless the arguments have another.
    fn openssl(&self, arguments: &str) -> PathBuf {
        let (command, arguments) = arguments.split_once(' ').unwrap();
        let mut openssl = Command::new("openssl");
        openssl
            .current_dir(&self.dir)
            .args([command, "-out", "out"]);
        openssl.args(["-passout", &format!("pass:{PASSWORD}")]);
        let output = openssl
            .args(arguments.split(' '))
            .output()
            .expect("openssl is installed");
        assert!(output.status.success(), "{output:?}");
        self.path("out")
    }

    fn read(&self, name: &str) -> TlsFile {
        TlsFile::read(self.path(name)).unwrap()
    }
}

fn unlocked(path: &Path) -> TlsFile {
    TlsFile::read(path).unwrap().with_password(PASSWORD)
}

/// The file has the key of the certificate, and says so if the password is missing or wrong.
fn expect_protected_key(file: &Path, certificate: &TlsFile, case: &str) {
    assert_eq!(certificate.with_key(&unlocked(file)).err(), None, "{case}");
    let locked = TlsFile::read(file).unwrap();
    assert!(
        locked.needs_password() && !unlocked(file).needs_password(),
        "{case}"
    );
    let error = locked.key().unwrap_err().to_string();
    assert!(
        error.ends_with("it needs a password, but none was given"),
        "{case}: {error}"
    );
    let error = locked.with_password("other").key().unwrap_err().to_string();
    assert!(error.ends_with("the password is wrong"), "{case}: {error}");
}

#[test]
fn a_java_keystore_is_read_with_the_password_of_its_key() {
    let store = TlsFile::of_bytes("server.jks", include_bytes!("server.jks").to_vec());
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("server.jks");
    std::fs::write(&file, include_bytes!("server.jks")).unwrap();
    expect_protected_key(&file, &store, "JKS");
    assert_eq!(store.certificates().unwrap().len(), 1);
    assert_eq!(store.trusted().unwrap().len(), 2);
}

#[test]
fn encrypted_keys_are_read_with_their_password() {
    let pki = Pki::new();
    for encryption in [
        "pkcs8 -topk8 -v2 aes256",
        "pkcs8 -topk8 -v2 des3",
        "pkcs8 -topk8 -v2 aes128 -v2prf hmacWithSHA1",
        "pkcs8 -topk8 -v1 PBE-SHA1-3DES",
        "ec -aes128",
        "ec -aes192",
        "ec -aes256",
        "ec -des3",
    ] {
        let key = pki.openssl(&format!("{encryption} -in server.key"));
        // One file with both, from Windows.
        let both = [&key, &pki.path("server.crt")].map(|it| fs::read_to_string(it).unwrap());
        fs::write(&key, both.concat().replace('\n', "\r\n")).unwrap();
        expect_protected_key(&key, &pki.read("out"), encryption);
    }
    for unsupported in ["pkcs8 -topk8 -v2 camellia256", "ec -camellia256"] {
        let key = pki.openssl(&format!("{unsupported} -in server.key"));
        let error = unlocked(&key).key().unwrap_err().to_string();
        assert!(
            error.contains("isn't supported") && error.contains("-v2 aes256"),
            "{error}"
        );
    }
}

#[test]
fn pkcs12_files_are_key_stores_and_trust_stores() {
    let pki = Pki::new();
    let [own, authority] = ["server.crt", "ca.crt"].map(|it| pki.read(it).certificates().unwrap());
    let export = "pkcs12 -export -in server.crt -inkey server.key";
    for encryption in [
        "-keypbe AES-256-CBC -certpbe AES-256-CBC -macalg sha256",
        "-keypbe PBE-SHA1-3DES -certpbe PBE-SHA1-3DES -macalg sha1",
    ] {
        let store = pki.openssl(&format!("{export} -certfile ca.crt {encryption}"));
        expect_protected_key(&store, &unlocked(&store), encryption);
        assert_eq!(
            unlocked(&store).certificates().unwrap(),
            [&own[..], &authority].concat()
        );
        assert_eq!(unlocked(&store).trusted().unwrap(), authority);
    }
    let store = pki.openssl("pkcs12 -export -nokeys -in ca.crt");
    assert_eq!(
        unlocked(&store).trusted_pem().unwrap(),
        fs::read_to_string(pki.path("ca.crt")).unwrap()
    );
    assert!(
        unlocked(&store)
            .key()
            .unwrap_err()
            .to_string()
            .contains("no private key")
    );
    pki.openssl(&format!("{export} -passout pass:"));
    assert_eq!(pki.read("out").with_key(&pki.read("out")).err(), None);
}

#[test]
fn certificates_and_keys_may_be_der() {
    let pki = Pki::new();
    fs::write(
        pki.path("der.crt"),
        &pki.read("server.crt").certificates().unwrap()[0],
    )
    .unwrap();
    fs::write(
        pki.path("der.key"),
        pki.read("server.key").key().unwrap().secret_der(),
    )
    .unwrap();
    assert_eq!(
        pki.read("der.crt").with_key(&pki.read("der.key")).err(),
        None
    );
}

#[tokio::test]
async fn a_renewed_key_store_may_have_another_password() {
    let pki = Pki::new();
    let export = "pkcs12 -export -in server.crt -inkey server.key";
    let (store, password_file) = (pki.openssl(export), pki.path("password"));
    fs::write(&password_file, format!("\u{feff}{PASSWORD}\r\n")).unwrap();
    let files = ServerFiles {
        certificate: store.clone(),
        key: store,
        client_authorities: None,
    };
    let passwords = ServerPasswords {
        key: Some(Password::File(password_file.clone())),
        client_authorities: None,
    };
    let server = ServerTls::load_with(&files, passwords).unwrap();
    pki.openssl(&format!("{export} -passout pass:new"));
    assert!(server.reload(&files, &[]).is_err());
    assert!(connect(&server, &pki.client(), HOST).await.is_ok());
    fs::write(&password_file, "new").unwrap();
    assert_eq!(server.reload(&files, &[]), Ok(true));
}

#[test]
fn files_from_other_systems_work_or_get_their_cause_named() {
    let pki = Pki::new();
    let files = pki.files();
    let key = fs::read_to_string(&files.key).unwrap();
    let load = |bytes: &[u8]| {
        fs::write(&files.key, bytes).unwrap();
        ServerTls::load(&files).map_err(|error| error.to_string())
    };
    let from_windows = format!("\u{feff}{}\r\n\r\n", key.replace('\n', "\r\n"));
    assert!(load(from_windows.as_bytes()).is_ok());
    assert!(load(format!("Bag Attributes\n  friendlyName: x\n{key}").as_bytes()).is_ok());
    let mislabelled = key.replace("PRIVATE", "ENCRYPTED PRIVATE");
    for (bytes, cause) in [
        (&b"\xff\xfe-\0-\0"[..], "UTF-16"),
        (b"\x30\x82\x01", "no private key in PEM"),
        (b"", "no private key in PEM"),
        (mislabelled.as_bytes(), "it is damaged"),
        (b"\x30\x80\x02\x01\x03\x30\x80", "openssl pkcs12"),
        (b"\xfe\xed\xfe\xed\0\0\0\x02", "keytool -importkeystore"),
    ] {
        let error = load(bytes).unwrap_err();
        assert!(
            error.contains("server.key") && error.contains(cause),
            "{error}"
        );
    }
}
