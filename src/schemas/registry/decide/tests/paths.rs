//! Paths, methods and queries.

use super::{Topic, read};
use crate::{Deleted, Filter, Page, Presentation, Request, SubjectVersion, VersionId};

#[test]
fn paths_are_decoded() {
    let expected = Request::GetVersion {
        version: SubjectVersion {
            subject: "a/b c+ö".to_owned(),
            version: VersionId::Number(7),
        },
        deleted: true,
        presentation: Presentation {
            format: "a b".to_owned(),
            ..Presentation::default()
        },
    };
    let path = "GET /subjects/a%2Fb%20c+%C3%B6/versions/7?format=a+b&deleted=TRUE&x";
    assert_eq!(read(path, ""), Ok(expected));
}

#[test]
fn lists_have_pages() {
    for (query, offset, limit) in [
        ("", 0, 1000),
        ("?limit=-1", 0, 1000),
        ("?offset=5&limit=10", 5, 10),
        ("?limit=5000", 0, 1000),
        ("?offset=&limit=", 0, 1000),
    ] {
        let expected = Request::ListSchemas {
            filter: Filter {
                prefix: String::new(),
                deleted: Deleted::Without,
            },
            latest_only: false,
            aliases: false,
            rule_type: String::new(),
            page: Page { offset, limit },
        };
        assert_eq!(
            read(&format!("GET /schemas{query}"), ""),
            Ok(expected),
            "{query}"
        );
    }
}

#[test]
fn unknown_paths_and_methods_are_refused() {
    for (request, code) in [
        ("GET /", 0),
        ("GET /subjects/", 0),
        ("HEAD /subjects", 0),
        ("POST /", 0),
        ("PUT /", 405),
        ("GET /subject", 404),
        ("GET /subjects/a", 405),
        ("GET /subjects/a/version", 404),
        ("PUT /subjects/a/versions", 405),
        ("POST /subjects/a/versions/1", 405),
        ("GET /subjects/a/versions/1/text", 404),
        ("POST /schemas", 405),
        ("GET /schemas/ids", 404),
        ("GET /schemas/ids/-1", 404),
        ("POST /config", 405),
        ("GET /config/a/b", 404),
        ("POST /mode", 405),
        ("GET /compatibility/subjects/a/versions", 405),
        ("GET /compatibility/subjects/a", 404),
        ("GET /contexts/a", 405),
        ("DELETE /contexts", 405),
        ("GET /v1/metadata", 404),
        ("PATCH /v1/metadata/id", 405),
    ] {
        let result = read(request, "").map_err(|error| error.code);
        assert_eq!(result.err().unwrap_or_default(), code, "{request}");
    }
}

#[test]
fn a_path_tells_its_methods() {
    assert_eq!(
        Request::methods_of("/mode"),
        ["GET", "HEAD", "PUT", "DELETE"]
    );
    assert_eq!(Request::methods_of("/subjects/a/versions/1/tags"), ["POST"]);
    assert!(Request::methods_of("/subject").is_empty());
}

#[test]
fn says_what_it_is() {
    let version = format!(r#"{{"version":"{}"}}"#, env!("CARGO_PKG_VERSION"));
    Topic::with(&[
        ("GET /", "", "{}"),
        ("GET /v1/metadata/version", "", &version),
        (
            "GET /v1/metadata/id",
            "",
            r#"{"scope":{"clusters":{"kafka-cluster":"","schema-registry-cluster":"schema-registry"},"path":[]}}"#,
        ),
    ]);
}
