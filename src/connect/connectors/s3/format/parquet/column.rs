//! [`Column`]: the values of one leaf of the schema, with their levels.

use bytes::{Buf, Bytes};
use parquet::column::writer::{ColumnWriter, ColumnWriterImpl};
use parquet::data_type::DataType;
use parquet::errors::Result;

use super::schema::Levels;
use crate::s3::format::cut;

/// What a column and its part of the schema take when they are empty.
const OVERHEAD_BYTES: usize = 512;
/// About how many values are handed to the encoder at a time.
const CHUNK_VALUES: usize = 4096;

#[derive(Default)]
pub struct Column {
    definitions: Vec<i16>,
    repetitions: Vec<i16>,
    /// The values that aren't null. Numbers are little-endian, and byte strings follow their length in four bytes.
    values: Vec<u8>,
    /// The number of levels and the bytes of values after the last complete record.
    kept: (usize, usize),
}

impl Column {
    /// Adds a value of fixed size. No bytes stand for a null or an empty list, here or further up.
    pub fn push(&mut self, levels: Levels, bytes: &[u8]) {
        self.definitions.push(levels.definition);
        self.repetitions.push(levels.repetition);
        self.values.extend_from_slice(bytes);
    }

    pub fn push_string(&mut self, levels: Levels, bytes: &[u8]) {
        self.push(levels, &(bytes.len() as u32).to_le_bytes());
        self.values.extend_from_slice(bytes);
    }

    pub fn keep(&mut self) {
        self.kept = (self.definitions.len(), self.values.len());
    }

    pub fn discard(&mut self) {
        cut(&mut self.definitions, self.kept.0);
        cut(&mut self.repetitions, self.kept.0);
        cut(&mut self.values, self.kept.1);
    }

    pub fn bytes(&self) -> usize {
        OVERHEAD_BYTES + self.definitions.len() * 2 * size_of::<i16>() + self.values.len()
    }

    pub fn write(self, writer: &mut ColumnWriter<'_>) -> Result<()> {
        match writer {
            ColumnWriter::BoolColumnWriter(to) => self.encode(to, |it| it.get_u8() != 0),
            ColumnWriter::Int32ColumnWriter(to) => self.encode(to, Bytes::get_i32_le),
            ColumnWriter::Int64ColumnWriter(to) => self.encode(to, Bytes::get_i64_le),
            ColumnWriter::FloatColumnWriter(to) => self.encode(to, Bytes::get_f32_le),
            ColumnWriter::DoubleColumnWriter(to) => self.encode(to, Bytes::get_f64_le),
            ColumnWriter::ByteArrayColumnWriter(to) => self.encode(to, |it| {
                let length = it.get_u32_le() as usize;
                it.split_to(length).into()
            }),
            _ => unreachable!("schemas have no other types"),
        }
    }

    fn encode<T: DataType>(
        self,
        writer: &mut ColumnWriterImpl<'_, T>,
        next_value: fn(&mut Bytes) -> T::T,
    ) -> Result<()> {
        let present = writer.get_descriptor().max_def_level();
        let (mut values, mut start) = (Bytes::from(self.values), 0);
        while start < self.definitions.len() {
            // A chunk has to end with a record.
            let end = (start + CHUNK_VALUES..self.repetitions.len())
                .find(|&index| self.repetitions[index] == 0)
                .unwrap_or(self.repetitions.len());
            let definitions = &self.definitions[start..end];
            let chunk: Vec<_> = (definitions.iter().filter(|&&level| level == present))
                .map(|_| next_value(&mut values))
                .collect();
            let repetitions = &self.repetitions[start..end];
            writer.write_batch(&chunk, Some(definitions), Some(repetitions))?;
            start = end;
        }
        Ok(())
    }
}
