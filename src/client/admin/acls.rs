//! ACLs: creating, listing and deleting them, and what they decide.
//!
//! Lists and explanations come from the controller, which knows every change that has been answered.

use std::net::IpAddr;
use std::time::Duration;

use super::{Admin, check_cluster, check_code, garbled, only_result};
use crate::ClientError;
use klamm_model::{Acl, AclFilter, BrokerId, Operation, Principal, Resource, ResourceType};
use klamm_protocol::list_denials::ListedDenial;
use klamm_protocol::{create_acls, delete_acls, describe_acls, explain_access, list_denials};

/// The most ACLs of one request, well below the broker's limits.
const ACLS_PER_REQUEST_MAX: usize = 1_000;

/// Whether a principal may do something, and why.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    /// The principal that was checked.
    pub principal: Principal,
    /// The client address that was checked.
    pub address: IpAddr,
    /// The decision.
    pub allowed: bool,
    /// Whether the broker enforces a denial, rather than only counting it.
    pub enforced: bool,
    /// One of the `REASON_` constants in [`explain_access`].
    pub reason: String,
    /// The ACL that decides. Only callers with Describe on the cluster are shown ACLs.
    pub acl: Option<Acl>,
    /// If no ACL allows it: the nearest one, and why it doesn't apply (`host`, `operation`, `resource` or `principal`).
    pub nearest: Option<(Acl, String)>,
    /// The name of the role through which the ACL applies, or through which the principal is a super user.
    pub role: Option<String>,
}

/// The operations that the ACLs denied, or would have denied, since a broker started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denials {
    /// One for each combination of principal, operation and resource.
    pub listed: Vec<Denial>,
    /// The number of denials, of all principals, for which the broker's table had no room.
    pub unlisted: u64,
}

/// An operation that was denied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denial {
    /// The caller.
    pub principal: Principal,
    /// What the caller needed.
    pub operation: Operation,
    /// The type of the resource.
    pub resource_type: ResourceType,
    /// The name as the caller sent it, which may be any text.
    pub resource_name: String,
    /// How often it was denied.
    pub count: u64,
}

impl Admin {
    /// Creates ACLs. It isn't an error if they exist. After an error some of them may have been created.
    pub async fn create_acls(&self, acls: &[Acl]) -> Result<(), ClientError> {
        for acls in acls.chunks(ACLS_PER_REQUEST_MAX) {
            let creations = acls.iter().map(Into::into).collect();
            let request = create_acls::Request { creations };
            let response = self.change::<create_acls::Api>(&request).await?;
            for result in response.results {
                check_cluster("CreateAcls", result.error_code, result.error_message)?;
            }
        }
        Ok(())
    }

    /// The ACLs that the filter selects.
    pub async fn describe_acls(&self, filter: &AclFilter) -> Result<Vec<Acl>, ClientError> {
        const API: &str = "DescribeAcls";
        let request = describe_acls::Request::from(filter);
        let response = self.read::<describe_acls::Api>(&request).await?;
        check_cluster(API, response.error_code, response.error_message)?;
        let acls = response.resources.into_iter().flat_map(|it| it.into_acls());
        acls.map(|acl| acl.map_err(|error| garbled(API, error)))
            .collect()
    }

    /// Deletes the ACLs that the filter selects, and returns them. The default filter selects all.
    pub async fn delete_acls(&self, filter: &AclFilter) -> Result<Vec<Acl>, ClientError> {
        const API: &str = "DeleteAcls";
        let filters = vec![filter.into()];
        let request = delete_acls::Request { filters };
        let response = self.change::<delete_acls::Api>(&request).await?;
        let result = only_result(response.filter_results, API)?;
        check_cluster(API, result.error_code, result.error_message)?;
        let acls = result.matching_acls.into_iter().map(Acl::try_from);
        acls.map(|acl| acl.map_err(|error| garbled(API, error)))
            .collect()
    }

    /// Whether a principal that connects from an address may apply the operation to the resource. `None` stands for
    /// this client's own principal or address. Any other principal needs Describe on the cluster.
    pub async fn explain_access(
        &self,
        principal: Option<&Principal>,
        address: Option<IpAddr>,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<Explanation, ClientError> {
        (self.explain_access_with_roles(principal, &[], address, operation, resource)).await
    }

    /// Like [`Admin::explain_access`], for a principal whose token names these roles. They need Describe on the cluster.
    pub async fn explain_access_with_roles(
        &self,
        principal: Option<&Principal>,
        roles: &[String],
        address: Option<IpAddr>,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<Explanation, ClientError> {
        const API: &str = "ExplainAccess";
        let request = explain_access::Request {
            principal: principal.map(|it| it.as_str().to_owned()),
            address: address.map(|it| it.to_string()),
            operation: operation.code(),
            resource_type: resource.kind.code(),
            resource_name: resource.name.to_owned(),
            roles: roles.to_vec(),
        };
        let connection = self.client.controller_or_any().await?;
        if !roles.is_empty() {
            connection.require::<explain_access::Api>(explain_access::VERSION_OF_ROLES)?;
        }
        let response = connection.call::<explain_access::Api>(&request, Duration::ZERO);
        let response = response.await?;
        check_cluster(API, response.error_code, response.error_message)?;
        let acl = response.acl.map(Acl::try_from).transpose();
        let acl = acl.map_err(|error| garbled(API, error))?;
        let (acl, nearest) = match response.mismatch {
            Some(mismatch) => (None, acl.zip(Some(mismatch))),
            None => (acl, None),
        };
        Ok(Explanation {
            principal: (response.principal.parse::<Principal>())
                .map_err(|error| garbled(API, error))?,
            address: (response.address.parse::<IpAddr>()).map_err(|error| garbled(API, error))?,
            allowed: response.allowed,
            enforced: response.enforced,
            reason: response.reason,
            acl,
            nearest,
            role: response.role,
        })
    }

    /// The denials on one broker, of all principals or of one. Each broker counts only its own.
    pub async fn list_denials(
        &self,
        broker: BrokerId,
        principal: Option<&Principal>,
    ) -> Result<Denials, ClientError> {
        const API: &str = "ListDenials";
        let principal = principal.map(|it| it.as_str().to_owned());
        let request = list_denials::Request { principal };
        let response = self.call_broker::<list_denials::Api>(Some(broker), &request);
        let response = response.await?;
        let by = format!("broker {broker}");
        check_code(by, API, response.error_code, response.error_message)?;
        let listed: Option<_> = response.denials.into_iter().map(denial).collect();
        Ok(Denials {
            listed: listed.ok_or_else(|| garbled(API, "a denial has an unknown value"))?,
            unlisted: response.unlisted,
        })
    }
}

fn denial(listed: ListedDenial) -> Option<Denial> {
    Some(Denial {
        principal: listed.principal.parse().ok()?,
        operation: Operation::from_code(listed.operation)?,
        resource_type: ResourceType::from_code(listed.resource_type)?,
        resource_name: listed.resource_name,
        count: listed.count,
    })
}
