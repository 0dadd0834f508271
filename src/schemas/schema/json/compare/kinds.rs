//! The kinds of differences that make two schemas incompatible, with Confluent's names.
//!
//! Its registry has as many kinds again for changes that do no harm. They are not reported.

/// A name, and for people what it means. The place is in the reader's schema.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Kind(pub(super) &'static str, pub(super) &'static str);

macro_rules! kinds {
    ($($name:ident $message:literal,)*) => {
        $(pub(super) const $name: &Kind = &Kind(stringify!($name), $message);)*

        #[cfg(test)]
        pub(in crate::json) const NAMES: &[&str] = &[$(stringify!($name),)*];
    };
}

kinds! {
    TYPE_CHANGED "the writer has a different type",
    TYPE_NARROWED "the writer may write fractions, and only integers are accepted",
    SCHEMA_ADDED "the writer has no schema for this",

    MAX_LENGTH_ADDED "the writer has no maxLength",
    MAX_LENGTH_DECREASED "maxLength is less than the writer's",
    MIN_LENGTH_ADDED "the writer has no minLength",
    MIN_LENGTH_INCREASED "minLength is greater than the writer's",
    PATTERN_ADDED "the writer has no pattern",
    PATTERN_CHANGED "the writer has a different pattern",

    MAXIMUM_ADDED "the writer has no maximum",
    MAXIMUM_DECREASED "the maximum is less than the writer's",
    MINIMUM_ADDED "the writer has no minimum",
    MINIMUM_INCREASED "the minimum is greater than the writer's",
    EXCLUSIVE_MAXIMUM_ADDED "the writer has no exclusiveMaximum",
    EXCLUSIVE_MAXIMUM_DECREASED "exclusiveMaximum is less than the writer's",
    EXCLUSIVE_MINIMUM_ADDED "the writer has no exclusiveMinimum",
    EXCLUSIVE_MINIMUM_INCREASED "exclusiveMinimum is greater than the writer's",
    MULTIPLE_OF_ADDED "the writer has no multipleOf",
    MULTIPLE_OF_EXPANDED "multipleOf is a multiple of the writer's",
    MULTIPLE_OF_CHANGED "multipleOf doesn't divide the writer's",

    REQUIRED_ATTRIBUTE_ADDED "the property is optional for the writer, and it has no default",
    MAX_PROPERTIES_ADDED "the writer has no maxProperties",
    MAX_PROPERTIES_DECREASED "maxProperties is less than the writer's",
    MIN_PROPERTIES_ADDED "the writer has no minProperties",
    MIN_PROPERTIES_INCREASED "minProperties is greater than the writer's",
    ADDITIONAL_PROPERTIES_REMOVED "the writer may write properties that it doesn't list",
    ADDITIONAL_PROPERTIES_NARROWED "the writer may write anything in properties that it doesn't list",
    UNEVALUATED_PROPERTIES_REMOVED "the writer may write unevaluated properties",
    UNEVALUATED_PROPERTIES_NARROWED "the writer may write anything in unevaluated properties",
    DEPENDENCY_ARRAY_ADDED "in the writer's schema, the property has no dependencies",
    DEPENDENCY_ARRAY_EXTENDED "in the writer's schema, the property has fewer dependencies",
    DEPENDENCY_ARRAY_CHANGED "in the writer's schema, the property has different dependencies",
    DEPENDENCY_SCHEMA_ADDED "in the writer's schema, the property has no dependent schema",
    REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL
        "the property is required, and the writer may leave it out or write anything in it",
    REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL
        "the property has a default, but the writer may write anything in it",
    OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL
        "the property is optional, but the writer may write anything in it",
    REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL
        "the property is required without a default, and the writer doesn't list it",
    PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL
        "the property refuses values that the writer allows for properties that it doesn't list",
    PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL
        "the writer lists this property, but the reader refuses unlisted properties",
    PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL
        "the writer lists this property, but the reader's schema for unlisted properties is stricter",

    MAX_ITEMS_ADDED "the writer has no maxItems",
    MAX_ITEMS_DECREASED "maxItems is less than the writer's",
    MIN_ITEMS_ADDED "the writer has no minItems",
    MIN_ITEMS_INCREASED "minItems is greater than the writer's",
    MAX_CONTAINS_ADDED "the writer has no maxContains",
    MAX_CONTAINS_DECREASED "maxContains is less than the writer's",
    MIN_CONTAINS_ADDED "the writer has neither contains nor minContains",
    MIN_CONTAINS_INCREASED "minContains is greater than the writer's",
    UNIQUE_ITEMS_ADDED "the writer may write duplicate items",
    ADDITIONAL_ITEMS_REMOVED "the writer may write more items",
    ADDITIONAL_ITEMS_NARROWED "the writer may write anything in additional items",
    UNEVALUATED_ITEMS_REMOVED "the writer may write unevaluated items",
    UNEVALUATED_ITEMS_NARROWED "the writer may write anything in unevaluated items",
    ITEM_ADDED_TO_OPEN_CONTENT_MODEL "the writer may write anything at this position",
    ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL
        "the item refuses values that the writer allows for additional items",
    ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL
        "the writer has an item at this position, but the reader refuses additional items",
    ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL
        "the writer has an item at this position, but the reader's schema for additional items is stricter",

    ENUM_ARRAY_NARROWED "the writer has more values",
    ENUM_ARRAY_CHANGED "the writer has different values",
    NOT_TYPE_EXTENDED "more values are excluded than for the writer",
    COMBINED_TYPE_CHANGED "the writer combines its subschemas differently",
    COMBINED_TYPE_SUBSCHEMAS_CHANGED "some subschemas match none of the writer's",
    PRODUCT_TYPE_EXTENDED "the writer has fewer subschemas that must all match",
    SUM_TYPE_NARROWED "the writer has more subschemas to choose from",
}
