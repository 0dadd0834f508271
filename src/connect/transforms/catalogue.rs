//! The classes that a config can name.

use klamm_connect::{ConfigError, Plugin, Settings};

use crate::confluent;
use crate::debezium::{EventRouter, ExtractNewRecordState, LogicalRouter, TimezoneConverter};
use crate::fields::{
    Cast, ExtractField, Flatten, HeaderFrom, HoistField, InsertField, MaskField, OnPart, Part,
    PartTransform, ReplaceField, SetSchemaMetadata, TimestampConverter, ValueToKey,
};
use crate::headers::{DropHeaders, InsertHeader};
use crate::predicates::{Filter, HasHeaderKey, RecordIsTombstone, TopicNameMatches};
use crate::routers::{RegexRouter, TimestampRouter};
use crate::transform::{Constructor, Predicate, Transform};

/// An entry of [`TRANSFORMS`].
pub struct TransformClass {
    /// Its class name and its own keys.
    pub plugin: Plugin,
    scope: Scope,
}

enum Scope {
    Record(Constructor<dyn Transform>),
    Part(Part, Constructor<dyn PartTransform>),
}

impl TransformClass {
    pub(crate) fn create(&self, settings: &Settings) -> Result<Box<dyn Transform>, ConfigError> {
        match self.scope {
            Scope::Record(create) => create(settings),
            Scope::Part(part, create) => Ok(Box::new(OnPart {
                part,
                transform: create(settings)?,
            })),
        }
    }
}

/// An entry of [`PREDICATES`].
pub struct PredicateClass {
    /// Its class name and its own keys.
    pub plugin: Plugin,
    pub(crate) create: Constructor<dyn Predicate>,
}

macro_rules! transform {
    (confluent::$name:ident $(, $part:ident)?) => {
        transform!("io.confluent.connect.transforms.", $name, confluent::$name $(, $part)?)
    };
    ($name:ident $(, $part:ident)?) => {
        transform!("org.apache.kafka.connect.transforms.", $name, $name $(, $part)?)
    };
    ($package:literal, $name:ident, $type:ty) => {
        TransformClass {
            plugin: Plugin::new(concat!($package, stringify!($name)), <$type>::KEYS),
            scope: Scope::Record(<$type>::create),
        }
    };
    ($package:literal, $name:ident, $type:ty, $part:ident) => {
        TransformClass {
            plugin: Plugin::new(
                concat!($package, stringify!($name), "$", stringify!($part)),
                <$type>::KEYS,
            ),
            scope: Scope::Part(Part::$part, <$type>::create),
        }
    };
}

macro_rules! predicate {
    ($name:ident) => {
        PredicateClass {
            plugin: Plugin::new(
                concat!(
                    "org.apache.kafka.connect.transforms.predicates.",
                    stringify!($name)
                ),
                $name::KEYS,
            ),
            create: $name::create,
        }
    };
}

/// All transforms. A name without a package means the first that has it.
pub static TRANSFORMS: &[TransformClass] = &[
    transform!(Cast, Key),
    transform!(Cast, Value),
    transform!(DropHeaders),
    transform!(ExtractField, Key),
    transform!(ExtractField, Value),
    transform!(Filter),
    transform!(Flatten, Key),
    transform!(Flatten, Value),
    transform!(HeaderFrom, Key),
    transform!(HeaderFrom, Value),
    transform!(HoistField, Key),
    transform!(HoistField, Value),
    transform!(InsertField, Key),
    transform!(InsertField, Value),
    transform!(InsertHeader),
    transform!(MaskField, Key),
    transform!(MaskField, Value),
    transform!(RegexRouter),
    transform!(ReplaceField, Key),
    transform!(ReplaceField, Value),
    transform!(SetSchemaMetadata, Key),
    transform!(SetSchemaMetadata, Value),
    transform!(TimestampConverter, Key),
    transform!(TimestampConverter, Value),
    transform!(TimestampRouter),
    transform!(ValueToKey),
    TransformClass {
        plugin: Plugin::new(
            "io.debezium.transforms.ExtractNewRecordState",
            ExtractNewRecordState::KEYS,
        ),
        scope: Scope::Record(ExtractNewRecordState::create),
    },
    TransformClass {
        plugin: Plugin::new(
            "io.debezium.transforms.ByLogicalTableRouter",
            LogicalRouter::TABLE_KEYS,
        ),
        scope: Scope::Record(LogicalRouter::create),
    },
    TransformClass {
        plugin: Plugin::new(
            "io.debezium.transforms.ToLogicalTopicRouter",
            LogicalRouter::TOPIC_KEYS,
        ),
        scope: Scope::Record(LogicalRouter::create),
    },
    TransformClass {
        plugin: Plugin::new(
            "io.debezium.transforms.outbox.EventRouter",
            EventRouter::KEYS,
        ),
        scope: Scope::Record(EventRouter::create),
    },
    transform!(
        "io.debezium.transforms.",
        TimezoneConverter,
        TimezoneConverter
    ),
    TransformClass {
        plugin: Plugin::new(
            "io.debezium.transforms.UnwrapFromEnvelope",
            ExtractNewRecordState::KEYS,
        ),
        scope: Scope::Record(ExtractNewRecordState::create_former),
    },
    transform!(confluent::Flatten, Key),
    transform!(confluent::Flatten, Value),
    transform!(confluent::GzipDecompress, Key),
    transform!(confluent::GzipDecompress, Value),
    transform!(confluent::MessageTimestampRouter),
    transform!(confluent::ReplaceField, Key),
    transform!(confluent::ReplaceField, Value),
    transform!(confluent::TombstoneHandler),
];

/// All predicates.
pub static PREDICATES: &[PredicateClass] = &[
    predicate!(HasHeaderKey),
    predicate!(RecordIsTombstone),
    predicate!(TopicNameMatches),
];
