//! Defines every call of the brokers' admin HTTP API, with its method, path, body and reply.
//!
//! `docs/admin-api.md` says what the calls do.

use bytes::Bytes;
use http::Method;

use crate::call_trait::Body;
use crate::*;

/// A row is `Name { parts of the path }: METHOD "route" ? "query", Body => Reply;`. It becomes a struct with these
/// parts and a field `body`. The compiler checks that route and query use exactly the parts.
macro_rules! calls {
    ($(
        $(#[$doc:meta])*
        $call:ident $({ $($part:ident: $type:ty),* })?: $method:ident $route:literal $(? $query:literal)? $(, $body:ty)?
            => $reply:ty;
    )*) => {
        $(#[doc = concat!("`", stringify!($method), " ", $route, "`.")]
        $(#[$doc])*
        pub struct $call {
            $($(pub $part: $type,)*)?
            $(pub body: $body,)?
        }

        impl Call for $call {
            const METHOD: Method = Method::$method;
            const ROUTE: &'static str = $route;
            type Reply = $reply;

            fn path(&self) -> String {
                std::fmt::format(format_args!(
                    concat!($route $(, "?", $query)?)
                    $($(, $part = percent_encoded(&self.$part.to_string()))*)?
                ))
            }

            $(fn body(&self) -> serde_json::Result<Bytes> {
                <$body as Body>::to_bytes(&self.body)
            })?
        })*

        #[cfg(test)]
        const ALL: &[&str] = &[$(concat!(stringify!($method), " ", $route)),*];
    };
}

calls! {
    GetHealth: GET "/v1/health" => Health;
    FoundCluster: POST "/v1/bootstrap", Bootstrap => Done;
    GetMembers: GET "/v1/members" => KnownMembers;
    PutMembers: PUT "/v1/members", ExpectedMembers => Done;
    RemoveMember { name: String }: DELETE "/v1/members/{name}" => Done;
    PutReplication: PUT "/v1/replication", Replication => Done;
    PutWatermark: PUT "/v1/memory-watermark", WantedWatermark => Watermark;
    Reload: POST "/v1/reload" => Reloaded;
    Restart: POST "/v1/restart" => Done;
    /// Ends `canary.holdMachineVersion` until the member restarts.
    ReleaseMachineVersion: POST "/v1/machine-version/release" => Done;
    /// Resumes only the links that a restore has paused.
    ResumeLinks: POST "/v1/links/resume" => Done;
    /// Only the leader of the metadata group can answer.
    GetRebalance: GET "/v1/rebalance" => Rebalance;
    DrainLeaders: POST "/v1/drain-leaders", Drain => Drained;
    GetGroups { limit: usize }: GET "/v1/groups" ? "limit={limit}" => RaftGroupList;
    TransferLeader { id: u64 }: POST "/v1/groups/{id}/transfer", Transfer => Done;
    /// Gives up the messages that only this member's diverged replicas have.
    DiscardDiverged: POST "/v1/diverged/discard" => Done;

    GetUsers: GET "/v1/users" => Users;
    PutUser { name: String }: PUT "/v1/users/{name}", Password => Done;
    DeleteUser { name: String }: DELETE "/v1/users/{name}" => Done;

    GetQueues { limit: usize }: GET "/v1/queues" ? "limit={limit}" => Queues;
    DeleteQueue { vhost: String, name: String, if_empty: bool, if_unused: bool }:
        DELETE "/v1/queues/{vhost}/{name}" ? "if-empty={if_empty}&if-unused={if_unused}" => Done;
    ActOnQueue { vhost: String, name: String }: POST "/v1/queues/{vhost}/{name}/actions", QueueAction => Done;
    CloseQueues { vhost: String }: PUT "/v1/closed-queues/{vhost}", ClosedQueues => Done;
    ReopenQueues { vhost: String }: DELETE "/v1/closed-queues/{vhost}" => Done;
    GetPolicies: GET "/v1/policies" => Policies;
    PutPolicy { vhost: String, name: String }: PUT "/v1/policies/{vhost}/{name}", Policy => Done;
    DeletePolicy { vhost: String, name: String }: DELETE "/v1/policies/{vhost}/{name}" => Done;
    GetOperatorPolicies: GET "/v1/operator-policies" => Policies;
    PutOperatorPolicy { vhost: String, name: String }: PUT "/v1/operator-policies/{vhost}/{name}", Policy => Done;
    DeleteOperatorPolicy { vhost: String, name: String }: DELETE "/v1/operator-policies/{vhost}/{name}" => Done;

    TakeBarrier: POST "/v1/backup/barriers", BarrierRequest => Barrier;
    GetHolds: GET "/v1/backup/barriers" => Holds;
    RenewHold { id: String }: PUT "/v1/backup/barriers/{id}", HoldRenewal => Done;
    ReleaseHold { id: String }: DELETE "/v1/backup/barriers/{id}" => Done;

    GetArchive: GET "/v1/archive" => ArchiveStatus;
    /// Only the leader of the metadata group can answer this and the next call.
    PutArchiveBackup { name: String }: PUT "/v1/archive/backups/{name}", ArchiveBackupRequest => ArchiveBackup;
    ReleaseArchiveBackup { name: String }: DELETE "/v1/archive/backups/{name}" => Done;
    PutHandOver: PUT "/v1/archive/hand-over", HandOverRequest => Done;

    GetSource: GET "/v1/source" => SourceProgress;
    GetProfiles: GET "/v1/source/profiles" => Profiles;
    ReadSource: PUT "/v1/source", SourceOrder => SourceProgress;
    ApplySource: POST "/v1/source/apply", ApplySourceRequest => SourceProgress;
    DiscardSource: DELETE "/v1/source" => Done;

    GetRestore: GET "/v1/restore" => RestoreProgress;
    /// The body is the backup's manifest.
    BeginRestore { backup: String, sha256: String }:
        PUT "/v1/restore/{backup}/manifest" ? "sha256={sha256}", Encoded => RestoreProgress;
    GetRestoreFiles { backup: String, member: String }:
        GET "/v1/restore/{backup}/members/{member}/files" => ReceivedFiles;
    /// The body is the file, which [`AdminClient::upload`] sends.
    PutRestoreFile { backup: String, member: String, name: String }:
        PUT "/v1/restore/{backup}/members/{member}/files/{name}" => Done;
    ApplyRestore { backup: String }: POST "/v1/restore/{backup}/apply", Bootstrap => RestoreProgress;
    DiscardRestore { backup: String }: DELETE "/v1/restore/{backup}" => Done;
    /// The body is a step of the restore, in the encoding of replicated commands.
    RestoreInPlace: POST "/v1/restore-in-place", Encoded => StepDone;
    /// The body is a batch of messages for one queue, in the encoding of replicated commands.
    AppendLost: POST "/v1/lost-messages", Encoded => LostProgress;
    GetQueueRestore { vhost: String, name: String }: GET "/v1/restore-in-place/{vhost}/{name}" => RestoreId;
    GetVhostRestore { vhost: String }: GET "/v1/restore-in-place/{vhost}" => RestoreId;

    FreezeMember: POST "/v1/recovery/freeze", Freeze => Frozen;
    TakeInventory: GET "/v1/recovery/survey" => RawInventory;
    /// The body is a [`PlanRequest`].
    PlanRecovery: POST "/v1/recovery/plan", Encoded => RecoveryPlan;
    /// The body is a [`PartRequest`].
    PrepareRecovery: POST "/v1/recovery/prepare", Encoded => PartDone;
    /// The body is a [`PartRequest`].
    ApplyRecovery: POST "/v1/recovery/apply", Encoded => PartDone;
    PlanQueueRecovery: POST "/v1/recovery/queues/plan", QueueRecovery => QueueRecoveryPlan;
    ApplyQueueRecovery: POST "/v1/recovery/queues/apply", QueueRecovery => Done;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stay_in_their_place_in_the_path() {
        let (vhost, name) = ("/".to_owned(), "a b?c#{vhost}".to_owned());
        let path = DeleteQueue { vhost, name, if_empty: true, if_unused: false }.path();
        assert_eq!(path, "/v1/queues/%2F/a%20b%3Fc%23%7Bvhost%7D?if-empty=true&if-unused=false");
        assert_eq!(RemoveMember { name: "../users/app".into() }.path(), "/v1/members/..%2Fusers%2Fapp");
        assert_eq!(ReleaseHold { id: "b-1".into() }.path(), "/v1/backup/barriers/b-1");
    }

    #[test]
    fn the_manual_lists_every_call() {
        let manual = include_str!("../../../../docs/admin-api.md");
        for call in ALL {
            let is_listed = ['`', '?'].iter().any(|end| manual.contains(&format!("`{call}{end}")));
            assert!(is_listed, "docs/admin-api.md lacks `{call}`");
        }
    }
}
