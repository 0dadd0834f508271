//! [`Printer`]: writes a statement's rows to stdout.

mod cells;

use std::fs::File;
use std::io::{BufWriter, Write};

use anyhow::{Context, Result};
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use klamm_command::output::{escape, Stdout, Table};
use parquet::arrow::ArrowWriter;
use parquet::basic::Compression;
use parquet::file::properties::WriterProperties;

pub use cells::{json_object, text};

/// A table's columns are as wide as the cells of this many rows. Then it begins again.
const PAGE_ROWS: usize = 1000;
const ROW_GROUP_BYTES: usize = 64 << 20;

#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
pub enum Format {
    Table,
    Json,
    Csv,
    Parquet,
}

pub struct Printer {
    /// Its columns have distinct names.
    schema: SchemaRef,
    sink: Sink,
}

enum Sink {
    Table(Stdout, Vec<Vec<String>>),
    Json(Stdout),
    Csv(Stdout),
    Parquet(Box<ArrowWriter<BufWriter<File>>>),
}

impl Printer {
    pub fn start(format: Format, schema: &Schema) -> Result<Printer> {
        let (schema, mut out) = (with_distinct_names(schema), Stdout::open()?);
        let sink = match format {
            Format::Table => Sink::Table(out, Vec::new()),
            Format::Json => Sink::Json(out),
            Format::Csv => {
                let names = schema.fields().iter().map(|it| cells::csv_text(it.name()));
                out.data(Vec::from_iter(names).join(",").as_bytes())?;
                Sink::Csv(out)
            }
            Format::Parquet => {
                let file = out
                    .into_binary()
                    .context("Parquet is binary: redirect the output to a file")?;
                let properties = WriterProperties::builder()
                    .set_compression(Compression::SNAPPY)
                    .build();
                Sink::Parquet(ArrowWriter::try_new(file, schema.clone(), Some(properties))?.into())
            }
        };
        Ok(Printer { schema, sink })
    }

    pub fn print(&mut self, batch: &RecordBatch) -> Result<()> {
        let (columns, rows) = (batch.columns(), 0..batch.num_rows());
        match &mut self.sink {
            Sink::Table(out, page) => {
                for row in rows {
                    if page.len() == PAGE_ROWS {
                        print_page(&self.schema, &std::mem::take(page), out)?;
                    }
                    let cell = |it| Ok(cells::text(it, row)?.unwrap_or("NULL".into()));
                    page.push(columns.iter().map(cell).collect::<Result<_>>()?);
                }
            }
            Sink::Json(out) => {
                for row in rows {
                    out.data(
                        escape::json(&json_object(self.schema.fields(), columns, row)?).as_bytes(),
                    )?;
                }
                out.flush()?;
            }
            Sink::Csv(out) => {
                for row in rows {
                    let cells = columns.iter().map(|it| cells::csv(it, row));
                    out.data(cells.collect::<Result<Vec<_>>>()?.join(",").as_bytes())?;
                }
                out.flush()?;
            }
            Sink::Parquet(writer) => {
                writer.write(&RecordBatch::try_new(self.schema.clone(), columns.into())?)?;
                if writer.memory_size() > ROW_GROUP_BYTES {
                    writer.flush()?;
                }
            }
        }
        Ok(())
    }

    pub fn finish(self) -> Result<()> {
        match self.sink {
            Sink::Table(mut out, page) => print_page(&self.schema, &page, &mut out),
            Sink::Json(mut out) | Sink::Csv(mut out) => Ok(out.flush()?),
            Sink::Parquet(writer) => Ok(writer.into_inner()?.flush()?),
        }
    }
}

fn print_page(schema: &Schema, rows: &[Vec<String>], out: &mut Stdout) -> Result<()> {
    let table =
        schema
            .fields()
            .iter()
            .enumerate()
            .fold(Table::new(rows), |table, (index, field)| {
                match field.data_type().is_numeric() {
                    true => table.right(field.name(), |row| &row[index]),
                    false => table.left(field.name(), |row| &row[index]),
                }
            });
    out.text(&table.text())?;
    Ok(out.flush()?)
}

/// Both sides of a join may have a column `id`, and a reader of JSON would lose one of them.
fn with_distinct_names(schema: &Schema) -> SchemaRef {
    let mut names = std::collections::HashSet::new();
    let fields = schema.fields().iter().map(|field| {
        let numbered = (2..)
            .map(|number| format!("{}_{number}", field.name()))
            .filter(|it| schema.fields().find(it).is_none());
        let name = [field.name().clone()]
            .into_iter()
            .chain(numbered)
            .find(|it| names.insert(it.clone()));
        (**field).clone().with_name(name.unwrap_or_default())
    });
    Schema::new(Vec::from_iter(fields)).into()
}
