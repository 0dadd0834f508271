//! The set of all ACLs, arranged for decisions: by type, then by resource name, then by principal, then by host.
//!
//! Each ACL is stored once, at the place that its own fields determine. There is no separate index that could differ
//! from the set.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::prefix_map::PrefixMap;
use super::roles::Identity;
use klamm_model::{Acl, AclFilter, Addresses, PatternType, Resource, ResourceType, ACL_WILDCARD};

/// A set of ACLs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AclSet {
    /// The inner keys are resource names. No map and no pattern is empty.
    patterns: BTreeMap<(ResourceType, PatternType), PrefixMap<Pattern>>,
    len: usize,
}

/// The ACLs of one resource pattern, by principal. Each list is sorted, which is by host, and isn't empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Pattern(PrefixMap<Vec<Arc<Acl>>>);

impl Pattern {
    pub fn acls(&self) -> impl Iterator<Item = &Acl> {
        self.0.values().flatten().map(Arc::as_ref)
    }

    /// The ACLs that name exactly this principal.
    fn acls_of(&self, principal: &str) -> &[Arc<Acl>] {
        self.0.get(principal).map_or(&[], Vec::as_slice)
    }

    /// The ACLs that apply to the caller's principal or roles, and to its address.
    pub fn acls_for<'a, 'c>(
        &'a self,
        identity: Identity<'c>,
    ) -> impl Iterator<Item = &'a Acl> + use<'a, 'c> {
        let lists = identity.principals().map(|it| self.acls_of(it));
        let address = Addresses::One(identity.caller.address.to_canonical());
        let lists = lists.filter(|acls| !acls.is_empty());
        let acls = lists
            .flat_map(move |acls| with_host(acls, Addresses::All).chain(with_host(acls, address)));
        acls.map(Arc::as_ref)
    }
}

fn with_host(sorted: &[Arc<Acl>], addresses: Addresses) -> impl Iterator<Item = &Arc<Acl>> {
    let first = sorted.partition_point(|acl| acl.host.addresses() < addresses);
    (sorted[first..].iter()).take_while(move |acl| acl.host.addresses() == addresses)
}

impl AclSet {
    /// The number of ACLs.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether there is no ACL.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Whether the set has exactly this ACL.
    pub fn contains(&self, acl: &Acl) -> bool {
        let pattern = self.pattern(acl.resource_type, acl.pattern_type, &acl.resource_name);
        pattern.is_some_and(|it| position(it.acls_of(acl.principal.as_str()), acl).is_ok())
    }

    /// All ACLs, in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = &Acl> {
        let patterns = self.patterns.values().flat_map(PrefixMap::values);
        patterns.flat_map(Pattern::acls)
    }

    /// The ACLs that the filter selects, in ascending order.
    pub fn matching<'a>(&'a self, filter: &'a AclFilter) -> impl Iterator<Item = &'a Acl> {
        self.candidates(filter).filter(|acl| filter.matches(acl))
    }

    /// The ACLs that have to be compared with the filter: all, unless it has a resource name.
    pub(crate) fn candidates<'a>(
        &'a self,
        filter: &'a AclFilter,
    ) -> Box<dyn Iterator<Item = &'a Acl> + 'a> {
        let Some(name) = &filter.resource_name else {
            return Box::new(self.iter());
        };
        let kinds = ResourceType::ALL.iter().copied();
        let patterns = kinds.flat_map(move |kind| self.covering(Resource { kind, name }));
        let mut acls: Vec<&Acl> = match &filter.principal {
            Some(principal) => {
                let acls = patterns.flat_map(|pattern| pattern.acls_of(principal));
                acls.map(Arc::as_ref).collect()
            }
            None => patterns.flat_map(Pattern::acls).collect(),
        };
        acls.sort();
        Box::new(acls.into_iter())
    }

    /// The patterns that cover a resource: its name, the wildcard, and its prefixes.
    pub(super) fn covering<'a, 'r>(
        &'a self,
        resource: Resource<'r>,
    ) -> impl Iterator<Item = &'a Pattern> + use<'a, 'r> {
        let literal = self.pattern(resource.kind, PatternType::Literal, resource.name);
        let literal = literal.filter(|_| resource.name != ACL_WILDCARD);
        literal.into_iter().chain(self.covering_prefix(resource))
    }

    /// The patterns that cover every name which starts with this resource's: the wildcard, and the prefixes.
    pub(super) fn covering_prefix<'a, 'r>(
        &'a self,
        Resource { kind, name }: Resource<'r>,
    ) -> impl Iterator<Item = &'a Pattern> + use<'a, 'r> {
        let wildcard = self.pattern(kind, PatternType::Literal, ACL_WILDCARD);
        let prefixed = self.patterns.get(&(kind, PatternType::Prefixed));
        let prefixed = prefixed
            .into_iter()
            .flat_map(move |it| it.prefixes_of(name));
        wildcard.into_iter().chain(prefixed)
    }

    /// All patterns for resources of this type.
    pub(super) fn patterns_of(&self, kind: ResourceType) -> impl Iterator<Item = &Pattern> {
        let types = (kind, PatternType::Literal)..=(kind, PatternType::Prefixed);
        (self.patterns.range(types)).flat_map(|(_, by_name)| by_name.values())
    }

    fn pattern(&self, kind: ResourceType, of: PatternType, name: &str) -> Option<&Pattern> {
        self.patterns.get(&(kind, of))?.get(name)
    }

    /// No effect if the set has the ACL.
    pub(crate) fn insert(&mut self, acl: Acl) {
        let acl = Arc::new(acl);
        self.update_list(&acl, |acls| {
            if let Err(index) = position(acls, &acl) {
                acls.insert(index, acl.clone());
            }
        });
    }

    /// No effect if the set lacks the ACL.
    pub(crate) fn remove(&mut self, acl: &Acl) {
        self.update_list(acl, |acls| {
            if let Ok(index) = position(acls, acl) {
                acls.remove(index);
            }
        });
    }

    /// Changes the list that this ACL belongs in, and removes whatever becomes empty.
    fn update_list(&mut self, acl: &Acl, change: impl FnOnce(&mut Vec<Arc<Acl>>)) {
        let types = (acl.resource_type, acl.pattern_type);
        let by_name = self.patterns.entry(types).or_default();
        by_name.update(&acl.resource_name, |pattern| {
            let Pattern(mut by_principal) = pattern.take().unwrap_or_default();
            by_principal.update(acl.principal.as_str(), |list| {
                let mut acls = list.take().unwrap_or_default();
                self.len -= acls.len();
                change(&mut acls);
                self.len += acls.len();
                *list = (!acls.is_empty()).then_some(acls);
            });
            *pattern = (!by_principal.is_empty()).then_some(Pattern(by_principal));
        });
        if by_name.is_empty() {
            self.patterns.remove(&types);
        }
    }
}

fn position(sorted: &[Arc<Acl>], acl: &Acl) -> Result<usize, usize> {
    sorted.binary_search_by(|other| Acl::cmp(other, acl))
}
