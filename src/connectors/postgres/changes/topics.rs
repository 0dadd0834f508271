//! [`Topics`]: keeps two tables from sharing a topic, where rows with equal keys would replace each other.

use std::collections::{HashMap, HashSet};

use klamm_connect::{Error, Result};

use super::keys::UNICODE_TOPICS;
use super::server::Server;
use super::{catalog, publication};

/// The schemas and names of the tables that have been checked.
#[derive(Default)]
pub struct Topics(HashSet<(String, String)>);

impl Topics {
    /// Fails if two captured tables have the same topic.
    pub async fn check_all(server: &mut Server) -> Result<Topics> {
        let tables = catalog::list(&mut server.connection).await?;
        let (options, mut owners) = (&server.options, HashMap::new());
        for table in publication::captured(options, &tables)? {
            let topic = options.topic(&table.schema, &table.name);
            match owners.insert(topic.clone(), table) {
                Some(other) if !options.allows_shared_topics => {
                    return Err(Error::fatal(format!(
                        "the tables {} and {} would share the topic {topic}: set topic.naming.strategy={UNICODE_TOPICS} or \
                         another topic.delimiter, leave one of them out, or set klamm.topic.sharing=true",
                        other.sql_name(), table.sql_name()
                    )))
                }
                _ => {}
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
