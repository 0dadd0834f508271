//! Translates a regular expression from Java's syntax to that of `fancy_regex`.
//!
//! The two look alike, but differ in details: in Java, `\w` and `(?i)` know only ASCII, `\Q` quotes, and `--` in a class
//! isn't an operator. So each construct is rewritten, and one that isn't known here is refused.

use std::fmt::Write;

/// Limits the recursion for groups and classes.
const DEPTH_MAX: usize = 32;

/// The escapes that stand for a class. Their capitals stand for the complement.
const CLASSES: [(char, &str); 3] = [('d', "0-9"), ('w', "0-9A-Za-z_"), ('s', r"\x09-\x0D\x20")];
/// The names in `\p{…}` for classes of ASCII.
const POSIX_CLASSES: [&str; 13] = [
    "Lower", "Upper", "ASCII", "Alpha", "Digit", "Alnum", "Punct", "Graph", "Print", "Blank",
    "Cntrl", "XDigit", "Space",
];

pub struct Translation {
    pub pattern: String,
    /// The names of the groups by their numbers. Group 0 is the whole match.
    pub groups: Vec<Option<String>>,
}

pub fn translate(pattern: &str) -> Result<Translation, String> {
    let pattern = expand_quotes(pattern);
    let mut translator = Translator {
        rest: &pattern,
        out: String::new(),
        groups: vec![None],
        ignores_case: false,
        depth: 0,
    };
    translator.alternatives()?;
    match translator.rest {
        "" => Ok(Translation {
            pattern: translator.out,
            groups: translator.groups,
        }),
        _ => Err("a ) closes no group".into()),
    }
}

/// Replaces `\Q…\E` by escapes.
fn expand_quotes(pattern: &str) -> String {
    let (mut chars, mut out) = (pattern.chars(), String::new());
    while let Some(c) = chars.next() {
        match (c, chars.as_str().strip_prefix('Q')) {
            ('\\', Some(rest)) => {
                let (quoted, rest) = rest.split_once(r"\E").unwrap_or((rest, ""));
                quoted.chars().for_each(|c| write_char(c, &mut out));
                chars = rest.chars();
            }
            ('\\', None) => out.extend([c].into_iter().chain(chars.next())),
            _ => out.push(c),
        }
    }
    out
}

/// In a form that has no other meaning in either syntax.
fn write_char(c: char, out: &mut String) {
    let _ = write!(out, r"\x{{{:X}}}", u32::from(c));
}

fn unsupported<T>(what: impl std::fmt::Display) -> Result<T, String> {
    Err(format!("{what} isn't supported in a regular expression"))
}

enum Escape {
    Char(char),
    /// Already translated.
    Class(String),
}

/// The methods that return a boolean say whether what they have read can match empty text.
struct Translator<'a> {
    rest: &'a str,
    out: String,
    groups: Vec<Option<String>>,
    ignores_case: bool,
    depth: usize,
}

impl<'a> Translator<'a> {
    fn eat(&mut self, prefix: &str) -> bool {
        self.rest
            .strip_prefix(prefix)
            .map(|rest| self.rest = rest)
            .is_some()
    }

    /// Copies the first of these that comes next.
    fn copy(&mut self, prefixes: &[&'static str]) -> Option<&'static str> {
        let found = prefixes.iter().copied().find(|prefix| self.eat(prefix))?;
        self.out.push_str(found);
        Some(found)
    }

    fn next(&mut self) -> Result<char, String> {
        let c = self
            .rest
            .chars()
            .next()
            .ok_or("the regular expression ends within a class or an escape")?;
        self.rest = &self.rest[c.len_utf8()..];
        Ok(c)
    }

    fn until(&mut self, end: char) -> Result<&'a str, String> {
        let (found, rest) = self
            .rest
            .split_once(end)
            .ok_or_else(|| format!("a {end} is missing"))?;
        self.rest = rest;
        Ok(found)
    }

    fn nested<T>(&mut self, read: fn(&mut Self) -> Result<T, String>) -> Result<T, String> {
        if self.depth == DEPTH_MAX {
            return unsupported(format_args!("nesting deeper than {DEPTH_MAX}"));
        }
        self.depth += 1;
        let result = read(self);
        self.depth -= 1;
        result
    }

    fn alternatives(&mut self) -> Result<bool, String> {
        let mut can_be_empty = self.sequence()?;
        while self.copy(&["|"]).is_some() {
            can_be_empty |= self.sequence()?;
        }
        Ok(can_be_empty)
    }

    fn sequence(&mut self) -> Result<bool, String> {
        let mut can_be_empty = true;
        while !self.rest.is_empty() && !self.rest.starts_with(['|', ')']) {
            if self.eat("(?i)") {
                self.ignores_case = true;
            } else if self.eat("(?-i)") {
                self.ignores_case = false;
            } else {
                let atom = self.atom()?;
                can_be_empty &= self.quantifier(atom)?;
            }
        }
        Ok(can_be_empty)
    }

    fn atom(&mut self) -> Result<bool, String> {
        if self.copy(&["^", "$", r"\A", r"\z", r"\b", r"\B"]).is_some() {
            return Ok(true);
        }
        match self.next()? {
            '(' => return self.nested(Self::group),
            '[' => self.nested(Self::class)?,
            '.' => self.out.push_str(r"[^\n\r\x{85}\x{2028}\x{2029}]"),
            c @ ('*' | '+' | '?' | '{') => {
                return Err(format!(
                    r"a {c} has nothing to repeat; \{c} is the character"
                ));
            }
            c => match self.char_or_escape(c)? {
                Escape::Class(class) => self.out.push_str(&class),
                Escape::Char(c) if self.ignores_case && c.is_ascii_alphabetic() => {
                    self.out
                        .extend(['[', c.to_ascii_lowercase(), c.to_ascii_uppercase(), ']']);
                }
                Escape::Char(c) => write_char(c, &mut self.out),
            },
        }
        Ok(false)
    }

    fn quantifier(&mut self, atom_can_be_empty: bool) -> Result<bool, String> {
        let (is_loop, may_skip) = match self.copy(&["?", "*", "+", "{"]) {
            None => return Ok(atom_can_be_empty),
            Some("{") => (true, self.counts()? == 0),
            Some(sign) => (sign != "?", sign != "+"),
        };
        // Java runs such a loop once more for empty text, which changes what its groups capture.
        if is_loop && atom_can_be_empty {
            return unsupported("repeating what can be empty, as in (.*)+,");
        }
        self.copy(&["?", "+"]);
        Ok(may_skip || atom_can_be_empty)
    }

    /// Reads the rest of `{min,max}`, and returns `min`.
    fn counts(&mut self) -> Result<u32, String> {
        let counts = self.until('}')?;
        let (min, max) = counts.split_once(',').unwrap_or((counts, ""));
        let number = |text: &str| text.parse::<u32>().ok().filter(|_| !text.starts_with('+'));
        let min =
            number(min).filter(|min| max.is_empty() || number(max).is_some_and(|max| max >= *min));
        self.out.extend([counts, "}"]);
        min.ok_or_else(|| format!("{{{counts}}} isn't a valid number of repetitions"))
    }

    fn group(&mut self) -> Result<bool, String> {
        let ignored_case = self.ignores_case;
        self.out.push('(');
        let is_look_around = self.copy(&["?=", "?!", "?<=", "?<!"]).is_some();
        if !is_look_around && self.copy(&["?:", "?>"]).is_none() {
            self.open_group()?;
        }
        let can_be_empty = self.alternatives()?;
        self.copy(&[")"]).ok_or("a ) is missing")?;
        self.ignores_case = ignored_case;
        Ok(can_be_empty || is_look_around)
    }

    /// The start of a group that captures, or sets a flag.
    fn open_group(&mut self) -> Result<(), String> {
        if self.eat("?i:") {
            self.ignores_case = true;
            self.out.push_str("?:");
        } else if self.eat("?<") {
            let name = self.until('>')?;
            let is_valid = name.starts_with(|c: char| c.is_ascii_alphabetic())
                && name.chars().all(|c| c.is_ascii_alphanumeric());
            if !is_valid || self.groups.contains(&Some(name.into())) {
                return Err(format!(
                    "the name of the group {name} must be unique, and a letter followed by letters or digits"
                ));
            }
            self.groups.push(Some(name.into()));
        } else if self.rest.starts_with('?') {
            return unsupported("a flag other than (?i)");
        } else {
            self.groups.push(None);
        }
        Ok(())
    }

    fn class(&mut self) -> Result<(), String> {
        self.out.push('[');
        self.copy(&["^"]);
        loop {
            // The first item may be a `]`.
            self.class_item()?;
            if self.copy(&["]"]).is_some() {
                return Ok(());
            }
            if self.copy(&["&&"]).is_some() && self.rest.starts_with(']') {
                return unsupported("&& before ]");
            }
        }
    }

    fn class_item(&mut self) -> Result<(), String> {
        let first = match self.next()? {
            '[' => return self.nested(Self::class),
            '&' if self.rest.starts_with('&') => return unsupported("&& after [ or &&"),
            c => self.char_or_escape(c)?,
        };
        let is_range = self
            .rest
            .strip_prefix('-')
            .is_some_and(|rest| !rest.starts_with([']', '[']));
        match first {
            Escape::Class(class) => self.out.push_str(&class),
            Escape::Char(first) if is_range => {
                self.eat("-");
                match self.next().and_then(|c| self.char_or_escape(c))? {
                    Escape::Char(last) if first <= last => self.range(first, last),
                    _ => return Err(format!("the range that begins with {first} is invalid")),
                }
            }
            Escape::Char(c) => self.range(c, c),
        }
        Ok(())
    }

    fn range(&mut self, first: char, last: char) {
        write_char(first, &mut self.out);
        self.out.push('-');
        write_char(last, &mut self.out);
        if self.ignores_case {
            let letters = ('A'..='Z')
                .chain('a'..='z')
                .filter(|c| (first..=last).contains(c));
            self.out
                .extend(letters.flat_map(|c| [c.to_ascii_lowercase(), c.to_ascii_uppercase()]));
        }
    }

    /// What begins with the character that has just been read.
    fn char_or_escape(&mut self, first: char) -> Result<Escape, String> {
        if first != '\\' {
            return Ok(Escape::Char(first));
        }
        let c = self.next()?;
        let negation = if c.is_ascii_uppercase() { "^" } else { "" };
        if let Some((_, class)) = CLASSES
            .iter()
            .find(|(letter, _)| c.eq_ignore_ascii_case(letter))
        {
            return Ok(Escape::Class(format!("[{negation}{class}]")));
        }
        Ok(Escape::Char(match c {
            'p' | 'P' => return Ok(Escape::Class(format!("[{negation}{}]", self.property()?))),
            't' => '\t',
            'n' => '\n',
            'r' => '\r',
            'f' => '\x0C',
            'x' | 'u' => self.code_point(c)?,
            '1'..='9' | 'k' => return unsupported("a back reference"),
            _ if c.is_ascii_alphanumeric() => return unsupported(format_args!("\\{c}")),
            _ => c,
        }))
    }

    fn property(&mut self) -> Result<String, String> {
        let name = if self.eat("{") {
            self.until('}')?.to_owned()
        } else {
            self.next()?.into()
        };
        match name.as_str() {
            _ if self.ignores_case => unsupported(r"\p together with (?i)"),
            "L" | "Lu" | "Ll" | "N" | "Nd" | "P" => Ok(format!(r"\p{{{name}}}")),
            _ if POSIX_CLASSES.contains(&name.as_str()) => {
                Ok(format!("[:{}:]", name.to_lowercase()))
            }
            _ => unsupported(format_args!(r"\p{{{name}}}")),
        }
    }

    /// The rest of `\xhh`, `\x{h…}` or `\uhhhh`.
    fn code_point(&mut self, letter: char) -> Result<char, String> {
        let digits = match letter {
            'x' if self.eat("{") => self.until('}')?.to_owned(),
            _ => (0..if letter == 'x' { 2 } else { 4 })
                .map(|_| self.next())
                .collect::<Result<_, _>>()?,
        };
        let number = u32::from_str_radix(&digits, 16)
            .ok()
            .filter(|_| !digits.starts_with('+'));
        number
            .and_then(char::from_u32)
            .ok_or_else(|| format!("{digits} isn't the number of a character"))
    }
}
