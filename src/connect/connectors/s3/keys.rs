//! The config keys of the S3 sink.

use klamm_connect::Key;

pub const JSON: &str = "io.confluent.connect.s3.format.json.JsonFormat";
pub const AVRO: &str = "io.confluent.connect.s3.format.avro.AvroFormat";
pub const PARQUET: &str = "io.confluent.connect.s3.format.parquet.ParquetFormat";
pub const BYTES: &str = "io.confluent.connect.s3.format.bytearray.ByteArrayFormat";
const FORMATS: &[&str] = &[JSON, AVRO, PARQUET, BYTES];

pub const BY_PARTITION: &str = "io.confluent.connect.storage.partitioner.DefaultPartitioner";
pub const BY_FIELD: &str = "io.confluent.connect.storage.partitioner.FieldPartitioner";
pub const BY_TIME: &str = "io.confluent.connect.storage.partitioner.TimeBasedPartitioner";
pub const BY_DAY: &str = "io.confluent.connect.storage.partitioner.DailyPartitioner";
pub const BY_HOUR: &str = "io.confluent.connect.storage.partitioner.HourlyPartitioner";
const PARTITIONERS: &[&str] = &[BY_PARTITION, BY_FIELD, BY_TIME, BY_DAY, BY_HOUR];

const EXTRACTORS: &[&str] = &[
    "Wallclock",
    "Record",
    "RecordField",
    "io.confluent.connect.storage.partitioner.TimeBasedPartitioner$WallclockTimestampExtractor",
    "io.confluent.connect.storage.partitioner.TimeBasedPartitioner$RecordTimestampExtractor",
    "io.confluent.connect.storage.partitioner.TimeBasedPartitioner$RecordFieldTimestampExtractor",
];

const ACLS: &[&str] = &[
    "",
    "private",
    "public-read",
    "public-read-write",
    "authenticated-read",
    "aws-exec-read",
    "bucket-owner-read",
    "bucket-owner-full-control",
];

/// Ten years.
const INTERVAL_MS_MAX: i64 = 3650 * 86_400_000;

#[rustfmt::skip]
pub const KEYS: &[Key] = &[
    // The store
    Key::string("s3.bucket.name", "The bucket, which has to exist.").required(),
    Key::string("s3.region", "The bucket's region.").default("us-west-2"),
    Key::string("store.url", "The URL of a store other than Amazon's, such as http://minio:9000."),
    Key::boolean("s3.path.style.access.enabled", "Whether the bucket is named in the URL's path, not in its host.").default("true"),
    Key::choice("klamm.credentials", &["static", "node"], "Whether the sink has its own access key, or uses the credentials of its node's [remote].").default("static"),
    Key::string("aws.access.key.id", "The access key, unless klamm.credentials is node. It can refer to ${file:…} or ${env:…}."),
    Key::password("aws.secret.access.key", "The access key's secret."),
    Key::password("aws.session.token", "The token of temporary credentials."),
    Key::string("s3.credentials.provider.class", "The access key takes precedence over the providers of Amazon's SDK. Others aren't supported."),
    Key::choice("s3.ssea.name", &["", "AES256", "aws:kms"], "How the store encrypts the files."),
    Key::string("s3.sse.kms.key.id", "The key for aws:kms."),
    Key::choice("s3.acl.canned", ACLS, "The ACL of the files."),
    Key::boolean("s3.send.digest", "Whether uploads have the header Content-MD5, which Object Lock requires.").default("false"),
    Key::string("s3.proxy.url", "An HTTP proxy, as http://host:port."),
    Key::string("s3.proxy.user", "The user at the proxy."),
    Key::password("s3.proxy.password", "That user's password."),
    Key::boolean("enable.conditional.writes", "Whether the store honours If-Match and If-None-Match. Without them a replaced task that still runs can write records twice.").default("true"),
    Key::integer("s3.part.retries", 0, i32::MAX as i64, "How often a request is repeated before the task starts again.").default("3"),
    Key::integer("s3.retry.backoff.ms", 0, 3_600_000, "The first pause before a request is repeated.").default("200"),
    Key::string("klamm.journal.dir", "The directory in the bucket where the connector stores its offsets.").default("_klamm"),

    // Paths
    Key::string("topics.dir", "The directory in the bucket that has a directory for each topic.").default("topics"),
    Key::string("directory.delim", "Separates directories.").default("/"),
    Key::string("file.delim", "Separates topic, partition and offset in a file's name.").default("+"),
    Key::integer("filename.offset.zero.pad.width", 0, 32, "The least number of digits of the offset in a file's name.").default("10"),
    Key::choice("partitioner.class", PARTITIONERS, "Chooses a record's directory below that of its topic.").default(BY_PARTITION),
    Key::list("partition.field.name", "The fields of FieldPartitioner."),
    Key::integer("partition.duration.ms", -1, INTERVAL_MS_MAX, "The time that a directory of TimeBasedPartitioner covers.").default("-1"),
    Key::string("path.format", "The directory of TimeBasedPartitioner, such as 'year'=YYYY/'month'=MM/'day'=dd."),
    Key::string("locale", "The language of the names of months and days. Only English names are supported."),
    Key::string("timezone", "The time zone of directories and of scheduled rotations.").default("UTC"),
    Key::choice("timestamp.extractor", EXTRACTORS, "Where a record's time comes from.").default("Wallclock"),
    Key::string("timestamp.field", "The field for RecordField.").default("timestamp"),

    // Rotation
    Key::integer("flush.size", 1, i32::MAX as i64, "A partition's files end after this many records.").required(),
    Key::integer("rotate.interval.ms", -1, INTERVAL_MS_MAX, "A partition's files end before a record that is this much later than their first.").default("-1"),
    Key::integer("rotate.schedule.interval.ms", -1, INTERVAL_MS_MAX, "Files end at each multiple of this time after midnight.").default("-1"),
    Key::boolean("rotate.file.on.partition.change", "With rotate.interval.ms and directories by time, whether files end when the directory changes.").default("true"),
    Key::integer("partitioner.max.open.files", -1, i32::MAX as i64, "The most directories in which a partition has open files. It is never more than 1000.").default("-1"),
    Key::integer("klamm.buffer.bytes", 1024, 1 << 30, "The most uncompressed bytes in a task's open files. Beyond it, the largest end early.").default("67108864"),

    // Contents
    Key::choice("format.class", FORMATS, "The format of the files.").required(),
    Key::choice("s3.compression.type", &["none", "gzip"], "The compression of JSON and byte files.").default("none"),
    Key::integer("s3.compression.level", -1, 9, "The level of gzip.").default("-1"),
    Key::choice("json.decimal.format", &["BASE64", "NUMERIC"], "How JSON files have decimals.").default("BASE64"),
    Key::choice("avro.codec", &["null", "deflate", "snappy", "zstandard"], "The compression of Avro files.").default("null"),
    Key::choice("schema.compatibility", &["NONE", "BACKWARD", "FORWARD", "FULL"], "Whether records are converted to the newest (BACKWARD, FULL) or oldest (FORWARD) schema so far.").default("NONE"),
    Key::boolean("connect.meta.data", "Whether Avro schemas carry Kafka Connect's names and parameters.").default("true"),
    Key::boolean("enhanced.avro.schema.support", "Whether Avro schemas keep their enums and packages.").default("true"),
    Key::choice("parquet.codec", &["none", "uncompressed", "snappy", "gzip"], "The compression of Parquet files.").default("snappy"),
    Key::string("format.bytearray.extension", "The extension of byte files.").default(".bin"),
    Key::string("format.bytearray.separator", "What follows each record in a byte file, with escapes such as \\n.").default("\\n"),
    Key::boolean("store.kafka.keys", "Whether each file has a companion with the keys.").default("false"),
    Key::choice("keys.format.class", FORMATS, "The format of the keys.").default(AVRO),
    Key::boolean("store.kafka.headers", "Whether each file has a companion with the headers.").default("false"),
    Key::choice("headers.format.class", &[JSON, AVRO, PARQUET], "The format of the headers.").default(AVRO),
    Key::choice("behavior.on.null.values", &["fail", "ignore", "write"], "What happens to a tombstone. `write` stores its key.").default("fail"),
    Key::string("tombstone.encoded.partition", "The directory of tombstones, below that of their topic.").default("tombstone"),

    // Java's other keys
    Key::string("storage.class", "The kind of store.").default("io.confluent.connect.s3.storage.S3Storage").only_default(),
    Key::string("s3.schema.partition.affix.type", "Paths don't contain the schema's name.").default("NONE").only_default(),
    Key::boolean("s3.object.tagging", "Files have no tags.").default("false").only_default(),
    Key::boolean("report.null.values.to.dlq", "Ignored tombstones aren't reported.").default("false").only_default(),
    Key::boolean("allow.optional.map.keys", "The keys of maps can't be null.").default("false").only_default(),
    Key::password("s3.sse.customer.key", "Not supported.").only_default(),
    Key::ignored("s3.part.size"),
    Key::ignored("s3.wan.mode"),
    Key::ignored("s3.http.send.expect.continue"),
    Key::ignored("s3.elastic.buffer.*"),
    Key::ignored("s3.object.behavior.on.tagging.error"),
    Key::ignored("max.files.scan.limit"),
    Key::ignored("max.write.duration.ms"),
    Key::ignored("retry.backoff.ms"),
    Key::ignored("shutdown.timeout.ms"),
    Key::ignored("schemas.cache.config"),
    Key::ignored("schema.cache.size"),
    Key::boolean("hive.integration", "Hive isn't told of the files.").default("false").only_default(),
    Key::ignored("schema.generator.class"),
];
