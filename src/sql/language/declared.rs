//! Combines the columns that a query declares with those that a sample has shown.

use anyhow::{bail, Result};

use super::resolve;
use crate::data::{Field, Type};

/// Gives the field of this name its declared type, or adds it.
pub fn declare(fields: &mut Vec<Field>, mut declared: Field) -> Result<()> {
    let name = match declared.ignores_case {
        true => resolve(&declared.name, fields.iter().map(|it| &*it.name)),
        false => Some(&*declared.name),
    };
    if let Some(index) = fields.iter().position(|it| Some(&*it.name) == name) {
        let field = &mut fields[index];
        ignore_case_of_new_fields(&mut declared.kind, Some(&mut field.kind));
        (field.kind, field.is_inferred) = (declared.kind, false);
    } else if let Some(similar) = fields
        .iter()
        .find(|it| it.has_name(&declared.name) || declared.has_name(&it.name))
    {
        bail!("the declared column {} is ambiguous: write names exactly and in double quotes, such as \"{}\"", declared.name, similar.name);
    } else {
        ignore_case_of_new_fields(&mut declared.kind, None);
        fields.push(declared);
    }
    Ok(())
}

/// Records may spell a nested field differently, unless the sample has its exact name, or only case tells it from another.
fn ignore_case_of_new_fields(declared: &mut Type, sampled: Option<&mut Type>) {
    let Some(declared) = declared.inner_struct() else {
        return;
    };
    let sampled = sampled
        .and_then(Type::inner_struct)
        .map_or(&mut [][..], |it| &mut it.fields);
    let names = Vec::from_iter(declared.fields.iter().map(|it| it.name.clone()));
    for field in &mut declared.fields {
        let known = sampled.iter_mut().find(|it| it.name == field.name);
        let similar = names
            .iter()
            .filter(|it| it.eq_ignore_ascii_case(&field.name));
        field.ignores_case =
            similar.count() == 1 && known.as_ref().is_none_or(|it| it.ignores_case);
        ignore_case_of_new_fields(&mut field.kind, known.map(|it| &mut it.kind));
    }
}
