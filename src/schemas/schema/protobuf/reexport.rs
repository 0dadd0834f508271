//! A schema without types of its own that imports one file publicly stands for that file: records may hold its
//! messages.

use prost_reflect::prost::Message;

use super::source::Source;
use super::tree::{File, ImportKind};
use super::{builtin, compile, descriptor};
use crate::Reference;

/// The file that the given one stands for, if it does.
pub fn imported_file(file: &File, references: &[Reference]) -> Option<File> {
    let is_empty = file.messages.is_empty()
        && file.enums.is_empty()
        && file.services.is_empty()
        && file.extends.is_empty();
    let [import] = &file.imports[..] else {
        return None;
    };
    if !is_empty || import.kind != ImportKind::Public {
        return None;
    }
    match compile::by_name(references).get(import.path.as_str()) {
        Some(reference) => Some(Source::read(&reference.text).ok()?.tree),
        None => {
            let descriptor = builtin::file(&import.path)?.encode_to_vec();
            descriptor::to_tree(&descriptor).ok()
        }
    }
}
