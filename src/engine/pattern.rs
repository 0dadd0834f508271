//! Regular expressions in requests.

mod re2;

use regex::{Regex, RegexBuilder};

use klamm_model::{ErrorCode, Refusal};

/// Maximum size of a compiled expression, in bytes. Matching takes at most this many steps per byte of the name,
/// and in practice far fewer.
const REGEX_COMPILED_BYTES_MAX: usize = 256 * 1024;

/// Compiles an expression in RE2's syntax. It must match the whole name, as with Kafka's RE2/J. `field` is for the error.
pub fn compile(field: &str, expression: &str) -> Result<Regex, Refusal> {
    // Check the expression alone first, because an invalid one could become valid inside the group and anchors.
    let built = |expression: &str| {
        let mut builder = RegexBuilder::new(expression);
        builder.size_limit(REGEX_COMPILED_BYTES_MAX).build()
    };
    let translated = re2::translate(expression);
    let whole = built(&translated).and_then(|_| built(&format!("^(?:{translated})$")));
    whole.map_err(|error| {
        // The error message has several lines, which show the position of the error. The last line contains the reason.
        let error = error.to_string();
        let why = error.lines().last().unwrap_or_default();
        let why = why.trim_start_matches("error: ").trim_end_matches('.');
        let message = format!("{field} `{expression}` is not a valid regular expression: {why}.");
        Refusal::new(ErrorCode::InvalidRegularExpression, message)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expressions_mean_what_they_mean_in_re2() {
        for (expression, matching, other) in [
            (r"^\Qshop.\E.*", "shop.orders", "shop-orders"),
            (r"\Qa.b", "a.b", "a-b"),
            // What Java's `Pattern.quote` writes for `a\Eb`.
            (r"\Qa\E\\E\Qb\E", r"a\Eb", "ab"),
            (r"\Q[a\E+", "[aaa", "[a[a"),
            (r"\\Q.", r"\Qx", "."),
            (r"\101\60\0?", "A0", "101"),
            (r"a{,2}", "a{,2}", "aa"),
            (r"{env}-a{2}b{1,}c{0,1}", "{env}-aabb", "{env}-abc"),
            (r"\<a\>", "<a>", "a"),
            (r"[[a]+", "[a", "]"),
            (r"[]a]", "]", "b"),
            (r"[^]a]", "b", "]"),
            (r"[a&&b~~]+", "a&b~", "c"),
            (r"[+--]", ",", "."),
            (r"[\w-.]+", "a-b.c", "a,b"),
            (r"[a-c-e]", "-", "d"),
            (r"[a-]", "-", "b"),
            (r"[\x41-\x43\x{45}]+", "ABCE", "D"),
            (r"[[:alpha:][:^ascii:]]+", "aä", "1"),
            (r"[^\D5]", "4", "5"),
            (r"\p{^Greek}\pL\P{^Greek}", "aaα", "ααα"),
            (r"(?P<1st>a)(?<second>b)", "ab", "a"),
            (r"\w{1,249}", "orders_1", "ä"),
            (r"\d\s\S\W", "1 ää", "١ ää"),
            (r"a\bä\B", "aä", "a"),
            (r"(?i)\Qshop.\E[a-z]", "SHOP.A", "SHOP-A"),
        ] {
            let compiled = compile("it", expression).unwrap();
            assert!(compiled.is_match(matching), "{expression} on {matching}");
            assert!(!compiled.is_match(other), "{expression} on {other}");
        }
    }

    #[test]
    fn what_re2_refuses_is_refused_with_the_expression_as_it_was_sent() {
        for expression in [
            r"(a)\1", r"(?=a)", r"(?<!a>)", "[a", "[a-", "[]", "[z-a]", r"[\b]", r"[\Qa\E]",
            r"a\E", r"\Qa\E\", r"a)(b", r"\x{", r"\p",
        ] {
            let refusal = compile("it", expression).unwrap_err();
            assert_eq!(refusal.code, ErrorCode::InvalidRegularExpression);
            assert!(refusal.to_string().contains(expression), "{refusal}");
        }
    }
}
