//! Names of subjects and contexts.
//!
//! A subject outside of the default context has its context in front: `:.sales:orders`. The same form without a subject,
//! `:.sales:`, is the context as a whole, which has a config and a mode too.

use crate::ApiError;

/// The context of subjects that name none.
pub(crate) const DEFAULT_CONTEXT: &str = ".";

/// In front of a prefix: in all contexts.
pub(crate) const ANY_CONTEXT: &str = ":*:";

/// Holds the config and the mode of all contexts that have none of their own.
pub(crate) const GLOBAL: &str = ":.__GLOBAL:";

/// The context with its dot, and the subject in it.
pub(crate) fn split(subject: &str) -> (&str, &str) {
    match subject.strip_prefix(':') {
        Some(rest) if rest.starts_with('.') => rest.split_once(':').unwrap_or((rest, "")),
        _ => (DEFAULT_CONTEXT, subject),
    }
}

/// The context of a subject, with its dot.
pub(crate) fn context(subject: &str) -> &str {
    split(subject).0
}

/// The opposite of [`split`].
pub(crate) fn join(context: &str, subject: &str) -> String {
    if context == DEFAULT_CONTEXT {
        subject.to_owned()
    } else {
        format!(":{context}:{subject}")
    }
}

/// One form for each subject: without the default context, and with the colon after any other. Applying it again
/// changes nothing, so rights are checked for the name that is stored.
pub(crate) fn normalize(subject: &str) -> String {
    let (context, subject) = split(subject.trim_start_matches(":.:"));
    join(context, subject)
}

/// A subject as another one, `parent`, names it: in the same context unless it says which.
pub(crate) fn relative_to(parent: &str, subject: &str) -> String {
    if subject.starts_with(":.") {
        normalize(subject)
    } else {
        join(context(parent), subject)
    }
}

/// Whether a subject's name begins so. `:*:` in front means all contexts, and no context the default one.
pub(crate) fn has_prefix(subject: &str, prefix: &str) -> bool {
    if let Some(prefix) = prefix.strip_prefix(ANY_CONTEXT) {
        return split(subject).1.starts_with(prefix);
    }
    let prefix = without_default_context(prefix);
    let is_in_context = prefix.starts_with(":.") || context(subject) == DEFAULT_CONTEXT;
    is_in_context && subject.starts_with(prefix)
}

/// A name or prefix in the form that names have, even if the rest of its context is missing.
pub(crate) fn without_default_context(prefix: &str) -> &str {
    prefix.strip_prefix(":.:").unwrap_or(prefix)
}

/// A context as paths write it (`sales`, `.sales` or `:.sales:`), with its dot.
pub(crate) fn context_from_path(text: &str) -> Result<String, ApiError> {
    let name = text.strip_prefix(':').unwrap_or(text);
    let name = name.strip_suffix(':').unwrap_or(name);
    if name.contains(':') {
        return Err(ApiError::new(
            400,
            format!("Context name '{name}' cannot contain a colon"),
        ));
    }
    Ok(if name.starts_with('.') {
        name.to_owned()
    } else {
        format!(".{name}")
    })
}

/// Whether schemas can be registered under it.
pub(crate) fn is_subject(name: &str) -> bool {
    let (context, subject) = split(name);
    is_subject_or_context(name) && !subject.is_empty() && context != split(GLOBAL).0
}

/// Whether it can have a config and a mode.
pub(crate) fn is_subject_or_context(name: &str) -> bool {
    !name.chars().any(char::is_control) && !matches!(split(name).1, "__GLOBAL" | "__EMPTY")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_and_normalizes() {
        for (given, context, subject, normal) in [
            ("orders", ".", "orders", "orders"),
            (":.:orders", ".", "orders", "orders"),
            (":.sales:orders", ".sales", "orders", ":.sales:orders"),
            (":.sales:a:b", ".sales", "a:b", ":.sales:a:b"),
            (":.sales:", ".sales", "", ":.sales:"),
            (":.sales", ".sales", "", ":.sales:"),
            (":orders", ".", ":orders", ":orders"),
            (":.::.::.sales:a", ".", ":.::.sales:a", ":.sales:a"),
            ("", ".", "", ""),
        ] {
            assert_eq!(split(given), (context, subject), "{given}");
            assert_eq!(normalize(given), normal, "{given}");
        }
    }

    #[test]
    fn references_stay_in_the_context() {
        for (parent, subject, expected) in [
            ("a", "b", "b"),
            (":.sales:a", "b", ":.sales:b"),
            (":.sales:a", ":.:b", "b"),
            (":.sales:a", ":.other:b", ":.other:b"),
            ("a", ":.other:b", ":.other:b"),
        ] {
            assert_eq!(relative_to(parent, subject), expected);
        }
    }

    #[test]
    fn reads_contexts_of_paths() {
        for (text, expected) in [
            ("sales", ".sales"),
            (".sales", ".sales"),
            (":.sales:", ".sales"),
            (":.:", "."),
            (".", "."),
        ] {
            assert_eq!(context_from_path(text), Ok(expected.to_owned()));
        }
        assert_eq!(
            context_from_path("a:b").map_err(|error| error.code),
            Err(400)
        );
    }

    #[test]
    fn refuses_reserved_names() {
        assert!(is_subject("orders-value") && is_subject(":.sales:ö/1"));
        assert!(is_subject_or_context(":.sales:") && !is_subject(":.sales:") && !is_subject(""));
        assert!(is_subject_or_context(GLOBAL) && !is_subject(GLOBAL));
        for name in ["__GLOBAL", "__EMPTY", "a\nb", "a\u{7f}"] {
            assert!(
                !is_subject(name) && !is_subject_or_context(name),
                "{name:?}"
            );
        }
    }
}
