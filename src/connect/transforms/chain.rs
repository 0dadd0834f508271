//! [`Chain`]: the transforms of one task.

use klamm_connect::{Config, ConfigError, Error, Record, Result, Warnings};

use crate::config::{Declaration, PREDICATE_SECTION, TRANSFORM_SECTION};
use crate::transform::{Predicate, Transform, Verdict};
use crate::{PREDICATES, TRANSFORMS};

/// Applies a connector's transforms in order. Each task needs its own, since transforms cache the schemas they derive.
pub struct Chain {
    stages: Vec<Stage>,
    predicates: Vec<Box<dyn Predicate>>,
}

struct Stage {
    alias: String,
    class: &'static str,
    condition: Option<Condition>,
    transform: Box<dyn Transform>,
}

struct Condition {
    /// A position among the chain's predicates.
    predicate: usize,
    is_negated: bool,
}

/// Why a record couldn't be transformed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The class of the transform that failed.
    pub class: &'static str,
    /// A data error, whose message names the transform's alias.
    pub error: Error,
}

impl Chain {
    /// Takes a connector's whole config, and reads the keys that it [`owns`](crate::owns).
    pub fn new(config: &Config) -> Result<Chain, Vec<ConfigError>> {
        let (mut stages, mut predicates, mut errors) = (Vec::new(), Vec::new(), Vec::new());
        for declared in PREDICATE_SECTION.declarations(config, &mut errors) {
            match (PREDICATES[declared.class].create)(&declared.settings) {
                Ok(predicate) => predicates.push(predicate),
                Err(error) => errors.push(error.below(&declared.prefix)),
            }
        }
        let predicate_aliases = PREDICATE_SECTION.aliases(config);
        for declared in TRANSFORM_SECTION.declarations(config, &mut errors) {
            match Stage::new(&declared, &predicate_aliases) {
                Ok(stage) => stages.push(stage),
                Err(error) => errors.push(error.below(&declared.prefix)),
            }
        }
        match errors.is_empty() {
            true => Ok(Chain { stages, predicates }),
            false => Err(errors),
        }
    }

    /// Sets where its transforms report what they lose, as Java's do, without failing.
    pub fn set_warnings(&mut self, warnings: Warnings) {
        for stage in &mut self.stages {
            stage.transform.set_warnings(warnings.clone());
        }
    }

    /// Whether it has no transforms.
    pub fn is_empty(&self) -> bool {
        self.stages.is_empty()
    }

    /// Returns `None` if a transform drops the record.
    pub fn apply(&mut self, mut record: Record) -> Result<Option<Record>, Failure> {
        for stage in &mut self.stages {
            let verdict = stage
                .apply(&mut record, &mut self.predicates)
                .map_err(|error| Failure {
                    class: stage.class,
                    error: error.context(format_args!("transform {}", stage.alias)),
                })?;
            if verdict == Verdict::Drop {
                return Ok(None);
            }
        }
        Ok(Some(record))
    }
}

impl Stage {
    fn new(declared: &Declaration, predicate_aliases: &[&str]) -> Result<Stage, ConfigError> {
        let is_negated = declared.common.boolean("negate");
        let condition = match declared.common.get("predicate") {
            None if is_negated => {
                return Err(ConfigError::new(
                    "negate",
                    "there is no predicate to negate",
                ));
            }
            None => None,
            Some(alias) => {
                let position = predicate_aliases.iter().position(|listed| *listed == alias);
                let unknown =
                    || ConfigError::new("predicate", format!("predicates doesn't list {alias}"));
                Some(Condition {
                    predicate: position.ok_or_else(unknown)?,
                    is_negated,
                })
            }
        };
        let class = &TRANSFORMS[declared.class];
        Ok(Stage {
            alias: declared.alias.into(),
            class: class.plugin.class,
            condition,
            transform: class.create(&declared.settings)?,
        })
    }

    fn apply(
        &mut self,
        record: &mut Record,
        predicates: &mut [Box<dyn Predicate>],
    ) -> Result<Verdict> {
        match &self.condition {
            Some(it) if predicates[it.predicate].test(record)? == it.is_negated => {
                Ok(Verdict::Keep)
            }
            _ => self.transform.apply(record),
        }
    }
}
