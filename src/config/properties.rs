//! Java's `.properties` format, in which Kafka's users keep the settings of clients and connectors.

use std::collections::BTreeMap;

use java_properties::PropertiesIter;

/// Reads UTF-8, UTF-16 with a byte order mark, or else Latin-1. The error quotes nothing, since values may be secrets.
pub fn parse(bytes: &[u8]) -> Result<BTreeMap<String, String>, String> {
    let text = match encoding_rs::UTF_8.decode(bytes) {
        (text, _, false) => text,
        _ => encoding_rs::mem::decode_latin1(bytes),
    };
    let mut properties = BTreeMap::new();
    PropertiesIter::new_with_encoding(text.as_bytes(), encoding_rs::UTF_8)
        .read_into(|key, value| _ = properties.insert(key, value))
        .map_err(|error| {
            let line = error.line_number().unwrap_or(1);
            format!("line {line} has an invalid escape")
        })?;
    Ok(properties)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_usual_encoding_is_read() {
        let text = "# Prod\r\nlist = a,\\\r\n  b\r\nname: zoë\r\n";
        let marked = format!("\u{feff}{text}");
        let utf16 = Vec::from_iter(marked.encode_utf16().flat_map(u16::to_le_bytes));
        let latin1 = Vec::from_iter(text.chars().map(|it| it as u8));
        let escaped = text.replace('ë', r"\u00eb").into();
        for bytes in [text.into(), marked.into(), utf16, latin1, escaped] {
            let found = parse(&bytes).unwrap();
            assert_eq!([&found["list"], &found["name"]], ["a,b", "zoë"]);
        }
    }

    #[test]
    fn an_error_names_the_line_and_no_secret() {
        let error = parse(b"a=b\npassword=\\usecret").unwrap_err();
        assert_eq!(error, "line 2 has an invalid escape");
    }
}
