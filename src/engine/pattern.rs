//! Regular expressions in requests.

use regex::{Regex, RegexBuilder};

use klamm_model::{ErrorCode, Refusal};

/// Maximum size of a compiled expression, in bytes. Matching takes at most this many steps per byte of the name,
/// and in practice far fewer.
const REGEX_COMPILED_BYTES_MAX: usize = 256 * 1024;

/// Compiles an expression. It must match the whole name, as with Kafka's RE2/J. `field` is for the error.
pub fn compile(field: &str, expression: &str) -> Result<Regex, Refusal> {
    // Check the expression alone first, because an invalid one could become valid inside the group and anchors.
    let built = |expression: &str| {
        let mut builder = RegexBuilder::new(expression);
        builder.size_limit(REGEX_COMPILED_BYTES_MAX).build()
    };
    let whole = built(expression).and_then(|_| built(&format!("^(?:{expression})$")));
    whole.map_err(|error| {
        // The error message has several lines, which show the position of the error. The last line contains the reason.
        let error = error.to_string();
        let why = error.lines().last().unwrap_or_default();
        let why = why.trim_start_matches("error: ").trim_end_matches('.');
        let message = format!("{field} `{expression}` is not a valid regular expression: {why}.");
        Refusal::new(ErrorCode::InvalidRegularExpression, message)
    })
}
