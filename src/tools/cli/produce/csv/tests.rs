//! The same table, as different programs and people save it.

use std::sync::mpsc;

use clap::Parser as _;

use super::*;
use crate::produce::entry::Entry;
use klamm_serdes::{AvroJson, SchemaType};

const RECORDS: [&str; 2] = [
    r#"{"id":9223372036854775807,"city":"Köln, Süd","zip":"01234","total":1234.5,"paid":true,"note":"two\nlines with \"quotes\""}"#,
    r#"{"id":2,"city":"Bonn","zip":"53111","total":0.25,"paid":false,"note":null}"#,
];
const CLEAN: &str = "id,city,zip,total,paid,note\n\
    9223372036854775807,\"Köln, Süd\",01234,1234.5,true,\"two\nlines with \"\"quotes\"\"\"\n\
    2,Bonn,53111,0.25,false,\n";
const GERMAN: &str = "id;city;zip;total;paid;note\n\
    9223372036854775807;Köln, Süd;01234;1.234,5;TRUE;\"two\nlines with \"\"quotes\"\"\"\n\
    2;Bonn;53111;0,25;FALSE;\n";

/// The chunks of entries, and the notes.
fn read(
    options: Options,
    schema: Option<&Schema>,
    input: &[u8],
) -> Result<(Vec<Vec<Entry>>, String), String> {
    let ((note, notes), (mut entries, mut chunks)) = (mpsc::channel(), Outbox::channel());
    let mut table = Table::with(options, schema, move |it| _ = note.send(it + "\n"));
    let chunks =
        std::thread::spawn(move || std::iter::from_fn(|| chunks.blocking_recv()?.ok()).collect());
    for line in input.split(|byte| *byte == b'\n') {
        table.line(0, Bytes::copy_from_slice(line), &mut entries)?;
    }
    table.end(&mut entries)?;
    entries.flush();
    drop(entries);
    Ok((chunks.join().unwrap(), notes.try_iter().collect()))
}

fn entries_with(options: Options, input: &str) -> Result<Vec<Entry>, String> {
    Ok(read(options, None, input.as_bytes())?.0.remove(0))
}

fn texts(chunks: Vec<Vec<Entry>>) -> Vec<String> {
    let value = |entry: Entry| String::from_utf8(entry.value.unwrap().bytes().to_vec()).unwrap();
    chunks.into_iter().flatten().map(value).collect()
}

fn values_with(options: Options, input: impl AsRef<[u8]>) -> Result<Vec<String>, String> {
    Ok(texts(read(options, None, input.as_ref())?.0))
}

fn values(input: impl AsRef<[u8]>) -> Result<Vec<String>, String> {
    values_with(Options::default(), input)
}

#[test]
fn all_variants_give_the_same_records() {
    for variant in [
        CLEAN.to_owned(),
        CLEAN.trim_end().to_owned(),
        CLEAN.replace('\n', "\r"),
        CLEAN.replace("false,\n", "false\n"),
        CLEAN.replace("2,Bonn,53111", " 2 , \"Bonn\" , \"53111\""),
        CLEAN.replace("\n2,", "\n\n,,,,,\n\u{feff}id,city,zip,total,paid,note\n2,"),
        CLEAN.replace("1234.5", "\"1,234.5\""),
        GERMAN.to_owned(),
        GERMAN.replace(';', "\t"),
        format!("\u{feff}{}", GERMAN.replace('\n', "\r\n")),
        format!("sep=;\n{GERMAN}"),
        format!("Orders, 2026;;;;;\nExported;today;;;;\n;;;;;\n{GERMAN};;;;;\n"),
        format!("Orders\n\n{CLEAN}"),
    ] {
        assert_eq!(values(&variant).unwrap(), RECORDS, "{variant}");
    }
}

#[test]
fn what_cannot_be_read_is_refused_with_its_line() {
    for (input, reason) in [
        (
            &b"a,b\n1,\"open\n2,3\n"[..],
            "line 2: a quote is never closed",
        ),
        (
            b"a,b\n1,\"open\n2,\"x\"\n",
            "line 2: column 2 has text after its closing quote",
        ),
        (
            b"a,b\n1,2\n3,4\n5,6,7\n",
            "line 4: column 3 has a value, but no name",
        ),
        (
            b"a,,b\nx,y,z\n",
            "line 2: column 2 has a value, but no name",
        ),
        (b"a,b\n1,2\n3,4\nSource: us\n", "line 4 has one cell"),
        (b"a,a\n1,2\n", "line 1: two columns have the name a"),
        (b"1,2\n3,4\n", "line 1 must name the columns"),
        (b"price\n1,5\n2,5\n", "line 2 must name the columns"),
        (
            b"a,b\n1,K\xc3\xb6ln\n2,K\xf6ln\n",
            "line 3 seems to have another encoding",
        ),
        (
            b"a;b\nx;1\ny;1.234\n",
            "line 3: 1.234 in column b is ambiguous",
        ),
        (
            b"a,b\nx,\"1,234\"\n",
            "line 2: 1,234 in column b is ambiguous",
        ),
    ] {
        let error = values(input).unwrap_err();
        assert!(error.contains(reason), "{}: {error}", input.escape_ascii());
    }
}

#[test]
fn an_ambiguous_number_follows_the_other_columns_or_the_option() {
    assert_eq!(values("a;b\n0,5;1.234").unwrap(), [r#"{"a":0.5,"b":1234}"#]);
    assert_eq!(values("a,b\nx,1.234").unwrap(), [r#"{"a":"x","b":1.234}"#]);
    let options = Options {
        decimal_mark: Some(DecimalMark::Point),
        ..Options::default()
    };
    assert_eq!(
        values_with(options, "a;b\nx;1.234").unwrap(),
        [r#"{"a":"x","b":1.234}"#]
    );
}

#[test]
fn options_name_the_key_and_the_columns_that_stay_text() {
    let options = Options {
        key_column: Some("ID".into()),
        text_columns: vec!["zip".into()],
        ..Options::default()
    };
    let entries = entries_with(options.clone(), "id,zip\n7,53111").unwrap();
    assert_eq!(entries[0].key.as_ref().unwrap().bytes(), b"7");
    assert_eq!(
        entries[0].value.as_ref().unwrap().bytes(),
        br#"{"id":7,"zip":"53111"}"#
    );
    let error = entries_with(options, "id,code\n7,1").unwrap_err();
    assert_eq!(error, "line 1: there is no column zip, only id, code");
}

#[test]
fn rows_after_the_sample_are_read_like_those_in_it() {
    let input = format!(
        "n;text\n{}2,5;\"a\nb\"\nnone;c",
        "1,5;x\n".repeat(SAMPLE_LINES - 2)
    );
    let values = values(input).unwrap();
    assert_eq!(
        values[SAMPLE_LINES - 2..],
        [r#"{"n":2.5,"text":"a\nb"}"#, r#"{"n":"none","text":"c"}"#]
    );
}

#[test]
fn a_header_is_not_taken_for_a_title_nor_a_value_for_a_header() {
    let lists = "tags\nred;blue\ngreen;pink\na;b\nc;d";
    let error = values(lists).unwrap_err();
    assert!(
        error.starts_with("line 1 may be the header or a title"),
        "{error}"
    );
    let options = Options {
        separator: Some(','),
        ..Options::default()
    };
    let expected =
        ["red;blue", "green;pink", "a;b", "c;d"].map(|it| format!(r#"{{"tags":"{it}"}}"#));
    assert_eq!(values_with(options, lists).unwrap(), expected);
    let error = values("tags\nred;\n\na;b\nc;d\ne;f").unwrap_err();
    assert!(error.starts_with("line 1 may be the header"), "{error}");
    assert_eq!(values("word\nhello\nword").unwrap().len(), 2);
    assert_eq!(values(format!("Orders\n{GERMAN}")).unwrap(), RECORDS);
}

#[test]
fn a_row_of_text_is_not_taken_for_the_header() {
    let names = "name\nSmith, John\nDoe, Jane\n";
    for (input, remedy) in [
        (names, "--separator ';'"),
        ("name,,\nAna,Oslo,x\nBo,Rome,y\n", "name all columns"),
    ] {
        let error = values(input).unwrap_err();
        assert!(
            error.contains("--header-line 2") && error.contains(remedy),
            "{error}"
        );
    }
    let options = Options {
        separator: Some(';'),
        ..Options::default()
    };
    assert_eq!(
        values_with(options, names).unwrap(),
        [r#"{"name":"Smith, John"}"#, r#"{"name":"Doe, Jane"}"#]
    );
    assert_eq!(
        values("Staff;\n;\nname;city\nAna;Oslo").unwrap(),
        [r#"{"name":"Ana","city":"Oslo"}"#]
    );
}

#[test]
fn a_title_as_wide_as_its_table_is_not_taken_for_the_header() {
    for (title, table) in [
        ("Exported:;2026-01-01\n\n", "id;price\n1;1,5\n2;2,5"),
        ("Orders\n\n", "id\n1\n2"),
        ("Sales, Q1\nby, us\n", "id,price\n1,2\n3,4"),
        ("Staff,today\n,\n", "name,city\nAna,Oslo\nBo,Rome"),
    ] {
        let (input, line) = (format!("{title}{table}"), title.lines().count() as u64 + 1);
        let error = values(&input).unwrap_err();
        assert!(
            error.ends_with(&format!("or --header-line {line}")),
            "{error}"
        );
        let options = Options {
            header_line: Some(line),
            ..Options::default()
        };
        assert_eq!(values_with(options, input).unwrap(), values(table).unwrap());
    }
    assert_eq!(
        values("item,count\n\ntea,1\nrum,n/a\nale,3").unwrap().len(),
        3
    );
}

#[test]
fn each_guess_is_reported() {
    for (input, expected, note) in [
        (
            &b"host,ip,load\na,192.168.178.101,1.250"[..],
            r#"{"host":"a","ip":"192.168.178.101","load":1.250}"#,
            "number: load; text: host, ip",
        ),
        (
            b"a;b\n0,5;192.168.178.101",
            r#"{"a":0.5,"b":"192.168.178.101"}"#,
            "decimal comma: a",
        ),
        (
            b"a,n\nNA,NA\nEU,2\nEU,3",
            r#"{"a":"NA","n":null}{"a":"EU","n":2}{"a":"EU","n":3}"#,
            "NA in column n is read as null",
        ),
        (
            b"n\n1\n?",
            r#"{"n":"1"}{"n":"?"}"#,
            r#"text because of "?""#,
        ),
        (
            b",0,1\n0,1.5,True",
            r#"{"index":0,"0":1.5,"1":true}"#,
            "called index",
        ),
        (
            b"\"\",\"s\"\n\"1\",NA\n\"2\",\"NA\"",
            r#"{"index":1,"s":null}{"index":2,"s":"NA"}"#,
            "read as null",
        ),
        (
            b"a,b\n1,K\xf6ln \x80",
            r#"{"a":1,"b":"Köln €"}"#,
            "Windows-1252",
        ),
        (
            b"land,2025\nNO,5",
            r#"{"land":"NO","2025":5}"#,
            "line 1 names",
        ),
        (
            b"Ana,Oslo\nBo,Rome",
            r#"{"Ana":"Bo","Oslo":"Rome"}"#,
            "--columns",
        ),
        (
            b"n,s\n1,\"a\nb, c\"",
            r#"{"n":1,"s":"a\nb, c"}"#,
            "join lines 2 to 3",
        ),
    ] {
        let (chunks, notes) = read(Options::default(), None, input).unwrap();
        assert_eq!(texts(chunks).concat(), expected);
        assert!(notes.contains(note), "{notes}");
    }
}

#[test]
fn what_is_ambiguous_is_refused_with_the_option_that_settles_it() {
    #[derive(clap::Parser)]
    struct Command {
        #[command(flatten)]
        options: Options,
    }
    for (input, option, value, first) in [
        (
            &b"Ana,31\nBo,45"[..],
            "--columns",
            "a, b",
            r#"{"a":"Ana","b":31}"#,
        ),
        (
            b"2026-01-31,x\n2026-02-01,y",
            "--columns",
            "a,b",
            r#"{"a":"2026-01-31","b":"x"}"#,
        ),
        (
            b"a,b\n0.5,1.250\n1,1.250.000",
            "--text-column",
            "b",
            r#"{"a":0.5,"b":"1.250"}"#,
        ),
        (
            b"INFO,x\nINFO,y",
            "--columns",
            "a,b",
            r#"{"a":"INFO","b":"x"}"#,
        ),
        (
            b"size,38\nshoe,4",
            "--header-line",
            "1",
            r#"{"size":"shoe","38":4}"#,
        ),
        (
            b"v,n\n1.100.200,1.250",
            "--text-column",
            "v",
            r#"{"v":"1.100.200","n":1.250}"#,
        ),
        (
            b"ids,n\n\"1,2\",1.250",
            "--decimal-mark",
            "point",
            r#"{"ids":"1,2","n":1.250}"#,
        ),
        (
            b"n,s\n1,\"a\n2,b\"",
            "--quoting",
            "none",
            r#"{"n":1,"s":"\"a"}"#,
        ),
        (
            b"n,s\n1,\"a\n2,b\"",
            "--quoting",
            "standard",
            r#"{"n":1,"s":"a\n2,b"}"#,
        ),
        (
            b"s\n\xce\xec\xf1\xea",
            "--encoding",
            "cp1251",
            r#"{"s":"Омск"}"#,
        ),
    ] {
        let error = values(input).unwrap_err();
        assert!(error.contains(option), "{error}");
        let options = Command::parse_from(["", option, value]).options;
        assert_eq!(values_with(options, input).unwrap()[0], first);
    }
    let options = Command::parse_from(["", "--null", "-99"]).options;
    assert_eq!(
        values_with(options, "n,s\n-99,NA").unwrap(),
        [r#"{"n":null,"s":"NA"}"#]
    );
}

#[test]
fn the_types_of_a_schema_win() {
    let avro = r#"{"type":"record","name":"R","fields":[{"name":"s","type":["null","string"]},
        {"name":"n","type":"long"},{"name":"x","type":"double"},{"name":"b","type":"boolean"}]}"#;
    let protobuf =
        r#"syntax = "proto3"; message R { string s = 1; int64 n = 2; double x = 3; bool b = 4; }"#;
    let json = r##"{"properties":{"s":{"$ref":"#/definitions/s"},"n":{"type":["null","integer"]},
        "x":{"type":"number"},"b":{"type":"boolean"}},"definitions":{"s":{"type":"string"}}}"##;
    for (format, text) in [
        (SchemaType::Avro, avro),
        (SchemaType::Protobuf, protobuf),
        (SchemaType::Json, json),
    ] {
        let schema = Schema::parse(format, text, &[]).unwrap();
        let read = |input| read(Options::default(), Some(&schema), input);
        let values = texts(
            read(b",s,n,x,b\n0,1.10,007,.5,1\n1,53111,3.0,+1e3,no\n2,7,1e+05,0,T")
                .unwrap()
                .0,
        );
        assert_eq!(
            values,
            [
                r#"{"s":"1.10","n":7,"x":0.5,"b":true}"#,
                r#"{"s":"53111","n":3,"x":1e+3,"b":false}"#,
                r#"{"s":"7","n":100000,"x":0,"b":true}"#
            ]
        );
        for value in values {
            schema.encode(&value, AvroJson::Readable).unwrap();
        }
        assert!(read(b"s,n\na,1.000").unwrap_err().contains("ambiguous"));
        assert!(read(b"s,n\na,-").unwrap_err().contains("isn't a number"));
    }
}

#[test]
fn the_records_of_a_wide_sample_are_not_held_together() {
    let header = Vec::from_iter((0..3000).map(|it| format!("c{it}"))).join(",");
    let input = header + &"\n1,2".repeat(100);
    let (chunks, _) = read(Options::default(), None, input.as_bytes()).unwrap();
    assert_eq!(chunks.len(), 4);
}

#[test]
fn a_number_in_a_column_of_dates_is_explained_or_refused() {
    let avro = r#"{"type":"record","name":"R","fields":[{"name":"day","type":{"type":"int","logicalType":"date"}}]}"#;
    let schema = Schema::parse(SchemaType::Avro, avro, &[]).unwrap();
    let read = |input| read(Options::default(), Some(&schema), input);
    assert!(
        read(b"day\n46053\n2026-01-31")
            .unwrap()
            .1
            .contains("2096-02-02")
    );
    assert!(read(b"day\n20260131").unwrap_err().contains("out of range"));
}

#[test]
fn a_zero_among_addresses_does_not_make_them_numbers() {
    let entries = entries_with(Options::default(), "n;ip\n1;192.168.178.101\n2;0");
    assert_eq!(
        texts(vec![entries.unwrap()])[0],
        r#"{"n":1,"ip":"192.168.178.101"}"#
    );
}
