//! The files that every schema can import without a reference, because clients never upload them.
//!
//! The texts have what matters for records: names, types and numbers. Those of `google/protobuf` come with the library.

use std::sync::LazyLock;

use prost_reflect::prost_types::FileDescriptorProto;
use prost_reflect::{DescriptorPool, MessageDescriptor, ReflectMessage};

const DATE: &str = "message Date { int32 year = 1; int32 month = 2; int32 day = 3; }";

const DATE_TIME: &str = r#"import "google/protobuf/duration.proto";
message DateTime {
  int32 year = 1; int32 month = 2; int32 day = 3; int32 hours = 4;
  int32 minutes = 5; int32 seconds = 6; int32 nanos = 7;
  oneof time_offset { google.protobuf.Duration utc_offset = 8; TimeZone time_zone = 9; }
}
message TimeZone { string id = 1; string version = 2; }"#;

const CALENDAR_PERIOD: &str = "enum CalendarPeriod {
  CALENDAR_PERIOD_UNSPECIFIED = 0; DAY = 1; WEEK = 2; FORTNIGHT = 3; MONTH = 4; QUARTER = 5; HALF = 6; YEAR = 7;
}";

const DAY_OF_WEEK: &str = "enum DayOfWeek {
  DAY_OF_WEEK_UNSPECIFIED = 0;
  MONDAY = 1; TUESDAY = 2; WEDNESDAY = 3; THURSDAY = 4; FRIDAY = 5; SATURDAY = 6; SUNDAY = 7;
}";

const MONTH: &str = "enum Month {
  MONTH_UNSPECIFIED = 0; JANUARY = 1; FEBRUARY = 2; MARCH = 3; APRIL = 4; MAY = 5; JUNE = 6;
  JULY = 7; AUGUST = 8; SEPTEMBER = 9; OCTOBER = 10; NOVEMBER = 11; DECEMBER = 12;
}";

const TIME_OF_DAY: &str =
    "message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 nanos = 4; }";

const INTERVAL: &str = r#"import "google/protobuf/timestamp.proto";
message Interval { google.protobuf.Timestamp start_time = 1; google.protobuf.Timestamp end_time = 2; }"#;

const COLOR: &str = r#"import "google/protobuf/wrappers.proto";
message Color { float red = 1; float green = 2; float blue = 3; google.protobuf.FloatValue alpha = 4; }"#;

const DECIMAL: &str = "message Decimal { string value = 1; }";

const EXPR: &str = "message Expr { string expression = 1; string title = 2; string description = 3; string location = 4; }";

const FRACTION: &str = "message Fraction { int64 numerator = 1; int64 denominator = 2; }";

const LAT_LNG: &str = "message LatLng { double latitude = 1; double longitude = 2; }";

const LOCALIZED_TEXT: &str = "message LocalizedText { string text = 1; string language_code = 2; }";

const MONEY: &str = "message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }";

const PHONE_NUMBER: &str = "message PhoneNumber {
  message ShortCode { string region_code = 1; string number = 2; }
  oneof kind { string e164_number = 1; ShortCode short_code = 2; }
  string extension = 3;
}";

const POSTAL_ADDRESS: &str = "message PostalAddress {
  int32 revision = 1; string region_code = 2; string language_code = 3; string postal_code = 4; string sorting_code = 5;
  string administrative_area = 6; string locality = 7; string sublocality = 8;
  repeated string address_lines = 9; repeated string recipients = 10; string organization = 11;
}";

const QUATERNION: &str =
    "message Quaternion { double x = 1; double y = 2; double z = 3; double w = 4; }";

const CONFLUENT_META: &str = r#"import "google/protobuf/descriptor.proto";
message Meta { string doc = 1; map<string, string> params = 2; repeated string tags = 3; repeated Rule rules = 4; }
message Rule { string name = 1; string doc = 2; string expr = 3; string sql = 4; }
extend google.protobuf.FileOptions { Meta file_meta = 1088; }
extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
extend google.protobuf.FieldOptions { Meta field_meta = 1088; }
extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }"#;

const CONFLUENT_DECIMAL: &str =
    "message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }";

const CONFLUENT_VARIANT: &str = "message Variant { bytes metadata = 1; bytes value = 2; }";

/// By their paths, whose folders are their packages.
const TEXTS: &[(&str, &str)] = &[
    ("confluent/meta.proto", CONFLUENT_META),
    ("confluent/type/decimal.proto", CONFLUENT_DECIMAL),
    ("confluent/type/variant.proto", CONFLUENT_VARIANT),
    ("google/type/calendar_period.proto", CALENDAR_PERIOD),
    ("google/type/color.proto", COLOR),
    ("google/type/date.proto", DATE),
    ("google/type/datetime.proto", DATE_TIME),
    ("google/type/dayofweek.proto", DAY_OF_WEEK),
    ("google/type/decimal.proto", DECIMAL),
    ("google/type/expr.proto", EXPR),
    ("google/type/fraction.proto", FRACTION),
    ("google/type/interval.proto", INTERVAL),
    ("google/type/latlng.proto", LAT_LNG),
    ("google/type/localized_text.proto", LOCALIZED_TEXT),
    ("google/type/money.proto", MONEY),
    ("google/type/month.proto", MONTH),
    ("google/type/phone_number.proto", PHONE_NUMBER),
    ("google/type/postal_address.proto", POSTAL_ADDRESS),
    ("google/type/quaternion.proto", QUATERNION),
    ("google/type/timeofday.proto", TIME_OF_DAY),
];

/// The file at this path, if it is built in.
pub fn file(path: &str) -> Option<FileDescriptorProto> {
    if path.starts_with("google/protobuf/") {
        let file = DescriptorPool::global().get_file_by_name(path)?;
        return Some(file.file_descriptor_proto().clone());
    }
    let (_, body) = TEXTS.iter().find(|(known, _)| *known == path)?;
    let package = path.rsplit_once('/')?.0.replace('/', ".");
    let text = format!("syntax = \"proto3\"; package {package}; {body}");
    let mut file = protox_parse::parse(path, &text).ok()?;
    file.source_code_info = None;
    Some(file)
}

/// A pool with all built-in files.
pub fn pool() -> &'static DescriptorPool {
    static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| {
        let mut pool = DescriptorPool::global();
        let files = TEXTS.iter().filter_map(|(path, _)| file(path));
        // A test compiles each of them.
        let _ = pool.add_file_descriptor_protos(files);
        pool
    });
    &POOL
}

/// The type of descriptors of files. Its options know those of `confluent/meta.proto`.
pub fn file_descriptor_type() -> MessageDescriptor {
    static TYPE: LazyLock<MessageDescriptor> = LazyLock::new(|| {
        let mut pool = DescriptorPool::new();
        // Without it, Confluent's options would be unknown fields.
        let paths = ["confluent/meta.proto", "google/protobuf/descriptor.proto"];
        let _ = pool.add_file_descriptor_protos(paths.into_iter().filter_map(file));
        let known = pool.get_message_by_name("google.protobuf.FileDescriptorProto");
        known.unwrap_or_else(|| FileDescriptorProto::default().descriptor())
    });
    TYPE.clone()
}
