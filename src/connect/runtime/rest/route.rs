//! The paths of the API.

use axum::http::{Method, StatusCode};
use percent_encoding::percent_decode_str;

use super::{Answer, Call, not_found};
use crate::state::{Target, TaskId};
use klamm_web::HttpError;

const NO_SUCH_PATH: &str = "HTTP 404 Not Found";

impl Call<'_> {
    pub(super) async fn route(&self, method: &Method, path: &str) -> Answer {
        let segments = path.split('/').filter(|segment| !segment.is_empty());
        let segments = segments.map(|segment| percent_decode_str(segment).decode_utf8());
        let segments: Vec<_> = segments
            .collect::<Result<_, _>>()
            .map_err(|_| not_found(NO_SUCH_PATH))?;
        let method = if method == Method::HEAD {
            "GET"
        } else {
            method.as_str()
        };
        self.require_any_right(method == "GET")?;
        match (
            method,
            &Vec::from_iter(segments.iter().map(AsRef::as_ref))[..],
        ) {
            ("GET", ["connectors"]) => self.list().await,
            ("POST", ["connectors"]) => self.create().await,
            (_, ["connectors", name, rest @ ..]) => self.route_connector(method, name, rest).await,
            ("GET", ["connector-plugins"]) => self.list_plugins(),
            ("GET", [_, class, "config"]) => self.describe_plugin(class),
            ("PUT", [_, class, "config", "validate"]) => self.validate(class).await,
            (_, [_] | [_, _, "config"] | [_, _, "config", "validate"]) => Err(wrong_method()),
            _ => Err(not_found(NO_SUCH_PATH)),
        }
    }

    async fn route_connector(&self, method: &str, name: &str, path: &[&str]) -> Answer {
        let task = |number: &str| match number.parse() {
            Ok(number) => Ok(TaskId::new(name, number)),
            Err(_) => Err(not_found(NO_SUCH_PATH)),
        };
        match (method, path) {
            ("GET", []) => self.show(name).await,
            ("DELETE", []) => self.delete(name).await,
            ("GET", ["config"]) => self.show_config(name).await,
            ("PUT", ["config"]) => self.put_config(name).await,
            ("PATCH", ["config"]) => self.patch_config(name).await,
            ("GET", ["status"]) => self.show_status(name).await,
            ("PUT", ["pause"]) => self.set_target(name, Target::Paused).await,
            ("PUT", ["resume"]) => self.set_target(name, Target::Running).await,
            ("PUT", ["stop"]) => self.set_target(name, Target::Stopped).await,
            ("POST", ["restart"]) => self.restart(name).await,
            ("GET", ["tasks"]) => self.show_tasks(name).await,
            ("GET", ["tasks", number, "status"]) => self.show_task_status(&task(number)?).await,
            ("POST", ["tasks", number, "restart"]) => self.restart_task(&task(number)?).await,
            ("GET", ["topics"]) => self.show_topics(name).await,
            ("PUT", ["topics", "reset"]) => self.reset_topics(name).await,
            ("GET", ["offsets"]) => self.show_offsets(name).await,
            ("PATCH", ["offsets"]) => self.alter_offsets(name).await,
            ("DELETE", ["offsets"]) => self.reset_offsets(name).await,
            ("GET", ["copies"]) => self.list_copies(name).await,
            ("POST", ["verify"]) => self.verify(name).await,
            (
                _,
                []
                | [
                    "config" | "status" | "pause" | "resume" | "stop" | "restart" | "tasks"
                    | "topics" | "offsets" | "copies" | "verify",
                ]
                | ["topics", "reset"]
                | ["tasks", _, "status" | "restart"],
            ) => Err(wrong_method()),
            _ => Err(not_found(NO_SUCH_PATH)),
        }
    }
}

fn wrong_method() -> HttpError {
    HttpError::new(
        StatusCode::METHOD_NOT_ALLOWED,
        "HTTP 405 Method Not Allowed",
    )
}
