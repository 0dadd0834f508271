//! Combines the columns that a query declares with those that a sample has shown.
//!
//! A declared name matches the same members whatever the sample holds, or a continuous query would differ from its `SELECT`.

use anyhow::{Result, ensure};
use klamm_sql_data::{Field, Type};

/// Replaces the field of this name, or adds one. Nested fields ignore case if their column does.
pub fn declare(fields: &mut Vec<Field>, mut declared: Field) -> Result<()> {
    let index = find_only(fields, &declared)?;
    declare_nested(&mut declared, index.map(|index| &mut fields[index].kind))?;
    match index {
        Some(index) => {
            declared.name = fields[index].name.clone();
            declared.ignores_case |= fields[index].ignores_case;
            declared.current_name = fields[index].current_name.take();
            fields[index] = declared;
        }
        None => fields.push(declared),
    }
    Ok(())
}

pub fn have_same_name(one: &Field, other: &Field) -> bool {
    one.has_name(&other.name) || other.has_name(&one.name)
}

fn declare_nested(parent: &mut Field, sampled: Option<&mut Type>) -> Result<()> {
    let Some(declared) = parent.kind.inner_struct() else {
        return Ok(());
    };
    let sampled = sampled
        .and_then(Type::inner_struct)
        .map_or(&mut [][..], |it| &mut it.fields);
    let siblings = declared.fields.clone();
    for field in &mut declared.fields {
        field.ignores_case = parent.ignores_case;
        find_only(&siblings, field)?;
        let index = find_only(sampled, field)?;
        declare_nested(field, index.map(|index| &mut sampled[index].kind))?;
    }
    Ok(())
}

fn find_only(fields: &[Field], declared: &Field) -> Result<Option<usize>> {
    let found =
        Vec::from_iter((0..fields.len()).filter(|it| have_same_name(&fields[*it], declared)));
    ensure!(
        found.len() <= 1,
        "{} is ambiguous, since there are both {} and {}: declare its column in double quotes",
        declared.name,
        fields[found[0]].name,
        fields[found[1]].name
    );
    Ok(found.first().copied())
}
