//! The user and the password for the source.

use klamm_client::Credentials;
use klamm_protocol::sasl::Mechanism;
use regex::Regex;

use super::SourceConfig;
use crate::Error;

pub fn credentials(config: &SourceConfig) -> Result<Credentials, Error> {
    let name = config
        .get("sasl.mechanism")
        .or(config.get("sasl.mechanisms"));
    // Kafka's default.
    let name = name.unwrap_or("GSSAPI");
    let scram = match name.parse() {
        Ok(Mechanism::Plain) => None,
        Ok(Mechanism::Scram(mechanism)) => Some(mechanism),
        _ => {
            return Err(Error::Failed(format!(
                "sasl.mechanism is {name}, but the mirror supports PLAIN, SCRAM-SHA-256 and SCRAM-SHA-512"
            )));
        }
    };
    let get = |name: &str| {
        let direct = config.get(&format!("sasl.{name}")).map(str::to_owned);
        let found = direct.or_else(|| jaas_option(config.get("sasl.jaas.config")?, name));
        let missing = format!("the source needs a {name}, in sasl.jaas.config or sasl.{name}");
        found.ok_or(Error::Failed(missing))
    };
    let (user, password) = (get("username")?, get("password")?);
    Ok(match scram {
        Some(mechanism) => Credentials::scram(mechanism, &user, &password),
        None => Credentials::plain(&user, &password),
    })
}

/// An option of a login module: `Module required name="value" …;`. Values may have single quotes, or none.
fn jaas_option(text: &str, name: &str) -> Option<String> {
    let options = r#"([\w.]+)\s*=\s*(?:"((?:\\.|[^"\\])*)"|'((?:\\.|[^'\\])*)'|([^\s;]+))"#;
    let options = Regex::new(options).expect("the expression is valid");
    let mut options = options.captures_iter(text).map(|it| it.extract().1);
    let [_, value] = options.find(|[key, _]| *key == name)?;
    let mut characters = value.chars();
    let unescaped = std::iter::from_fn(|| match characters.next()? {
        '\\' => characters.next(),
        other => Some(other),
    });
    Some(unescaped.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_found_however_they_are_quoted() {
        for (text, user, password) in [
            (
                r#"a.Module required username="me" password="p;w";"#,
                "me",
                "p;w",
            ),
            (
                "a.Module required\n password = 'x\"y'\n username=me;",
                "me",
                "x\"y",
            ),
            (
                r#"M required password="a\"\\ username=b" username="c";"#,
                "c",
                r#"a"\ username=b"#,
            ),
        ] {
            assert_eq!(jaas_option(text, "username").unwrap(), user);
            assert_eq!(jaas_option(text, "password").unwrap(), password);
        }
    }
}
