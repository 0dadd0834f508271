//! Writes a schema as Java's `Schema.toString()` does.

use super::json::{Json, Properties};
use super::normal;
use super::types::{Field, Kind, Named, Order, Record, Type, TypeId, Types};
use crate::json::parse::DEPTH_MAX;
use std::collections::HashSet;

/// The two texts that a registry knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Properties, aliases and defaults are as they were given.
    Plain,
    /// They have the order and form that Confluent's registry gives them for `normalize=true`.
    Normal,
}

/// The text would be nested so deep that it couldn't be read again.
#[derive(Debug, PartialEq, Eq)]
pub struct TooDeep;

/// Writes a type. The first use of a name has its definition, unless it is in `known`.
pub fn write(types: &Types, root: TypeId, known: &[String], form: Form) -> Result<String, TooDeep> {
    let mut writer = Writer {
        types,
        defined: known.iter().map(String::as_str).collect(),
        form,
    };
    Ok(writer.any_type(root, None, 1)?.to_text())
}

struct Writer<'t> {
    types: &'t Types,
    defined: HashSet<&'t str>,
    form: Form,
}

type Written = Result<Json, TooDeep>;

impl<'t> Writer<'t> {
    /// `level` counts the arrays and objects around the type, and its own.
    fn any_type(&mut self, id: TypeId, space: Option<&str>, level: usize) -> Written {
        let written = self.types.get(id);
        let part = match (&written.named, &written.kind) {
            (Some(named), _) if !self.defined.insert(named.name.full()) => {
                return Ok(named.name.within(space).into());
            }
            (_, Kind::Primitive(_)) if written.properties.is_empty() => {
                return Ok(written.word().into());
            }
            _ if level > DEPTH_MAX => return Err(TooDeep),
            (_, Kind::Union(branches)) => return self.union(branches, space, level),
            (_, Kind::Array(part)) => Some(("items", self.any_type(*part, space, level + 1)?)),
            (_, Kind::Map(part)) => Some(("values", self.any_type(*part, space, level + 1)?)),
            (Some(named), Kind::Record(record)) => {
                Some(("fields", self.fields(record, named, level + 1)?))
            }
            _ => None,
        };
        Ok(self.definition(written, space, part))
    }

    fn union(&mut self, branches: &[TypeId], space: Option<&str>, level: usize) -> Written {
        let mut written = Vec::new();
        for branch in branches {
            written.push(self.any_type(*branch, space, level + 1)?);
        }
        Ok(Json::Array(written))
    }

    fn fields(&mut self, record: &Record, named: &Named, level: usize) -> Written {
        if level + usize::from(!record.fields.is_empty()) > DEPTH_MAX {
            return Err(TooDeep);
        }
        let mut fields = Vec::new();
        for (name, field) in &record.fields {
            let field_type = self.any_type(field.field_type, named.name.space(), level + 2)?;
            fields.push(self.field(name, field_type, field));
        }
        Ok(Json::Array(fields))
    }

    /// The object of a type. `part` is the member with the types that it contains.
    fn definition(&self, written: &Type, space: Option<&str>, part: Option<(&str, Json)>) -> Json {
        let word = match &written.kind {
            Kind::Record(record) if record.is_error && self.form == Form::Plain => "error",
            _ => written.word(),
        };
        let mut members = vec![("type", word.into())];
        if let Some(Named { name, doc, .. }) = written.named.as_deref() {
            members.push(("name", name.short().into()));
            if name.space() != space {
                members.push(("namespace", name.space().unwrap_or_default().into()));
            }
            let is_kept = |doc: &&str| self.form == Form::Plain || !doc.is_empty();
            members.extend(optional("doc", doc.as_deref().filter(is_kept)));
        }
        members.extend(part);
        match &written.kind {
            Kind::Enum(known) => {
                members.push(("symbols", texts(known.symbols.iter().map(String::as_str))));
                members.extend(optional("default", known.default.as_deref()));
            }
            Kind::Fixed(size) => members.push(("size", Json::Integer((*size).into()))),
            _ => {}
        }
        let mut members = match self.form {
            Form::Plain => object(members, written.properties.clone()),
            Form::Normal => object(members, normal::type_properties(written)),
        };
        if let Some(named) = written.named.as_ref().filter(|it| !it.aliases.is_empty()) {
            let mut aliases = Vec::from_iter(&named.aliases);
            if self.form == Form::Normal {
                aliases.sort_by_key(|alias| normal::alias_order(alias, &named.name));
            }
            let aliases = aliases.iter().map(|alias| alias.within(named.name.space()));
            members.insert("aliases".to_owned(), texts(aliases));
        }
        Json::Object(members)
    }

    fn field(&self, name: &str, field_type: Json, field: &Field) -> Json {
        let mut default = field.default.clone();
        let mut aliases = Vec::from_iter(field.aliases.iter().map(String::as_str));
        let mut properties = field.properties.clone();
        if self.form == Form::Normal {
            default = default.map(|it| normal::default(it, field.field_type, self.types));
            aliases.sort_unstable();
            normal::sort_members(&mut properties);
        }
        let order = match field.order {
            Order::Ascending => None,
            Order::Descending => Some("descending"),
            Order::Ignore => Some("ignore"),
        };
        let mut members = vec![("name", name.into()), ("type", field_type)];
        members.extend(optional("doc", field.doc.as_deref()));
        members.extend(optional("default", default));
        members.extend(optional("order", order));
        if !aliases.is_empty() {
            members.push(("aliases", texts(aliases)));
        }
        Json::Object(object(members, properties))
    }
}

/// Properties never have the name of an attribute, so none replaces one.
fn object(attributes: Vec<(&str, Json)>, properties: Properties) -> Box<Properties> {
    let attributes = attributes.into_iter().map(|(key, it)| (key.to_owned(), it));
    Box::new(attributes.chain(properties).collect())
}

fn optional(key: &str, value: Option<impl Into<Json>>) -> Option<(&str, Json)> {
    Some((key, value?.into()))
}

fn texts<'a>(texts: impl IntoIterator<Item = &'a str>) -> Json {
    Json::Array(texts.into_iter().map(Json::from).collect())
}
