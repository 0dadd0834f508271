//! Reads and writes plans in the JSON format of Kafka's kafka-reassign-partitions.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::AdminError;
use crate::placement::Placement;

const VERSION: i32 = 1;

/// The `log_dirs` that Kafka's tool may write are ignored: a broker has only one directory.
#[derive(Serialize, Deserialize)]
struct PlanFile {
    /// Kafka's tool, too, treats a plan without a version as version 1.
    version: Option<i32>,
    partitions: Vec<Placement>,
}

/// The plan as one line of JSON, in the format of Kafka's kafka-reassign-partitions.
pub fn to_json(plan: &[Placement]) -> String {
    let (version, partitions) = (Some(VERSION), plan.to_vec());
    serde_json::to_string(&PlanFile {
        version,
        partitions,
    })
    .expect("a plan has no maps")
}

/// Reads what [`to_json`] or Kafka's tool has written. Fails if a partition occurs twice.
pub fn from_json(text: &str) -> Result<Vec<Placement>, AdminError> {
    let invalid = AdminError::InvalidPlan;
    let plan: PlanFile = serde_json::from_str(text).map_err(|error| invalid(error.to_string()))?;
    if let Some(version) = plan.version.filter(|version| *version != VERSION) {
        return Err(invalid(format!(
            "plans of version {version} aren't supported, only version {VERSION}"
        )));
    }
    let mut seen = BTreeSet::new();
    match plan.partitions.iter().find(|it| !seen.insert(it.key())) {
        Some(partition) => Err(invalid(format!("{partition} is in the plan twice"))),
        None => Ok(plan.partitions),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_model::join;

    #[test]
    fn plans_of_kafkas_tool_are_read_and_written() {
        let kafkas = r#"{"version":1,"partitions":[
            {"topic":"t","partition":0,"replicas":[2,3],"log_dirs":["any","any"]},
            {"topic":"t","partition":1,"replicas":[1]}]}"#;
        let read = from_json(kafkas).unwrap();
        let replicas: Vec<_> = read.iter().map(|p| join(&p.replicas, ",")).collect();
        assert_eq!(replicas, ["2,3", "1"]);
        assert_eq!(from_json(&to_json(&read)).unwrap(), read);
        assert_eq!(from_json(r#"{"partitions":[]}"#).unwrap(), []);
        for (bad, reason) in [
            (r#"{"version":2,"partitions":[]}"#, "version 2"),
            (
                r#"{"version":1,"partitions":[{"topic":"t","partition":0,"replicas":[1]},
                {"topic":"t","partition":0,"replicas":[2]}]}"#,
                "t-0 is in the plan twice",
            ),
        ] {
            let error = from_json(bad).unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
    }
}
