//! `klamm cluster relocate`: tells a stopped node the new addresses of all nodes.

use crate::config_file::ConfigFile;
use crate::error::CliError;
use crate::output::print;
use crate::server::failed;
use klamm_config::ClusterNodes;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The new peer addresses of all nodes, as 1@host:7170,2@host:7170,3@host:7170. Use the same
    /// list on each node
    #[arg(value_parser = |list: &str| ClusterNodes::try_from(list.to_owned()))]
    nodes: ClusterNodes,
    /// Confirm that the original no longer uses the bucket in remote.url
    #[arg(long)]
    take_over_bucket: bool,
    #[command(flatten)]
    file: ConfigFile,
}

pub fn relocate(args: &Args) -> Result<(), CliError> {
    if args.file.load()?.remote.url.is_some() && !args.take_over_bucket {
        return Err(CliError::failed(
            "a copy of a cluster must not share its bucket: if the cluster only moves, or remote.url is a copy too, add --take-over-bucket",
        ));
    }
    let node = args.file.stopped_node()?;
    let (id, directory) = (node.id(), node.directory().display().to_string());
    node.relocate(&args.nodes).map_err(failed)?;
    print(&format!(
        "relocated node {id} in {directory}: it now connects only to nodes that were relocated with the same list"
    ))
}
