//! Plans the changes to a schema registry. They only add: records need their schemas for as long as they exist.

use std::collections::BTreeMap;
use std::path::Path;

use klamm_command::error::CliError;
use klamm_command::profile::read_text;
use klamm_command::registry::{LEVELS, type_of_file};
use klamm_schema::{Reference, Schema, SchemaType};
use klamm_serdes::{NewSchema, RegistryClient, SchemaReference, SubjectVersion};

use crate::format;
use crate::plan::Plan;
use crate::step::Change;
use crate::wanted::{Declared, Place, Wanted};

const LATEST: i32 = SchemaReference::LATEST;

pub struct Subject {
    schema: NewSchema,
    /// `None` leaves the level as it is.
    compatibility: Option<String>,
}

impl Subject {
    pub fn read(entry: format::Subject, place: &Place) -> Result<(String, Subject), CliError> {
        let (text, usual_type) = match (entry.schema, entry.file) {
            (Some(text), None) => (text, SchemaType::Avro),
            (None, Some(file)) => {
                let file = place.file.parent().unwrap_or(Path::new("")).join(file);
                (
                    read_text(&file).map_err(|error| place.error(error))?,
                    type_of_file(&file),
                )
            }
            _ => return Err(place.error("the subject needs either a schema or a file")),
        };
        let schema_type = entry
            .schema_type
            .map_or(Some(usual_type), |name| SchemaType::from_name(&name));
        let schema_type =
            schema_type.ok_or_else(|| place.error("the type must be avro, json or protobuf"))?;
        let compatibility = entry.compatibility.map(|level| level.to_uppercase());
        if compatibility
            .as_deref()
            .is_some_and(|level| !LEVELS.contains(&level))
        {
            return Err(place.error(format!(
                "compatibility must be one of {}",
                LEVELS.join(", ")
            )));
        }
        let mut schema = NewSchema::new(schema_type, text);
        schema
            .references
            .extend(entry.references.into_iter().map(|used| {
                SchemaReference {
                    name: used.name,
                    subject: used.subject,
                    version: used
                        .version
                        .map_or(LATEST, |number| number.try_into().unwrap_or(i32::MAX)),
                }
            }));
        Ok((
            entry.subject,
            Subject {
                schema,
                compatibility,
            },
        ))
    }
}

/// Adds the steps for the files' schemas to the plan.
pub async fn plan_schemas(
    plan: &mut Plan,
    wanted: &Wanted,
    registry: RegistryClient,
) -> Result<(), CliError> {
    let mut planner = Planner {
        plan,
        registry,
        pending: BTreeMap::new(),
    };
    // A subject comes after the subjects whose latest schema it uses.
    let mut waiting = BTreeMap::from_iter(wanted.schemas.iter().flatten());
    while let Some((_, first)) = waiting.first_key_value() {
        let is_ready = |name: &str, subject: &Subject| {
            let mut used = subject.schema.references.iter();
            used.all(|used| {
                used.version != LATEST || !waiting.contains_key(&qualified(name, used).subject)
            })
        };
        let mut ready = Vec::from_iter(waiting.iter().map(|(name, subject)| (*name, *subject)));
        ready.retain(|(name, subject)| is_ready(name, &subject.value));
        if ready.is_empty() {
            return Err(first
                .place
                .error("the schemas refer to each other in a circle"));
        }
        for (name, Declared { value, place }) in ready {
            waiting.remove(name);
            (planner.add(name, value, place).await).map_err(|error| place.error(error))?;
        }
    }
    Ok(())
}

struct Planner<'a> {
    plan: &'a mut Plan,
    registry: RegistryClient,
    /// The text and the references of each schema that the plan registers, by its subject.
    pending: BTreeMap<String, (String, Vec<Reference>)>,
}

impl Planner<'_> {
    async fn add(&mut self, name: &str, subject: &Subject, place: &Place) -> Result<(), CliError> {
        let mut level = self.registry.compatibility(name).await?;
        if let Some(wanted) = subject
            .compatibility
            .as_ref()
            .filter(|wanted| **wanted != level)
        {
            level.clone_from(wanted);
            let change = Change::SetCompatibility {
                subject: name.to_owned(),
                level: level.clone(),
            };
            self.plan.push(change, None, Some(place));
        }
        let (schema, references) = self.resolve(name, &subject.schema).await?;
        let parse_as = |parse: fn(_, &str, &[Reference]) -> _| {
            parse(schema.schema_type, &schema.text, &references)
        };
        let invalid = |error| CliError::failed(format!("the schema is invalid: {error}"));
        let text = parse_as(Schema::parse_stored)
            .map_err(invalid)?
            .normalized_text();
        let mut earlier = Vec::new();
        for number in self.registry.versions(name).await?.into_iter().rev() {
            let stored = self.registry.get(name, Some(number)).await?;
            let parsed = self.registry.parse_new(new_schema(&stored)?).await?;
            if parsed.normalized_text() == text && stored.references == schema.references {
                if let Some((latest, _)) = earlier.first() {
                    let reason = format!(
                        "this schema is version {number} of {name}, but the latest is version \
                         {latest}"
                    );
                    self.plan.refuse(place, reason);
                }
                return Ok(());
            }
            earlier.push((number, parsed));
        }
        if let Some(reason) =
            incompatibility(&parse_as(Schema::parse).map_err(invalid)?, &earlier, &level)
        {
            self.plan.refuse(place, reason);
        }
        self.pending
            .insert(name.to_owned(), (schema.text.clone(), references));
        let subject = name.to_owned();
        self.plan
            .push(Change::Register { subject, schema }, None, Some(place));
        Ok(())
    }

    /// The schema with the numbers of the versions that it uses, unless they are pending, and the texts of those versions.
    async fn resolve(
        &mut self,
        name: &str,
        schema: &NewSchema,
    ) -> Result<(NewSchema, Vec<Reference>), CliError> {
        let (mut schema, mut references) = (schema.clone(), Vec::new());
        for used in &mut schema.references {
            let mut target = qualified(name, used);
            if let Some((text, nested)) = self
                .pending
                .get(&target.subject)
                .filter(|_| used.version == LATEST)
            {
                references.push(Reference {
                    name: used.name.clone(),
                    text: text.clone(),
                    references: nested.clone(),
                });
                continue;
            }
            let versions = self.registry.versions(&target.subject).await?.into_iter();
            let found = versions
                .map(u32::cast_signed)
                .rfind(|number| [LATEST, *number].contains(&used.version));
            used.version = found.ok_or_else(|| {
                CliError::failed(match used.version {
                    LATEST => format!(
                        "neither the files nor the registry have the subject {}",
                        target.subject
                    ),
                    number => format!(
                        "the registry has no version {number} of {}; without a version, the \
                         latest is used",
                        target.subject
                    ),
                })
            })?;
            target.version = used.version;
            references.extend(self.registry.referenced(target).await?);
        }
        Ok((schema, references))
    }
}

/// A reference is relative to the context of its owner, such as `:.dev:` in `:.dev:orders`.
pub fn qualified(owner: &str, used: &SchemaReference) -> SchemaReference {
    let context = owner
        .strip_prefix(":.")
        .and_then(|rest| rest.split_once(':'));
    let subject = match context.filter(|_| !used.subject.starts_with(":.")) {
        Some((context, _)) => format!(":.{context}:{}", used.subject),
        None => used.subject.clone(),
    };
    SchemaReference {
        subject,
        ..used.clone()
    }
}

fn new_schema(stored: &SubjectVersion) -> Result<NewSchema, CliError> {
    let unknown = || CliError::failed(format!("the type {} isn't supported", stored.schema_type));
    let schema_type = SchemaType::from_name(&stored.schema_type).ok_or_else(unknown)?;
    let mut schema = NewSchema::new(schema_type, &stored.schema);
    let references = stored.references.iter();
    schema
        .references
        .extend(references.map(|used| qualified(&stored.subject, used)));
    Ok(schema)
}

/// Why the registry would refuse the schema after the earlier versions, of which the latest is first.
fn incompatibility(schema: &Schema, earlier: &[(u32, Schema)], level: &str) -> Option<String> {
    let (direction, count) = match level.strip_suffix("_TRANSITIVE") {
        Some(direction) => (direction, earlier.len()),
        None => (level, 1),
    };
    earlier.iter().take(count).find_map(|(number, old)| {
        let pairs = [("BACKWARD", schema, old), ("FORWARD", old, schema)].into_iter();
        let required = pairs.filter(|(name, ..)| direction == *name || direction == "FULL");
        let first = required
            .flat_map(|(_, reader, writer)| reader.differences_from(writer))
            .next()?;
        Some(format!(
            "the schema isn't {level} compatible with version {number}: {} (at {})",
            first.message, first.path
        ))
    })
}
