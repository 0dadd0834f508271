//! `debezium(topic)`: change events as the table that they mirror.

use std::sync::Arc;

use datafusion::common::{Result, TableReference};
use datafusion::datasource::{TableProvider, ViewTable, provider_as_source};
use datafusion::functions::core::expr_fn::get_field;
use datafusion::logical_expr::{LogicalPlanBuilder, ident};
use klamm_sql_read::{AFTER, Source};

/// `events` has the latest event of each key.
pub fn view(
    name: &str,
    source: &Source,
    events: Arc<dyn TableProvider>,
) -> Result<Arc<dyn TableProvider>> {
    let row = Vec::from_iter(
        source
            .columns()
            .filter(|it| it.name == AFTER)
            .flat_map(|it| it.kind.into_fields()),
    );
    let columns = row
        .iter()
        .map(|it| get_field(ident(AFTER), &*it.name).alias(&it.name));
    let metadata = source
        .metadata
        .iter()
        .map(|it| it.field().name)
        .filter(|name| row.iter().all(|it| it.name != *name));
    let plan =
        LogicalPlanBuilder::scan(TableReference::bare(name), provider_as_source(events), None)?
            .filter(ident(AFTER).is_not_null())?
            .project(columns.chain(metadata.map(ident)))?;
    Ok(Arc::new(ViewTable::new(plan.build()?, None)))
}
