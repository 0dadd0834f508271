//! Tiered topics, backups and restores.

use std::time::Duration;

use super::{Admin, check_code};
use crate::ClientError;
use crate::connection::Purpose;
use klamm_model::{BrokerId, TopicId};
use klamm_protocol::api::Api;
use klamm_protocol::list_restore_points::ClusterPoints;
use klamm_protocol::{
    check_backup, describe_backup, describe_remote, erase_backup, list_restore_points, restore,
    restore_backup, start_backup,
};

/// These requests work on whole topics in the store, and some read or write all of their records.
const STORE_WAIT: Duration = Duration::from_secs(24 * 60 * 60);

/// Returns the response of a broker, unless it has an error.
macro_rules! checked {
    ($broker:expr, $name:literal, $response:expr) => {{
        let (mut response, subject) = ($response, format!("broker {}", $broker));
        check_code(
            subject,
            $name,
            response.error_code,
            response.error_message.take(),
        )
        .map(|()| response)
    }};
}

impl Admin {
    /// What the partitions that a broker leads have in the bucket: those of one topic, or all.
    pub async fn describe_remote(
        &self,
        broker: BrokerId,
        topic: Option<&str>,
    ) -> Result<describe_remote::Response, ClientError> {
        let request = describe_remote::Request {
            topic: topic.map(String::from),
        };
        self.call_broker::<describe_remote::Api>(Some(broker), &request)
            .await
    }

    /// Has a broker upload everything that is waiting. It doesn't wait for the uploads.
    pub async fn start_backup(&self, broker: BrokerId) -> Result<(), ClientError> {
        let asked = self.call_broker::<start_backup::Api>(Some(broker), &start_backup::Request {});
        checked!(broker, "StartBackup", asked.await?).map(drop)
    }

    /// What a broker knows of the restore points. Only the active controller lists their topics.
    pub async fn describe_backup(
        &self,
        broker: BrokerId,
        lists_topics: bool,
    ) -> Result<describe_backup::Response, ClientError> {
        let request = describe_backup::Request { lists_topics };
        let asked = self.call_broker::<describe_backup::Api>(Some(broker), &request);
        checked!(broker, "DescribeBackup", asked.await?)
    }

    /// The restore points in a broker's bucket: those of one cluster, or of all.
    pub async fn list_restore_points(
        &self,
        broker: BrokerId,
        cluster: Option<&str>,
    ) -> Result<Vec<ClusterPoints>, ClientError> {
        let cluster_id = cluster.map(String::from);
        let request = list_restore_points::Request { cluster_id };
        let asked = self.call_store::<list_restore_points::Api>(broker, &request);
        Ok(checked!(broker, "ListRestorePoints", asked.await?)?.clusters)
    }

    /// Has all leaders list their objects, and start to repair what is missing. Returns the problems that they have found.
    pub async fn check_backup(&self, broker: BrokerId) -> Result<Vec<String>, ClientError> {
        let (mut request, mut problems) = (check_backup::Request::default(), Vec::new());
        loop {
            let asked = self.call_store::<check_backup::Api>(broker, &request);
            let page = checked!(broker, "CheckBackup", asked.await?)?;
            problems.extend(page.problems);
            (request.topic_id, request.partition) = (page.topic_id, page.partition);
            if page.topic_id == TopicId::NONE {
                return Ok(problems);
            }
        }
    }

    /// Does one of the two passes of [`erase_backup`]. Returns what couldn't be erased.
    pub async fn erase_backup(
        &self,
        broker: BrokerId,
        deletes: bool,
    ) -> Result<Vec<String>, ClientError> {
        let (mut request, mut problems) = (erase_backup::Request::default(), Vec::new());
        request.deletes = deletes;
        loop {
            let asked = self.call_store::<erase_backup::Api>(broker, &request);
            let page = checked!(broker, "EraseBackup", asked.await?)?;
            problems.extend(page.problems);
            (request.topic_id, request.partition) = (page.topic_id, page.partition);
            if page.topic_id == TopicId::NONE {
                return Ok(problems);
            }
        }
    }

    /// Has a broker create the next topics of a restore.
    pub async fn restore_backup(
        &self,
        broker: BrokerId,
        request: &restore_backup::Request,
    ) -> Result<restore_backup::Response, ClientError> {
        let asked = self.call_store::<restore_backup::Api>(broker, request);
        checked!(broker, "RestoreBackup", asked.await?)
    }

    /// Like [`Self::restore_backup`], with fewer options.
    pub async fn restore(
        &self,
        broker: BrokerId,
        request: &restore::Request,
    ) -> Result<restore::Response, ClientError> {
        let asked = self.call_store::<restore::Api>(broker, request);
        checked!(broker, "Restore", asked.await?)
    }

    async fn call_store<A: Api>(
        &self,
        broker: BrokerId,
        request: &A::Request,
    ) -> Result<A::Response, ClientError> {
        self.client.learn_of(broker).await?;
        let connection = self.client.broker(broker, Purpose::Control).await?;
        connection.call::<A>(request, STORE_WAIT).await
    }
}
