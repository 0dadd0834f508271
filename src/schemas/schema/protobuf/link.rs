//! Finds types as Confluent's registry does: in all references and built-in files, whatever a file imports.

use std::collections::{BTreeSet, HashSet};

use super::names::{is_scalar, join, resolve};
use super::tree::{Extend, Field, FieldType, File};
use super::visit;

/// Gives each type that the file uses its full name, and imports it. `file_with` names the file that defines a type.
pub fn link(file: &mut File, file_with: &dyn Fn(&str) -> Option<String>) {
    let own = defined_types(file);
    let mut imports = BTreeSet::new();
    used_types(file, &mut |name, scope| {
        let exists = |full: &str| own.contains(full) || file_with(full).is_some();
        let Some(full) = resolve(name, scope, exists) else {
            return;
        };
        if !own.contains(&full) {
            imports.extend(file_with(&full));
        }
        *name = format!(".{full}");
    });
    imports.iter().for_each(|path| file.import(path));
}

/// The full names of its messages and enums.
pub fn defined_types(file: &mut File) -> HashSet<String> {
    let package = file.package.as_deref().unwrap_or_default();
    let mut names: HashSet<String> = file
        .enums
        .iter()
        .map(|it| join(package, &it.name))
        .collect();
    visit::named_messages(file, &mut |message, name| {
        names.insert(name.to_owned());
        names.extend(message.enums.iter().map(|it| join(name, &it.name)));
    });
    names
}

/// Gets the name of a message or an enum as it is written, and the full name of its scope.
type ChangeName<'a> = &'a mut dyn FnMut(&mut String, &str);

fn used_types(file: &mut File, change: ChangeName) {
    let package = file.package.as_deref().unwrap_or_default();
    in_extends(&mut file.extends, package, change);
    for method in file.services.iter_mut().flat_map(|it| &mut it.methods) {
        change(&mut method.input.message, package);
        change(&mut method.output.message, package);
    }
    visit::named_messages(file, &mut |message, scope| {
        message
            .all_fields()
            .for_each(|field| in_field(field, scope, change));
        in_extends(&mut message.extends, scope, change);
    });
}

fn in_extends(extends: &mut [Extend], scope: &str, change: ChangeName) {
    for extend in extends {
        change(&mut extend.message, scope);
        extend
            .fields
            .iter_mut()
            .for_each(|field| in_field(field, scope, change));
    }
}

fn in_field(field: &mut Field, scope: &str, change: ChangeName) {
    let (FieldType::Named(name) | FieldType::Map { value: name, .. }) = &mut field.kind;
    if !is_scalar(name) {
        change(name, scope);
    }
}
