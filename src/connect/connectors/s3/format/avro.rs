//! Avro's object container files.

use std::io::{self, Write};

use flate2::write::DeflateEncoder;
use klamm_connect::{Result, Schema, Settings, Value};
use klamm_converters::{AvroEncoder, AvroOptions};
use klamm_wire::varint;

const MAGIC: &[u8] = b"Obj\x01";
const MARKER_BYTES: usize = 16;
/// A block ends with the record that brings it to this size.
const BLOCK_BYTES: usize = 64 << 10;
/// An encoder takes about this many times the memory of its schema's text.
const ENCODER_FACTOR: usize = 4;

pub fn options(settings: &Settings) -> AvroOptions {
    AvroOptions {
        scrubs_names: true,
        is_enhanced: settings.boolean("enhanced.avro.schema.support"),
        has_metadata: settings.boolean("connect.meta.data"),
        keeps_nulls: true,
    }
}

#[derive(Clone, Copy)]
pub enum Codec {
    Null,
    Deflate,
    Snappy,
    Zstandard,
}

impl Codec {
    pub fn new(settings: &Settings) -> Codec {
        match settings.text("avro.codec") {
            "deflate" => Codec::Deflate,
            "snappy" => Codec::Snappy,
            "zstandard" => Codec::Zstandard,
            _ => Codec::Null,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Codec::Null => "null",
            Codec::Deflate => "deflate",
            Codec::Snappy => "snappy",
            Codec::Zstandard => "zstandard",
        }
    }

    fn compress(self, block: Vec<u8>) -> io::Result<Vec<u8>> {
        match self {
            Codec::Null => Ok(block),
            Codec::Deflate => {
                let mut encoder = DeflateEncoder::new(Vec::new(), flate2::Compression::default());
                encoder.write_all(&block)?;
                encoder.finish()
            }
            Codec::Snappy => {
                let mut checksum = flate2::Crc::new();
                checksum.update(&block);
                let mut compressed = snap::raw::Encoder::new().compress_vec(&block)?;
                compressed.extend(checksum.sum().to_be_bytes());
                Ok(compressed)
            }
            Codec::Zstandard => zstd::bulk::compress(&block, zstd::DEFAULT_COMPRESSION_LEVEL),
        }
    }
}

#[derive(Default)]
struct Block {
    records: usize,
    bytes: Vec<u8>,
}

pub struct AvroFile {
    encoder: AvroEncoder,
    codec: Codec,
    blocks: Vec<Block>,
    /// The record between `push` and `keep`.
    pending: Vec<u8>,
    record_bytes: usize,
}

impl AvroFile {
    pub fn new(schema: Option<&Schema>, options: AvroOptions, codec: Codec) -> Result<AvroFile> {
        Ok(AvroFile {
            encoder: AvroEncoder::new(schema, options)?,
            codec,
            blocks: Vec::new(),
            pending: Vec::new(),
            record_bytes: 0,
        })
    }

    pub fn push(&mut self, value: &Value) -> Result<()> {
        self.encoder.encode(value, &mut self.pending)
    }

    pub fn keep(&mut self) {
        if (self.blocks.last()).is_none_or(|block| block.bytes.len() >= BLOCK_BYTES) {
            self.blocks.push(Block::default());
        }
        let block = self.blocks.last_mut().expect("there is a block");
        self.record_bytes += self.pending.len();
        block.bytes.append(&mut self.pending);
        block.records += 1;
    }

    pub fn discard(&mut self) {
        self.pending = Vec::new();
    }

    pub fn bytes(&self) -> usize {
        self.record_bytes + self.encoder.schema_text().len() * ENCODER_FACTOR
    }

    pub fn finish(self, digest: &[u8; 32]) -> io::Result<Vec<u8>> {
        let marker = &digest[..MARKER_BYTES];
        let metadata = [
            ["avro.schema", self.encoder.schema_text()],
            ["avro.codec", self.codec.name()],
        ];
        let mut file = MAGIC.to_vec();
        write_count(metadata.len(), &mut file);
        for text in metadata.as_flattened() {
            varint::append_bytes(&mut file, text.as_bytes());
        }
        write_count(0, &mut file);
        file.extend_from_slice(marker);
        for block in self.blocks {
            write_count(block.records, &mut file);
            varint::append_bytes(&mut file, &self.codec.compress(block.bytes)?);
            file.extend_from_slice(marker);
        }
        Ok(file)
    }
}

fn write_count(count: usize, out: &mut Vec<u8>) {
    varint::append(out, count as i64);
}
