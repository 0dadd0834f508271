//! The bootstrap addresses, as people write them.

use std::net::Ipv6Addr;

use crate::ClientError;

/// The port of the native listener in a broker's default config.
const DEFAULT_PORT: u16 = 7070;

/// `host:port` of each address in the list.
pub(super) fn parse(list: &str) -> Result<Vec<String>, ClientError> {
    let addresses = list.split(',').map(str::trim).filter(|it| !it.is_empty());
    let addresses = addresses.map(with_port).collect::<Result<Vec<_>, _>>()?;
    match addresses.is_empty() {
        true => Err(ClientError::Invalid(
            "the config has no bootstrap address".into(),
        )),
        false => Ok(addresses),
    }
}

fn with_port(address: &str) -> Result<String, ClientError> {
    if address.contains("://") {
        return Err(ClientError::Invalid(format!(
            "the bootstrap address {address} is a URL: use the HOST:PORT of the native listener (port {DEFAULT_PORT} by default)"
        )));
    }
    Ok(
        if address.parse::<Ipv6Addr>().is_ok() && !has_port(address) {
            format!("[{address}]:{DEFAULT_PORT}")
        } else if address.ends_with(']') || !address.contains(':') {
            format!("{address}:{DEFAULT_PORT}")
        } else {
            address.to_owned()
        },
    )
}

/// `::1:7070` is an IPv6 address too, but is taken for `[::1]:7070`.
fn has_port(address: &str) -> bool {
    let parts = address.rsplit_once(':');
    parts
        .is_some_and(|(host, port)| host.parse::<Ipv6Addr>().is_ok() && port.parse::<u16>().is_ok())
}

/// A listener of another protocol closes the first connection without an explanation, and so does a broker that refuses clients.
pub(super) fn with_hint(mut error: ClientError) -> ClientError {
    if let ClientError::ConnectionLost { reason, .. } = &mut error
        && !reason.contains("certificate")
    {
        *reason += &format!(
            "; this client needs the native listener (port {DEFAULT_PORT} by default). If that is the right port, \
                 the broker may be slow or out of connections"
        );
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_without_a_port_gets_the_default_one() {
        let parsed = parse("localhost, a:1,10.0.0.1,::1,[::1],[::1]:2,::1:3,").unwrap();
        let expected = "localhost:7070 a:1 10.0.0.1:7070 [::1]:7070 [::1]:7070 [::1]:2 ::1:3";
        assert_eq!(parsed.join(" "), expected);
    }
}
