//! [`Topics`]: warns of tables that share a topic, where rows with equal keys replace each other.

use std::collections::{HashMap, HashSet};

use klamm_connect::Result;

use super::keys::UNICODE_TOPICS;
use super::server::Server;
use super::{catalog, publication};

/// The schemas and names of the tables that have been checked.
#[derive(Default)]
pub struct Topics(HashSet<(String, String)>);

impl Topics {
    /// Warns if two captured tables have the same topic.
    pub async fn check_all(server: &mut Server) -> Result<Topics> {
        let tables = catalog::list(&mut server.connection).await?;
        let (options, mut owners) = (&server.options, HashMap::new());
        for table in publication::captured(options, &tables)? {
            let topic = options.topic(&table.schema, &table.name);
            if let Some(other) = owners.insert(topic.clone(), table) {
                server.context.warn(&format!(
                    "the tables {} and {} share the topic {topic}, \
                     where rows with equal keys may replace each other; \
                     topic.naming.strategy={UNICODE_TOPICS} or another topic.delimiter \
                     separates them",
                    other.sql_name(),
                    table.sql_name()
                ));
            }
        }
        Ok(Topics(
            tables.into_iter().map(|it| (it.schema, it.name)).collect(),
        ))
    }

    /// Checks again if this table has been created or renamed since.
    pub async fn check(&mut self, server: &mut Server, schema: &str, name: &str) -> Result<()> {
        if server.options.captures(schema, name)? && !self.0.contains(&(schema.into(), name.into()))
        {
            *self = Topics::check_all(server).await?;
        }
        Ok(())
    }
}
