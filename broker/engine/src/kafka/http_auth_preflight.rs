//! Works out in advance which permissions a Kafka request needs, so that an external HTTP authorization server can be
//! asked for them.
//!
//! It does so with a dry run of the request's permission checks. A check that is missing here is denied to the users of
//! that server.

use holdfast_access::Gate;
use holdfast_kafka::groups::{Access, groups_of};
use holdfast_kafka::messages::{OfTopic, OfTopicId};
use holdfast_kafka::supported_apis::{Header, Request};
use holdfast_kafka::topics::{Address, Changes, View};

use super::coordinator_forwarding::pattern_of;
use super::request_context::RequestContext;
use super::required_permissions::PartitionRequest;
use crate::clients::gate::http_authorization;

/// Whether the gate has all that `checks` need. If not, the connection is woken when it has more.
fn are_decided(context: &mut RequestContext<'_>, checks: impl FnOnce(&View<'_>)) -> bool {
    let RequestContext { conn, user, shared, cluster, cx, .. } = context;
    let (Some(delegation), Some(meta)) = (user.identity.delegation(), cluster.metadata()) else { return true };
    let gate = Gate::new(meta, &user.identity, &user.vhost);
    http_authorization::preflight(*conn, delegation, cx, |cx| {
        checks(&View {
            meta,
            vhost: &user.vhost,
            catalog: &shared.catalog,
            checked: &Default::default(),
            gate,
            defaults: &cx.config.topic_defaults,
        })
    })
}

fn check_partition<R: PartitionRequest>(_request: &R, topic: &str, index: i32, view: &View<'_>) {
    let _ = view.partition(topic, index, R::OPERATION);
}

fn check_partitions<T>(
    request: &impl PartitionRequest,
    topics: &[OfTopic<T>],
    index: impl Fn(&T) -> i32,
    view: &View<'_>,
) {
    for topic in topics {
        for partition in &topic.partitions {
            check_partition(request, &topic.name, index(partition), view);
        }
    }
}

/// For the first request of a connection, which subscribes to `pattern`.
pub(super) fn may_start(request: &Request, pattern: Option<&String>, context: &mut RequestContext<'_>) -> bool {
    are_decided(context, |view| match request {
        Request::Produce(it) => {
            check_partitions(it, &it.topics, |it| it.index, view);
            it.transactional_id.iter().for_each(|id| _ = view.admit_transactional_id(id));
        }
        Request::DescribeProducers(it) => check_partitions(it, &it.topics, |index| *index, view),
        Request::Fetch(it) => {
            check_partitions(it, &it.topics, |it| it.index, view);
            for OfTopicId { id, topic } in &it.topics_by_id {
                let Some(name) = view.name_to_fetch(*id) else { continue };
                topic.partitions.iter().for_each(|partition| check_partition(it, &name, partition.index, view));
            }
        }
        Request::ListOffsets(it) => check_partitions(it, &it.topics, |it| it.index, view),
        Request::DeleteRecords(it) => check_partitions(it, &it.topics, |it| it.index, view),
        Request::DescribeLogDirs(it) => match &it.topics {
            Some(topics) => check_partitions(it, topics, |index| *index, view),
            None => view.topics().for_each(|topic| check_partition(it, &topic.name, 0, view)),
        },
        // A producer without a transactional id needs no permission.
        Request::InitProducerId(_) if groups_of(request).is_none() => {}
        Request::JoinGroup(_)
        | Request::SyncGroup(_)
        | Request::Heartbeat(_)
        | Request::LeaveGroup(_)
        | Request::ConsumerGroupHeartbeat(_)
        | Request::OffsetCommit(_)
        | Request::OffsetDelete(_)
        | Request::OffsetFetch(_)
        | Request::DescribeGroups(_)
        | Request::ConsumerGroupDescribe(_)
        | Request::DeleteGroups(_)
        | Request::ListGroups(_)
        | Request::InitProducerId(_)
        | Request::AddPartitionsToTxn(_)
        | Request::AddOffsetsToTxn(_)
        | Request::TxnOffsetCommit(_)
        | Request::EndTxn(_)
        | Request::WriteTxnMarkers(_)
        | Request::DescribeTransactions(_)
        | Request::ListTransactions(_) => {
            Access::of(request, view, String::new());
            if pattern_of(request, pattern).is_some() {
                view.topics().for_each(|topic| _ = view.may_read(&topic.name));
            }
        }
        // These have `may_respond`.
        Request::Metadata(_)
        | Request::DescribeCluster(_)
        | Request::FindCoordinator(_)
        | Request::CreateTopics(_)
        | Request::DeleteTopics(_)
        | Request::CreatePartitions(_)
        | Request::DescribeConfigs(_)
        | Request::AlterConfigs(_)
        | Request::IncrementalAlterConfigs(_)
        | Request::AlterPartitionReassignments(_)
        | Request::ListPartitionReassignments(_)
        | Request::DescribeClientQuotas(_) => {}
        // These depend on the user's tags.
        Request::DescribeAcls(_)
        | Request::CreateAcls(_)
        | Request::DeleteAcls(_)
        | Request::AlterClientQuotas(_)
        | Request::DescribeUserScramCredentials(_)
        | Request::AlterUserScramCredentials(_) => {}
        // These need no login.
        Request::ApiVersions(_) | Request::SaslHandshake(_) | Request::SaslAuthenticate(_) => {}
    })
}

/// For a Produce request that starts while earlier ones are under way. Those pass the gate again.
pub(super) fn may_start_early(request: &Request, context: &mut RequestContext<'_>) -> bool {
    context.user.identity.delegation().is_none_or(|it| !it.is_about_to_forget()) && may_start(request, None, context)
}

/// For a request that needs only the metadata.
pub(super) fn may_respond(header: &Header, request: &Request, own: &Address, context: &mut RequestContext<'_>) -> bool {
    are_decided(context, |view| drop(view.respond(request, header, own, &mut Changes::default())))
}

/// Only the response to such a request has the names to check. If one was undecided, the request is made again.
pub(super) fn must_repeat(request: &Request, context: &mut RequestContext<'_>) -> bool {
    use Request::{
        ConsumerGroupDescribe, DescribeGroups, DescribeTransactions, ListGroups, ListTransactions, OffsetFetch,
    };
    matches!(
        request,
        ListGroups(_)
            | OffsetFetch(_)
            | ListTransactions(_)
            | DescribeTransactions(_)
            | DescribeGroups(_)
            | ConsumerGroupDescribe(_)
    ) && context
        .user
        .identity
        .delegation()
        .is_some_and(|it| http_authorization::send_authorization_queries(context.conn, it, context.cx))
}
