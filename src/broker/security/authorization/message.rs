//! The message of a denial. Its names come from clients, and go into the log and into a command that people copy.

use klamm_model::{Operation, Principal, Resource, ResourceType, TopicName};

/// Longer names are cut.
const NAME_BYTES_MAX: usize = TopicName::LEN_MAX;

/// What is denied, and the command that explains why.
pub(super) fn denied(principal: &Principal, operation: Operation, on: Resource<'_>) -> String {
    let who = quoted(principal.as_str());
    let user = quoted(principal.user_name().unwrap_or(principal.as_str()));
    let (what, arguments) = match on.kind {
        ResourceType::Cluster => ("the cluster".to_owned(), on.kind.to_string()),
        kind => {
            let what = format!("{kind} {}", quoted(on.name));
            (what.clone(), what)
        }
    };
    format!(
        "{who} may not {operation} {what}; see: klamm acl explain --user {user} {operation} {arguments}"
    )
}

/// For a topic whose name the caller must not learn.
pub fn unnamed(principal: &Principal, operation: Operation) -> String {
    let who = quoted(principal.as_str());
    format!("{who} may not {operation} a topic; the broker's log has its name")
}

/// The name as one word of a shell, without characters that a terminal doesn't print.
fn quoted(name: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-:@/=,+".contains(c);
    if (1..=NAME_BYTES_MAX).contains(&name.len()) && name.chars().all(is_plain) {
        return name.to_owned();
    }
    let mut quoted = String::from('\'');
    for c in name.chars() {
        if quoted.len() > NAME_BYTES_MAX {
            quoted.push_str("...");
            break;
        }
        match c {
            '\'' => quoted.push_str(r"'\''"),
            '"' | '\\' => quoted.push(c),
            _ => quoted.extend(c.escape_debug()),
        }
    }
    quoted + "'"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_has_the_command_that_explains_it() {
        let alice = Principal::user("alice");
        assert_eq!(
            denied(&alice, Operation::Write, Resource::topic("orders")),
            "User:alice may not write topic orders; see: klamm acl explain --user alice write topic orders"
        );
        assert_eq!(
            denied(&alice, Operation::Alter, Resource::CLUSTER),
            "User:alice may not alter the cluster; see: klamm acl explain --user alice alter cluster"
        );
    }

    #[test]
    fn names_are_quoted_escaped_and_cut() {
        assert_eq!(quoted(""), "''");
        assert_eq!(quoted("größe; $(ls)"), "'größe; $(ls)'");
        assert_eq!(quoted("a'\n\u{202e}"), r"'a'\''\n\u{202e}'");
        let cut = format!("'{}...'", "g".repeat(NAME_BYTES_MAX));
        assert_eq!(quoted(&"g".repeat(1 << 20)), cut);
    }
}
