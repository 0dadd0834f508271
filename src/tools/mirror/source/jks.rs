//! Reads a trust store in Java's own format, JKS or JCEKS. Its certificates aren't encrypted, so it needs no password.

use bytes::Buf;
use pem::Pem;

const MAGICS: [u32; 2] = [0xfeed_feed, 0xcece_cece];
const VERSION: u32 = 2;
const PRIVATE_KEY: u32 = 1;
const TRUSTED_CERTIFICATE: u32 = 2;

/// The trusted certificates in PEM. As in Java, that of a private key is one of them. `None` if it isn't such a store.
pub fn certificates(mut rest: &[u8]) -> Option<String> {
    if !MAGICS.contains(&rest.try_get_u32().ok()?) || rest.try_get_u32().ok()? != VERSION {
        return None;
    }
    let mut trusted = Vec::new();
    for _ in 0..rest.try_get_u32().ok()? {
        let kind = rest.try_get_u32().ok()?;
        let (_alias, _created) = (text(&mut rest)?, rest.try_get_u64().ok()?);
        let chain = match kind {
            PRIVATE_KEY => bytes(&mut rest).and_then(|_key| rest.try_get_u32().ok())?,
            TRUSTED_CERTIFICATE => 1,
            _ => return None,
        };
        for index in 0..chain {
            let (_type, der) = (text(&mut rest)?, bytes(&mut rest)?);
            trusted.extend((index == 0).then(|| Pem::new("CERTIFICATE", der)));
        }
    }
    Some(pem::encode_many(&trusted))
}

fn text<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = rest.try_get_u16().ok()?;
    rest.split_off(..usize::from(length))
}

fn bytes<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = rest.try_get_u32().ok()?;
    rest.split_off(..length as usize)
}
