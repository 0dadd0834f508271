//! `--avro-json`, for the commands that turn Avro records into JSON or back.

use clap::ValueEnum;
use klamm_serdes::AvroJson;

#[derive(Clone, Copy, Debug, clap::Args)]
pub struct AvroJsonArg {
    /// How Avro records are represented in JSON
    #[arg(long, value_enum, default_value_t = Form::Readable, env = "KLAMM_AVRO_JSON", value_name = "FORM")]
    avro_json: Form,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Form {
    /// Decimals, dates, times and UUIDs as people write them, such as "12.34" and "2026-01-31"
    Readable,
    /// Logical types as they are stored: as numbers, or as strings with one character per byte
    Underlying,
    /// Avro's standard JSON encoding: like underlying, with union values tagged by their type
    Standard,
}

impl From<AvroJsonArg> for AvroJson {
    fn from(arg: AvroJsonArg) -> AvroJson {
        match arg.avro_json {
            Form::Readable => AvroJson::Readable,
            Form::Underlying => AvroJson::Underlying,
            Form::Standard => AvroJson::Standard,
        }
    }
}
