//! [`Routes`]: the paths that services have mounted, and the checks that a request passes on its way to them.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::http::header::ACCEPT;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::MethodRouter;
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use percent_encoding::percent_decode_str;

use crate::authentication::{Logins, Remote};
use crate::browsers::{API, Browsers, PAGES, redirect_to_pages};
use crate::node::NodeState;
use crate::origin::OwnOrigins;
use crate::{HttpError, health};
use klamm_model::Caller;

/// The paths of the listener. A handler is called only for an authenticated request, and finds its
/// [`Caller`] in the request's extensions. Checking that caller's rights is the handler's job.
pub struct Routes {
    paths: Router,
    /// The first segments of `paths`, which no subtree may hide.
    segments: BTreeSet<String>,
    /// By the first segment of the path.
    subtrees: BTreeMap<&'static str, Router>,
    /// Answers `GET /`.
    home: Option<Router>,
    /// Answers [`PAGES`] and [`API`].
    console: Option<Router>,
}

impl Default for Routes {
    fn default() -> Routes {
        let not_found = || async { HttpError::new(StatusCode::NOT_FOUND, "HTTP 404 Not Found") };
        Routes {
            paths: Router::new().fallback(not_found),
            segments: BTreeSet::new(),
            subtrees: BTreeMap::new(),
            home: None,
            console: None,
        }
    }
}

impl Routes {
    /// Mounts one path, such as `/topics/{name}`. Panics if it is taken.
    pub fn mount(&mut self, path: &str, handler: MethodRouter) {
        let segment = first_segment(path).into_owned();
        assert!(
            !self.subtrees.contains_key(&*segment),
            "{path} is mounted twice"
        );
        self.segments.insert(segment);
        self.paths = std::mem::take(&mut self.paths).route(path, handler);
    }

    /// Mounts all paths whose first segment is one of these, for a handler that parses them itself. Extra slashes and
    /// percent-encoding make no difference, and `""` stands for `/` alone. Panics if a subtree is taken.
    pub fn mount_subtrees(&mut self, segments: &[&'static str], handler: MethodRouter) {
        let router = Router::new().fallback_service(handler);
        for segment in segments {
            let is_free = self.subtrees.insert(segment, router.clone()).is_none();
            assert!(
                is_free && !self.segments.contains(*segment),
                "/{segment} is mounted twice"
            );
        }
    }

    /// Takes `GET /` from the subtree `""`, since two APIs that share the listener both define it.
    pub fn mount_home(&mut self, handler: MethodRouter) {
        self.home = Some(Router::new().fallback_service(handler));
    }

    /// Mounts the paths below [`PAGES`] and [`API`]. Their handlers get a [`Visitor`](crate::Visitor) as well, except
    /// for the pages, which are public.
    pub fn mount_console(&mut self, router: Router) {
        self.console = Some(router);
    }

    /// The handler of a subtree, for a service that is its client. A request to it needs the extension `Caller`.
    pub fn subtree(&self, segment: &str) -> Option<Router> {
        self.subtrees.get(segment).cloned()
    }

    pub(crate) fn has_console(&self) -> bool {
        self.console.is_some()
    }

    fn router_for(&self, method: &Method, path: &str) -> &Router {
        let home = self
            .home
            .as_ref()
            .filter(|_| path == "/" && method == Method::GET);
        let subtree = || self.subtrees.get(&*first_segment(path));
        home.or_else(subtree).unwrap_or(&self.paths)
    }
}

fn first_segment(path: &str) -> Cow<'_, str> {
    let segment = path.split('/').find(|segment| !segment.is_empty());
    percent_decode_str(segment.unwrap_or_default()).decode_utf8_lossy()
}

/// Answers the requests of all connections.
pub(crate) struct Dispatcher {
    pub origins: OwnOrigins,
    pub node: Arc<NodeState>,
    pub logins: Logins,
    pub browsers: Browsers,
    pub routes: Routes,
}

impl Dispatcher {
    pub async fn answer(&self, remote: &Remote, request: Request) -> Response {
        if let Err(error) = self.origins.check(remote, &request) {
            return error.into_response();
        }
        if let Some(response) = health::answer(&self.node, &request) {
            return response;
        }
        let path = request.uri().path();
        if let Some(console) = &self.routes.console {
            if path == "/" && is_from_browser(&request) {
                return redirect_to_pages(request.headers()).into_response();
            }
            if path.starts_with(PAGES) || path.starts_with(API) {
                if let Err(error) = self.origins.check_host(remote, &request) {
                    return error.into_response();
                }
                let route = |request| call(console.clone(), request);
                return self
                    .browsers
                    .answer(&self.logins, remote, request, route)
                    .await;
            }
        }
        let router = self.routes.router_for(request.method(), path).clone();
        let route = |request: Request| async move {
            let caller = request.extensions().get::<Caller>();
            if caller.is_none_or(|it| it.principal.is_anonymous())
                && let Err(error) = self.origins.check_anonymous(remote, &request)
            {
                return error.into_response();
            }
            call(router, request).await
        };
        self.logins.authenticate(remote, request, route).await
    }
}

/// Passes a request to a router.
pub async fn call(router: Router, request: Request) -> Response {
    let Ok(response) = TowerToHyperService::new(router).call(request).await;
    response
}

/// Java's clients accept HTML by default too, but not XHTML.
fn is_from_browser(request: &Request) -> bool {
    let accepted = request
        .headers()
        .get(ACCEPT)
        .and_then(|it| it.to_str().ok());
    request.method() == Method::GET
        && accepted.is_some_and(|it| it.starts_with("text/html,application/xhtml+xml"))
}

#[cfg(test)]
mod tests {
    use axum::routing::get;

    use super::*;

    #[test]
    #[should_panic = "/ is mounted twice"]
    fn a_path_within_a_subtree_is_not_hidden_silently() {
        let mut routes = Routes::default();
        routes.mount_subtrees(&[""], get(|| async {}));
        routes.mount("/", get(|| async {}));
    }

    #[test]
    #[should_panic = "/config is mounted twice"]
    fn a_subtree_does_not_hide_a_path_silently() {
        let mut routes = Routes::default();
        routes.mount("/config/{name}", get(|| async {}));
        routes.mount_subtrees(&["config"], get(|| async {}));
    }
}
