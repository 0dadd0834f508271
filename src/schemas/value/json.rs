//! The tokens of JSON text. As in Kafka Connect, numbers may have leading zeros.

use std::borrow::Cow;

/// How deeply values and schemas may be nested in a record that is read. Everything that handles them recurses.
pub const DEPTH_MAX: usize = 200;
/// The most characters of a number: those of the longest decimal that PostgreSQL can store.
const NUMBER_LENGTH_MAX: usize = 150_000;
/// A word whose bytes are all `0x01`.
const ONES: u64 = u64::MAX / 255;

/// Why a text can't be read. It never quotes the text, which might be confidential.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say it")]
pub enum Problem {
    #[error("invalid JSON: expected {0} at byte {1}")]
    Unexpected(&'static str, usize),
    #[error("invalid JSON: expected {0}, but the text ends")]
    Truncated(&'static str),
    #[error("the nesting is deeper than {DEPTH_MAX} levels")]
    TooDeep,
    #[error("a number has more than {NUMBER_LENGTH_MAX} digits")]
    LongNumber,
    #[error("a string has half of a surrogate pair")]
    UnpairedSurrogate,
}

/// The box keeps results small, which makes reading faster.
pub type Lexed<T> = Result<T, Box<Problem>>;

/// The number of bytes before the first quote, backslash or control character. With `STOP_AT_NON_ASCII`, also before the
/// first character beyond ASCII. It looks at eight bytes at a time.
#[inline]
pub fn plain_length<const STOP_AT_NON_ASCII: bool>(bytes: &[u8]) -> usize {
    let (words, tail) = bytes.as_chunks();
    for (index, word) in words.iter().enumerate() {
        let word = u64::from_le_bytes(*word);
        let below = |word: u64, limit: u64| word.wrapping_sub(ONES * limit) & !word;
        let equal = |byte: u8| below(word ^ (ONES * u64::from(byte)), 1);
        let non_ascii = if STOP_AT_NON_ASCII { word } else { 0 };
        let found = (below(word, 0x20) | equal(b'"') | equal(b'\\') | non_ascii) & (ONES << 7);
        if found != 0 {
            return 8 * index + found.trailing_zeros() as usize / 8;
        }
    }
    let is_special =
        |&byte: &u8| matches!(byte, ..0x20 | b'"' | b'\\') || (STOP_AT_NON_ASCII && byte >= 0x80);
    8 * words.len() + tail.iter().position(is_special).unwrap_or(tail.len())
}

/// The number of leading digits. It looks at eight bytes at a time.
#[inline]
fn digits_length(bytes: &[u8]) -> usize {
    let (words, tail) = bytes.as_chunks();
    for (index, word) in words.iter().enumerate() {
        let values = u64::from_le_bytes(*word) ^ (ONES * u64::from(b'0'));
        let above_nine = (values | values.wrapping_add(ONES * (0x7f - 9))) & (ONES << 7);
        if above_nine != 0 {
            return 8 * index + above_nine.trailing_zeros() as usize / 8;
        }
    }
    8 * words.len() + tail.iter().take_while(|it| it.is_ascii_digit()).count()
}

/// Like `==`, but short texts are compared as two words, which takes less time than a call of `memcmp`.
#[inline(always)]
fn are_equal(left: &[u8], right: &[u8]) -> bool {
    fn ends<const N: usize>(bytes: &[u8]) -> Option<(&[u8; N], &[u8; N])> {
        bytes.first_chunk().zip(bytes.last_chunk())
    }
    left.len() == right.len()
        && match left.len() {
            4..8 => ends::<4>(left) == ends::<4>(right),
            8..=16 => ends::<8>(left) == ends::<8>(right),
            _ => left == right,
        }
}

/// Reads JSON text token by token, and allocates only for strings with escapes.
#[derive(Clone)]
pub struct Lexer<'a> {
    text: &'a str,
    position: usize,
    depth: usize,
}

/// An array or object that is being read.
pub struct Open {
    is_first: bool,
}

/// A number's token.
pub struct Number<'a> {
    /// As it is written.
    pub text: &'a str,
    /// Whether it has neither a point nor an exponent.
    pub is_integer: bool,
}

impl<'a> Lexer<'a> {
    /// Begins before the first token.
    pub fn new(text: &'a str) -> Lexer<'a> {
        Lexer {
            text,
            position: 0,
            depth: 0,
        }
    }

    /// Skips white space, and returns the next byte, or 0 at the end.
    #[inline]
    pub fn peek(&mut self) -> u8 {
        loop {
            match self.current() {
                b' ' | b'\t' | b'\r' | b'\n' => self.position += 1,
                byte => return byte,
            }
        }
    }

    #[inline]
    fn current(&self) -> u8 {
        *self.text.as_bytes().get(self.position).unwrap_or(&0)
    }

    /// The text from the next token on.
    pub fn rest(&mut self) -> &'a str {
        self.peek();
        &self.text[self.position..]
    }

    /// Consumes this text if it is next.
    #[inline]
    pub fn skip_word(&mut self, word: &str) -> bool {
        self.peek();
        let is_next = self.text.as_bytes()[self.position..].starts_with(word.as_bytes());
        if is_next {
            self.position += word.len();
        }
        is_next
    }

    #[inline]
    fn skip(&mut self, byte: u8) -> bool {
        let is_next = self.current() == byte;
        if is_next {
            self.position += 1;
        }
        is_next
    }

    /// Fails unless only white space is left.
    #[inline]
    pub fn end(&mut self) -> Lexed<()> {
        self.peek();
        match self.position == self.text.len() {
            true => Ok(()),
            false => Err(self.expected("the end of the record")),
        }
    }

    /// The error for anything else at this place.
    #[cold]
    pub fn expected(&self, what: &'static str) -> Box<Problem> {
        Box::new(match self.position < self.text.len() {
            true => Problem::Unexpected(what, self.position + 1),
            false => Problem::Truncated(what),
        })
    }

    /// The number of bytes that are consumed.
    pub fn position(&self) -> usize {
        self.position
    }

    /// Consumes the bracket that [`Lexer::peek`] has returned.
    #[inline]
    pub fn open(&mut self) -> Lexed<Open> {
        if self.depth == DEPTH_MAX {
            return Err(Problem::TooDeep.into());
        }
        self.depth += 1;
        self.position += 1;
        Ok(Open { is_first: true })
    }

    /// Whether the array has another item. If not, it is closed.
    pub fn next_item(&mut self, array: &mut Open) -> Lexed<bool> {
        self.next_child(array, b']', "',' or ']'")
    }

    /// The name of the object's next member, whose value follows. `None` closes the object.
    #[inline]
    pub fn next_member(&mut self, object: &mut Open) -> Lexed<Option<Cow<'a, str>>> {
        if !self.next_child(object, b'}', "',' or '}'")? {
            return Ok(None);
        }
        let name = self.string()?;
        self.peek();
        match self.skip(b':') {
            true => Ok(Some(name)),
            false => Err(self.expected("':'")),
        }
    }

    /// A shortcut for [`Lexer::next_member`]: succeeds if the next member begins with exactly this quoted name and colon.
    #[inline(always)]
    pub fn skip_name(&mut self, object: &mut Open, name_and_colon: &[u8]) -> bool {
        let bytes = self.text.as_bytes();
        let member = match (object.is_first, &bytes[self.position..]) {
            (true, member) | (false, [b',', b' ', member @ ..] | [b',', member @ ..]) => member,
            _ => return false,
        };
        match member.split_at_checked(name_and_colon.len()) {
            Some((name, value)) if are_equal(name, name_and_colon) => {
                self.position = bytes.len() - value.len();
                object.is_first = false;
                true
            }
            _ => false,
        }
    }

    #[inline]
    fn next_child(&mut self, open: &mut Open, close: u8, expected: &'static str) -> Lexed<bool> {
        self.peek();
        if self.skip(close) {
            self.depth -= 1;
            Ok(false)
        } else if std::mem::take(&mut open.is_first) || self.skip(b',') {
            Ok(true)
        } else {
            Err(self.expected(expected))
        }
    }

    /// Reads `true` or `false`.
    pub fn boolean(&mut self) -> Lexed<bool> {
        let is_true = self.skip_word("true");
        match is_true || self.skip_word("false") {
            true => Ok(is_true),
            false => Err(self.expected("a value")),
        }
    }

    /// Reads the number that [`Lexer::peek`] has found.
    #[inline]
    pub fn number(&mut self) -> Lexed<Number<'a>> {
        let start = self.position;
        self.skip(b'-');
        self.digits()?;
        let end_of_whole = self.position;
        if self.skip(b'.') {
            self.digits()?;
        }
        if self.skip(b'e') || self.skip(b'E') {
            let _ = self.skip(b'+') || self.skip(b'-');
            self.digits()?;
        }
        if self.position - start > NUMBER_LENGTH_MAX {
            return Err(Problem::LongNumber.into());
        }
        Ok(Number {
            text: &self.text[start..self.position],
            is_integer: self.position == end_of_whole,
        })
    }

    #[inline]
    fn digits(&mut self) -> Lexed<()> {
        match digits_length(&self.text.as_bytes()[self.position..]) {
            0 => return Err(self.expected("a digit")),
            length => self.position += length,
        }
        Ok(())
    }

    /// Borrowed unless it has escapes.
    #[inline]
    pub fn string(&mut self) -> Lexed<Cow<'a, str>> {
        if self.peek() != b'"' {
            return Err(self.expected("a string"));
        }
        self.position += 1;
        let plain = self.plain();
        match self.skip(b'"') {
            true => Ok(plain.into()),
            false => self.escaped_string(plain.to_owned()).map(Cow::from),
        }
    }

    #[inline]
    fn plain(&mut self) -> &'a str {
        let start = self.position;
        self.position += plain_length::<false>(&self.text.as_bytes()[start..]);
        &self.text[start..self.position]
    }

    fn escaped_string(&mut self, mut string: String) -> Lexed<String> {
        while self.skip(b'\\') {
            string.push(self.escape()?);
            string.push_str(self.plain());
        }
        match self.skip(b'"') {
            true => Ok(string),
            false => Err(self.expected("a closing quote, or an escape for a control character")),
        }
    }

    fn escape(&mut self) -> Lexed<char> {
        let character = match self.current() {
            same @ (b'"' | b'\\' | b'/') => same.into(),
            b'b' => '\u{8}',
            b'f' => '\u{c}',
            b'n' => '\n',
            b'r' => '\r',
            b't' => '\t',
            b'u' => return self.unicode_escape(),
            _ => return Err(self.expected("an escape")),
        };
        self.position += 1;
        Ok(character)
    }

    fn unicode_escape(&mut self) -> Lexed<char> {
        let first = self.code_unit()?;
        let is_pair = (0xd800..0xdc00).contains(&first) && self.skip(b'\\');
        let second = is_pair.then(|| self.code_unit()).transpose()?;
        match char::decode_utf16([first].into_iter().chain(second)).next() {
            Some(Ok(character)) => Ok(character),
            _ => Err(Problem::UnpairedSurrogate.into()),
        }
    }

    fn code_unit(&mut self) -> Lexed<u16> {
        let digits = self.text[self.position..].strip_prefix('u');
        let digits = digits.and_then(|rest| rest.get(..4));
        let digits = digits.filter(|digits| !digits.starts_with('+'));
        let unit = digits.and_then(|digits| u16::from_str_radix(digits, 16).ok());
        let unit = unit.ok_or_else(|| self.expected("u and four hexadecimal digits"))?;
        self.position += 5;
        Ok(unit)
    }

    /// A shortcut: reads the next value if it is a string without escapes.
    #[inline(always)]
    pub fn plain_string(&mut self) -> Option<&'a str> {
        if self.peek() != b'"' {
            return None;
        }
        let (bytes, start) = (self.text.as_bytes(), self.position + 1);
        let end = start + plain_length::<false>(&bytes[start..]);
        let string = (self.text.get(start..end)).filter(|_| bytes.get(end) == Some(&b'"'))?;
        self.position = end + 1;
        Some(string)
    }

    /// A shortcut: reads a member's value if it consists of at most 18 digits, which can't overflow.
    #[inline(always)]
    pub fn natural_number(&mut self) -> Option<i64> {
        self.peek();
        let rest = &self.text.as_bytes()[self.position..];
        let length = digits_length(rest);
        if !matches!((length, rest.get(length)), (1..=18, Some(b',' | b'}'))) {
            return None;
        }
        self.position += length;
        let digits = rest[..length].iter().map(|digit| i64::from(digit - b'0'));
        Some(digits.fold(0, |number, digit| number * 10 + digit))
    }

    /// Like [`Lexer::skip_value`], but faster for the most usual values.
    #[inline(always)]
    pub fn discard_value(&mut self) -> Lexed<()> {
        match self.plain_string().is_some() || self.natural_number().is_some() {
            true => Ok(()),
            false => self.skip_value().map(drop),
        }
    }

    /// Checks the next value's syntax, and returns its text.
    pub fn skip_value(&mut self) -> Lexed<&'a str> {
        let first = self.peek();
        let start = self.position;
        match first {
            b'{' => {
                let mut object = self.open()?;
                while self.next_member(&mut object)?.is_some() {
                    self.skip_value()?;
                }
            }
            b'[' => {
                let mut array = self.open()?;
                while self.next_item(&mut array)? {
                    self.skip_value()?;
                }
            }
            b'"' => drop(self.string()?),
            b'-' | b'0'..=b'9' => return Ok(self.number()?.text),
            _ if self.skip_word("null") => {}
            _ => drop(self.boolean()?),
        }
        Ok(&self.text[start..self.position])
    }

    /// Skips the next value, and says what it was, for a message.
    pub fn describe_value(&mut self) -> Lexed<&'static str> {
        Ok(match self.skip_value()?.as_bytes()[0] {
            b'{' => "an object",
            b'[' => "an array",
            b'"' => "a string",
            b't' | b'f' => "a boolean",
            b'n' => "null",
            _ => "a number",
        })
    }
}
