//! Translates RE2's syntax, which Kafka's clients send, to that of the crate `regex`.
//!
//! | In RE2 | In `regex` |
//! |---|---|
//! | `\Q…\E` quotes text | an error |
//! | `\0` and `\101` are octal codes, `\p{^Greek}` is a negation, and a group's name may begin with a digit | errors |
//! | a `{` that begins no repetition stands for itself | an error |
//! | `\<` and `\>`, and in a class `[`, `&&`, `--` and `~~`, stand for themselves | operators |
//! | `\d`, `\s`, `\w` and `\b` know only ASCII | they know Unicode |
//!
//! Everything else is copied, also mistakes, which the parser of `regex` then reports.

/// The expression in the syntax of `regex`.
pub(super) fn translate(expression: &str) -> String {
    let mut input = Input(expression);
    let mut output = String::with_capacity(expression.len());
    while let Some(next) = input.next() {
        output += &match next {
            '\\' if input.skip("Q") => input.quotation(),
            '\\' => input.escape(),
            '[' => input.class(),
            '{' => input.repetition().unwrap_or_else(|| literal('{')),
            '(' if input.skip_group_name() => "(?:".to_owned(),
            other => other.to_string(),
        };
    }
    output
}

fn literal(character: char) -> String {
    regex::escape(character.encode_utf8(&mut [0; 4]))
}

/// The rest of the expression. A method that translates a construct is called after its first characters.
struct Input<'a>(&'a str);

impl<'a> Input<'a> {
    fn next(&mut self) -> Option<char> {
        let next = self.0.chars().next()?;
        self.0 = &self.0[next.len_utf8()..];
        Some(next)
    }

    fn skip(&mut self, prefix: &str) -> bool {
        let rest = self.0.strip_prefix(prefix);
        rest.inspect(|rest| self.0 = rest).is_some()
    }

    /// Takes `open`, a valid text and `close`, or nothing. Returns the text.
    fn enclosed(&mut self, open: &str, close: &str, is_valid: fn(&str) -> bool) -> Option<&'a str> {
        let (text, rest) = self.0.strip_prefix(open)?.split_once(close)?;
        is_valid(text).then(|| {
            self.0 = rest;
            text
        })
    }

    /// Without `\E` it reaches to the end.
    fn quotation(&mut self) -> String {
        let (text, rest) = self.0.split_once(r"\E").unwrap_or((self.0, ""));
        self.0 = rest;
        regex::escape(text)
    }

    fn repetition(&mut self) -> Option<String> {
        let counts = self.enclosed("", "}", |counts| {
            let (min, max) = counts.split_once(',').unwrap_or((counts, ""));
            let is_digits = |text: &str| text.bytes().all(|it| it.is_ascii_digit());
            !min.is_empty() && is_digits(min) && is_digits(max)
        });
        counts.map(|counts| format!("{{{counts}}}"))
    }

    /// Nothing reads the groups, so they need no names.
    fn skip_group_name(&mut self) -> bool {
        let is_name = |name: &str| {
            let is_word = |it: u8| it.is_ascii_alphanumeric() || it == b'_';
            !name.is_empty() && name.bytes().all(is_word)
        };
        (["?P<", "?<"].iter()).any(|open| self.enclosed(open, ">", is_name).is_some())
    }

    fn escape(&mut self) -> String {
        if let Some(code) = self.octal() {
            return format!(r"\x{{{code:x}}}");
        }
        match self.next() {
            None => r"\".into(),
            Some('d') => "[0-9]".into(),
            Some('D') => "[^0-9]".into(),
            Some('s') => r"[\t\n\f\r ]".into(),
            Some('S') => r"[^\t\n\f\r ]".into(),
            Some('w') => "[0-9A-Za-z_]".into(),
            Some('W') => "[^0-9A-Za-z_]".into(),
            Some(boundary @ ('b' | 'B')) => format!(r"(?-u:\{boundary})"),
            Some(bracket @ ('<' | '>')) => bracket.into(),
            Some(letter @ ('p' | 'P' | 'x' | 'u' | 'U')) => self.escape_with_argument(letter),
            Some(other) => format!(r"\{other}"),
        }
    }

    /// Up to three digits. A single one other than 0 would be a back-reference.
    fn octal(&mut self) -> Option<u32> {
        let digits = self.0.bytes().take(3);
        let length = digits.take_while(|it| matches!(it, b'0'..=b'7')).count();
        let (digits, rest) = self.0.split_at(length);
        let code = u32::from_str_radix(digits, 8).ok();
        code.filter(|code| length > 1 || *code == 0)
            .inspect(|_| self.0 = rest)
    }

    fn escape_with_argument(&mut self, letter: char) -> String {
        let Some(argument) = self.enclosed("{", "}", |_| true) else {
            let length = if letter == 'x' { 2 } else { 1 };
            let argument: String = (0..length).filter_map(|_| self.next()).collect();
            return format!(r"\{letter}{argument}");
        };
        match (letter, argument.strip_prefix('^')) {
            ('p', Some(name)) => format!(r"\P{{{name}}}"),
            ('P', Some(name)) => format!(r"\p{{{name}}}"),
            _ => format!(r"\{letter}{{{argument}}}"),
        }
    }

    fn class(&mut self) -> String {
        let mut class = String::from(if self.skip("^") { "[^" } else { "[" });
        // The first member may be `]`.
        while let Some(member) = self.class_member() {
            class += &member;
            if self.skip("]") {
                return class + "]";
            }
        }
        class
    }

    /// A named class, a range or a character.
    fn class_member(&mut self) -> Option<String> {
        let is_name = |name: &str| name.bytes().all(|it| it.is_ascii_lowercase() || it == b'^');
        if let Some(name) = self.enclosed("[:", ":]", is_name) {
            return Some(format!("[:{name}:]"));
        }
        let escaped = self.0.strip_prefix('\\').unwrap_or_default();
        let is_class = escaped.starts_with(['d', 'D', 's', 'S', 'w', 'W', 'p', 'P']);
        let first = self.class_character()?;
        match !is_class && !self.0.starts_with("-]") && self.skip("-") {
            true => Some(format!("{first}-{}", self.class_character()?)),
            false => Some(first),
        }
    }

    fn class_character(&mut self) -> Option<String> {
        Some(match self.next()? {
            // A boundary is a mistake here, and its translation would hide that.
            '\\' if self.skip("b") || self.skip("B") => r"\b".into(),
            '\\' => self.escape(),
            other => literal(other),
        })
    }
}
