//! Splits a TCP stream into messages (RFC 6587). Each one either follows its length, or ends with LF or NUL.

use bytes::{Buf, Bytes, BytesMut};

/// A length has at most this many digits.
const LENGTH_DIGITS_MAX: usize = 9;
const PRIORITY_DIGITS_MAX: usize = 3;

/// The bytes of one message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    pub bytes: Bytes,
    /// It was too long, or the connection ended within it.
    pub is_truncated: bool,
}

impl Frame {
    /// Removes the line break or NUL that many senders add, and applies the limit. `None` if nothing is left.
    pub fn new(mut bytes: Bytes, bytes_max: usize) -> Option<Frame> {
        let endings: [&[u8]; 4] = [b"\n\0", b"\r\n", b"\n", b"\0"];
        let ending = endings.iter().find(|ending| bytes.ends_with(ending));
        let len = bytes.len() - ending.map_or(0, |ending| ending.len());
        bytes.truncate(len.min(bytes_max));
        let is_truncated = len > bytes_max;
        (len > 0).then_some(Frame {
            bytes,
            is_truncated,
        })
    }
}

/// Needs a buffer of little more than the limit, however long a message is.
pub struct Framer {
    bytes_max: usize,
    state: State,
    /// The sender has used a length before.
    counts_octets: bool,
}

#[derive(Clone, Copy)]
enum State {
    Between,
    /// In a message of this length.
    Counted(usize),
    /// In a message that ends with a delimiter, which has been searched in this many bytes.
    Delimited(usize),
    /// In a truncated message, of which this many bytes are left.
    SkippingCounted(usize),
    SkippingDelimited,
}

impl Framer {
    pub fn new(bytes_max: usize) -> Framer {
        Framer {
            bytes_max,
            state: State::Between,
            counts_octets: false,
        }
    }

    /// Takes the next message from the buffer. `None` if more bytes are needed.
    pub fn next(&mut self, buffer: &mut BytesMut) -> Option<Frame> {
        // Enough for the longest message with its ending, and to see that one is longer.
        let room = self.bytes_max + 3;
        while !buffer.is_empty() {
            let (len, state) = match self.state {
                State::Between => {
                    self.state = self.begin(buffer)?;
                    continue;
                }
                State::Counted(len) if buffer.len() < len.min(room) => return None,
                State::Counted(len) if len <= room => (len, State::Between),
                State::Counted(len) => (room, State::SkippingCounted(len - room)),
                State::Delimited(searched) => match find_delimiter(&buffer[searched..]) {
                    Some(index) => (searched + index + 1, State::Between),
                    None if buffer.len() >= room => (room, State::SkippingDelimited),
                    None => {
                        self.state = State::Delimited(buffer.len());
                        return None;
                    }
                },
                State::SkippingCounted(left) => {
                    let len = left.min(buffer.len());
                    buffer.advance(len);
                    self.state = if len == left {
                        State::Between
                    } else {
                        State::SkippingCounted(left - len)
                    };
                    continue;
                }
                State::SkippingDelimited => {
                    let index = find_delimiter(buffer);
                    buffer.advance(index.map_or(buffer.len(), |index| index + 1));
                    self.state = index.map_or(self.state, |_| State::Between);
                    continue;
                }
            };
            self.state = state;
            if let Some(frame) = Frame::new(buffer.split_to(len).freeze(), self.bytes_max) {
                return Some(frame);
            }
        }
        None
    }

    /// What is left at the end of the stream. It is complete only if it has no length, and the sender has closed the stream.
    pub fn finish(self, buffer: BytesMut, is_closed: bool) -> Option<Frame> {
        let mut frame = Frame::new(buffer.freeze(), self.bytes_max)?;
        frame.is_truncated |= !is_closed || matches!(self.state, State::Counted(_));
        Some(frame)
    }

    /// A number is a length if a priority follows it, so that the line `502 <html>` stays a line.
    fn begin(&mut self, buffer: &mut BytesMut) -> Option<State> {
        let digits = count_digits(buffer, LENGTH_DIGITS_MAX);
        if digits == 0 || *buffer.get(digits)? != b' ' {
            return Some(State::Delimited(0));
        }
        if !self.counts_octets && !begins_with_priority(&buffer[digits + 1..])? {
            return Some(State::Delimited(0));
        }
        let len = buffer[..digits]
            .iter()
            .fold(0, |len, digit| len * 10 + usize::from(digit - b'0'));
        buffer.advance(digits + 1);
        self.counts_octets = true;
        Some(State::Counted(len))
    }
}

/// `None` if more bytes are needed.
fn begins_with_priority(bytes: &[u8]) -> Option<bool> {
    let (b'<', rest) = bytes.split_first()? else {
        return Some(false);
    };
    let digits = count_digits(rest, PRIORITY_DIGITS_MAX);
    Some(*rest.get(digits)? == b'>' && digits > 0)
}

fn count_digits(bytes: &[u8], limit: usize) -> usize {
    let digits = bytes.iter().take_while(|it| it.is_ascii_digit());
    digits.take(limit).count()
}

fn find_delimiter(bytes: &[u8]) -> Option<usize> {
    memchr::memchr2(b'\n', 0, bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A truncated message ends with `…`.
    fn frames(stream: &str, chunk_len: usize) -> Vec<String> {
        let (mut framer, mut buffer, mut frames) = (Framer::new(10), BytesMut::new(), Vec::new());
        for chunk in stream.as_bytes().chunks(chunk_len) {
            buffer.extend_from_slice(chunk);
            frames.extend(std::iter::from_fn(|| framer.next(&mut buffer)));
            assert!(buffer.len() < 13);
        }
        frames.extend(framer.finish(buffer, true));
        let text = |it: &Frame| {
            format!(
                "{}{}",
                it.bytes.escape_ascii(),
                if it.is_truncated { "…" } else { "" }
            )
        };
        frames.iter().map(text).collect()
    }

    #[test]
    fn messages_are_the_same_however_the_stream_is_cut() {
        for (stream, expected) in [
            (
                "<1>a\n<1>b\r\n\n<1>c\0<1>d",
                &["<1>a", "<1>b", "<1>c", "<1>d"][..],
            ),
            (
                "6 <1>a\nb5 <1>c\n<1>d\n0 3 raw",
                &["<1>a\\nb", "<1>c", "<1>d", "raw"],
            ),
            (
                "404 lost\n7\n1234567890 <1>\n",
                &["404 lost", "7", "1234567890…"],
            ),
            ("502 <html>\n<1>a\n", &["502 <html>", "<1>a"]),
            (
                "<1>4567890\r\n<1>4567890a\n<1>4567890abcdefgh\n<1>z\n",
                &["<1>4567890", "<1>4567890…", "<1>4567890…", "<1>z"],
            ),
            (
                "20 <1>4567890\n2345678904 <1>z9 <1>cut",
                &["<1>4567890…", "<1>z", "<1>cut…"],
            ),
        ] {
            for chunk_len in 1..=stream.len() {
                assert_eq!(
                    frames(stream, chunk_len),
                    expected,
                    "in chunks of {chunk_len}"
                );
            }
        }
    }
}
