//! The options of `klamm user create` that become ACLs.

use klamm_command::workers;
use klamm_model::{Acl, Operation, Principal, Resource, ResourceType};

use crate::error::CliError;
use klamm_inspect::acls::with_prefix_of_star;

/// The same rights as `kafka-acls --producer` and `--consumer` give. Describe is implied.
#[derive(Debug, clap::Args)]
pub struct Rights {
    /// Allow writing to this topic, and creating it. In all four options, 'PREFIX*' is a prefix and '*' matches every name
    #[arg(long, value_name = "TOPIC")]
    produce: Vec<String>,
    /// Allow reading this topic
    #[arg(long, value_name = "TOPIC")]
    consume: Vec<String>,
    /// Allow consuming in this group
    #[arg(long, value_name = "GROUP")]
    group: Vec<String>,
    /// Allow transactions with this transactional ID
    #[arg(long, value_name = "ID")]
    transactional_id: Vec<String>,
    /// Allow creating and running continuous queries, on the topics that the user may read and write
    #[arg(long)]
    sql: bool,
}

impl Rights {
    pub fn acls(&self, user: &str) -> Result<Vec<Acl>, CliError> {
        let for_sql = |prefix: &str| Vec::from_iter(self.sql.then(|| format!("{prefix}*")));
        let own = Principal::user(user).sql_prefix();
        let (queries, workers) = (for_sql(&own), for_sql(&workers::id_prefix(&own)));
        let granted = [
            (&self.produce, Operation::Write, ResourceType::Topic),
            (&self.produce, Operation::Create, ResourceType::Topic),
            (&self.consume, Operation::Read, ResourceType::Topic),
            (&self.group, Operation::Read, ResourceType::Group),
            (
                &self.transactional_id,
                Operation::Write,
                ResourceType::TransactionalId,
            ),
            (&queries, Operation::All, ResourceType::Topic),
            (&queries, Operation::All, ResourceType::Group),
            (&workers, Operation::Write, ResourceType::TransactionalId),
        ];
        let mut acls = Vec::new();
        for (names, operation, kind) in granted {
            for name in names {
                let acl = Acl::allow(Principal::user(user), operation, Resource { kind, name });
                acl.validate().map_err(CliError::Usage)?;
                acls.push(with_prefix_of_star(acl));
            }
        }
        Ok(acls)
    }

    pub fn consumes_without_group(&self) -> bool {
        !self.consume.is_empty() && self.group.is_empty() && !self.sql
    }
}
