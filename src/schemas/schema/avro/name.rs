//! Names of records, enums and fixed types, with their namespaces.

/// The types that may not be redefined.
pub const PRIMITIVES: [&str; 8] = [
    "null", "boolean", "int", "long", "float", "double", "bytes", "string",
];

/// All words that `type` may have. A name like one of them is always written with its namespace.
const TYPE_WORDS: [&str; 14] = [
    "record", "enum", "array", "map", "union", "fixed", "string", "bytes", "int", "long", "float",
    "double", "boolean", "null",
];

/// The full name of a type.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Name {
    full: String,
    /// Where the short name begins.
    short: usize,
}

impl Name {
    /// A name with a dot has its own namespace; others get the given one. An empty namespace is none.
    pub fn new(text: &str, space: Option<&str>) -> Name {
        let (space, short) = match text.rsplit_once('.') {
            Some((space, short)) => (Some(space), short),
            None => (space, text),
        };
        match space {
            None | Some("") => Name {
                full: short.to_owned(),
                short: 0,
            },
            Some(space) => Name {
                full: format!("{space}.{short}"),
                short: space.len() + 1,
            },
        }
    }

    /// With the namespace.
    pub fn full(&self) -> &str {
        &self.full
    }

    /// Without the namespace.
    pub fn short(&self) -> &str {
        &self.full[self.short..]
    }

    /// The namespace, if there is one.
    pub fn space(&self) -> Option<&str> {
        self.short.checked_sub(1).map(|end| &self.full[..end])
    }

    /// The shortest form that has the same meaning within a namespace.
    pub fn within(&self, space: Option<&str>) -> &str {
        if self.space().is_some() && self.space() == space && !TYPE_WORDS.contains(&self.short()) {
            self.short()
        } else {
            &self.full
        }
    }
}

/// Which names are allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Letters {
    /// As the specification says: ASCII letters, digits and `_`.
    Ascii,
    /// Letters and digits of any script, which older Java libraries allow.
    Any,
}

impl Letters {
    /// Whether a name without a namespace is allowed.
    pub fn allow(self, name: &str) -> bool {
        let letter = |c: char| match self {
            Letters::Ascii => c.is_ascii_alphabetic(),
            Letters::Any => c.is_alphabetic(),
        };
        let digit = |c: char| match self {
            Letters::Ascii => c.is_ascii_digit(),
            Letters::Any => c.is_numeric(),
        };
        name.starts_with(|c| letter(c) || c == '_')
            && name.chars().all(|c| letter(c) || digit(c) || c == '_')
    }
}
