//! `klamm apply` and `klamm export`: topics, rights, quotas and schemas as files.

use std::io;
use std::path::{Path, PathBuf};

use klamm_apply::{
    Change, Current, Plan, Risk, Selection, Unlisted, Wanted, plan_schemas, validate,
};
use klamm_client::Client;
use klamm_config::text_file;
use klamm_model::plural;
use klamm_serdes::RegistryClient;

use crate::connection::Bootstrap;
use crate::error::CliError;
use crate::output::{print, print_document, warn};
use crate::reassign;
use crate::schema::RegistryAddress;

const SECTIONS: [&str; 5] = ["topics", "groups", "acls", "quotas", "schemas"];

/// Make topics, groups' configs, ACLs, quotas and schemas what YAML files declare
///
/// It prints a plan, and changes only what differs. `klamm export` writes such a file, and Strimzi's KafkaTopic works too.
/// Nothing is changed if a file is invalid, or if the plan needs an option that is missing.
#[derive(Debug, clap::Args)]
pub struct Apply {
    /// The files, or - for stdin
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Only print the plan, and let the cluster check it
    #[arg(long)]
    dry_run: bool,
    /// Only print the plan, and exit with 3 unless it is empty
    #[arg(long, conflicts_with = "dry_run")]
    check: bool,
    /// Also remove what the files don't list, in the sections that they have
    #[arg(long)]
    prune: bool,
    /// Allow changes that may delete records, such as a shorter retention or a pruned topic
    #[arg(long)]
    delete_records: bool,
    /// Allow changes that take a right away: a pruned ACL that allows, or a new ACL that denies or closes an open resource
    #[arg(long)]
    revoke: bool,
    #[command(flatten)]
    target: Target,
}

/// Print the topics, groups' configs, ACLs, quotas and latest schemas as a file for `klamm apply`
///
/// It has no users, passwords or connectors.
#[derive(Debug, clap::Args)]
pub struct Export {
    /// Only these sections, separated by commas
    #[arg(long, value_name = "SECTION", value_delimiter = ',', value_parser = SECTIONS)]
    only: Vec<String>,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, clap::Args)]
struct Target {
    #[command(flatten)]
    registry: RegistryAddress,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

impl Target {
    fn registry(&self) -> Result<RegistryClient, CliError> {
        self.registry.client(self.bootstrap.profile()?)
    }

    /// With `--bootstrap` alone, the default registry is this machine's, which may belong to another cluster.
    async fn registry_of(&self, client: &Client) -> Result<RegistryClient, CliError> {
        let (registry, cluster) = (self.registry()?, client.admin().describe_cluster().await?);
        match registry.cluster_id().await? {
            Some(other) if other != cluster.cluster_id => Err(CliError::failed(format!(
                "the schema registry belongs to another cluster ({other}): name this cluster's with --registry, or leave out the schemas"
            ))),
            _ => Ok(registry),
        }
    }
}

pub async fn export(args: Export) -> Result<(), CliError> {
    let includes =
        |section: &str| args.only.is_empty() || args.only.iter().any(|name| name == section);
    let client = args.target.bootstrap.connect().await?;
    let registry = match includes("schemas") {
        true => Some(args.target.registry_of(&client).await?),
        false => None,
    };
    let selection = Selection::of_sections(includes);
    let current = Current::read(&client, &selection).await?;
    print_document(&klamm_apply::export(&current, &selection, registry.as_ref()).await?)
}

pub async fn apply(args: Apply) -> Result<(), CliError> {
    let wanted = read(&args.files)?;
    let client = args.target.bootstrap.connect().await?;
    let unlisted = if args.prune {
        Unlisted::Remove
    } else {
        Unlisted::Keep
    };
    let current = Current::read(&client, &Selection::for_plan(&wanted, unlisted)).await?;
    let mut plan = Plan::new(&wanted, &current, unlisted);
    if wanted.has_schemas() {
        plan_schemas(&mut plan, &wanted, args.target.registry_of(&client).await?).await?;
    }
    // Whoever only reads the start of the plan still needs the true exit code.
    let _ = plan.steps().try_for_each(|step| print(&step.to_string()));
    let count = plan.steps().count();
    if count == 0 && plan.conflicts.is_empty() {
        return print("nothing to change");
    }
    if args.check {
        plan.conflicts.iter().for_each(|conflict| warn(conflict));
        let differences = plural(count + plan.conflicts.len(), "difference");
        return Err(CliError::Negative(format!(
            "the cluster has {differences} from the files"
        )));
    }
    let refusals = [
        plan.conflicts.clone(),
        validate(&plan, &wanted, &client).await?,
    ]
    .concat();
    if !refusals.is_empty() {
        refusals.iter().for_each(|refusal| warn(refusal));
        return Err(CliError::failed("nothing was changed"));
    }
    let missing = args.missing_options(&plan).join(" and ");
    match (args.dry_run, missing.is_empty()) {
        (true, true) => print(&format!("would make {}", plural(count, "change"))),
        (true, false) => print(&format!(
            "would make {}, with {missing}",
            plural(count, "change")
        )),
        (false, true) => args.carry_out(&plan, &client).await,
        (false, false) => Err(CliError::failed(format!(
            "nothing was changed: this plan needs {missing}"
        ))),
    }
}

fn read(files: &[PathBuf]) -> Result<Wanted, CliError> {
    let mut wanted = Wanted::default();
    for file in files {
        match file.to_str() {
            Some("-") => {
                let unreadable = |reason| CliError::failed(format!("stdin: {reason}"));
                let text = text_file::read_from(io::stdin()).map_err(unreadable)?;
                wanted.add_text(Path::new("stdin"), &text)?;
            }
            _ if file.is_dir() => {
                let pattern = file.join("*.yaml");
                return Err(CliError::Usage(format!(
                    "name files, not a directory, such as {}",
                    pattern.display()
                )));
            }
            _ => wanted.add_file(file)?,
        }
    }
    Ok(wanted)
}

impl Apply {
    fn missing_options(&self, plan: &Plan) -> Vec<&'static str> {
        let options = [
            (
                Risk::DeletesRecords,
                self.delete_records,
                "--delete-records",
            ),
            (Risk::Revokes, self.revoke, "--revoke"),
        ];
        let is_taken = |risk| plan.steps().any(|step| step.risk == Some(risk));
        let missing =
            (options.into_iter()).filter(|(risk, is_given, _)| !is_given && is_taken(*risk));
        missing.map(|(.., option)| option).collect()
    }

    async fn carry_out(&self, plan: &Plan, client: &Client) -> Result<(), CliError> {
        let all = Vec::from_iter(plan.steps().map(|step| &step.change));
        let (changes, mut done) = (plural(all.len(), "change"), 0);
        for batch in all.chunk_by(|first, next| go_together(first, next)) {
            if let Err(error) = self.make(batch, client).await {
                warn(&format!("{}: {error}", batch[0]));
                return Err(CliError::failed(format!(
                    "stopped after at least {done} of {changes}; run it again for the rest"
                )));
            }
            done += batch.len();
        }
        print(&format!("made {changes}"))
    }

    async fn make(&self, batch: &[&Change], client: &Client) -> Result<(), CliError> {
        let admin = &client.admin();
        match batch[0] {
            Change::CreateTopic(_) => {
                let topics = batch.iter().filter_map(|change| match change {
                    Change::CreateTopic(topic) => Some(topic),
                    _ => None,
                });
                admin.create_topics(&Vec::from_iter(topics)).await?;
            }
            Change::AddPartitions { topic, to, .. } => admin.create_partitions(topic, *to).await?,
            Change::SetReplicas { topic, to, .. } => {
                reassign::resize(&self.target.bootstrap, admin, topic, *to as usize).await?;
            }
            Change::Configure(scope, configs) => {
                let changes = Vec::from_iter(configs.iter().map(|config| config.to_change()));
                admin.alter_configs_of(scope, &changes).await?;
            }
            Change::SetCompatibility { subject, level } => {
                self.target
                    .registry()?
                    .set_compatibility(subject, level)
                    .await?;
            }
            Change::Register { subject, schema } => {
                self.target.registry()?.register(subject, schema).await?;
            }
            Change::SetQuotas(entity, limits) => {
                let changes = Vec::from_iter(limits.iter().map(|limit| (limit.key, limit.new)));
                admin.alter_quotas(entity, &changes).await?;
            }
            Change::AddAcl(_) => {
                let acls = batch.iter().filter_map(|change| match change {
                    Change::AddAcl(acl) => Some(acl.clone()),
                    _ => None,
                });
                admin.create_acls(&Vec::from_iter(acls)).await?;
            }
            Change::RemoveAcl(acl) => drop(admin.delete_acls(&acl.into()).await?),
            Change::DeleteTopic(name) => admin.delete_topic(name).await?,
        }
        Ok(())
    }
}

/// New topics share requests for speed. New ACLs share one request, since the first may lock out an operator whom the second admits.
fn go_together(first: &Change, next: &Change) -> bool {
    matches!(
        (first, next),
        (Change::CreateTopic(_), Change::CreateTopic(_)) | (Change::AddAcl(_), Change::AddAcl(_))
    )
}
