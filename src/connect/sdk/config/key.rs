//! [`Key`]: the declaration of one config key.

/// A key that a plugin accepts. A name that ends with `*` stands for all keys that begin like it.
///
/// ```
/// use klamm_connect::Key;
///
/// const KEYS: &[Key] = &[
///     Key::string("topic", "The topic to write to.").required(),
///     Key::integer("batch.size", 1, 100_000, "The most records in a batch.").default("2000"),
///     Key::boolean("trim", "Whether to trim lines.").default("false").only_default(),
/// ];
/// ```
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Key {
    /// As it is written in a config.
    pub name: &'static str,
    /// Which values it takes.
    pub kind: KeyType,
    /// The value if it isn't set.
    pub default: Option<&'static str>,
    /// Whether it has to be set, and whether it has an effect.
    pub usage: Usage,
    /// One or two sentences, for consoles and the manual.
    pub doc: &'static str,
}

/// The values that a key takes. Except in passwords, spaces around a value are dropped, as in Kafka.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum KeyType {
    /// Any text.
    String,
    /// Text that is never shown.
    Password,
    /// `true` or `false`, in any letter case.
    Boolean,
    /// An integer from the first number to the second.
    Integer(i64, i64),
    /// Items separated by commas.
    List,
    /// One of these words, in any letter case.
    Choice(&'static [&'static str]),
}

/// How a plugin uses a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Usage {
    /// It may be left out.
    Optional,
    /// It has to be set, and not to empty text.
    Required,
    /// It tunes Java's implementation and can't change the results, so any value is accepted.
    Ignored,
    /// Java's implementation has it, but only its default is supported. Another value is refused, since it wouldn't act.
    OnlyDefault,
}

impl Key {
    /// See [`KeyType::String`].
    pub const fn string(name: &'static str, doc: &'static str) -> Key {
        Key::new(name, KeyType::String, doc)
    }

    /// See [`KeyType::Password`].
    pub const fn password(name: &'static str, doc: &'static str) -> Key {
        Key::new(name, KeyType::Password, doc)
    }

    /// See [`KeyType::Boolean`].
    pub const fn boolean(name: &'static str, doc: &'static str) -> Key {
        Key::new(name, KeyType::Boolean, doc)
    }

    /// See [`KeyType::Integer`].
    pub const fn integer(name: &'static str, min: i64, max: i64, doc: &'static str) -> Key {
        Key::new(name, KeyType::Integer(min, max), doc)
    }

    /// See [`KeyType::List`].
    pub const fn list(name: &'static str, doc: &'static str) -> Key {
        Key::new(name, KeyType::List, doc)
    }

    /// See [`KeyType::Choice`].
    pub const fn choice(
        name: &'static str,
        words: &'static [&'static str],
        doc: &'static str,
    ) -> Key {
        Key::new(name, KeyType::Choice(words), doc)
    }

    /// See [`Usage::Ignored`].
    pub const fn ignored(name: &'static str) -> Key {
        Key {
            usage: Usage::Ignored,
            ..Key::string(name, "Accepted, but has no effect.")
        }
    }

    const fn new(name: &'static str, kind: KeyType, doc: &'static str) -> Key {
        Key {
            name,
            kind,
            default: None,
            usage: Usage::Optional,
            doc,
        }
    }

    /// Sets the default.
    pub const fn default(self, value: &'static str) -> Key {
        Key {
            default: Some(value),
            ..self
        }
    }

    /// See [`Usage::Required`].
    pub const fn required(self) -> Key {
        Key {
            usage: Usage::Required,
            ..self
        }
    }

    /// See [`Usage::OnlyDefault`]. Without a default, the key can't be set at all.
    pub const fn only_default(self) -> Key {
        Key {
            usage: Usage::OnlyDefault,
            ..self
        }
    }

    /// Whether a key of a config is this one.
    pub fn matches(&self, name: &str) -> bool {
        match self.name.strip_suffix('*') {
            Some(prefix) => name.starts_with(prefix),
            None => name == self.name,
        }
    }

    /// The value in its normal form, or why it isn't allowed.
    pub(super) fn parse(&self, written: &str) -> Result<String, String> {
        let value = self.kind.parse(written)?;
        match (self.usage, self.default) {
            (Usage::Required, _) if value.is_empty() => Err("must not be empty".into()),
            (Usage::OnlyDefault, None) if !value.is_empty() => {
                Err("this key isn't supported".into())
            }
            (Usage::OnlyDefault, Some(default)) if !value.eq_ignore_ascii_case(default) => {
                Err(format!("only {default:?} is supported"))
            }
            _ => Ok(value),
        }
    }
}

impl KeyType {
    fn parse(self, written: &str) -> Result<String, String> {
        let value = written.trim_ascii();
        match self {
            KeyType::Password => Ok(written.into()),
            KeyType::String | KeyType::List => Ok(value.into()),
            KeyType::Boolean => KeyType::Choice(&["true", "false"]).parse(value),
            KeyType::Integer(min, max) => match value.parse::<i64>() {
                Ok(number) if (min..=max).contains(&number) => Ok(number.to_string()),
                _ => Err(format!("must be an integer from {min} to {max}")),
            },
            KeyType::Choice(words) => {
                match words.iter().find(|word| word.eq_ignore_ascii_case(value)) {
                    Some(word) => Ok((*word).into()),
                    None => Err(format!("must be one of: {}", words.join(", "))),
                }
            }
        }
    }
}
