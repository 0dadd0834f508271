//! Nobody gets in whom Kafka would keep out.

use klamm_config::{Authorization, TlsMode, Users};

use super::*;

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const SASL: &str = "listeners=IN://:1,OUT_SIDE://:2\nlistener.security.protocol.map=IN:SASL_PLAINTEXT,OUT_SIDE:SASL_PLAINTEXT\n\
                    inter.broker.listener.name=IN\nsasl.enabled.mechanisms=PLAIN\n";
const TLS: &str = "listeners=SSL://:1\nssl.keystore.location=/k.jks\nssl.keystore.password=store\n";

fn users(users: &Option<Users>) -> Vec<String> {
    let pairs = users.iter().flat_map(Users::iter);
    Vec::from_iter(
        pairs.map(|(name, password)| format!("{name}={}", String::from_utf8_lossy(password))),
    )
}

#[test]
fn each_listener_keeps_its_own_users_and_klamms_ports_need_a_login_too() {
    let inside = format!(r#"{PLAIN} username="admin" password="a" user_admin="a";"#);
    let outside = format!(r#"{PLAIN} /* the shop */ user_Zoë="p;=\"w" user_bob=plain;"#);
    let variables = [
        ("KAFKA_LISTENER_NAME_IN_PLAIN_SASL_JAAS_CONFIG", &*inside),
        (
            "KAFKA_LISTENER_NAME_OUT__SIDE_PLAIN_SASL_JAAS_CONFIG",
            &*outside,
        ),
    ];
    let listeners = translate(Some(SASL), &variables).unwrap().0.listeners;
    assert_eq!(users(&listeners.named["in"].users), ["admin=a"]);
    assert_eq!(
        users(&listeners.named["out_side"].users),
        ["Zoë=p;=\"w", "bob=plain"]
    );
    assert_eq!(
        listeners.native.authentication.unwrap().to_string(),
        "scram"
    );
    assert_eq!(listeners.http.authentication.unwrap().to_string(), "plain");
    assert_eq!(users(&listeners.native.users), ["admin=a"]);
}

#[test]
fn a_jaas_file_has_a_section_for_all_listeners_and_may_have_one_for_each() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let text = format!(
        "// Users\nKafkaServer {{\n {PLAIN}\n user_a=\"1\";\n}};\nin.KafkaServer {{ {PLAIN} user_b=\"2\"; }};\nClient {{}};\n"
    );
    std::fs::write(&file, text).unwrap();
    let options = format!(
        "-Xmx1G -Djava.security.auth.login.config={}",
        file.path().display()
    );
    let listeners = translate(Some(SASL), &[("KAFKA_OPTS", &options)])
        .unwrap()
        .0
        .listeners;
    assert_eq!(users(&listeners.named["in"].users), ["b=2"]);
    assert_eq!(users(&listeners.named["out_side"].users), ["a=1"]);
}

#[test]
fn client_certificates_and_acls_stay_required() {
    let config = config(&format!(
        "{TLS}ssl.key.password=key\nssl.client.auth=required\nssl.truststore.location=/t.jks\nsuper.users=User:CN=a,O=b;User:c\n\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    ));
    let listener = &config.listeners.named["ssl"];
    assert_eq!(listener.tls, TlsMode::Required);
    assert_eq!(listener.authentication.unwrap().to_string(), "certificate");
    assert_eq!(config.tls.key_password.unwrap().as_bytes(), b"key");
    assert_eq!(config.security.authorization, Authorization::Acls);
    assert_eq!(config.security.super_users.0.len(), 2);
    assert!(!config.listeners.native.authentication.unwrap().none);
    assert_eq!(config.listeners.peer.tls, TlsMode::Required);
}

#[test]
fn tokens_need_their_issuer_and_their_audience() {
    let tokens = "listeners=SASL_SSL://:1\nssl.keystore.location=/k\nsasl.enabled.mechanisms=OAUTHBEARER\n\
                  sasl.oauthbearer.jwks.endpoint.url=https://id.example/keys\n";
    assert_refused(tokens, &["sasl.oauthbearer.expected.issuer"]);
    let tokens =
        format!("{tokens}listener.name.sasl_ssl.oauthbearer.sasl.oauthbearer.expected.issuer=id\n");
    assert_refused(&tokens, &["audience"]);
    let oauth = config(&format!("{tokens}sasl.oauthbearer.expected.audience=shop"))
        .security
        .oauth;
    assert_eq!(
        (oauth.audiences(), oauth.issuer),
        (vec!["shop".into()], Some("id".into()))
    );
}

#[test]
fn what_klamm_cant_enforce_is_refused_without_quoting_a_password() {
    let both = "listeners=SASL_SSL://:1\nsasl.enabled.mechanisms=SCRAM-SHA-512\nlistener.name.sasl_ssl.ssl.client.auth=required";
    for (text, cause) in [
        (SASL.to_owned(), "no users"),
        (SASL.replace("=PLAIN", "=GSSAPI"), "GSSAPI"),
        (
            format!(
                "{SASL}listener.name.in.plain.sasl.jaas.config=com.example.Ldap required password=hush;"
            ),
            "com.example.Ldap",
        ),
        (
            format!("{SASL}listener.name.in.plain.sasl.jaas.config={PLAIN} user_a=\"hush;"),
            "a quote is missing",
        ),
        (
            format!(
                "{SASL}listener.name.in.plain.sasl.server.callback.handler.class=com.example.Check"
            ),
            "Java classes",
        ),
        (format!("{TLS}ssl.enabled.protocols=TLSv1.3"), "TLSv1.2"),
        (
            format!("{TLS}ssl.client.auth=required"),
            "ssl.truststore.location",
        ),
        (
            format!("{TLS}listener.name.ssl.ssl.cipher.suites=TLS_AES_256_GCM_SHA384"),
            "ssl.cipher.suites",
        ),
        (
            format!("{TLS}listener.name.ssl.connections.max.reauth.ms=5000"),
            "without the prefix",
        ),
        (format!("{TLS}ssl.keystore.key=hush"), "save the PEM"),
        (both.to_owned(), "not both"),
        (
            format!("{TLS}listener.name.SSL.ssl.client.auth=none"),
            "lower case",
        ),
        (
            "max.connections.per.ip.overrides=10.0.0.1:0".to_owned(),
            "firewall",
        ),
    ] {
        let refusal = translate(Some(&text), &[]).unwrap_err();
        assert!(
            refusal.contains(cause) && !refusal.contains("hush"),
            "{text}: {refusal}"
        );
    }
}

#[test]
fn a_listeners_variable_is_no_link_of_kubernetes() {
    let text = TLS.replace("SSL://", "SERVICE://")
        + "listener.security.protocol.map=SERVICE:SSL\nssl.truststore.location=/t";
    let required = [("KAFKA_LISTENER_NAME_SERVICE_SSL_CLIENT_AUTH", "required")];
    let listeners = translate(Some(&text), &required).unwrap().0.listeners;
    assert_eq!(
        listeners.named["service"]
            .authentication
            .unwrap()
            .to_string(),
        "certificate"
    );
}

#[test]
fn only_the_passwords_that_kafka_would_check_admit_anybody() {
    let scram = "org.apache.kafka.common.security.scram.ScramLoginModule required username=admin password=old;";
    let text = format!(
        "{}listener.name.in.scram-sha-512.sasl.jaas.config={scram}\nlistener.name.in.plain.sasl.jaas.config={PLAIN} user_a=\"\\\\101\";\n",
        SASL.replace("=PLAIN", "=PLAIN,SCRAM-SHA-512")
    );
    let bitnami = [("KAFKA_CLIENT_USERS", "b"), ("KAFKA_CLIENT_PASSWORDS", "2")];
    let inside =
        |text: &str| users(&translate(Some(text), &bitnami).unwrap().0.listeners.named["in"].users);
    assert_eq!(inside(&text), ["a=A"]);
    assert_eq!(
        inside(&format!(
            "{text}sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512"
        )),
        ["a=A", "admin=old"]
    );

    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(
        &file,
        format!("KafkaServer {{ {PLAIN} user_a=\"${{password}}\"; }};"),
    )
    .unwrap();
    let option = format!(
        "-Djava.security.auth.login.config={}",
        file.path().display()
    );
    let refusal = translate(Some(SASL), &[("KAFKA_OPTS", &option)]).unwrap_err();
    assert!(refusal.contains("system properties"), "{refusal}");
}
