//! Reads lines as slices of large blocks, without a copy or an allocation for each line. Only a
//! line that crosses the end of a block is copied.

use std::io::{self, Read};

use bytes::{Bytes, BytesMut};

/// Sizes of a read: it doubles each time that the source fills it.
const BLOCK_BYTES_MIN: usize = 16 * 1024;
const BLOCK_BYTES_MAX: usize = 1024 * 1024;

/// Reads lines: the bytes between newlines (`\n`), whatever they are. The last line may lack its
/// newline; no empty line follows a final newline.
pub struct Lines<R> {
    source: R,
    /// Complete lines that were read and not yet returned, with their newlines.
    block: Bytes,
    /// The beginning of a line whose end hasn't been read.
    partial: BytesMut,
    is_at_end: bool,
    block_bytes: usize,
    line_bytes_max: usize,
    /// Number of lines returned so far.
    returned: u64,
}

impl<R: Read> Lines<R> {
    /// A line of more than `line_bytes_max` is an error, so that a file without newlines can't
    /// exhaust memory.
    pub fn new(source: R, line_bytes_max: usize) -> Lines<R> {
        Lines {
            source,
            block: Bytes::new(),
            partial: BytesMut::new(),
            is_at_end: false,
            block_bytes: BLOCK_BYTES_MIN,
            line_bytes_max,
            returned: 0,
        }
    }

    /// The next line without its newline, or `None` after the last.
    pub fn next_line(&mut self) -> io::Result<Option<Bytes>> {
        loop {
            if let Some(end) = memchr::memchr(b'\n', &self.block) {
                let mut line = self.block.split_to(end + 1);
                line.truncate(end);
                return self.checked(line).map(Some);
            }
            if self.is_at_end {
                let last = std::mem::take(&mut self.partial).freeze();
                return match last.is_empty() {
                    true => Ok(None),
                    false => self.checked(last).map(Some),
                };
            }
            self.check_length(self.partial.len())?;
            self.read_block()?;
        }
    }

    fn checked(&mut self, line: Bytes) -> io::Result<Bytes> {
        self.check_length(line.len())?;
        self.returned += 1;
        Ok(line)
    }

    fn check_length(&self, length: usize) -> io::Result<()> {
        if length <= self.line_bytes_max {
            return Ok(());
        }
        let line = self.returned + 1;
        let max = self.line_bytes_max;
        Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("line {line} has more than {max} bytes"),
        ))
    }

    /// Whether `next_line` returns a line without reading from the source.
    pub fn has_next(&self) -> bool {
        memchr::memchr(b'\n', &self.block).is_some()
    }

    /// Reads once from the source. Afterwards `block` holds the lines that are complete.
    fn read_block(&mut self) -> io::Result<()> {
        let start = self.partial.len();
        self.partial.resize(start + self.block_bytes, 0);
        let read = read_some(&mut self.source, &mut self.partial[start..]);
        self.partial
            .truncate(start + read.as_ref().copied().unwrap_or(0));
        let read = read?;
        self.is_at_end = read == 0;
        if read == self.block_bytes {
            self.block_bytes = (self.block_bytes * 2).min(BLOCK_BYTES_MAX);
        }
        if let Some(last) = memchr::memrchr(b'\n', &self.partial[start..]) {
            self.block = self.partial.split_to(start + last + 1).freeze();
        }
        Ok(())
    }
}

/// Reads once, and again if a signal interrupts that.
pub fn read_some(source: &mut impl Read, buffer: &mut [u8]) -> io::Result<usize> {
    loop {
        match source.read(buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}

/// Whether a text that starts with these bytes is UTF-16: the first newline byte is half of a
/// two-byte newline, and before it is a byte order mark or a line of ASCII.
pub fn is_utf_16(start: &[u8]) -> bool {
    let Some(newline) = memchr::memchr(b'\n', start) else {
        return false;
    };
    // Two-byte units start at even positions. The newline's position tells which byte is the low one.
    let low = newline % 2;
    let (line, rest) = start.split_at(newline - low);
    let mark = match low {
        0 => b"\xff\xfe",
        _ => b"\xfe\xff",
    };
    let is_ascii = |letter: &[u8]| letter[low] != 0 && letter[1 - low] == 0;
    rest.get(1 - low) == Some(&0)
        && (line.starts_with(mark) || (!line.is_empty() && line.chunks(2).all(is_ascii)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINE_BYTES_MAX: usize = 4 * BLOCK_BYTES_MAX;

    /// Gives at most `step` bytes at a time, as a pipe does.
    struct Pipe<'a> {
        bytes: &'a [u8],
        step: usize,
    }

    impl Read for Pipe<'_> {
        fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
            let length = self.step.min(self.bytes.len()).min(into.len());
            into[..length].copy_from_slice(&self.bytes[..length]);
            self.bytes = &self.bytes[length..];
            Ok(length)
        }
    }

    fn all(bytes: &[u8], step: usize) -> Vec<Bytes> {
        let mut lines = Lines::new(Pipe { bytes, step }, LINE_BYTES_MAX);
        std::iter::from_fn(|| lines.next_line().unwrap()).collect()
    }

    #[test]
    fn lines_do_not_depend_on_the_size_of_reads() {
        let long = vec![b'x'; 2 * BLOCK_BYTES_MIN + 7];
        let mut text = b"first\n\n\xff\x00\r\n".to_vec();
        text.extend_from_slice(&long);
        text.extend_from_slice(b"\nlast");
        let expected: Vec<&[u8]> = vec![b"first", b"", b"\xff\x00\r", &long, b"last"];
        for step in [7, 4096, usize::MAX] {
            assert_eq!(all(&text, step), expected, "by {step}");
        }
    }

    #[test]
    fn nothing_follows_the_last_newline() {
        assert_eq!(all(b"", 10).len(), 0);
        assert_eq!(all(b"\n", 10), [""]);
        assert_eq!(all(b"a\nb\n", 1), ["a", "b"]);
    }

    #[test]
    fn an_endless_line_is_refused() {
        let endless = b"first\n".chain(io::repeat(b'x'));
        let mut lines = Lines::new(endless, LINE_BYTES_MAX);
        assert_eq!(lines.next_line().unwrap().unwrap(), "first");
        let error = lines.next_line().unwrap_err().to_string();
        assert!(error.contains("line 2 has more than"), "{error}");
    }

    #[test]
    fn the_length_limit_is_exact() {
        let lines = |text: &'static [u8]| Lines::new(text, 3).next_line();
        assert_eq!(lines(b"abc\n").unwrap().unwrap(), "abc");
        assert_eq!(lines(b"abc").unwrap().unwrap(), "abc");
        assert!(lines(b"abcd\n").is_err());
        assert!(lines(b"abcd").is_err());
    }

    #[test]
    fn utf_16_is_detected_by_its_first_line() {
        for text in ["\u{feff}a\nb\n", "a\nb", "\u{feff}жизнь\n", "\u{feff}\n"] {
            for bytes_of in [u16::to_le_bytes, u16::to_be_bytes] {
                let bytes: Vec<u8> = text.encode_utf16().flat_map(bytes_of).collect();
                assert!(is_utf_16(&bytes), "{bytes:?}");
            }
        }
        let others: [&[u8]; 8] = [
            b"",
            b"\n",
            b"a\n\0",
            b"ab\n\0b\0",
            b"\xff\xfe\n",
            b"\xff\xfeab\nc",
            b"\xef\xbb\xbfa\n",
            b"\0\n\0\n",
        ];
        for bytes in others {
            assert!(!is_utf_16(bytes), "{bytes:?}");
        }
    }
}
