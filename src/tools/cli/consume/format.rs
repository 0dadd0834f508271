//! `--format`: a template for records, in the style of kcat and rpk. `%s` and `%S` are kcat's names for `%v` and `%V`.

use std::str::FromStr;

use klamm_inspect::records::Record;

const PLACEHOLDERS: &str = "kvshtpoTDKVS";

#[derive(Clone, Debug)]
pub struct Format(Vec<Piece>);

#[derive(Clone, Debug, PartialEq)]
enum Piece {
    Text(char),
    /// One of [`PLACEHOLDERS`].
    Field(char),
}

impl FromStr for Format {
    type Err = String;

    fn from_str(text: &str) -> Result<Format, String> {
        let (mut pieces, mut chars) = (Vec::new(), text.chars());
        while let Some(c) = chars.next() {
            pieces.push(match (c, matches!(c, '%' | '\\').then(|| chars.next())) {
                (_, None) | ('%', Some(Some('%'))) | ('\\', Some(Some('\\'))) => Piece::Text(c),
                ('%', Some(Some(field))) if PLACEHOLDERS.contains(field) => Piece::Field(field),
                ('\\', Some(Some('n'))) => Piece::Text('\n'),
                ('\\', Some(Some('t'))) => Piece::Text('\t'),
                ('\\', Some(Some('r'))) => Piece::Text('\r'),
                (_, Some(next)) => {
                    let unknown = String::from_iter([c].into_iter().chain(next));
                    return Err(format!(
                        r"{unknown} is unknown; use %k %v %h %t %p %o %T %D %K %V %% \t \n or \\"
                    ));
                }
            });
        }
        // Each record gets a newline anyway.
        pieces.pop_if(|last| *last == Piece::Text('\n'));
        Ok(Format(pieces))
    }
}

impl Format {
    pub fn apply(&self, record: &Record<'_>) -> Vec<u8> {
        let (mut line, view) = (Vec::new(), &record.view);
        let size = |bytes: Option<&[u8]>| bytes.map_or(-1, |it| it.len() as i64).to_string();
        for piece in &self.0 {
            match piece {
                Piece::Text(c) => line.extend(c.encode_utf8(&mut [0; 4]).bytes()),
                Piece::Field('k') => line.extend(record.key().unwrap_or_default()),
                Piece::Field('v' | 's') => line.extend(record.value().unwrap_or_default()),
                Piece::Field('h') => line.extend(headers(record)),
                Piece::Field('t') => line.extend(record.topic.bytes()),
                Piece::Field('p') => line.extend(record.partition.to_string().bytes()),
                Piece::Field('o') => line.extend(view.offset.to_string().bytes()),
                Piece::Field('T') => line.extend(view.timestamp.0.to_string().bytes()),
                Piece::Field('D') => line.extend(date(view.timestamp.0).bytes()),
                Piece::Field('K') => line.extend(size(view.key).bytes()),
                Piece::Field(_) => line.extend(size(view.value).bytes()),
            }
        }
        line
    }
}

/// `a=1,b=2`.
fn headers(record: &Record<'_>) -> Vec<u8> {
    let header = |(name, value): (&[u8], Option<&[u8]>)| match value {
        Some(value) => [name, b"=", value].concat(),
        None => name.to_vec(),
    };
    Vec::from_iter(record.view.headers.raw().map(header)).join(&b',')
}

/// A timestamp that is no date stays a number.
fn date(ms: i64) -> String {
    let time = jiff::Timestamp::from_millisecond(ms)
        .ok()
        .filter(|_| ms >= 0);
    time.map_or(ms.to_string(), |time| format!("{time:.3}"))
}
