//! Reads and writes reassignment plans as JSON.

use std::collections::BTreeSet;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::error::CliError;
use crate::placement::Placement;
use klamm_config::text_file;
use klamm_model::BrokerId;

/// Version of the format.
const PLAN_VERSION: i32 = 1;

/// A plan in the format of Kafka's tool.
#[derive(Debug, Serialize, Deserialize)]
struct PlanFile {
    /// Kafka's tool, too, treats a plan without a version as version 1.
    #[serde(default = "first_version")]
    version: i32,
    partitions: Vec<PlannedPartition>,
}

fn first_version() -> i32 {
    PLAN_VERSION
}

/// The `log_dirs` that Kafka's tool may write are ignored: a broker has only one directory.
#[derive(Debug, Serialize, Deserialize)]
struct PlannedPartition {
    topic: String,
    partition: i32,
    replicas: Vec<i32>,
}

pub fn to_json(planned: Vec<Placement>) -> Result<String, CliError> {
    let partitions = planned.into_iter().map(|partition| PlannedPartition {
        topic: partition.topic,
        partition: partition.partition,
        replicas: partition.replicas.iter().map(|id| id.0).collect(),
    });
    let plan = PlanFile {
        version: PLAN_VERSION,
        partitions: partitions.collect(),
    };
    serde_json::to_string(&plan).map_err(|error| CliError::failed(format!("JSON: {error}")))
}

pub fn read_plan(file: &Path) -> Result<Vec<Placement>, CliError> {
    let (name, text) = match file == Path::new("-") {
        true => ("stdin".into(), text_file::read_from(std::io::stdin())),
        false => (file.to_string_lossy(), text_file::read(file)),
    };
    let plan = text.and_then(|text| parse_plan(&text));
    plan.map_err(|reason| CliError::failed(format!("{name}: {reason}")))
}

/// An error if a partition occurs twice.
fn parse_plan(text: &str) -> Result<Vec<Placement>, String> {
    let plan: PlanFile = serde_json::from_str(text).map_err(|error| error.to_string())?;
    if plan.version != PLAN_VERSION {
        return Err(format!(
            "plans of version {} aren't supported, only version {PLAN_VERSION}",
            plan.version
        ));
    }
    let mut seen = BTreeSet::new();
    let partitions = plan.partitions.into_iter().map(|partition| Placement {
        topic: partition.topic,
        partition: partition.partition,
        replicas: partition.replicas.into_iter().map(BrokerId).collect(),
    });
    let checked = partitions.map(|partition| match seen.insert(partition.key()) {
        true => Ok(partition),
        false => Err(format!("{partition} is in the plan twice")),
    });
    checked.collect()
}

#[cfg(test)]
mod tests {
    use super::super::broker_list;
    use super::*;

    #[test]
    fn plans_of_kafkas_tool_are_read_and_written() {
        let kafkas = r#"{"version":1,"partitions":[
            {"topic":"t","partition":0,"replicas":[2,3],"log_dirs":["any","any"]},
            {"topic":"t","partition":1,"replicas":[1]}]}"#;
        let read = parse_plan(kafkas).unwrap();
        let replicas: Vec<_> = read.iter().map(|p| broker_list(&p.replicas)).collect();
        assert_eq!(replicas, ["2,3", "1"]);
        assert_eq!(parse_plan(&to_json(read.clone()).unwrap()), Ok(read));
        assert_eq!(parse_plan(r#"{"partitions":[]}"#), Ok(Vec::new()));
        for (bad, reason) in [
            (r#"{"version":2,"partitions":[]}"#, "version 2"),
            (
                r#"{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[1]},
                {"topic":"t","partition":0,"replicas":[2]}]}"#,
                "t-0 is in the plan twice",
            ),
        ] {
            let error = parse_plan(bad).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
    }
}
