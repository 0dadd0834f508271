//! Schema resolution, as in Avro's specification. See [`Schema::read_as`](crate::Schema::read_as).

use std::collections::HashMap;

use indexmap::{IndexMap, IndexSet};

use super::AvroSchema;
use super::compare::{names_match, reads};
use super::types::{Field, Kind, Origin, Primitive, Record, Type, TypeId, Types};
use crate::SchemaError;
use klamm_model::Collect;

/// Only thousands of types with the same short name have more.
const PAIRS_MAX: usize = 100_000;

pub fn resolve(
    writer: &AvroSchema,
    reader: &AvroSchema,
    history: &[&AvroSchema],
) -> Result<AvroSchema, SchemaError> {
    let mut types = writer.types.clone();
    let mut resolver = Resolver {
        writer: &writer.types,
        reader,
        aliases: aliases_in(history.iter().copied().chain([writer, reader])),
        start_of_reader: types.append(&reader.types),
        types,
        pairs: IndexMap::new(),
    };
    let root = resolver.id_of(writer.root, reader.root);
    for index in 0..PAIRS_MAX {
        let Some((&(written, wanted), &id)) = resolver.pairs.get_index(index) else {
            let types = resolver.types;
            return Ok(AvroSchema {
                types,
                root,
                ..writer.clone()
            });
        };
        *resolver.types.get_mut(id) = resolver.resolve(written, wanted);
    }
    Err(SchemaError::new(
        "the schemas are too complex to be matched",
        "/",
    ))
}

/// The aliases of fields, by the short name of the record and the name of the field.
type Aliases<'a> = HashMap<(&'a str, &'a str), IndexSet<&'a str>>;

fn aliases_in<'a>(schemas: impl Iterator<Item = &'a AvroSchema>) -> Aliases<'a> {
    let mut all = Aliases::new();
    for (_, of) in schemas.flat_map(|it| it.types.iter()) {
        let Kind::Record(record) = &of.kind else {
            continue;
        };
        for (name, field) in &record.fields {
            for alias in &field.aliases {
                all.entry((short_name(of), name)).or_default().insert(alias);
            }
        }
    }
    all
}

fn short_name(of: &Type) -> &str {
    of.named.as_ref().map_or("", |it| it.name.short())
}

struct Resolver<'a> {
    writer: &'a Types,
    reader: &'a AvroSchema,
    aliases: Aliases<'a>,
    /// The writer's, then the reader's, and then one for each pair.
    types: Types,
    start_of_reader: u32,
    pairs: IndexMap<(TypeId, TypeId), TypeId>,
}

impl<'a> Resolver<'a> {
    /// The place of a pair's type. It is filled in later, since types may be recursive.
    fn id_of(&mut self, written: TypeId, wanted: TypeId) -> TypeId {
        let reserve = || {
            self.types
                .add(Type::unnamed(Kind::Union(Vec::new()), IndexMap::new()))
        };
        *self.pairs.entry((written, wanted)).or_insert_with(reserve)
    }

    fn resolve(&mut self, written_id: TypeId, wanted_id: TypeId) -> Type {
        let (written, wanted) = (
            self.writer.get(written_id),
            self.reader.types.get(wanted_id),
        );
        let mut resolved = written.clone();
        match (&mut resolved.kind, &wanted.kind) {
            (Kind::Union(branches), _) => branches
                .iter_mut()
                .for_each(|it| *it = self.id_of(*it, wanted_id)),
            (_, Kind::Union(branches)) => {
                return self.branch(written_id, branches).unwrap_or(resolved);
            }
            _ if !can_read(wanted, written) => {}
            (Kind::Array(part), Kind::Array(other)) | (Kind::Map(part), Kind::Map(other)) => {
                *part = self.id_of(*part, *other);
            }
            (Kind::Record(record), _) => *record = self.record(written, wanted),
            (Kind::Enum(symbols), Kind::Enum(known)) => {
                let unknown = symbols.symbols.difference(&known.symbols).cloned();
                symbols.replaced = unknown
                    .filter_map(|it| Some((it, known.default.clone()?)))
                    .collect_map();
            }
            // The writer's unit or scale says what the number means.
            _ if written.meaning().is_some() && wanted.meaning().is_some() => {}
            (
                Kind::Primitive(Primitive::Int | Primitive::Long | Primitive::Float),
                Kind::Primitive(Primitive::Float | Primitive::Double),
            ) => resolved.properties.clear(),
            // A decimal's bytes aren't its text.
            (Kind::Primitive(Primitive::String), _)
                if wanted.word() == "bytes" && wanted.meaning().is_some() => {}
            (Kind::Primitive(Primitive::Bytes), _)
                if wanted.word() == "string" && written.meaning().is_some() => {}
            // The others are encoded alike.
            _ => return wanted.clone(),
        }
        resolved
    }

    /// The first of the reader's branches that fits, preferring one of the same name.
    fn branch(&mut self, written_id: TypeId, branches: &[TypeId]) -> Option<Type> {
        let (written, types) = (self.writer.get(written_id), &self.reader.types);
        let members = branches.iter().copied().filter(|id| !types.is_null(*id));
        let fitting = members
            .clone()
            .filter(|id| can_read(types.get(*id), written));
        let chosen = fitting.min_by_key(|id| types.get(*id).full_name() != written.full_name())?;
        Some(Type {
            branch: (members.count() > 1).then(|| types.get(chosen).full_name().into()),
            ..self.resolve(written_id, chosen)
        })
    }

    fn record(&mut self, written: &'a Type, wanted: &'a Type) -> Record {
        let (Kind::Record(ours), Kind::Record(theirs)) = (&written.kind, &wanted.kind) else {
            unreachable!("only a record reads a record");
        };
        let renames = self.renames([written, wanted].map(short_name), ours, theirs);
        let mut fields = IndexMap::new();
        for (name, field) in &ours.fields {
            let (mut name, mut field) = (name.as_str(), field.clone());
            if let Some(new) = renames.get(name).filter(|it| !fields.contains_key(**it)) {
                (field.origin, name) = (Origin::Renamed(name.into()), new);
            }
            if let Some(wanted) = theirs.fields.get(name) {
                field.field_type = self.id_of(field.field_type, wanted.field_type);
            }
            fields.insert(name.to_owned(), field);
        }
        for (name, field) in &theirs.fields {
            if !fields.contains_key(name) {
                fields.extend(self.default_of(field).map(|it| (name.clone(), it)));
            }
        }
        Record {
            fields,
            is_error: ours.is_error,
        }
    }

    /// The reader's name for each of the writer's fields that has another one there. Either schema may be the newer.
    fn renames(
        &self,
        records: [&'a str; 2],
        writer: &'a Record,
        reader: &'a Record,
    ) -> HashMap<&'a str, &'a str> {
        let renamed = |new: &'a Record, old: &'a Record| {
            let added = new.fields.keys().filter(|it| !old.fields.contains_key(*it));
            let is_removed =
                move |it: &&str| old.fields.contains_key(*it) && !new.fields.contains_key(*it);
            added.filter_map(move |name| {
                Some((
                    self.former_names(records, name)
                        .into_iter()
                        .find(is_removed)?,
                    name.as_str(),
                ))
            })
        };
        let by_writer = renamed(writer, reader).map(|(old, new)| (new, old));
        by_writer.chain(renamed(reader, writer)).collect()
    }

    /// The name, its aliases, their aliases in other versions, and so on.
    fn former_names(&self, records: [&'a str; 2], name: &'a str) -> IndexSet<&'a str> {
        let (mut names, mut next) = (IndexSet::from([name]), 0);
        while let Some(&name) = names.get_index(next) {
            names.extend(
                records
                    .iter()
                    .filter_map(|it| self.aliases.get(&(*it, name)))
                    .flatten(),
            );
            next += 1;
        }
        names
    }

    fn default_of(&self, field: &Field) -> Option<Field> {
        let encoded = self
            .reader
            .encode_default(field.field_type, field.default.as_ref()?);
        Some(Field {
            field_type: field.field_type.shifted(self.start_of_reader),
            origin: Origin::Default(encoded.ok()?),
            ..field.clone()
        })
    }
}

/// For types other than unions, and without regard to their parts.
fn can_read(reader: &Type, writer: &Type) -> bool {
    match (&reader.kind, &writer.kind) {
        (Kind::Primitive(reader), Kind::Primitive(writer)) => reads(*reader, *writer),
        (Kind::Fixed(reader), Kind::Fixed(writer)) if reader != writer => false,
        _ if reader.word() != writer.word() => false,
        _ => reader.named.is_none() || names_match(reader, writer) || names_match(writer, reader),
    }
}
