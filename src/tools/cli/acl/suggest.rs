//! `klamm acl suggest`: turns what the brokers have denied, or would have denied, into ACLs.

use klamm_admin::acls::{Omission, suggest};
use klamm_model::{Acl, Resource};

use super::{Who, print_each};
use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{counted, print, warn};
use klamm_inspect::acls::{action_in_words, command, in_words};

/// Print the commands that would allow what the brokers have denied
///
/// Brokers count denials in memory, since they were started. Read the commands before you apply them: they allow whatever
/// clients have tried.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    who: Who,
    /// Add the ACLs instead of printing the commands
    #[arg(long)]
    apply: bool,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let admin = args.bootstrap.admin().await?;
    let suggestion = suggest(&admin, args.who.principal().as_ref()).await?;
    (suggestion.omissions.iter()).for_each(|it| warn(&explain(it)));
    let acls = &suggestion.acls;
    if acls.is_empty() {
        warn("there is nothing to suggest");
    }
    if args.apply {
        admin.create_acls(acls).await?;
        print_each("added", acls)?;
    } else {
        (acls.iter()).try_for_each(|acl| print(&command("add", acl)))?;
    }
    let failures = suggestion.failures.iter();
    let failures = Vec::from_iter(failures.map(|(id, error)| format!("broker {id}: {error}")));
    match failures.is_empty() {
        true => Ok(()),
        false => Err(CliError::failed(format!(
            "the suggestions are incomplete: {}",
            failures.join("; ")
        ))),
    }
}

fn explain(omission: &Omission) -> String {
    let skipped = |acl: &Acl| {
        let (kind, name) = (acl.resource_type, acl.resource_name.as_str());
        let action = action_in_words(acl.operation, Resource { kind, name });
        format!("skipped {} {action}", acl.principal)
    };
    match omission {
        Omission::Fenced(id) => format!("skipped broker {id}, which is fenced"),
        Omission::Unlisted(id, count) => {
            let denials = counted(*count, "more denial");
            format!("broker {id} had no room for {denials}; see its log")
        }
        Omission::UnsafeName(acl) => {
            format!("{}: the name is a wildcard, or isn't valid", skipped(acl))
        }
        Omission::Overruled(acl, by) => format!(
            "{}: it conflicts with the ACL \"{}\"",
            skipped(acl),
            in_words(by)
        ),
        other => format!("skipped {other:?}"),
    }
}
