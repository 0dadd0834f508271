//! Compiles a schema with its imports into descriptors, and checks it by that.

use std::cell::OnceCell;
use std::collections::{HashMap, VecDeque};

use indexmap::IndexMap;
use prost_reflect::prost_types::source_code_info::Location;
use prost_reflect::prost_types::{FileDescriptorProto, SourceCodeInfo};
use prost_reflect::{DescriptorError, DescriptorPool, FileDescriptor};

use super::link::{defined_types, link};
use super::source::Source;
use super::strict::{remove_inessential_options, strict};
use super::tree::File;
use super::{builtin, printer, symbols};
use crate::{Reference, SchemaError};

/// A name for the schema itself, which has none.
const ROOT: &str = "default";

/// Imports of imports.
const MAX_DEPTH: usize = 100;

/// A valid schema.
#[derive(Clone, Debug)]
pub struct Compiled {
    pub file: FileDescriptor,
    /// Imports that nobody gave. No type comes from them, but custom options may.
    pub missing_imports: Vec<String>,
}

/// Checks names, numbers and types, and that each type is there.
pub fn compile(source: &Source, references: &[Reference]) -> Result<Compiled, SchemaError> {
    let mut compiler = Compiler {
        pool: DescriptorPool::new(),
        references: by_name(references),
        definitions: OnceCell::new(),
        added: HashMap::new(),
        open: vec![ROOT.to_owned()],
        missing: Vec::new(),
    };
    compiler.add_imports(&source.tree)?;
    compiler.add(ROOT, source)?;
    match compiler.pool.get_file_by_name(ROOT) {
        Some(file) => Ok(Compiled {
            file,
            missing_imports: compiler.missing,
        }),
        None => Err(SchemaError::new("the schema has no descriptor", "/")),
    }
}

/// All references, also those of references. The outer ones come first, and win.
pub fn by_name(references: &[Reference]) -> IndexMap<&str, &Reference> {
    let mut found = IndexMap::new();
    let mut waiting: VecDeque<&Reference> = references.iter().collect();
    while let Some(reference) = waiting.pop_front() {
        found.entry(reference.name.as_str()).or_insert(reference);
        waiting.extend(&reference.references);
    }
    found
}

struct Compiler<'a> {
    pool: DescriptorPool,
    references: IndexMap<&'a str, &'a Reference>,
    /// The name of the reference that defines each type. Only a file that lacks an import needs it.
    definitions: OnceCell<HashMap<String, &'a str>>,
    /// The names of the references in the pool, by their texts.
    added: HashMap<&'a str, &'a str>,
    /// The files whose imports are being added, each imported by the one before.
    open: Vec<String>,
    missing: Vec<String>,
}

/// Why a text doesn't compile.
struct Rejection {
    error: SchemaError,
    /// From 0.
    line: usize,
}

impl Compiler<'_> {
    fn add_imports(&mut self, file: &File) -> Result<(), SchemaError> {
        let mut paths = file.imports.iter().map(|import| &import.path);
        paths.try_for_each(|path| self.import(path))
    }

    /// Adds a file unless the pool has it.
    fn import(&mut self, path: &str) -> Result<(), SchemaError> {
        if self.open.iter().any(|open| open == path) {
            let circle = format!("{} → {path}", self.open[1..].join(" → "));
            return Err(SchemaError::new("the imports form a cycle", circle));
        }
        if self.pool.get_file_by_name(path).is_some() {
            return Ok(());
        }
        if self.open.len() > MAX_DEPTH {
            let message = format!("imports are nested more than {MAX_DEPTH} levels deep");
            return Err(SchemaError::new(message, path));
        }
        self.open.push(path.to_owned());
        let added = self.add_import(path);
        self.open.pop();
        added
    }

    fn add_import(&mut self, path: &str) -> Result<(), SchemaError> {
        let empty = FileDescriptorProto {
            name: Some(path.to_owned()),
            ..FileDescriptorProto::default()
        };
        let file = match self.references.get(path).copied() {
            Some(reference) => match self.added.get(reference.text.as_str()) {
                // A second name for a file would define its types twice.
                Some(first) => FileDescriptorProto {
                    dependency: vec![(*first).to_owned()],
                    public_dependency: vec![0],
                    ..empty
                },
                None => {
                    self.add_reference(reference)?;
                    self.added.insert(&reference.text, &reference.name);
                    return Ok(());
                }
            },
            // Confluent's registry takes an unknown import too, as long as all types are known.
            None => builtin::file(path).unwrap_or_else(|| {
                self.missing.push(path.to_owned());
                empty
            }),
        };
        file.dependency
            .iter()
            .try_for_each(|path| self.import(path))?;
        let added = self.pool.add_file_descriptor_proto(file);
        added.map_err(|error| SchemaError::new(error.to_string(), path))
    }

    fn add_reference(
        &mut self,
        Reference { name, text, .. }: &Reference,
    ) -> Result<(), SchemaError> {
        let in_reference = |error: SchemaError| {
            let place = format!("{} of the reference `{name}`", error.place);
            SchemaError::new(error.message, place)
        };
        let source = Source::read(text).map_err(in_reference)?;
        self.add_imports(&source.tree)?;
        self.add(name, &source).map_err(in_reference)
    }

    /// Confluent's registry only checks that a file's types exist. So a file that doesn't compile as it is written is
    /// rewritten in steps, until it does.
    fn add(&mut self, name: &str, source: &Source) -> Result<(), SchemaError> {
        let Err(first) = self.add_text(name, &source.text) else {
            return Ok(());
        };
        let steps: [fn(&Self, &mut File); 3] = [
            |_, file| strict(file),
            |compiler, file| link(file, &|name| compiler.file_with(name)),
            |_, file| remove_inessential_options(file),
        ];
        let mut file = source.tree.clone();
        let (mut error, mut tried) = (first.error.clone(), String::new());
        for step in steps {
            step(self, &mut file);
            let text = printer::print(&file);
            if text == tried {
                continue;
            }
            self.add_imports(&file)?;
            error = match self.add_text(name, &text) {
                Ok(()) => return Ok(()),
                Err(last) if last.error.message == first.error.message => first.error.clone(),
                // The first fault was a harmless one, and the lines of this text aren't the user's.
                Err(last) => {
                    let line = text.lines().nth(last.line).unwrap_or_default().trim();
                    SchemaError::new(last.error.message, format!("`{line:.200}`"))
                }
            };
            tried = text;
        }
        Err(error)
    }

    /// The file that defines the message or enum with this full name.
    fn file_with(&self, name: &str) -> Option<String> {
        let in_pool = |pool: &DescriptorPool| {
            let message = pool.get_message_by_name(name).map(|it| it.parent_file());
            let file = message.or_else(|| Some(pool.get_enum_by_name(name)?.parent_file()))?;
            Some(file.name().to_owned())
        };
        let in_references = || {
            let definitions = self
                .definitions
                .get_or_init(|| definitions(&self.references));
            definitions.get(name).map(|file| (*file).to_owned())
        };
        (in_pool(&self.pool).or_else(in_references)).or_else(|| in_pool(builtin::pool()))
    }

    fn add_text(&mut self, name: &str, text: &str) -> Result<(), Rejection> {
        let mut file = protox_parse::parse(name, text).map_err(|error| {
            let place = error.span().map_or(text.len(), |span| span.start);
            Rejection {
                error: SchemaError::at_offset(error.to_string(), text, place),
                line: text.bytes().take(place).filter(|it| *it == b'\n').count(),
            }
        })?;
        // The places of all names are large, and only an error needs them.
        let places = file.source_code_info.take().unwrap_or_default();
        symbols::separate(&mut file, &self.pool);
        self.pool.add_file_descriptor_proto(file).map_err(|error| {
            let [line, column] = place_of(&error, &places);
            let place = format!("line {}, column {}", line + 1, column + 1);
            Rejection {
                error: SchemaError::new(self.explain(&error), place),
                line,
            }
        })
    }

    fn explain(&self, error: &DescriptorError) -> String {
        let mut message = error.to_string();
        if !self.missing.is_empty() && message.ends_with("is not defined") {
            let missing = self.missing[..self.missing.len().min(5)].join("`, `");
            message.push_str(&format!(
                ", and there is no reference for the import `{missing}`"
            ));
        }
        message
    }
}

/// See [`Compiler::definitions`]. An invalid reference defines nothing.
fn definitions<'a>(references: &IndexMap<&'a str, &Reference>) -> HashMap<String, &'a str> {
    let mut definitions = HashMap::new();
    for (name, reference) in references {
        let Ok(mut source) = Source::read(&reference.text) else {
            continue;
        };
        for defined in defined_types(&mut source.tree) {
            definitions.entry(defined).or_insert(*name);
        }
    }
    definitions
}

/// The line and the column, from 0, of the innermost part of the file that has a place and holds the error.
fn place_of(error: &DescriptorError, places: &SourceCodeInfo) -> [usize; 2] {
    let path = error.path().unwrap_or_default();
    let holds_error = |place: &&Location| path.starts_with(&place.path);
    let places = places.location.iter().filter(holds_error);
    match places
        .max_by_key(|place| place.path.len())
        .map(|place| &place.span[..])
    {
        Some([line, column, ..]) => [*line as usize, *column as usize],
        _ => [0, 0],
    }
}
