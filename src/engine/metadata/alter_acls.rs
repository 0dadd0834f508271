//! CreateAcls and DeleteAcls.

use std::collections::BTreeSet;

use super::change::Decided;
use super::{MetadataCommand, MetadataImage, MetadataLimits, Refusal};
use klamm_model::{Acl, AclFilter, ErrorCode};

/// Decides each ACL of a request separately. One that exists already, or came earlier in the request, succeeds without
/// a command.
pub fn create_acls(image: &MetadataImage, acls: &[Acl], limits: &MetadataLimits) -> Vec<Decided> {
    if let Err(refusal) = check_request_len(acls.len(), "ACLs", limits) {
        return vec![Err(refusal); acls.len()];
    }
    let known = image.access().acls();
    let mut created = BTreeSet::new();
    let decided = acls.iter().map(|acl| {
        acl.validate().map_err(invalid)?;
        if known.contains(acl) || created.contains(acl) {
            return Ok(Vec::new());
        }
        if known.len() + created.len() >= limits.acls_max {
            let message = format!("A cluster can have at most {} ACLs.", limits.acls_max);
            return Err(Refusal::new(ErrorCode::PolicyViolation, message));
        }
        created.insert(acl);
        Ok(vec![MetadataCommand::CreateAcl { acl: acl.clone() }])
    });
    decided.collect()
}

/// Deletes the ACLs that each filter selects. An ACL that several filters select is in the command of each, as Kafka's
/// response lists it for each. Beyond a limit all filters are refused, since a partial deletion is easily overlooked.
pub fn delete_acls(
    image: &MetadataImage,
    filters: &[AclFilter],
    limits: &MetadataLimits,
) -> Vec<Decided> {
    let command = |acls: Vec<Acl>| match acls.is_empty() {
        true => Ok(Vec::new()),
        false => Ok(vec![MetadataCommand::DeleteAcls { acls }]),
    };
    match select(image, filters, limits) {
        Ok(selected) => selected.into_iter().map(command).collect(),
        Err(refusal) => vec![Err(refusal); filters.len()],
    }
}

/// The ACLs that these commands delete once they are committed.
pub fn deleted(commands: &[MetadataCommand]) -> impl Iterator<Item = &Acl> {
    commands.iter().flat_map(|command| match command {
        MetadataCommand::DeleteAcls { acls } => acls.as_slice(),
        _ => &[],
    })
}

fn select(
    image: &MetadataImage,
    filters: &[AclFilter],
    limits: &MetadataLimits,
) -> Result<Vec<Vec<Acl>>, Refusal> {
    check_request_len(filters.len(), "filters", limits)?;
    let (mut compared, mut selected) = (0, 0);
    let of_each = filters.iter().map(|filter| {
        let mut acls = Vec::new();
        for acl in image.access().acls().candidates(filter) {
            compared += 1;
            if filter.matches(acl) {
                selected += 1;
                acls.push(acl.clone());
            }
            if selected > limits.access_changes_per_request_max {
                return Err(invalid(format!(
                    "One request can delete at most {} ACLs. Use narrower filters.",
                    limits.access_changes_per_request_max
                )));
            }
        }
        match compared > limits.acl_comparisons_max {
            true => Err(invalid(format!(
                "The filters need more than {} comparisons with ACLs. Send fewer filters, \
                 or name their resources.",
                limits.acl_comparisons_max
            ))),
            false => Ok(acls),
        }
    });
    of_each.collect()
}

/// Refuses a request with too many parts, such as ACLs, filters or users.
pub(super) fn check_request_len(
    len: usize,
    what: &str,
    limits: &MetadataLimits,
) -> Result<(), Refusal> {
    let len_max = limits.access_changes_per_request_max;
    match len > len_max {
        true => Err(invalid(format!(
            "One request can have at most {len_max} {what}, but this one has {len}."
        ))),
        false => Ok(()),
    }
}

pub(super) fn invalid(message: String) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, message)
}
