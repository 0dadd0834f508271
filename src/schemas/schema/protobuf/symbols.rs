//! Enum values whose names clash. In Protobuf they belong to the scope around their enum, so two enums there can't both
//! have `UNKNOWN`. Confluent's registry doesn't check that. Such a value is compiled under a longer name, which users never see.

use std::collections::{HashMap, HashSet};

use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
};
use prost_reflect::{DescriptorPool, EnumDescriptor, EnumValueDescriptor};

use super::names::{join, resolve};
use super::strict::RENAMED;

/// The value that has this name in the schema's text.
pub fn enum_value(known: &EnumDescriptor, written: &str) -> Option<EnumValueDescriptor> {
    let renamed = || known.get_value_by_name(&longer_name(written, known.name()));
    known.get_value_by_name(written).or_else(renamed)
}

fn longer_name(value: &str, enum_name: &str) -> String {
    format!("{value}{RENAMED}{enum_name}")
}

/// Renames the values that clash within the file or with the pool, also where they are defaults.
pub fn separate(file: &mut FileDescriptorProto, pool: &DescriptorPool) {
    let package = file.package().to_owned();
    let mut taken = HashSet::from_iter(file.service.iter().map(|it| it.name().to_owned()));
    for other in pool.files().filter(|it| it.package_name() == package) {
        taken.extend(other.messages().map(|it| it.name().to_owned()));
        for item in other.enums() {
            taken.insert(item.name().to_owned());
            taken.extend(item.values().map(|it| it.name().to_owned()));
        }
    }
    let mut found = Found::default();
    found.scope(
        &package,
        taken,
        &mut file.enum_type,
        &mut file.message_type,
        file.extension.iter_mut().collect(),
    );
    for (scope, field) in found.defaults {
        let exists =
            |name: &str| found.enums.contains_key(name) || pool.get_enum_by_name(name).is_some();
        let compiled = resolve(field.type_name(), &scope, exists).and_then(|name| {
            match found.enums.get(&name) {
                Some(renamed) => renamed.get(field.default_value()).cloned(),
                None => Some(
                    enum_value(&pool.get_enum_by_name(&name)?, field.default_value())?
                        .name()
                        .to_owned(),
                ),
            }
        });
        field.default_value = compiled.or(field.default_value.take());
    }
}

#[derive(Default)]
struct Found<'a> {
    /// The new names of values, by the full name of their enum and their written name.
    enums: HashMap<String, HashMap<String, String>>,
    /// The fields that have an enum value as their default, each with its scope.
    defaults: Vec<(String, &'a mut FieldDescriptorProto)>,
}

impl<'a> Found<'a> {
    fn scope(
        &mut self,
        scope: &str,
        mut taken: HashSet<String>,
        enums: &mut [EnumDescriptorProto],
        messages: &'a mut [DescriptorProto],
        fields: Vec<&'a mut FieldDescriptorProto>,
    ) {
        taken.extend(enums.iter().map(|it| it.name().to_owned()));
        taken.extend(messages.iter().map(|it| it.name().to_owned()));
        taken.extend(fields.iter().map(|it| it.name().to_owned()));
        for item in enums {
            let (name, mut renamed) = (item.name().to_owned(), HashMap::new());
            // The same name twice in one enum remains an error.
            for value in item.value.iter_mut().filter(|it| taken.contains(it.name())) {
                let longer = longer_name(value.name(), &name);
                renamed.insert(value.name().to_owned(), longer.clone());
                value.name = Some(longer);
            }
            taken.extend(item.value.iter().map(|it| it.name().to_owned()));
            self.enums.insert(join(scope, &name), renamed);
        }
        let defaults = fields
            .into_iter()
            .filter(|it| it.type_name.is_some() && it.default_value.is_some());
        self.defaults
            .extend(defaults.map(|it| (scope.to_owned(), it)));
        for message in messages {
            self.scope(
                &join(scope, message.name()),
                message
                    .oneof_decl
                    .iter()
                    .map(|it| it.name().to_owned())
                    .collect(),
                &mut message.enum_type,
                &mut message.nested_type,
                message
                    .field
                    .iter_mut()
                    .chain(&mut message.extension)
                    .collect(),
            );
        }
    }
}
