//! Kafka's `ssl.principal.mapping.rules`: how a certificate's subject becomes a user's name.
//!
//! Rules are separated by commas. `DEFAULT` takes the whole subject. `RULE:pattern/replacement/` applies if the pattern
//! matches the whole subject; an `L` or `U` after it changes the letter case. The first rule that applies counts.

use std::str::FromStr;

use regex::Regex;

/// Parsed rules.
#[derive(Debug)]
pub struct MappingRules(Vec<Rule>);

#[derive(Debug)]
enum Rule {
    Default,
    Replace {
        pattern: Regex,
        /// In the syntax of the crate `regex`.
        replacement: String,
        case: fn(&str) -> String,
    },
}

impl MappingRules {
    pub(super) fn apply(&self, subject: &str) -> Option<String> {
        self.0.iter().find_map(|rule| match rule {
            Rule::Default => Some(subject.to_owned()),
            Rule::Replace {
                pattern,
                replacement,
                case,
            } => {
                let mut name = String::new();
                pattern.captures(subject)?.expand(replacement, &mut name);
                Some(case(&name))
            }
        })
    }
}

impl FromStr for MappingRules {
    type Err = String;

    fn from_str(text: &str) -> Result<MappingRules, String> {
        let mut rules = Vec::new();
        let mut rest = text.trim();
        loop {
            let (rule, after) = parse_rule(rest)?;
            rules.push(rule);
            rest = match after.trim_start() {
                "" | "," => return Ok(MappingRules(rules)),
                after => after
                    .strip_prefix(',')
                    .ok_or_else(|| no_rule(rest))?
                    .trim_start(),
            };
        }
    }
}

/// The first rule, and the text after it.
fn parse_rule(text: &str) -> Result<(Rule, &str), String> {
    if let Some(rest) = text.strip_prefix("DEFAULT") {
        return Ok((Rule::Default, rest));
    }
    let parts = text.strip_prefix("RULE:").and_then(|rest| {
        let (pattern, rest) = until_slash(rest)?;
        Some((pattern, until_slash(rest)?))
    });
    let (pattern, (replacement, rest)) = parts.ok_or_else(|| no_rule(text))?;
    let (case, rest): (fn(&str) -> String, _) = match rest.split_at_checked(1) {
        Some(("L", rest)) => (str::to_lowercase, rest),
        Some(("U", rest)) => (str::to_uppercase, rest),
        _ => (str::to_owned, rest),
    };
    let invalid = |error| format!("{pattern:?} isn't a valid pattern: {error}");
    // Alone too, since a stray parenthesis would undo the anchors.
    Regex::new(pattern).map_err(invalid)?;
    let rule = Rule::Replace {
        pattern: Regex::new(&format!("^(?:{pattern})$")).map_err(invalid)?,
        replacement: from_java(replacement),
        case,
    };
    Ok((rule, rest))
}

fn no_rule(text: &str) -> String {
    format!("{text:?} doesn't begin with DEFAULT or RULE:pattern/replacement/, followed by a comma")
}

/// Splits at the first `/` without a backslash.
fn until_slash(text: &str) -> Option<(&str, &str)> {
    let mut chars = text.char_indices();
    loop {
        match chars.next()? {
            (at, '/') => return Some((&text[..at], &text[at + 1..])),
            (_, '\\') => drop(chars.next()),
            _ => {}
        }
    }
}

/// In Java `$1a` is a group and a letter, and a backslash makes the next character literal.
fn from_java(replacement: &str) -> String {
    let mut converted = String::new();
    let mut chars = replacement.chars().peekable();
    while let Some(c) = chars.next() {
        match (c, chars.peek().copied()) {
            ('$', Some(digit @ '0'..='9')) => converted.extend(['$', '{', digit, '}']),
            ('\\', Some('$')) => converted.push_str("$$"),
            ('\\', Some(literal)) => converted.push(literal),
            _ => {
                converted.push(c);
                continue;
            }
        }
        chars.next();
    }
    converted
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(rules: &str, subject: &str) -> Option<String> {
        rules.parse::<MappingRules>().unwrap().apply(subject)
    }

    #[test]
    fn the_first_rule_that_matches_the_whole_subject_counts() {
        let rules =
            "RULE:^CN=(.*?),OU=Services.*$/$1/,\n RULE:CN=([^,]*),OU=(.*)/$1_at_$2/L, DEFAULT";
        assert_eq!(name(rules, "CN=Shop,OU=Services,O=X").unwrap(), "Shop");
        assert_eq!(name(rules, "CN=Ada,OU=Ops").unwrap(), "ada_at_ops");
        assert_eq!(name(rules, "CN=Ada").unwrap(), "CN=Ada");
        assert_eq!(name("RULE:CN=(admin)/$1/", "OU=CN=admin,CN=eve"), None);
        assert_eq!(name(r"RULE:CN=a\/(b)/x\/\$$1/U", "CN=a/b").unwrap(), "X/$B");
    }

    #[test]
    fn invalid_rules_are_refused() {
        for rules in [
            "",
            "default",
            "RULE:a/b",
            "RULE:(/b/",
            "RULE:a)|(b/c/",
            "DEFAULT DEFAULT",
        ] {
            assert!(rules.parse::<MappingRules>().is_err(), "{rules}");
        }
    }
}
