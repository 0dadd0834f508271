//! A round: compares the two clusters, changes the target, and reports.

use std::time::Duration;

use klamm_client::Client;
use klamm_model::SCHEMAS_TOPIC;
use tokio::time::Instant;

use crate::acls::AclSync;
use crate::cluster::Cluster;
use crate::configs::ConfigSync;
use crate::copy::Copiers;
use crate::groups::{self, Group, OffsetSync};
use crate::lag;
use crate::topics::{Standing, Survey};
use crate::verify::{LateWrites, Verifier};
use crate::{Depth, Error, Registries, Report, Selection, Side};

/// Topics that begin like this have a meaning only in their own cluster.
const INTERNAL_PREFIXES: [&str; 3] = ["__", "_klamm_", klamm_model::SQL_PREFIX];
/// How often schemas are copied over REST. Each time all of them are listed.
const SCHEMAS_INTERVAL: Duration = Duration::from_secs(15);

/// What is mirrored.
#[derive(Clone)]
pub struct Settings {
    /// The topics that are copied. The brokers' internal ones never are.
    pub topics: Selection,
    /// The groups whose offsets are copied.
    pub groups: Selection,
    /// The replication factor of new topics. `None` for the source's, limited to the target's number of brokers.
    pub replication_factor: Option<i16>,
    /// Whether ACLs are copied.
    pub copies_acls: bool,
    /// Copies schemas over REST, instead of the topic `_schemas`.
    pub registries: Option<Registries>,
}

impl Settings {
    pub(crate) fn selects_topic(&self, name: &str) -> bool {
        let is_internal = INTERNAL_PREFIXES.iter().any(|it| name.starts_with(it));
        let is_replaced = name == SCHEMAS_TOPIC && self.registries.is_some();
        self.topics.has(name) && !is_internal && !is_replaced
    }
}

/// Copies from one cluster to another. Records are copied in the background from the first [`Mirror::sync`] on, until this
/// is dropped.
pub struct Mirror {
    pub(crate) source: Cluster,
    pub(crate) target: Cluster,
    pub(crate) settings: Settings,
    copiers: Copiers,
    configs: ConfigSync,
    offsets: OffsetSync,
    acls: AclSync,
    late_writes: LateWrites,
    /// When schemas were last copied without an error.
    schemas_copied: Option<Instant>,
}

impl Mirror {
    /// `source` is from [`SourceConfig::connect`](crate::SourceConfig::connect).
    pub fn new(source: Client, target: Client, settings: Settings) -> Mirror {
        let [source, target] = [(Side::Source, source), (Side::Target, target)]
            .map(|(side, client)| Cluster { side, client });
        Mirror {
            copiers: Copiers::new(source.clone(), target.clone()),
            source,
            target,
            settings,
            configs: ConfigSync::default(),
            offsets: OffsetSync::default(),
            acls: AclSync::default(),
            late_writes: LateWrites::default(),
            schemas_copied: None,
        }
    }

    /// Compares the clusters, and changes nothing.
    pub async fn status(&self) -> Result<Report, Error> {
        let mut report = Report::default();
        let mut survey = self.survey().await?;
        survey.check_unmarked(&self.target).await;
        self.measure(&survey, &mut report).await;
        let mut late_writes = LateWrites::default();
        let not_compared = late_writes
            .check(self.clusters(), &survey, &mut report)
            .await;
        report.notes.extend(not_compared);
        let groups = self.observe_groups(&mut report).await;
        groups::report(&groups, &mut report);
        Ok(report)
    }

    /// Compares the records that have been copied so far. Returns the report and the differences.
    pub async fn verify(&self, depth: Depth) -> Result<(Report, Vec<String>), Error> {
        let survey = self.survey().await?;
        let mut report = Report::default();
        self.measure(&survey, &mut report).await;
        let (mut verifier, mut differences) = (Verifier::new(depth), Vec::new());
        for ((topic, partition), error) in verifier.advance(self.clusters(), &survey, &report).await
        {
            let subject = format_args!("partition {topic}-{partition}");
            match error {
                Error::Diverged(_) => differences.push(format!("{subject}: {error}")),
                error => report.problem(subject, error),
            }
        }
        let mut late_writes = LateWrites::default();
        let not_compared = late_writes
            .check(self.clusters(), &survey, &mut report)
            .await;
        report
            .problems
            .retain(|it| !report.late_writes.contains(it));
        report.problems.extend(not_compared);
        differences.append(&mut report.late_writes);
        Ok((report, differences))
    }

    /// Creates what is new at the source, and copies configs, offsets, ACLs and schemas. Call it every few seconds.
    pub async fn sync(&mut self) -> Result<Report, Error> {
        Ok(self.round().await?.1)
    }

    pub(crate) async fn round(&mut self) -> Result<(Survey, Report), Error> {
        let survey = self.prepare_topics().await?;
        let mut report = Report::default();
        // The configs are copied first, so that the target compacts nothing that the source keeps.
        self.configs.run(&self.target, &survey, &mut report).await;
        self.copiers.update(&survey);
        self.measure(&survey, &mut report).await;
        let clusters = [&self.source, &self.target];
        let not_compared = self.late_writes.check(clusters, &survey, &mut report).await;
        report.notes.extend(not_compared);
        let mut groups = self.observe_groups(&mut report).await;
        self.offsets
            .run(&self.target, &mut groups, &mut report)
            .await;
        groups::report(&groups, &mut report);
        if survey.mirrored().next().is_some() {
            self.sync_acls(&mut report).await;
            self.sync_schemas(&mut report).await;
        }
        self.copiers.report(&mut report);
        Ok((survey, report))
    }

    pub(crate) fn clusters(&self) -> [&Cluster; 2] {
        [&self.source, &self.target]
    }

    async fn survey(&self) -> Result<Survey, Error> {
        Survey::take(self.clusters(), &|name| self.settings.selects_topic(name)).await
    }

    async fn prepare_topics(&self) -> Result<Survey, Error> {
        let mut survey = self.survey().await?;
        let replication_factor = self.settings.replication_factor;
        let prepared = survey
            .prepare_target(&self.target, replication_factor)
            .await;
        if prepared.iter().any(|(_, result)| result.is_ok()) {
            survey = self.survey().await?;
        }
        for (name, result) in prepared {
            if let Err(error) = result {
                survey
                    .topics
                    .insert(name, Standing::Failed(error.to_string()));
            }
        }
        Ok(survey)
    }

    /// Adds the topics to the report.
    async fn measure(&self, survey: &Survey, report: &mut Report) {
        lag::measure(self.clusters(), survey, report).await;
        self.note_omissions(survey, report);
    }

    fn note_omissions(&self, survey: &Survey, report: &mut Report) {
        if survey.topics.is_empty() {
            report.problem(
                "topics",
                "none that the source shows to this user is selected",
            );
        } else {
            let names = survey.topics.keys().map(|name| &**name);
            for pattern in self.settings.topics.unused_patterns(names) {
                report.note("topics", format_args!("`{pattern}` selects none"));
            }
        }
        let copies_schemas =
            self.settings.registries.is_some() || survey.topics.contains_key(SCHEMAS_TOPIC);
        if survey.has_schemas_topic && !copies_schemas {
            report.note(
                "schemas",
                format_args!("the topic {SCHEMAS_TOPIC} isn't selected"),
            );
        }
    }

    async fn observe_groups(&self, report: &mut Report) -> Vec<Group> {
        let observed = groups::observe(self.clusters(), &self.settings.groups, report).await;
        observed.unwrap_or_else(|error| {
            report.problem("groups", error);
            Vec::new()
        })
    }

    async fn sync_acls(&mut self, report: &mut Report) {
        if self.settings.copies_acls {
            let clusters = [&self.source, &self.target];
            if let Err(error) = self.acls.run(clusters, &self.settings, report).await {
                report.problem("ACLs", format_args!("{error}. --no-acls leaves them out"));
            }
        }
    }

    async fn sync_schemas(&mut self, report: &mut Report) {
        let is_due = (self.schemas_copied).is_none_or(|at| at.elapsed() > SCHEMAS_INTERVAL);
        if let Some(registries) = self.settings.registries.as_ref().filter(|_| is_due) {
            match registries.sync(report.has_cut_over_topics()).await {
                Ok(_) => self.schemas_copied = Some(Instant::now()),
                Err(error) => report.problem("schemas", error),
            }
        }
    }
}
