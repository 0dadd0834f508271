//! Suggests ACLs for what the brokers have denied, or would have denied.
//!
//! Anyone who can connect can cause a denial with any name. So a suggestion never has a wildcard, and none is made
//! against an ACL that denies, or that allows the same only from certain addresses.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use klamm_client::{Admin, ClientError, Denial};
use klamm_model::{
    ACL_EVERYONE, ACL_WILDCARD, Acl, BrokerId, Collect, Operation, PatternType, Principal,
    Resource, ResourceType,
};
use klamm_protocol::explain_access::REASON_NO_ACL;

/// The prefix of the transactional ids that Klamm's client makes up by default. One ACL covers them all.
pub const TEMPORARY_ID_PREFIX: &str = "klamm-rust-";

/// The result of [`suggest`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Suggestion {
    /// Sorted by principal. They allow whatever clients have tried, so review them before [`Admin::create_acls`].
    pub acls: Vec<Acl>,
    /// What was left out.
    pub omissions: Vec<Omission>,
    /// The brokers that didn't return their denials. The suggestion is incomplete unless this is empty.
    pub failures: Vec<(BrokerId, ClientError)>,
}

/// Denials for which no ACL is suggested.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Omission {
    /// This broker is fenced, and wasn't asked.
    Fenced(BrokerId),
    /// This broker had no room for this number of denials.
    Unlisted(BrokerId, u64),
    /// This ACL would have a wildcard, or a name that isn't valid.
    UnsafeName(Acl),
    /// The first ACL would contradict the second, which exists.
    Overruled(Acl, Acl),
}

/// Suggests the ACLs that one principal lacks, or that all lack. Fails if no broker returns its denials.
pub async fn suggest(
    admin: &Admin,
    principal: Option<&Principal>,
) -> Result<Suggestion, ClientError> {
    let mut suggestion = Suggestion::default();
    let mut wanted = BTreeSet::new();
    for denial in suggestion.gather(admin, principal).await? {
        match exact_acl(&denial) {
            acl if is_safe(&acl) => _ = wanted.insert(acl),
            acl => suggestion.omissions.push(Omission::UnsafeName(acl)),
        }
    }
    let mut missing = Vec::new();
    for acl in without_idempotent_write(wanted) {
        if suggestion.is_missing(admin, &acl).await? {
            missing.push(acl);
        }
    }
    suggestion.acls = without_implied(&missing);
    (suggestion.acls).sort_by(|a, b| a.principal.cmp(&b.principal));
    Ok(suggestion)
}

impl Suggestion {
    /// Collects the denials of all brokers.
    async fn gather(
        &mut self,
        admin: &Admin,
        principal: Option<&Principal>,
    ) -> Result<Vec<Denial>, ClientError> {
        let (mut denials, mut answered) = (Vec::new(), false);
        for broker in admin.describe_cluster().await?.brokers {
            let id = broker.broker_id;
            if broker.is_fenced {
                self.omissions.push(Omission::Fenced(id));
                continue;
            }
            match admin.list_denials(id, principal).await {
                Ok(answer) => {
                    if answer.unlisted > 0 {
                        self.omissions.push(Omission::Unlisted(id, answer.unlisted));
                    }
                    denials.extend(answer.listed);
                    answered = true;
                }
                Err(error) => self.failures.push((id, error)),
            }
        }
        match self.failures.last() {
            Some((_, error)) if !answered => Err(error.clone()),
            _ => Ok(denials),
        }
    }

    /// Whether the operation is still denied, and only because nothing allows it.
    async fn is_missing(&mut self, admin: &Admin, acl: &Acl) -> Result<bool, ClientError> {
        let (kind, name) = (acl.resource_type, acl.resource_name.as_str());
        let (principal, resource) = (&acl.principal, Resource { kind, name });
        // A denial has no address. With this one, only ACLs for all hosts apply.
        let address = Some(Ipv4Addr::UNSPECIFIED.into());
        let answer = admin.explain_access(Some(principal), address, acl.operation, resource);
        let answer = answer.await?;
        let for_other_host = answer.nearest.filter(|(_, mismatch)| mismatch == "host");
        match answer.acl.or(for_other_host.map(|(acl, _)| acl)) {
            Some(by) if !answer.allowed => {
                self.omissions.push(Omission::Overruled(acl.clone(), by));
                Ok(false)
            }
            _ => Ok(answer.reason == REASON_NO_ACL),
        }
    }
}

fn exact_acl(denial: &Denial) -> Acl {
    let (kind, name) = (denial.resource_type, denial.resource_name.as_str());
    let principal = denial.principal.clone();
    let mut acl = Acl::allow(principal, denial.operation, Resource { kind, name });
    if kind == ResourceType::TransactionalId && name.starts_with(TEMPORARY_ID_PREFIX) {
        acl.resource_name = TEMPORARY_ID_PREFIX.to_owned();
        acl.pattern_type = PatternType::Prefixed;
    }
    acl
}

/// The ACL that allows exactly this. The names come from clients, so there is none if one of them would be a wildcard
/// in an ACL, or has control characters.
pub fn allowing(principal: &Principal, action: Operation, on: Resource<'_>) -> Option<Acl> {
    Some(Acl::allow(principal.clone(), action, on)).filter(is_safe)
}

fn is_safe(acl: &Acl) -> bool {
    let has_wildcard = acl.resource_name == ACL_WILDCARD || acl.principal.as_str() == ACL_EVERYONE;
    !has_wildcard && can_be_shown(acl) && acl.validate().is_ok()
}

/// Whether a reviewer would see the ACL as it is: all its characters are [printable](is_printable).
pub fn can_be_shown(acl: &Acl) -> bool {
    let texts = [
        &*acl.resource_name,
        acl.principal.as_str(),
        acl.host.as_str(),
    ];
    texts.iter().all(|text| text.chars().all(is_printable))
}

/// False for control characters, and for those that reorder text, break a line or are invisible. Joiners and variation
/// selectors are printable, since some scripts and emoji need them.
pub fn is_printable(c: char) -> bool {
    let reorders = matches!(c, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{206f}');
    let breaks_line = matches!(c, '\u{2028}' | '\u{2029}');
    let is_invisible = matches!(c, '\u{200b}' | '\u{2060}'..='\u{2064}' | '\u{feff}');
    !(c.is_control() || reorders || breaks_line || is_invisible)
}

/// A producer asks for its id before it writes. Write on a topic allows that too.
fn without_idempotent_write(mut acls: BTreeSet<Acl>) -> BTreeSet<Acl> {
    let writes =
        |acl: &&Acl| (acl.resource_type, acl.operation) == (ResourceType::Topic, Operation::Write);
    let writers = acls
        .iter()
        .filter(writes)
        .map(|acl| acl.principal.clone())
        .collect_set();
    acls.retain(|acl| {
        acl.operation != Operation::IdempotentWrite || !writers.contains(&acl.principal)
    });
    acls
}

/// Leaves out Describe where Read or Write implies it, and the like. The ACLs are sorted.
fn without_implied(acls: &[Acl]) -> Vec<Acl> {
    let groups = acls.chunk_by(|a, b| {
        (a.resource_type, &a.resource_name, &a.principal)
            == (b.resource_type, &b.resource_name, &b.principal)
    });
    let needed = groups.flat_map(|group| {
        group.iter().filter(move |acl| {
            let implies = |other: &Acl| other != *acl && other.covers_operation(acl.operation);
            !group.iter().any(implies)
        })
    });
    needed.cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_who_writes_a_topic_needs_no_idempotent_write() {
        let allow = |user, operation, on| Acl::allow(Principal::user(user), operation, on);
        let acls = [
            allow("a", Operation::Write, Resource::topic("t")),
            allow("b", Operation::IdempotentWrite, Resource::CLUSTER),
            allow("a", Operation::IdempotentWrite, Resource::CLUSTER),
        ];
        let needed = without_idempotent_write(acls.clone().into());
        assert!(needed.iter().eq(&acls[..2]), "{needed:?}");
    }

    #[test]
    fn no_suggestion_allows_more_than_was_asked_for() {
        let allowed = |user, topic| {
            allowing(
                &Principal::user(user),
                Operation::Write,
                Resource::topic(topic),
            )
        };
        for (user, topic) in [
            ("a", "*"),
            ("*", "t"),
            ("a", ""),
            ("a", "t\n"),
            ("\x1b", "t"),
        ] {
            assert_eq!(allowed(user, topic), None);
        }
        assert!(!allowed("a", "t*").unwrap().covers_name("tt"));
    }
}
