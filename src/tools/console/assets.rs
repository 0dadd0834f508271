//! The files of the page, which are a part of the binary.

use std::io::{self, Write};
use std::sync::LazyLock;

use axum::Router;
use axum::extract::Path;
use axum::http::header::{
    ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_TYPE, ETAG, IF_NONE_MATCH, LINK, VARY,
};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use flate2::Compression;
use flate2::write::GzEncoder;

use klamm_web::{PAGES, redirect_to_pages};

macro_rules! files {
    ($($name:literal,)*) => { &[$(($name, include_str!(concat!("ui/", $name))),)*] };
}

const FILES: &[(&str, &str)] = files![
    "api.js",
    "chart.js",
    "dialog.js",
    "diff.js",
    "dom.js",
    "format.js",
    "icon.svg",
    "index.html",
    "json.js",
    "keyboard.js",
    "location.js",
    "login.js",
    "main.js",
    "pages.js",
    "pages/access.js",
    "pages/acls.js",
    "pages/actor_tree.js",
    "pages/actors.js",
    "pages/bucket.js",
    "pages/clients.js",
    "pages/connector_form.js",
    "pages/connectors.js",
    "pages/group.js",
    "pages/groups.js",
    "pages/overview.js",
    "pages/queue.js",
    "pages/record.js",
    "pages/record_list.js",
    "pages/records.js",
    "pages/schemas.js",
    "pages/settings.js",
    "pages/topic.js",
    "pages/topics.js",
    "pages/traces.js",
    "styles/base.css",
    "styles/graphics.css",
    "styles/widgets.css",
    "table.js",
    "widgets.js",
];

/// In the same order.
static COMPRESSED: LazyLock<Vec<io::Result<Vec<u8>>>> =
    LazyLock::new(|| FILES.iter().map(|(_, text)| gzip(text)).collect());

const INDEX: &str = "index.html";

pub fn router() -> Router {
    Router::new()
        .route(
            PAGES,
            get(async |headers: HeaderMap| redirect_to_pages(&headers)),
        )
        .route(
            &format!("{PAGES}/"),
            get(async |headers| answer(INDEX, &headers)),
        )
        .route(
            &format!("{PAGES}/{{*name}}"),
            get(async |Path(name): Path<String>, headers| answer(&name, &headers)),
        )
}

/// A plain name, such as `topics`, is a view of the one page.
fn answer(name: &str, headers: &HeaderMap) -> Response {
    let name = if name.contains(['.', '/']) {
        name
    } else {
        INDEX
    };
    let Some(index) = FILES.iter().position(|(known, _)| *known == name) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let text = FILES[index].1;
    let media_type = match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/javascript; charset=utf-8",
    };
    // Browsers ask each time, so that an upgrade never mixes the files of two releases.
    let tag = format!("W/\"{:08x}\"", crc32c::crc32c(text.as_bytes()));
    let common = [
        (CONTENT_TYPE, media_type),
        (CACHE_CONTROL, "no-cache"),
        (VARY, "Accept-Encoding"),
        (ETAG, &tag),
    ];
    let has = |name, part: &str| {
        headers
            .get(name)
            .is_some_and(|it| it.to_str().is_ok_and(|it| it.contains(part)))
    };
    let response = match &COMPRESSED[index] {
        _ if has(IF_NONE_MATCH, &tag) => (StatusCode::NOT_MODIFIED, common).into_response(),
        Ok(gzip) if has(ACCEPT_ENCODING, "gzip") => {
            (common, [(CONTENT_ENCODING, "gzip")], &gzip[..]).into_response()
        }
        _ => (common, text).into_response(),
    };
    ((name == INDEX).then(|| [(LINK, preloads())]), response).into_response()
}

/// Without them a browser finds the modules one level of imports at a time.
fn preloads() -> String {
    let modules = FILES.iter().filter(|(name, _)| name.ends_with(".js"));
    Vec::from_iter(modules.map(|(name, _)| format!("<{name}>; rel=modulepreload"))).join(", ")
}

fn gzip(text: &str) -> io::Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(text.as_bytes())?;
    encoder.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_files_together_are_small() {
        let bytes: usize = COMPRESSED.iter().map(|it| it.as_ref().unwrap().len()).sum();
        assert!(bytes <= 150_000, "{bytes}");
    }
}
