//! `klamm schema`: the schema registry of a broker, or any other with Confluent's REST API.

mod avro_json;
mod reference;

use std::path::{Path, PathBuf};

use clap::ValueEnum;
use klamm_serdes::{NewSchema, RegistryClient, SchemaReference, SchemaType, SerdesError};

pub use self::avro_json::AvroJsonArg;
use super::connection::SecurityArgs;
use super::error::CliError;
use super::output::{Output, Table, named, print, print_document};
use super::profile::read_text;
pub use klamm_command::registry::RegistryAddress;
use klamm_command::registry::{LEVELS, type_of_file};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// List the latest schema of each subject
    #[command(visible_alias = "ls")]
    List(List),
    /// Print a schema
    Show(Show),
    /// Register a schema as the next version of a subject
    Register(SchemaFile),
    /// Check whether a schema is compatible with a subject
    Check(SchemaFile),
    /// Show or set what a subject's new versions must be compatible with
    Compatibility(Compatibility),
    /// Delete a subject or one of its versions
    #[command(visible_alias = "rm")]
    Delete(Delete),
}

/// A registry, and how to log in there.
#[derive(Debug, clap::Args)]
struct Target {
    #[command(flatten)]
    address: RegistryAddress,
    #[command(flatten)]
    security: SecurityArgs,
}

impl Target {
    fn client(&self) -> Result<RegistryClient, CliError> {
        self.address.client(self.security.profile()?)
    }
}

#[derive(Debug, clap::Args)]
pub struct List {
    #[command(flatten)]
    registry: Target,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, clap::Args)]
pub struct Show {
    /// The subject's name
    subject: String,
    /// The version to print [default: the latest]
    #[arg(value_name = "VERSION")]
    number: Option<u32>,
    #[command(flatten)]
    registry: Target,
}

/// A schema in a file.
#[derive(Debug, clap::Args)]
pub struct SchemaFile {
    /// The subject's name
    subject: String,
    /// The file that contains the schema
    file: PathBuf,
    /// The schema's format [default: protobuf for .proto files, json for .json files, otherwise avro]
    #[arg(long = "type", value_enum, value_name = "TYPE")]
    schema_type: Option<TypeArg>,
    /// A registered schema that this one uses; may be repeated. NAME is the path of the import, the full name of the Avro
    /// type, or the URL in $ref. The subject defaults to NAME, and the version to the latest
    #[arg(long = "reference", value_name = "NAME[=SUBJECT][:VERSION]", value_parser = reference::parse)]
    references: Vec<SchemaReference>,
    #[command(flatten)]
    registry: Target,
}

#[derive(Debug, clap::Args)]
pub struct Compatibility {
    /// The subject's name
    subject: String,
    /// The new level
    #[arg(ignore_case = true, value_parser = LEVELS)]
    level: Option<String>,
    #[command(flatten)]
    registry: Target,
}

#[derive(Debug, clap::Args)]
pub struct Delete {
    /// The subject's name
    subject: String,
    /// The version to delete [default: all]
    #[arg(value_name = "VERSION")]
    number: Option<u32>,
    /// Delete it permanently. It must have been deleted without this option first
    #[arg(long)]
    permanent: bool,
    #[command(flatten)]
    registry: Target,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum TypeArg {
    Avro,
    Json,
    Protobuf,
}

/// Reads a schema. Its type follows from the file's extension.
pub fn read_schema(file: &Path) -> Result<NewSchema, CliError> {
    Ok(NewSchema::new(type_of_file(file), read_text(file)?))
}

impl SchemaFile {
    fn read(&self) -> Result<NewSchema, CliError> {
        let mut schema = read_schema(&self.file)?;
        schema.references = self.references.clone();
        schema.schema_type = match self.schema_type {
            Some(TypeArg::Avro) => SchemaType::Avro,
            Some(TypeArg::Json) => SchemaType::Json,
            Some(TypeArg::Protobuf) => SchemaType::Protobuf,
            None => schema.schema_type,
        };
        Ok(schema)
    }
}

pub async fn run(command: Command) -> Result<(), CliError> {
    match command {
        Command::List(args) => list(&args).await,
        Command::Show(args) => {
            let registry = args.registry.client()?;
            print_document(&registry.get(&args.subject, args.number).await?.schema)
        }
        Command::Register(args) => register(&args).await,
        Command::Check(args) => check(&args).await,
        Command::Compatibility(args) => compatibility(&args).await,
        Command::Delete(args) => delete(&args).await,
    }
}

async fn list(args: &List) -> Result<(), CliError> {
    let all = args.registry.client()?.list().await?;
    args.output.print(&all, || {
        Table::new(&all)
            .left("SUBJECT", |it| &it.subject)
            .right("VERSION", |it| it.version)
            .right("ID", |it| it.id)
            .left("TYPE", |it| &it.schema_type)
            .text()
    })
}

async fn register(args: &SchemaFile) -> Result<(), CliError> {
    let (registry, subject) = (args.registry.client()?, &args.subject);
    let id = registry.register(subject, &args.read()?).await?;
    print(&format!(
        "the schema is registered under subject {subject} with id {id}"
    ))
}

async fn check(args: &SchemaFile) -> Result<(), CliError> {
    let (schema, subject) = (args.read()?, &args.subject);
    let verdict = match args.registry.client()?.check(subject, &schema).await {
        Err(error @ SerdesError::UnknownSubject(_)) => {
            return Err(CliError::failed(format!(
                "{error} to compare the schema with"
            )));
        }
        verdict => verdict?,
    };
    verdict.reasons().into_iter().try_for_each(print)?;
    match verdict.is_compatible {
        true => print(&format!("the schema is compatible with subject {subject}")),
        false => Err(CliError::failed(format!(
            "the schema isn't compatible with subject {subject}"
        ))),
    }
}

async fn compatibility(args: &Compatibility) -> Result<(), CliError> {
    let (registry, subject) = (args.registry.client()?, &args.subject);
    let Some(level) = args.level.as_deref().map(str::to_uppercase) else {
        return print(&registry.compatibility(subject).await?);
    };
    registry.set_compatibility(subject, &level).await?;
    let note = match registry.get(subject, None).await {
        Ok(_) => "",
        Err(_) => ", which has no schema yet",
    };
    print(&format!(
        "the compatibility is {level} for subject {subject}{note}"
    ))
}

async fn delete(args: &Delete) -> Result<(), CliError> {
    let (registry, subject) = (args.registry.client()?, &args.subject);
    let deleted = match args.permanent {
        true => registry.purge(subject, args.number).await?,
        false => registry.delete(subject, args.number).await?,
    };
    let versions = named("version", &deleted);
    print(&format!("deleted {versions} of subject {subject}"))
}
