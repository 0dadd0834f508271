//! Calls this node's schema registry or its Connect API within the process, with the rights of the console's caller.

use std::error::Error;

use axum::body::{Body, to_bytes};
use axum::{Router, http};

use klamm_model::Caller;
use klamm_rest::{Exchange, Request, Response, RestError, Transport};

pub struct LocalRest {
    pub routes: Router,
    pub caller: Caller,
}

impl LocalRest {
    async fn exchange(&self, request: Request) -> Result<Response, Box<dyn Error + Send + Sync>> {
        let head = http::Request::builder()
            .method(request.method)
            .uri(request.target);
        let body = Body::from(request.body.unwrap_or_default());
        let request = head.extension(self.caller.clone()).body(body)?;
        let response = klamm_web::call(self.routes.clone(), request).await;
        let status = response.status();
        let text = String::from_utf8(to_bytes(response.into_body(), usize::MAX).await?.into())?;
        Ok(Response::new("this node", status, text))
    }
}

impl Transport for LocalRest {
    fn send(&self, request: Request) -> Exchange<'_> {
        Box::pin(async { self.exchange(request).await.map_err(RestError::Local) })
    }
}
