//! Reads a certificate's time and names, and checks a server's own as its clients will.

use std::net::IpAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustls::CertificateError;
use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_certificate;
use x509_parser::time::ASN1Time;

use super::version_1::Version1;

/// The time in which a certificate is valid.
pub struct Validity {
    begin: SystemTime,
    pub end: SystemTime,
}

impl Validity {
    pub fn of(certificate: &CertificateDer<'_>) -> Option<Validity> {
        let (_, parsed) = parse_x509_certificate(certificate).ok()?;
        Some(Validity::of_parsed(&parsed))
    }

    pub fn of_parsed(parsed: &X509Certificate<'_>) -> Validity {
        let time = |time: ASN1Time| {
            UNIX_EPOCH + Duration::from_secs(time.timestamp().try_into().unwrap_or(0))
        };
        Validity {
            begin: time(parsed.validity().not_before),
            end: time(parsed.validity().not_after),
        }
    }

    pub fn check(&self, time: UnixTime) -> Result<(), CertificateError> {
        let [not_before, not_after] = [self.begin, self.end].map(|it| {
            UnixTime::since_unix_epoch(it.duration_since(UNIX_EPOCH).unwrap_or_default())
        });
        if time < not_before {
            return Err(CertificateError::NotValidYetContext { time, not_before });
        }
        if time > not_after {
            return Err(CertificateError::ExpiredContext { time, not_after });
        }
        Ok(())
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
    if Version1::parse(certificate).is_some() {
        let flaw = "the certificate is X.509 version 1, so it has no subject alternative name, which many clients need";
        return Some(flaw.into());
    }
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
        "clients connect to {missing}, but the certificate has no such subject alternative name"
    ))
}
