//! [`Cursor`]: sends a result's rows as they are computed.

use anyhow::{Result, ensure};
use bytes::{BufMut, BytesMut};
use futures_util::TryStreamExt;
use klamm_sql_language::visible_name;
use klamm_sql_postgres_values::{Column, CopyFormat, PgType, modifier};
use klamm_sql_session::{Columns, Rows};
use pgwire::messages::copy::{CopyDone, CopyOutResponse, MESSAGE_TYPE_BYTE_COPY_DATA};
use pgwire::messages::data::{FieldDescription, MESSAGE_TYPE_BYTE_DATA_ROW, RowDescription};

use super::errors::Code;
use super::wire::Writer;

/// Whether values are text (0) or binary (1): no code for text, one for all values, or one for each.
#[derive(Clone, Default)]
pub struct Formats(pub Vec<i16>);

impl Formats {
    pub fn check(&self, values: usize) -> Result<()> {
        ensure!(
            [0, 1, values].contains(&self.0.len()),
            Code::ProtocolViolation.with(format!(
                "there are {} formats for {values} values",
                self.0.len()
            ))
        );
        Ok(())
    }

    pub fn is_binary(&self, index: usize) -> bool {
        self.0.get(index).or(self.0.first()) == Some(&1)
    }
}

/// A result's columns, as the client sees them.
#[derive(Clone, PartialEq)]
pub struct Heading {
    columns: Vec<(String, PgType)>,
    modifiers: Vec<i32>,
}

impl Heading {
    /// With parameters, a decimal's digits can differ between runs, and the JDBC driver would round to those that it was told.
    pub fn new(
        Columns {
            schema,
            local_times,
        }: &Columns,
        parameters: &[PgType],
    ) -> Heading {
        let columns = schema.fields().iter().map(|field| {
            let kind = PgType::of(field.data_type(), local_times.contains(field.name()));
            let modifier = if parameters.is_empty() {
                modifier(field.data_type())
            } else {
                -1
            };
            ((visible_name(field.name()).into(), kind), modifier)
        });
        let (columns, modifiers) = columns.unzip();
        Heading { columns, modifiers }
    }

    pub fn description(&self, formats: &Formats) -> RowDescription {
        let fields = self
            .columns
            .iter()
            .enumerate()
            .map(|(index, (name, kind))| {
                FieldDescription::new(
                    name.clone(),
                    0,
                    0,
                    kind.oid(),
                    kind.size(),
                    self.modifiers[index],
                    formats.is_binary(index).into(),
                )
            });
        RowDescription::new(fields.collect())
    }
}

pub struct Cursor {
    /// `None` after the last one.
    rows: Option<Rows>,
    heading: Heading,
    formats: Formats,
    /// The current batch, and the rows of it that haven't been sent.
    columns: Vec<Column>,
    unsent: std::ops::Range<usize>,
}

impl Cursor {
    pub fn new(rows: Rows, heading: Heading, formats: Formats) -> Result<Cursor> {
        formats.check(heading.columns.len())?;
        ensure!(
            heading.columns.len() <= i16::MAX as usize,
            Code::LimitExceeded.with("the result has too many columns")
        );
        Ok(Cursor {
            rows: Some(rows),
            heading,
            formats,
            columns: Vec::new(),
            unsent: 0..0,
        })
    }

    pub fn description(&self) -> RowDescription {
        self.heading.description(&self.formats)
    }

    pub fn is_finished(&self) -> bool {
        self.rows.is_none()
    }

    /// For the rows that are still to come.
    pub fn set_formats(&mut self, formats: Formats) -> Result<()> {
        formats.check(self.heading.columns.len())?;
        self.formats = formats;
        Ok(())
    }

    /// Returns how many rows it has sent.
    pub async fn send(&mut self, limit: Option<u64>, writer: &mut Writer) -> Result<u64> {
        let mut count = 0;
        while Some(count) != limit
            && let Some(row) = self.next_row(writer).await?
        {
            writer.add_with(MESSAGE_TYPE_BYTE_DATA_ROW, |out| self.write_row(row, out))?;
            count += 1;
        }
        Ok(count)
    }

    /// Sends all rows for `COPY`, and returns their number.
    pub async fn copy(&mut self, format: &CopyFormat, writer: &mut Writer) -> Result<u64> {
        let (width, code) = (self.heading.columns.len(), format.is_binary());
        writer.add(CopyOutResponse::new(
            code.into(),
            width as i16,
            vec![code.into(); width],
        ))?;
        let (mut header, mut count) = (
            format.header(self.heading.columns.iter().map(|(name, _)| &**name)),
            0,
        );
        // Drivers expect a message for each line, and the binary header in the same message as the first row.
        if !format.is_binary() && !header.is_empty() {
            writer.add_with(MESSAGE_TYPE_BYTE_COPY_DATA, |out| {
                out.put(&mut header);
                Ok(())
            })?;
        }
        while !self.is_finished() {
            self.fetch(writer).await?;
            let rows = format.rows(&self.columns);
            for row in &mut self.unsent {
                writer.add_with(MESSAGE_TYPE_BYTE_COPY_DATA, |out| {
                    if count == 0 {
                        out.put(&mut header);
                    }
                    rows.write(row, out)
                })?;
                count += 1;
                if writer.is_full() {
                    writer.flush().await?;
                }
            }
        }
        if format.is_binary() {
            writer.add_with(MESSAGE_TYPE_BYTE_COPY_DATA, |out| {
                out.put(header);
                out.put(CopyFormat::BINARY_TRAILER);
                Ok(())
            })?;
        }
        writer.add(CopyDone::new()).map(|()| count)
    }

    /// Its index in the current batch.
    async fn next_row(&mut self, writer: &mut Writer) -> Result<Option<usize>> {
        writer.flush_if_full().await?;
        while self.unsent.is_empty() && !self.is_finished() {
            self.fetch(writer).await?;
        }
        Ok(self.unsent.next())
    }

    async fn fetch(&mut self, writer: &mut Writer) -> Result<()> {
        let Some(rows) = &mut self.rows else {
            return Ok(());
        };
        rows.notices
            .drain(..)
            .try_for_each(|it| writer.add_notice(&it))?;
        if rows.are_endless {
            writer.flush().await?;
        }
        if let Some(batch) = rows.batches.try_next().await? {
            let columns = batch.columns().iter().zip(&self.heading.columns);
            self.columns = columns
                .map(|(values, (_, kind))| Column::new(values, *kind))
                .collect::<Result<_>>()?;
            self.unsent = 0..batch.num_rows();
            return Ok(());
        }
        let warning = self.rows.take().and_then(|it| it.warning());
        warning.map_or(Ok(()), |it| writer.add_notice(&it))
    }

    fn write_row(&self, row: usize, out: &mut BytesMut) -> Result<()> {
        out.put_i16(self.columns.len() as i16);
        let mut columns = self.columns.iter().enumerate();
        columns
            .try_for_each(|(index, column)| column.write(row, self.formats.is_binary(index), out))
    }
}
