//! The keywords of JSON Schema and the drafts that know them.

use super::document::{NodeId, Object};

/// Versions of the specification, the oldest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Draft {
    V4,
    V6,
    V7,
    V2019,
    V2020,
}

/// Without scheme and `#`.
const ADDRESSES: [(&str, Draft); 6] = [
    ("json-schema.org/schema", Draft::V4),
    ("json-schema.org/draft-04/schema", Draft::V4),
    ("json-schema.org/draft-06/schema", Draft::V6),
    ("json-schema.org/draft-07/schema", Draft::V7),
    ("json-schema.org/draft/2019-09/schema", Draft::V2019),
    ("json-schema.org/draft/2020-12/schema", Draft::V2020),
];

impl Draft {
    /// The draft whose own schema has this address, without fragment.
    pub(super) fn of_address(address: &str) -> Option<Draft> {
        let address = address
            .strip_prefix("http://")
            .or_else(|| address.strip_prefix("https://"))?;
        let known = ADDRESSES.iter().find(|(known, _)| *known == address);
        known.map(|(_, draft)| *draft)
    }

    /// The keyword that gives a subschema its address.
    pub(super) fn id_keyword(self) -> &'static str {
        match self {
            Draft::V4 => "id",
            _ => "$id",
        }
    }
}

macro_rules! keywords {
    ($($name:ident $text:literal $first:ident $last:ident,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(super) enum Keyword {
            $($name,)*
        }

        /// All of them.
        const COUNT: usize = [$($text,)*].len();

        impl Keyword {
            fn of(text: &str) -> Option<(Keyword, Draft, Draft)> {
                match text {
                    $($text => Some((Keyword::$name, Draft::$first, Draft::$last)),)*
                    _ => None,
                }
            }
        }
    };
}

keywords! {
    Ref "$ref" V4 V2020,
    RecursiveRef "$recursiveRef" V2019 V2019,
    DynamicRef "$dynamicRef" V2020 V2020,
    Defs "$defs" V2019 V2020,
    Definitions "definitions" V2019 V2020,
    OldId "id" V4 V4,
    Id "$id" V6 V2020,
    Title "title" V4 V2020,
    Description "description" V4 V2020,
    Default "default" V4 V2020,
    ReadOnly "readOnly" V7 V2020,
    WriteOnly "writeOnly" V7 V2020,
    ConnectType "connect.type" V4 V2020,
    Type "type" V4 V2020,
    Enum "enum" V4 V2020,
    Const "const" V6 V2020,
    AllOf "allOf" V4 V2020,
    AnyOf "anyOf" V4 V2020,
    OneOf "oneOf" V4 V2020,
    Not "not" V4 V2020,
    If "if" V7 V2020,
    Then "then" V7 V2020,
    Else "else" V7 V2020,
    MinLength "minLength" V4 V2020,
    MaxLength "maxLength" V4 V2020,
    Pattern "pattern" V4 V2020,
    Format "format" V4 V2020,
    Minimum "minimum" V4 V2020,
    Maximum "maximum" V4 V2020,
    ExclusiveMinimum "exclusiveMinimum" V4 V2020,
    ExclusiveMaximum "exclusiveMaximum" V4 V2020,
    MultipleOf "multipleOf" V4 V2020,
    Properties "properties" V4 V2020,
    Required "required" V4 V2020,
    MinProperties "minProperties" V4 V2020,
    MaxProperties "maxProperties" V4 V2020,
    PatternProperties "patternProperties" V4 V2020,
    AdditionalProperties "additionalProperties" V4 V2020,
    PropertyNames "propertyNames" V6 V2020,
    Dependencies "dependencies" V4 V7,
    DependentRequired "dependentRequired" V2019 V2020,
    DependentSchemas "dependentSchemas" V2019 V2020,
    UnevaluatedProperties "unevaluatedProperties" V2019 V2020,
    Items "items" V4 V2020,
    PrefixItems "prefixItems" V2020 V2020,
    AdditionalItems "additionalItems" V4 V2019,
    UnevaluatedItems "unevaluatedItems" V2019 V2020,
    MinItems "minItems" V4 V2020,
    MaxItems "maxItems" V4 V2020,
    UniqueItems "uniqueItems" V4 V2020,
    Contains "contains" V6 V2020,
    MinContains "minContains" V2019 V2020,
    MaxContains "maxContains" V2019 V2020,
}

/// Those that apply to strings only.
pub(super) const OF_STRINGS: &[Keyword] = &[
    Keyword::MinLength,
    Keyword::MaxLength,
    Keyword::Pattern,
    Keyword::Format,
];

/// Those that apply to numbers only.
pub(super) const OF_NUMBERS: &[Keyword] = &[
    Keyword::Minimum,
    Keyword::Maximum,
    Keyword::ExclusiveMinimum,
    Keyword::ExclusiveMaximum,
    Keyword::MultipleOf,
];

/// Those that apply to objects only.
pub(super) const OF_OBJECTS: &[Keyword] = &[
    Keyword::Properties,
    Keyword::Required,
    Keyword::MinProperties,
    Keyword::MaxProperties,
    Keyword::PatternProperties,
    Keyword::AdditionalProperties,
    Keyword::PropertyNames,
    Keyword::Dependencies,
    Keyword::DependentRequired,
    Keyword::DependentSchemas,
    Keyword::UnevaluatedProperties,
];

/// Those that apply to arrays only.
pub(super) const OF_ARRAYS: &[Keyword] = &[
    Keyword::Items,
    Keyword::PrefixItems,
    Keyword::AdditionalItems,
    Keyword::UnevaluatedItems,
    Keyword::MinItems,
    Keyword::MaxItems,
    Keyword::UniqueItems,
    Keyword::Contains,
];

/// The known keywords of one subschema.
pub(super) struct Keywords([Option<NodeId>; COUNT]);

impl Keywords {
    pub(super) fn new(schema: &Object, draft: Draft) -> Keywords {
        let mut keywords = Keywords([None; COUNT]);
        for (name, node) in &schema.members {
            match Keyword::of(name) {
                Some((keyword, first, last)) if (first..=last).contains(&draft) => {
                    keywords.0[keyword as usize] = Some(*node);
                }
                _ => {}
            }
        }
        keywords
    }

    pub(super) fn get(&self, keyword: Keyword) -> Option<NodeId> {
        self.0[keyword as usize]
    }

    pub(super) fn has_any(&self, keywords: &[Keyword]) -> bool {
        keywords.iter().any(|keyword| self.get(*keyword).is_some())
    }
}
