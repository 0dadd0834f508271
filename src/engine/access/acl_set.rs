//! The set of all ACLs, arranged for decisions: by type, then by resource name, then by principal, then by host.
//!
//! A second index has the principal before the name, for the question what a caller may do at all. It only proposes
//! candidates, which the first one decides, so it can't allow anything by itself.

use std::collections::BTreeMap;
use std::sync::Arc;

use smallvec::SmallVec;

use super::prefix_map::PrefixMap;
use super::roles::Identity;
use klamm_model::{
    ACL_WILDCARD, Acl, AclFilter, Addresses, Caller, PatternType, Resource, ResourceType,
};

/// A set of ACLs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AclSet {
    by_name: Index,
    /// The same ACLs.
    by_principal: Index,
    len: usize,
}

/// ACLs by their types and two more keys. No map and no list is empty.
type Index = BTreeMap<(ResourceType, PatternType), PrefixMap<PrefixMap<List>>>;

/// The ACLs of one principal for one resource pattern. They are sorted, which is by host.
type List = SmallVec<[Arc<Acl>; 2]>;

/// The ACLs of one resource pattern, by principal.
pub(super) type Pattern = PrefixMap<List>;

impl Pattern {
    pub(super) fn acls(&self) -> impl Iterator<Item = &Acl> {
        self.values().flatten().map(Arc::as_ref)
    }

    /// The ACLs that name exactly this principal.
    fn acls_of(&self, principal: &str) -> &[Arc<Acl>] {
        self.get(principal).map_or(&[], List::as_slice)
    }

    /// The ACLs that apply to the caller's principal or roles, and to its address.
    pub(super) fn acls_for<'a, 'c>(
        &'a self,
        identity: Identity<'c>,
    ) -> impl Iterator<Item = &'a Acl> + use<'a, 'c> {
        let lists = identity.principals().filter_map(|it| self.get(it));
        lists.flat_map(move |acls| for_address(acls, identity.caller))
    }
}

/// The ACLs for all hosts, then those for the caller's.
fn for_address<'a>(sorted: &'a List, caller: &Caller) -> impl Iterator<Item = &'a Acl> + use<'a> {
    let with_host = |addresses| {
        let first = sorted.partition_point(|acl| acl.host.addresses() < addresses);
        (sorted[first..].iter()).take_while(move |acl| acl.host.addresses() == addresses)
    };
    let one = Addresses::One(caller.address.to_canonical());
    (with_host(Addresses::All).chain(with_host(one))).map(Arc::as_ref)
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
        let acls = pattern.map_or(&[][..], |it| it.acls_of(acl.principal.as_str()));
        acls.binary_search_by(|other| Acl::cmp(other, acl)).is_ok()
    }

    /// All ACLs, in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = &Acl> {
        let patterns = self.by_name.values().flat_map(PrefixMap::values);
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
        let prefixed = self.by_name.get(&(kind, PatternType::Prefixed));
        let prefixed = prefixed
            .into_iter()
            .flat_map(move |it| it.prefixes_of(name));
        wildcard.into_iter().chain(prefixed)
    }

    /// All patterns for resources of this type.
    pub(super) fn patterns_of(&self, kind: ResourceType) -> impl Iterator<Item = &Pattern> {
        of_type(&self.by_name, kind).flat_map(PrefixMap::values)
    }

    /// The ACLs for resources of this type that apply to the caller's principal or roles, and to its address.
    pub(super) fn acls_for<'a>(
        &'a self,
        identity: Identity<'a>,
        kind: ResourceType,
    ) -> impl Iterator<Item = &'a Acl> {
        let by_name = of_type(&self.by_principal, kind)
            .flat_map(move |acls| identity.principals().filter_map(|it| acls.get(it)));
        let lists = by_name.flat_map(PrefixMap::values);
        lists.flat_map(move |acls| for_address(acls, identity.caller))
    }

    fn pattern(&self, kind: ResourceType, of: PatternType, name: &str) -> Option<&Pattern> {
        self.by_name.get(&(kind, of))?.get(name)
    }

    /// No effect if the set has the ACL.
    pub(crate) fn insert(&mut self, acl: Acl) {
        if self.contains(&acl) {
            return;
        }
        let acl = Arc::new(acl);
        self.len += 1;
        self.update_lists(&acl, |acls| {
            acls.insert(acls.partition_point(|other| *other < acl), acl.clone());
        });
    }

    /// No effect if the set lacks the ACL.
    pub(crate) fn remove(&mut self, acl: &Acl) {
        if self.contains(acl) {
            self.len -= 1;
            self.update_lists(acl, |acls| acls.retain(|other| **other != *acl));
        }
    }

    /// Changes the list that this ACL belongs in, in both indexes, and removes whatever becomes empty.
    fn update_lists(&mut self, acl: &Acl, change: impl Fn(&mut List)) {
        let types = (acl.resource_type, acl.pattern_type);
        let (name, principal) = (acl.resource_name.as_str(), acl.principal.as_str());
        for (index, outer_key, inner_key) in [
            (&mut self.by_name, name, principal),
            (&mut self.by_principal, principal, name),
        ] {
            let outer = index.entry(types).or_default();
            outer.update(outer_key, |inner| {
                let mut lists = inner.take().unwrap_or_default();
                lists.update(inner_key, |list| {
                    let mut acls = list.take().unwrap_or_default();
                    change(&mut acls);
                    *list = (!acls.is_empty()).then_some(acls);
                });
                *inner = (!lists.is_empty()).then_some(lists);
            });
            if outer.is_empty() {
                index.remove(&types);
            }
        }
    }
}

fn of_type(index: &Index, kind: ResourceType) -> impl Iterator<Item = &PrefixMap<PrefixMap<List>>> {
    let types = (kind, PatternType::Literal)..=(kind, PatternType::Prefixed);
    index.range(types).map(|(_, acls)| acls)
}
