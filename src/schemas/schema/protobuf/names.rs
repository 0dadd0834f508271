//! Finds the full name for a name as it is written.

use prost_reflect::{DescriptorPool, ExtensionDescriptor, FileDescriptor};

use super::descriptor::TYPES;

/// The names that a file can use.
pub struct Names<'a> {
    pool: &'a DescriptorPool,
    package: &'a str,
}

/// A message with all that it is in, from the outermost on.
pub type Scope<'a> = [&'a str];

impl<'a> Names<'a> {
    pub fn new(file: &'a FileDescriptor) -> Names<'a> {
        Names {
            pool: file.parent_pool(),
            package: file.package_name(),
        }
    }

    /// The names that a file without a package can use if it imports everything.
    pub fn of_pool(pool: &'a DescriptorPool) -> Names<'a> {
        Names { pool, package: "" }
    }

    /// The name of a message or an enum, with a dot before it. A scalar type and an unknown name remain as they are.
    pub fn of_type(&self, name: &str, scope: &Scope) -> String {
        let exists = |name: &str| {
            self.pool.get_message_by_name(name).is_some()
                || self.pool.get_enum_by_name(name).is_some()
        };
        if is_scalar(name) {
            return name.to_owned();
        }
        match self.resolve(name, scope, exists) {
            Some(full) => format!(".{full}"),
            None => name.to_owned(),
        }
    }

    /// The custom option with this name.
    pub fn extension(&self, name: &str, scope: &Scope) -> Option<ExtensionDescriptor> {
        let exists = |name: &str| self.pool.get_extension_by_name(name).is_some();
        let full = self.resolve(name, scope, exists)?;
        self.pool.get_extension_by_name(&full)
    }

    fn resolve(&self, name: &str, scope: &Scope, exists: impl Fn(&str) -> bool) -> Option<String> {
        let scope = (scope.iter()).fold(self.package.to_owned(), |outer, name| join(&outer, name));
        resolve(name, &scope, exists)
    }
}

/// The full name for which `exists` holds. The innermost scope that has it counts.
pub fn resolve(name: &str, scope: &str, exists: impl Fn(&str) -> bool) -> Option<String> {
    if let Some(full) = name.strip_prefix('.') {
        return exists(full).then(|| full.to_owned());
    }
    let mut prefix = scope;
    while !prefix.is_empty() {
        let candidate = format!("{prefix}.{name}");
        if exists(&candidate) {
            return Some(candidate);
        }
        prefix = &prefix[..prefix.rfind('.').unwrap_or(0)];
    }
    exists(name).then(|| name.to_owned())
}

/// The full name of something in a package or a message.
pub fn join(scope: &str, name: &str) -> String {
    match scope {
        "" => name.to_owned(),
        _ => format!("{scope}.{name}"),
    }
}

/// The name that a field has in JSON unless an option gives it another.
pub fn json_name(field: &str) -> String {
    let mut derived = String::new();
    let mut after_underscore = false;
    for letter in field.chars() {
        match letter {
            '_' => after_underscore = true,
            _ if std::mem::take(&mut after_underscore) => derived.push(letter.to_ascii_uppercase()),
            _ => derived.push(letter),
        }
    }
    derived
}

pub fn is_scalar(name: &str) -> bool {
    TYPES.contains(&name) && !matches!(name, "group" | "message" | "enum")
}
