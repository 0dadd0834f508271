//! Limits on the amount of metadata.

/// Limits for one request and for the whole cluster. A broker may be configured with lower ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MetadataLimits {
    /// New partitions in one request, over all its topics. Same as in Kafka's controller.
    pub partitions_per_request_max: usize,
    /// Partitions of one topic. librdkafka can't use a topic that has more.
    pub partitions_per_topic_max: usize,
    /// Partitions in the whole cluster.
    pub partitions_per_cluster_max: usize,
    /// Topics in the whole cluster.
    pub topics_max: usize,
    /// Bytes of one config value. Same as in Kafka's controller.
    pub config_value_bytes_max: usize,
    /// Groups with configs of their own.
    pub configured_groups_max: usize,
    /// The shortest session timeout in a group's configs.
    pub group_session_ms_min: i32,
    /// The longest one.
    pub group_session_ms_max: i32,
    /// Users with a password in the whole cluster.
    pub users_max: usize,
    /// ACLs in the whole cluster.
    pub acls_max: usize,
    /// Members of roles in the whole cluster. A principal counts once for each of its roles.
    pub role_memberships_max: usize,
    /// Roles of one principal. Each of them makes decisions about the principal slower.
    pub roles_per_member_max: usize,
    /// Entities with a quota in the whole cluster.
    pub quota_entities_max: usize,
    /// Credentials, ACLs, filters, members or entities in one request, and ACLs that it deletes. Same as in Kafka's
    /// controller.
    pub access_changes_per_request_max: usize,
    /// Comparisons of a filter with an ACL in one request, during which the controller decides nothing else.
    pub acl_comparisons_max: usize,
}

impl Default for MetadataLimits {
    fn default() -> Self {
        MetadataLimits {
            partitions_per_request_max: 10_000,
            partitions_per_topic_max: 100_000,
            partitions_per_cluster_max: 1_000_000,
            topics_max: 200_000,
            config_value_bytes_max: 32_767,
            configured_groups_max: 10_000,
            group_session_ms_min: 1,
            group_session_ms_max: i32::MAX,
            users_max: 100_000,
            acls_max: 100_000,
            role_memberships_max: 100_000,
            roles_per_member_max: 100,
            quota_entities_max: 100_000,
            access_changes_per_request_max: 10_000,
            acl_comparisons_max: 1_000_000,
        }
    }
}
