//! The same table, as different programs and people save it.

use super::*;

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

fn entries_with(options: Options, input: impl AsRef<[u8]>) -> Result<Vec<Entry>, String> {
    let (mut table, mut entries) = (Table::with("test".into(), options), Vec::new());
    for line in input.as_ref().split(|byte| *byte == b'\n') {
        table.line(0, Bytes::copy_from_slice(line), &mut entries)?;
    }
    table.end(&mut entries).map(|()| entries)
}

fn values_with(options: Options, input: impl AsRef<[u8]>) -> Result<Vec<String>, String> {
    let value = |entry: Entry| String::from_utf8(entry.value.unwrap().bytes().to_vec()).unwrap();
    Ok(entries_with(options, input)?
        .into_iter()
        .map(value)
        .collect())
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
        (b",a\nx,y\n", "line 2: column 1 has a value, but no name"),
        (b"a,b\n1,2\n3,4\nSource: us\n", "line 4 has one cell"),
        (b"a,a\n1,2\n", "line 1: two columns have the name a"),
        (b"1,2\n3,4\n", "line 1 must name the columns"),
        (b"price\n1,5\n2,5\n", "line 2 must name the columns"),
        (b"a,b\n1,K\xf6ln\n", "line 2 isn't UTF-8"),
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
