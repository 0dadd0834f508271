//! Parquet files with one row group.
//!
//! A record is split into its columns as it arrives ([`schema::Node::split`]). They are encoded and compressed when the
//! file ends, so that an open file takes little more memory than its values.

mod column;
mod schema;

use std::sync::Arc;

use klamm_connect::{Error, Result, Schema, Value};
use parquet::basic::Compression;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::TypePtr;

use column::Column;
use schema::{Levels, Node};

pub struct ParquetFile {
    compression: Compression,
    message: TypePtr,
    root: Node,
    columns: Vec<Column>,
}

impl ParquetFile {
    /// A struct's fields are the columns if `is_row`. Anything else is one column with this name.
    pub fn new(
        schema: &Schema,
        name: &str,
        is_row: bool,
        compression: Compression,
    ) -> Result<Self> {
        let (message, root) = schema::message(schema, name, is_row)?;
        Ok(ParquetFile {
            compression,
            message,
            columns: root.columns.clone().map(|_| Column::default()).collect(),
            root,
        })
    }

    pub fn push(&mut self, value: &Value) -> Result<()> {
        self.root.split(value, Levels::default(), &mut self.columns)
    }

    pub fn keep(&mut self) {
        self.columns.iter_mut().for_each(Column::keep);
    }

    pub fn discard(&mut self) {
        self.columns.iter_mut().for_each(Column::discard);
    }

    pub fn bytes(&self) -> usize {
        self.columns.iter().map(Column::bytes).sum()
    }

    pub fn finish(self) -> Result<Vec<u8>> {
        let write = || {
            let properties = WriterProperties::builder().set_compression(self.compression);
            let properties = Arc::new(properties.build());
            let mut file = SerializedFileWriter::new(Vec::new(), self.message, properties)?;
            let mut group = file.next_row_group()?;
            for column in self.columns {
                let mut writer = group.next_column()?.expect("the schema has the column");
                column.write(writer.untyped())?;
                writer.close()?;
            }
            group.close()?;
            file.into_inner()
        };
        write().map_err(Error::fatal)
    }
}
