//! The Kafka error codes that Holdfast sends to clients, named as in Apache Kafka.

/// The code decides whether a client retries, joins its group again, or gives up. So it is chosen for that effect where
/// Holdfast's reason has no name in Kafka.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Code(pub i16);

impl Code {
    pub const UNKNOWN_SERVER_ERROR: Code = Code(-1);
    pub const NONE: Code = Code(0);
    pub const OFFSET_OUT_OF_RANGE: Code = Code(1);
    pub const CORRUPT_MESSAGE: Code = Code(2);
    pub const UNKNOWN_TOPIC_OR_PARTITION: Code = Code(3);
    pub const LEADER_NOT_AVAILABLE: Code = Code(5);
    pub const REQUEST_TIMED_OUT: Code = Code(7);
    pub const MESSAGE_TOO_LARGE: Code = Code(10);
    pub const OFFSET_METADATA_TOO_LARGE: Code = Code(12);
    pub const COORDINATOR_LOAD_IN_PROGRESS: Code = Code(14);
    pub const COORDINATOR_NOT_AVAILABLE: Code = Code(15);
    pub const NOT_COORDINATOR: Code = Code(16);
    pub const INVALID_TOPIC_EXCEPTION: Code = Code(17);
    pub const NOT_ENOUGH_REPLICAS: Code = Code(19);
    pub const INVALID_REQUIRED_ACKS: Code = Code(21);
    pub const ILLEGAL_GENERATION: Code = Code(22);
    pub const INCONSISTENT_GROUP_PROTOCOL: Code = Code(23);
    pub const INVALID_GROUP_ID: Code = Code(24);
    pub const UNKNOWN_MEMBER_ID: Code = Code(25);
    pub const INVALID_SESSION_TIMEOUT: Code = Code(26);
    pub const REBALANCE_IN_PROGRESS: Code = Code(27);
    pub const INVALID_COMMIT_OFFSET_SIZE: Code = Code(28);
    pub const TOPIC_AUTHORIZATION_FAILED: Code = Code(29);
    pub const GROUP_AUTHORIZATION_FAILED: Code = Code(30);
    pub const CLUSTER_AUTHORIZATION_FAILED: Code = Code(31);
    pub const UNSUPPORTED_SASL_MECHANISM: Code = Code(33);
    pub const UNSUPPORTED_VERSION: Code = Code(35);
    pub const TOPIC_ALREADY_EXISTS: Code = Code(36);
    pub const INVALID_PARTITIONS: Code = Code(37);
    pub const INVALID_REPLICATION_FACTOR: Code = Code(38);
    pub const INVALID_REPLICA_ASSIGNMENT: Code = Code(39);
    pub const INVALID_CONFIG: Code = Code(40);
    pub const INVALID_REQUEST: Code = Code(42);
    pub const POLICY_VIOLATION: Code = Code(44);
    pub const OUT_OF_ORDER_SEQUENCE_NUMBER: Code = Code(45);
    pub const INVALID_PRODUCER_EPOCH: Code = Code(47);
    pub const INVALID_TXN_STATE: Code = Code(48);
    pub const INVALID_PRODUCER_ID_MAPPING: Code = Code(49);
    pub const INVALID_TRANSACTION_TIMEOUT: Code = Code(50);
    pub const CONCURRENT_TRANSACTIONS: Code = Code(51);
    pub const TRANSACTIONAL_ID_AUTHORIZATION_FAILED: Code = Code(53);
    pub const SECURITY_DISABLED: Code = Code(54);
    pub const OPERATION_NOT_ATTEMPTED: Code = Code(55);
    pub const SASL_AUTHENTICATION_FAILED: Code = Code(58);
    pub const NON_EMPTY_GROUP: Code = Code(68);
    pub const GROUP_ID_NOT_FOUND: Code = Code(69);
    pub const FETCH_SESSION_ID_NOT_FOUND: Code = Code(70);
    pub const UNSUPPORTED_COMPRESSION_TYPE: Code = Code(76);
    pub const MEMBER_ID_REQUIRED: Code = Code(79);
    pub const GROUP_MAX_SIZE_REACHED: Code = Code(81);
    pub const FENCED_INSTANCE_ID: Code = Code(82);
    pub const NO_REASSIGNMENT_IN_PROGRESS: Code = Code(85);
    pub const GROUP_SUBSCRIBED_TO_TOPIC: Code = Code(86);
    pub const INVALID_RECORD: Code = Code(87);
    pub const UNSTABLE_OFFSET_COMMIT: Code = Code(88);
    pub const PRODUCER_FENCED: Code = Code(90);
    pub const RESOURCE_NOT_FOUND: Code = Code(91);
    pub const DUPLICATE_RESOURCE: Code = Code(92);
    pub const UNACCEPTABLE_CREDENTIAL: Code = Code(93);
    pub const UNKNOWN_TOPIC_ID: Code = Code(100);
    pub const TRANSACTIONAL_ID_NOT_FOUND: Code = Code(105);
    pub const FENCED_MEMBER_EPOCH: Code = Code(110);
    pub const UNRELEASED_INSTANCE_ID: Code = Code(111);
    pub const UNSUPPORTED_ASSIGNOR: Code = Code(112);
    pub const STALE_MEMBER_EPOCH: Code = Code(113);
    pub const MISMATCHED_ENDPOINT_TYPE: Code = Code(114);
    pub const TRANSACTION_ABORTABLE: Code = Code(120);
    pub const INVALID_REGULAR_EXPRESSION: Code = Code(128);

    /// Whether producers send a batch again that has failed with this code.
    pub fn is_retried_by_producers(self) -> bool {
        matches!(
            self,
            Code::UNKNOWN_TOPIC_OR_PARTITION
                | Code::LEADER_NOT_AVAILABLE
                | Code::REQUEST_TIMED_OUT
                | Code::NOT_ENOUGH_REPLICAS
        )
    }

    /// Whether a batch has failed because of its transaction, so that all later ones would.
    pub fn fails_transaction(self) -> bool {
        matches!(
            self,
            Code::INVALID_PRODUCER_EPOCH
                | Code::INVALID_TXN_STATE
                | Code::INVALID_PRODUCER_ID_MAPPING
                | Code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
                | Code::TRANSACTION_ABORTABLE
        )
    }

    pub fn because(self, text: impl Into<String>) -> Failure {
        Failure { code: self, text: Some(text.into()) }
    }
}

/// An error code, with a text for the responses that can carry one. The default is success.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Failure {
    pub code: Code,
    pub text: Option<String>,
}

impl From<Code> for Failure {
    fn from(code: Code) -> Failure {
        Failure { code, text: None }
    }
}
