//! The classes that a config can name.

use klamm_connect::{ConfigError, Plugin, Settings};

use crate::predicates::{Filter, HasHeaderKey, RecordIsTombstone};
use crate::transform::{Constructor, Predicate, Transform};

/// An entry of [`TRANSFORMS`].
pub struct TransformClass {
    /// Its class name and its own keys.
    pub plugin: Plugin,
    create: Constructor<dyn Transform>,
}

/// An entry of [`PREDICATES`].
pub struct PredicateClass {
    /// Its class name and its own keys.
    pub plugin: Plugin,
    pub(crate) create: Constructor<dyn Predicate>,
}

impl TransformClass {
    pub(crate) fn create(&self, settings: &Settings) -> Result<Box<dyn Transform>, ConfigError> {
        (self.create)(settings)
    }
}

/// All transforms.
pub static TRANSFORMS: &[TransformClass] = &[TransformClass {
    plugin: Plugin::new("org.apache.kafka.connect.transforms.Filter", Filter::KEYS),
    create: Filter::create,
}];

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

/// All predicates.
pub static PREDICATES: &[PredicateClass] =
    &[predicate!(HasHeaderKey), predicate!(RecordIsTombstone)];
