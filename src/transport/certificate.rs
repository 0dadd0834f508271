//! Checks a server's own certificate as its clients will.

use std::net::IpAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_certificate;
use x509_parser::time::ASN1Time;

/// The time in which a certificate is valid.
pub struct Validity {
    begin: SystemTime,
    pub end: SystemTime,
}

impl Validity {
    pub fn of(certificate: &CertificateDer<'_>) -> Option<Validity> {
        let (_, parsed) = parse_x509_certificate(certificate).ok()?;
        let time = |time: ASN1Time| {
            UNIX_EPOCH + Duration::from_secs(time.timestamp().try_into().unwrap_or(0))
        };
        Some(Validity {
            begin: time(parsed.validity().not_before),
            end: time(parsed.validity().not_after),
        })
    }
}

/// The host names and IP addresses among its subject alternative names.
pub fn names(certificate: &CertificateDer<'_>) -> Option<Vec<String>> {
    let (_, parsed) = parse_x509_certificate(certificate).ok()?;
    let all = parsed.subject_alternative_name().ok()??.value;
    let text = |name: &GeneralName<'_>| match *name {
        GeneralName::DNSName(name) => Some(name.to_owned()),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            let address = v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
            Some(address.ok()?.to_string())
        }
        _ => None,
    };
    Some(all.general_names.iter().filter_map(text).collect())
}

/// Why clients that connect to these hosts would refuse the certificate now.
pub fn flaw(certificate: &CertificateDer<'_>, hosts: &[String]) -> Option<String> {
    let parsed = ParsedCertificate::try_from(certificate).ok();
    let Some((parsed, validity)) = parsed.zip(Validity::of(certificate)) else {
        return Some("the certificate can't be parsed".into());
    };
    let now = SystemTime::now();
    if now < validity.begin {
        return Some("the certificate isn't valid yet".into());
    }
    if now > validity.end {
        return Some("the certificate has expired".into());
    }
    let is_named = |host: &&String| {
        let name = ServerName::try_from(host.as_str());
        name.is_ok_and(|name| verify_server_name(&parsed, &name).is_ok())
    };
    let missing = hosts.iter().find(|host| !is_named(host))?;
    Some(format!(
        "the certificate lacks the subject alternative name {missing}, to which clients connect"
    ))
}
