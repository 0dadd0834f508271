//! Turns a registry's messages about incompatible schemas into sentences.
//!
//! Klamm's registry words them as Confluent's does: `{errorType:'…', description:'…'}` for each reason, and further parts in
//! braces that only repeat the context.

/// The descriptions in a message. Any text that isn't in braces is a reason as it is.
pub fn reasons(message: &str) -> Vec<&str> {
    if !message.starts_with(['{', '[']) {
        return vec![message];
    }
    // The earlier schema may have any text.
    let own = message.split("{oldSchema:").next().unwrap_or_default();
    own.split("description:")
        .skip(1)
        .filter_map(description)
        .collect()
}

/// The text in the quotes at the beginning. It may have quotes of its own.
fn description(text: &str) -> Option<&str> {
    let quote = text
        .chars()
        .next()
        .filter(|quote| matches!(quote, '\'' | '"'))?;
    let ends = ["}", ", additionalInfo"].map(|after| text.find(&format!("{quote}{after}")));
    text.get(1..ends.into_iter().flatten().min()?)
}

/// The message of a refusal, with its details as sentences if it has any.
pub fn in_words(message: &str) -> String {
    match message
        .split_once(", details: ")
        .map(|(summary, details)| (summary, reasons(details)))
    {
        Some((summary, reasons)) if !reasons.is_empty() => {
            format!("{summary}: {}", reasons.join("; "))
        }
        _ => message.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_descriptions_are_left() {
        let refusal = "It is incompatible, details: [{errorType:'A', description:'the reader's field 'x' is new', additionalInfo:'x'}, \
                       {errorType:\"B\", description:\"y is gone\"}, {oldSchemaVersion: 1}, {oldSchema: 'description:'z'}'}]";
        assert_eq!(
            in_words(refusal),
            "It is incompatible: the reader's field 'x' is new; y is gone"
        );
        assert_eq!(in_words("Subject not found"), "Subject not found");
    }
}
