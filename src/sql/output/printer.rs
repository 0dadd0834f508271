//! [`Printer`]: writes a statement's rows to stdout.

use std::fs::File;
use std::io::{BufWriter, Write};

use anyhow::{Context, Result, bail};
use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use klamm_command::output::{Stdout, Table, escape};
use parquet::arrow::ArrowWriter;
use parquet::basic::Compression;
use parquet::file::properties::WriterProperties;

use super::cells::{self, json_object};

/// A table's columns are as wide as the cells of this many rows. Then it begins again.
const PAGE_ROWS: usize = 1000;
/// One long value doesn't widen an endless table beyond this.
const PADDED_WIDTH_MAX: usize = 60;
const ROW_GROUP_BYTES: usize = 64 << 20;

/// The values of `--output`.
#[derive(Clone, Copy, PartialEq, clap::ValueEnum)]
#[expect(missing_docs, reason = "clap would add the variants' docs to the help")]
pub enum Format {
    Table,
    Json,
    Csv,
    Parquet,
}

/// Writes a statement's rows to stdout.
pub struct Printer {
    /// Its columns have distinct names.
    schema: SchemaRef,
    sink: Sink,
}

enum Sink {
    Table(Stdout, Vec<Vec<String>>),
    /// A table whose rows are printed at once, with the widths that its columns have needed so far.
    Lines(Stdout, Vec<usize>),
    Json(Stdout),
    Csv(Stdout, CsvCell),
    Parquet(Box<ArrowWriter<BufWriter<File>>>),
}

type CsvCell = fn(&ArrayRef, usize) -> Result<String>;

impl Sink {
    fn csv(mut out: Stdout, schema: &Schema, cell: CsvCell) -> Result<Sink> {
        let names = schema.fields().iter().map(|it| cells::csv_text(it.name()));
        out.data(Vec::from_iter(names).join(",").as_bytes())?;
        Ok(Sink::Csv(out, cell))
    }
}

impl Printer {
    /// For rows that have an end. Fails for Parquet if stdout is a terminal.
    pub fn start(format: Format, schema: &Schema) -> Result<Printer> {
        let (schema, out) = (with_distinct_names(schema), Stdout::open()?);
        let sink = match format {
            Format::Table => Sink::Table(out, Vec::new()),
            Format::Json => Sink::Json(out),
            Format::Csv => Sink::csv(out, &schema, cells::csv)?,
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

    /// For rows that continue to arrive.
    pub fn start_endless(format: Format, schema: &Schema) -> Result<Printer> {
        let (schema, out) = (with_distinct_names(schema), Stdout::open()?);
        let sink = match format {
            Format::Table => Sink::Lines(out, Vec::new()),
            Format::Json => Sink::Json(out),
            Format::Csv => Sink::csv(out, &schema, cells::csv_or_sign)?,
            Format::Parquet => bail!("a Parquet file needs an end, so it can't hold EMIT CHANGES"),
        };
        Ok(Printer { schema, sink })
    }

    /// Adds rows. A table and a Parquet file may hold them back until [`Printer::finish`].
    pub fn print(&mut self, batch: &RecordBatch) -> Result<()> {
        let (columns, rows) = (batch.columns(), 0..batch.num_rows());
        let line = |row| {
            let cell = |it| Ok(cells::text(it, row)?.unwrap_or("NULL".into()));
            columns.iter().map(cell).collect::<Result<Vec<_>>>()
        };
        match &mut self.sink {
            Sink::Lines(out, widths) => print_lines(
                &self.schema,
                rows.map(line).collect::<Result<_>>()?,
                widths,
                out,
            )?,
            Sink::Table(out, page) => {
                for row in rows {
                    if page.len() == PAGE_ROWS {
                        print_page(&self.schema, &std::mem::take(page), out)?;
                    }
                    page.push(line(row)?);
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
            Sink::Csv(out, cell) => {
                for row in rows {
                    let cells = columns.iter().map(|it| cell(it, row));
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

    /// Writes what has been held back.
    pub fn finish(self) -> Result<()> {
        match self.sink {
            Sink::Table(mut out, page) => print_page(&self.schema, &page, &mut out),
            Sink::Lines(mut out, _) | Sink::Json(mut out) | Sink::Csv(mut out, _) => {
                Ok(out.flush()?)
            }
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

fn print_lines(
    schema: &Schema,
    mut lines: Vec<Vec<String>>,
    widths: &mut Vec<usize>,
    out: &mut Stdout,
) -> Result<()> {
    if widths.is_empty() {
        lines.insert(
            0,
            schema.fields().iter().map(|it| it.name().clone()).collect(),
        );
        widths.resize(schema.fields().len(), 0);
    }
    for (cell, column) in lines.iter_mut().flat_map(|it| it.iter_mut().zip(0..)) {
        *cell = escape::line(cell);
        widths[column] = cell.chars().count().clamp(widths[column], PADDED_WIDTH_MAX);
    }
    for line in lines {
        let cells = line.iter().zip(&*widths).zip(schema.fields());
        let padded = cells.map(
            |((cell, width), field)| match field.data_type().is_numeric() {
                true => format!("{cell:>width$}  "),
                false => format!("{cell:width$}  "),
            },
        );
        out.data(String::from_iter(padded).trim_end().as_bytes())?;
    }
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
