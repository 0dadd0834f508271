//! Keeps a queue consumer in its share group.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::task::JoinHandle;
use tokio::time::sleep;
use uuid::Uuid;

use super::RETRY_TIME_MAX;
use crate::admin::check_code;
use crate::coordinator::{Coordinator, Retries};
use crate::{Client, ClientError};
use klamm_model::{ErrorCode, lock};
use klamm_protocol::share_group_heartbeat::{Api, Request, Response};

const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;
const RETRY_DELAY: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub(super) struct Membership {
    pub member: Arc<Member>,
    heartbeats: JoinHandle<()>,
}

#[derive(Debug)]
pub(super) struct Member {
    pub id: String,
    pub topics: Vec<String>,
    coordinator: Coordinator,
    /// The error of the last heartbeat, if repeating it won't help.
    failure: Mutex<Option<ClientError>>,
}

impl Membership {
    pub async fn join(
        client: &Client,
        group: &str,
        topics: Vec<String>,
    ) -> Result<Membership, ClientError> {
        let member = Arc::new(Member {
            id: Uuid::new_v4().to_string(),
            topics,
            coordinator: Coordinator::new(client.clone(), group),
            failure: Mutex::default(),
        });
        let joined = Retries::new(client, RETRY_TIME_MAX)
            .run(|| member.heartbeat(JOIN_EPOCH))
            .await?;
        Ok(Membership {
            heartbeats: tokio::spawn(member.clone().stay(joined)),
            member,
        })
    }

    pub fn check(&self) -> Result<(), ClientError> {
        lock(&self.member.failure).clone().map_or(Ok(()), Err)
    }

    /// If this fails, the coordinator removes the member after its session timeout.
    pub async fn leave(self) {
        self.heartbeats.abort();
        _ = self.member.heartbeat(LEAVE_EPOCH).await;
    }
}

impl Drop for Membership {
    fn drop(&mut self) {
        self.heartbeats.abort();
    }
}

impl Member {
    pub fn group(&self) -> &str {
        self.coordinator.key()
    }

    async fn stay(self: Arc<Self>, joined: Response) {
        use ErrorCode::{FencedMemberEpoch, GroupIdNotFound, UnknownMemberId};
        let (mut epoch, mut last) = (JOIN_EPOCH, Ok::<_, ClientError>(joined));
        loop {
            let (mut pause, mut failure) = (RETRY_DELAY, None);
            match last {
                Ok(it) => {
                    (epoch, pause) = (
                        it.member_epoch,
                        Duration::from_millis(it.heartbeat_interval_ms.unsigned_abs().into()),
                    )
                }
                Err(error) => match error.code() {
                    Some(FencedMemberEpoch | GroupIdNotFound | UnknownMemberId)
                        if epoch != JOIN_EPOCH =>
                    {
                        epoch = JOIN_EPOCH
                    }
                    _ => failure = Some(error).filter(|it| !it.is_retriable()),
                },
            }
            *lock(&self.failure) = failure;
            sleep(pause).await;
            last = self.heartbeat(epoch).await;
        }
    }

    async fn heartbeat(&self, member_epoch: i32) -> Result<Response, ClientError> {
        let request = Request {
            group_id: self.group().into(),
            member_id: self.id.clone(),
            member_epoch,
            rack_id: None,
            subscribed_topic_names: (member_epoch == JOIN_EPOCH).then(|| self.topics.clone()),
        };
        let mut response = self
            .coordinator
            .call::<Api>(&request, Duration::ZERO, |it| Some(it.error_code))
            .await?;
        check_code(
            "the coordinator",
            "ShareGroupHeartbeat",
            response.error_code,
            response.error_message.take(),
        )?;
        Ok(response)
    }
}
