//! The reasons why this member may close a Kafka connection.
//!
//! Their text is meant for the log, because the Kafka protocol has no way to send a reason to the client.

use holdfast_kafka::Code;
use holdfast_machines::time::Duration;

#[derive(Debug, thiserror::Error)]
pub(super) enum CloseReason {
    /// The client layer has ended the connection, for example at an administrator's request.
    #[error("{0}")]
    Dismissed(String),
    #[error("Kafka clients are served once all members run this release")]
    UpgradeUnfinished,
    /// The client may retry: a limit is reached, or the cluster serves no clients.
    #[error("{0}")]
    Unavailable(String),
    #[error("{0}")]
    LoginDenied(String),
    #[error("it has not logged in within {} s", .0.as_secs())]
    LoginTimedOut(Duration),
    #[error("its request has more than 100 MiB, or it uses TLS or another protocol on this port")]
    RequestTooLarge,
    #[error("{0}")]
    MalformedRequest(String),
    #[error("the waiting requests of all clients exceed {max_mib} MiB: send smaller ones")]
    WaitingRequests { max_mib: u64 },
    #[error("its user's clients have left too many responses unread")]
    UnreadResponses,
    #[error("too many of its batches were rejected")]
    TooManyRejections,
    #[error("its transaction seems stuck before sending its offsets, and continues after a reconnect")]
    OffsetsAwaited,
    #[error("a batch with acks=0 has failed with error code {}", .0.0)]
    SilentBatchFailed(Code),
}
