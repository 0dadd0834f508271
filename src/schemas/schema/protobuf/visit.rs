//! Changes all options or all messages of a [tree](super::tree), wherever they are.

use super::names::join;
use super::tree::{Enum, Extend, Field, File, Group, Message, Setting};

/// Gets a list of options and the name of their type in `google.protobuf`.
pub type ChangeOptions<'a> = &'a mut dyn FnMut(&mut Vec<Setting>, &'static str);

/// Calls `change` for each list, also for empty ones.
pub fn options(file: &mut File, change: ChangeOptions) {
    change(&mut file.options, "FileOptions");
    file.enums.iter_mut().for_each(|item| in_enum(item, change));
    in_extends(&mut file.extends, change);
    for service in &mut file.services {
        change(&mut service.options, "ServiceOptions");
        for method in &mut service.methods {
            change(&mut method.options, "MethodOptions");
        }
    }
    messages(file, &mut |message| in_message(message, change));
}

/// Calls `change` for each message, for the nested ones and the bodies of groups too.
pub fn messages(file: &mut File, change: &mut dyn FnMut(&mut Message)) {
    named_messages(file, &mut |message, _| change(message));
}

/// The same with the full name of each.
pub fn named_messages(file: &mut File, change: &mut dyn FnMut(&mut Message, &str)) {
    let package = file.package.as_deref().unwrap_or_default();
    let in_extends = file.extends.iter_mut().flat_map(|it| &mut it.groups);
    for message in in_extends
        .map(|group| &mut group.body)
        .chain(&mut file.messages)
    {
        inner(message, package, change);
    }
}

fn inner(message: &mut Message, scope: &str, change: &mut dyn FnMut(&mut Message, &str)) {
    let name = join(scope, &message.name);
    change(message, &name);
    let in_oneofs = message.oneofs.iter_mut().flat_map(|it| &mut it.groups);
    let in_extends = message.extends.iter_mut().flat_map(|it| &mut it.groups);
    let groups = message.groups.iter_mut().chain(in_oneofs).chain(in_extends);
    for nested in groups
        .map(|group| &mut group.body)
        .chain(&mut message.messages)
    {
        inner(nested, &name, change);
    }
}

fn in_message(message: &mut Message, change: ChangeOptions) {
    change(&mut message.options, "MessageOptions");
    in_fields(&mut message.fields, &mut message.groups, change);
    for oneof in &mut message.oneofs {
        change(&mut oneof.options, "OneofOptions");
        in_fields(&mut oneof.fields, &mut oneof.groups, change);
    }
    for extensions in &mut message.extensions {
        change(&mut extensions.options, "ExtensionRangeOptions");
    }
    in_extends(&mut message.extends, change);
    message
        .enums
        .iter_mut()
        .for_each(|item| in_enum(item, change));
}

fn in_extends(extends: &mut [Extend], change: ChangeOptions) {
    for extend in extends {
        in_fields(&mut extend.fields, &mut extend.groups, change);
    }
}

fn in_fields(fields: &mut [Field], groups: &mut [Group], change: ChangeOptions) {
    for field in fields {
        change(&mut field.options, "FieldOptions");
    }
    for group in groups {
        change(&mut group.options, "FieldOptions");
    }
}

fn in_enum(item: &mut Enum, change: ChangeOptions) {
    change(&mut item.options, "EnumOptions");
    for value in &mut item.values {
        change(&mut value.options, "EnumValueOptions");
    }
}
