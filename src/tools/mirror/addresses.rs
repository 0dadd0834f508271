//! Checks that the target doesn't send its clients back to the source.
//!
//! That happens if `advertised.listeners` is left as it is in a copy of Kafka's config. Clients would then write to the source
//! without any error.

use klamm_client::Resource;

use crate::Error;
use crate::cluster::Cluster;

pub async fn check_distinct(source: &Cluster, target: &Cluster) -> Result<(), Error> {
    let brokers_of = async |cluster: &Cluster| match cluster.raw().metadata(Some(Vec::new())).await
    {
        Ok((response, _)) => Ok(response.brokers),
        Err(error) => Err(cluster.failed(error)),
    };
    let at_source = brokers_of(source).await?;
    for broker in brokers_of(target).await? {
        // The mirror's user may lack the right to describe brokers.
        let (admin, resource) = (target.client.admin(), Resource::Broker(broker.node_id));
        let configs = admin.describe_configs(&resource).await.unwrap_or_default();
        let advertised = configs
            .iter()
            .find(|config| config.name == "advertised.listeners");
        let listeners = advertised
            .and_then(|config| config.value.as_deref())
            .unwrap_or_default();
        let mut taken = at_source
            .iter()
            .map(|other| format!("{}:{}", other.host, other.port));
        let is_advertised = |address: &String| {
            let mut own = listeners
                .split(',')
                .filter_map(|listener| listener.split_once("://"));
            own.any(|(_, own)| own.replace(['[', ']'], "").eq_ignore_ascii_case(address))
        };
        if let Some(address) = taken.find(is_advertised) {
            return Err(Error::Failed(format!(
                "broker {} of the target advertises {address}, so its clients would go on using the source: give it an address of its own",
                broker.node_id
            )));
        }
    }
    Ok(())
}
