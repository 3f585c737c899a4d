//! Lists the Kafka requests and versions that the broker supports, and handles request and response headers.
//!
//! ```text
//! request:   │ size (4) │ API key (2) │ version (2) │ correlation id (4) │ client id │ tags │ body │
//! response:  │ size (4) │ correlation id (4) │ tags │ body │
//! ```
//!
//! Only flexible versions have tags. A new request needs a row in `apis!`, and its fields in [`crate::messages`].

use bytes::Bytes;
use holdfast_machines::MachineVersion;
use holdfast_machines::codec::Pieces;

use crate::Code;
use crate::codec::{Format, MAX_ELEMENTS, Malformed, Reader, TOO_MANY, Wire, Writer};
use crate::messages::*;

/// In place of the first flexible version, for a request that has none.
const NEVER: i16 = i16::MAX;
pub(crate) const PRODUCE: i16 = 0;
const FETCH: i16 = 1;
const SASL_HANDSHAKE: i16 = 17;
const SASL_AUTHENTICATE: i16 = 36;
const API_VERSIONS: i16 = 18;
/// These are advertised from [`MachineVersion::TRANSACTIONS`] on, and so are the later versions of Produce.
const ABOUT_TRANSACTIONS: [i16; 8] = [24, 25, 26, 27, 28, 61, 65, 66];
const PRODUCE_WITHOUT_TRANSACTIONS: i16 = 9;
/// The next one is advertised from [`MachineVersion::FETCH_BY_ID`] on.
const FETCH_BY_NAME: i16 = 12;
/// These are advertised from [`MachineVersion::KAFKA_ACLS`] on.
const ABOUT_ACCESS: [i16; 5] = [30, 31, 48, 50, 51];
/// It is advertised from [`MachineVersion::CLIENT_QUOTAS`] on.
const ALTER_CLIENT_QUOTAS: i16 = 49;
/// Only Produce requests may be larger. The others are decoded and answered within one round.
const MAX_OTHER_BYTES: usize = 8 << 20;

struct Api {
    range: ApiRange,
    flexible_from: i16,
}

/// Makes [`Request`], [`Response`] and the list for ApiVersions from one table, so that they cannot disagree.
macro_rules! apis {
    ($($key:literal $name:ident [$lowest:literal, $highest:literal, $flexible:expr] $request:ident $response:ident)*) => {
        const APIS: &[Api] =
            &[$(Api { range: ApiRange { key: $key, lowest: $lowest, highest: $highest }, flexible_from: $flexible }),*];

        #[derive(Clone, Debug)]
        pub enum Request { $($name($request)),* }

        #[derive(Clone, Debug)]
        pub enum Response { $($name($response)),* }

        impl Request {
            fn key(&self) -> i16 {
                match self { $(Self::$name(_) => $key),* }
            }
        }

        apis!(@bodies Request $($key $name)*);
        apis!(@bodies Response $($key $name)*);
    };
    (@bodies $kind:ident $($key:literal $name:ident)*) => {
        impl $kind {
            fn read(key: i16, input: &mut Reader) -> Result<Self, Malformed> {
                match key {
                    $($key => Ok(Self::$name(Wire::read(input)?)),)*
                    _ => Err(Malformed("its API key is unknown")),
                }
            }

            fn write(&self, out: &mut Writer) {
                match self { $(Self::$name(body) => body.write(out)),* }
            }
        }
    };
}

// Key, name, [lowest version, highest, first flexible one]. Produce is rejected below version 3, but librdkafka
// compresses only if version 0 is advertised.
apis! {
    0 Produce [0, 12, 9] ProduceRequest ProduceResponse
    1 Fetch [4, 13, 12] FetchRequest FetchResponse
    2 ListOffsets [1, 7, 6] ListOffsetsRequest ListOffsetsResponse
    3 Metadata [0, 12, 9] MetadataRequest MetadataResponse
    8 OffsetCommit [2, 9, 8] OffsetCommitRequest OffsetCommitResponse
    9 OffsetFetch [1, 9, 6] OffsetFetchRequest OffsetFetchResponse
    10 FindCoordinator [0, 4, 3] FindCoordinatorRequest FindCoordinatorResponse
    11 JoinGroup [0, 9, 6] JoinGroupRequest JoinGroupResponse
    12 Heartbeat [0, 4, 4] HeartbeatRequest HeartbeatResponse
    13 LeaveGroup [0, 5, 4] LeaveGroupRequest LeaveGroupResponse
    14 SyncGroup [0, 5, 4] SyncGroupRequest SyncGroupResponse
    15 DescribeGroups [0, 5, 5] DescribeGroupsRequest DescribeGroupsResponse
    16 ListGroups [0, 5, 3] ListGroupsRequest ListGroupsResponse
    17 SaslHandshake [0, 1, NEVER] SaslHandshakeRequest SaslHandshakeResponse
    18 ApiVersions [0, 4, 3] ApiVersionsRequest ApiVersionsResponse
    19 CreateTopics [2, 7, 5] CreateTopicsRequest CreateTopicsResponse
    20 DeleteTopics [1, 6, 4] DeleteTopicsRequest DeleteTopicsResponse
    21 DeleteRecords [0, 2, 2] DeleteRecordsRequest DeleteRecordsResponse
    22 InitProducerId [0, 4, 2] InitProducerIdRequest InitProducerIdResponse
    24 AddPartitionsToTxn [0, 3, 3] AddPartitionsToTxnRequest TxnPartitionsResponse
    25 AddOffsetsToTxn [0, 4, 3] AddOffsetsToTxnRequest AddOffsetsToTxnResponse
    26 EndTxn [0, 5, 3] EndTxnRequest EndTxnResponse
    27 WriteTxnMarkers [1, 1, 1] WriteTxnMarkersRequest WriteTxnMarkersResponse
    28 TxnOffsetCommit [0, 5, 3] TxnOffsetCommitRequest TxnPartitionsResponse
    29 DescribeAcls [1, 3, 2] DescribeAclsRequest DescribeAclsResponse
    30 CreateAcls [1, 3, 2] CreateAclsRequest CreateAclsResponse
    31 DeleteAcls [1, 3, 2] DeleteAclsRequest DeleteAclsResponse
    32 DescribeConfigs [1, 4, 4] DescribeConfigsRequest DescribeConfigsResponse
    33 AlterConfigs [0, 2, 2] AlterConfigsRequest AlterConfigsResponse
    35 DescribeLogDirs [0, 4, 2] DescribeLogDirsRequest DescribeLogDirsResponse
    36 SaslAuthenticate [0, 2, 2] SaslAuthenticateRequest SaslAuthenticateResponse
    37 CreatePartitions [0, 3, 2] CreatePartitionsRequest CreatePartitionsResponse
    42 DeleteGroups [0, 2, 2] DeleteGroupsRequest DeleteGroupsResponse
    44 IncrementalAlterConfigs [0, 1, 1] IncrementalAlterConfigsRequest AlterConfigsResponse
    45 AlterPartitionReassignments [0, 1, 0] ReassignRequest ReassignResponse
    46 ListPartitionReassignments [0, 0, 0] ListReassignmentsRequest ListReassignmentsResponse
    47 OffsetDelete [0, 0, NEVER] OffsetDeleteRequest OffsetDeleteResponse
    48 DescribeClientQuotas [0, 1, 1] DescribeQuotasRequest DescribeQuotasResponse
    49 AlterClientQuotas [0, 1, 1] AlterQuotasRequest AlterQuotasResponse
    50 DescribeUserScramCredentials [0, 0, 0] DescribeCredentialsRequest DescribeCredentialsResponse
    51 AlterUserScramCredentials [0, 0, 0] AlterCredentialsRequest AlterCredentialsResponse
    60 DescribeCluster [0, 1, 0] DescribeClusterRequest DescribeClusterResponse
    61 DescribeProducers [0, 0, 0] DescribeProducersRequest DescribeProducersResponse
    65 DescribeTransactions [0, 0, 0] DescribeTransactionsRequest DescribeTransactionsResponse
    66 ListTransactions [0, 2, 0] ListTransactionsRequest ListTransactionsResponse
    68 ConsumerGroupHeartbeat [0, 1, 0] ConsumerGroupHeartbeatRequest ConsumerGroupHeartbeatResponse
    69 ConsumerGroupDescribe [0, 1, 0] ConsumerGroupDescribeRequest ConsumerGroupDescribeResponse
}

fn api(key: i16) -> Option<&'static Api> {
    APIS.iter().find(|api| api.range.key == key)
}

/// A request's header. A response names neither its kind nor its version, so it is encoded and decoded with this.
#[derive(Clone, Debug, Default)]
pub struct Header {
    pub key: i16,
    pub version: i16,
    /// The client's number for the request, which the response repeats.
    pub correlation: i32,
    /// Its `client.id`. The client chooses it freely, so it proves nothing.
    pub client: String,
    /// The number of elements in the request's arrays, once it is decoded.
    pub elements: usize,
}

/// Why a connection is closed: the protocol has no response to these.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadRequest {
    #[error("its Kafka request is malformed: {0}")]
    Malformed(#[from] Malformed),
    #[error(
        "version {version} of the Kafka request with API key {key} is not supported; see docs/kafka-differences.md"
    )]
    Unsupported { key: i16, version: i16 },
}

impl Header {
    /// Reads up to the header's tags. The client id has the old encoding even in flexible versions, so `input` must have
    /// the default format.
    pub(crate) fn read(input: &mut Reader) -> Result<Header, Malformed> {
        let (key, version) = (Wire::read(input)?, Wire::read(input)?);
        Ok(Header { key, version, correlation: Wire::read(input)?, client: Wire::read(input)?, elements: 0 })
    }

    fn is_supported(&self) -> bool {
        api(self.key).is_some_and(|api| (api.range.lowest..=api.range.highest).contains(&self.version))
    }

    /// An unknown version of ApiVersions is answered in version 0.
    pub(crate) fn format(&self) -> Format {
        let version = if self.is_supported() { self.version } else { 0 };
        Format { version, is_flexible: api(self.key).is_some_and(|api| version >= api.flexible_from) }
    }

    /// The response, if this is the header of ApiVersions.
    pub fn api_versions(&self, cluster: MachineVersion) -> Response {
        let code = if self.is_supported() { Code::NONE } else { Code::UNSUPPORTED_VERSION };
        let has_transactions = cluster >= MachineVersion::TRANSACTIONS;
        let offered = |Api { range, .. }: &Api| match range.key {
            FETCH if cluster < MachineVersion::FETCH_BY_ID => Some(ApiRange { highest: FETCH_BY_NAME, ..*range }),
            key if cluster < MachineVersion::KAFKA_ACLS && ABOUT_ACCESS.contains(&key) => None,
            ALTER_CLIENT_QUOTAS if cluster < MachineVersion::CLIENT_QUOTAS => None,
            _ if has_transactions => Some(range.clone()),
            PRODUCE => Some(ApiRange { highest: PRODUCE_WITHOUT_TRANSACTIONS, ..*range }),
            key => (!ABOUT_TRANSACTIONS.contains(&key)).then(|| range.clone()),
        };
        let apis = APIS.iter().filter_map(offered).collect();
        Response::ApiVersions(ApiVersionsResponse { code, apis, has_transactions })
    }
}

impl Request {
    /// Decodes a frame without its size.
    ///
    /// # Errors
    /// The request is malformed or not supported.
    pub fn decode(frame: Bytes) -> Result<(Header, Request), BadRequest> {
        Self::decode_within(frame, MAX_ELEMENTS)
    }

    /// As [`Request::decode`], but `None` if the request has more than `max_elements`.
    pub fn decode_if_small(frame: Bytes, max_elements: usize) -> Option<Result<(Header, Request), BadRequest>> {
        Some(Self::decode_within(frame, max_elements)).filter(|it| !matches!(it, Err(BadRequest::Malformed(TOO_MANY))))
    }

    fn decode_within(frame: Bytes, max_elements: usize) -> Result<(Header, Request), BadRequest> {
        let (size, input) = (frame.len(), &mut Reader::new(frame, Format::default()));
        let header @ Header { key, version, .. } = Header::read(input)?;
        // A client sends ApiVersions before it knows what is supported, so every version gets a response (KIP-511).
        if key != API_VERSIONS && !header.is_supported() {
            return Err(BadRequest::Unsupported { key, version });
        }
        if key != PRODUCE && size > MAX_OTHER_BYTES {
            return Err(Malformed("it has more than 8 MiB").into());
        }
        (input.format, input.elements_left) = (header.format(), max_elements);
        input.skip_tags()?;
        let request = Request::read(key, input)?;
        Ok((Header { elements: max_elements - input.elements_left, ..header }, request))
    }

    /// Whether a small request is little work and has a small response, whatever the cluster holds.
    pub fn is_proportionate(&self) -> bool {
        match self {
            Request::Produce(_)
            | Request::InitProducerId(_)
            | Request::AddPartitionsToTxn(_)
            | Request::AddOffsetsToTxn(_)
            | Request::TxnOffsetCommit(_)
            | Request::EndTxn(_)
            | Request::ListOffsets(_)
            | Request::DeleteRecords(_)
            | Request::FindCoordinator(_)
            | Request::DescribeCluster(_)
            | Request::Heartbeat(_)
            | Request::LeaveGroup(_)
            | Request::OffsetCommit(_)
            | Request::OffsetDelete(_) => true,
            // Otherwise its response lists the whole assignment.
            Request::ConsumerGroupHeartbeat(it) => it.rebalance_ms < 0 && it.owned.is_none(),
            _ => false,
        }
    }

    /// Whether a frame without its size is meant to be part of a login, even if it is malformed.
    pub fn is_sasl(frame: &[u8]) -> bool {
        [SASL_HANDSHAKE, SASL_AUTHENTICATE].iter().any(|key| frame.starts_with(&key.to_be_bytes()))
    }

    /// A header for the highest version that can carry the request, as a client would choose it.
    pub fn header(&self, correlation: i32) -> Header {
        let version = match self {
            Request::Fetch(fetch) if fetch.topics_by_id.is_empty() => FETCH_BY_NAME,
            _ => api(self.key()).map_or(0, |api| api.range.highest),
        };
        Header { key: self.key(), version, correlation, ..Header::default() }
    }

    /// The frame with its size.
    pub fn encode(&self, header: &Header) -> Bytes {
        let mut out = Writer::default();
        // Space for the size.
        0_i32.write(&mut out);
        header.key.write(&mut out);
        header.version.write(&mut out);
        header.correlation.write(&mut out);
        header.client.write(&mut out);
        out.format = header.format();
        out.no_tags();
        self.write(&mut out);
        out.into_frame().into_bytes()
    }
}

impl Response {
    /// The frame with its size.
    pub fn encode(&self, to: &Header) -> Pieces {
        let mut out = Writer::new(to.format());
        0_i32.write(&mut out);
        to.correlation.write(&mut out);
        // The header of ApiVersions never has tags, so that a client can read it whatever version it has asked for.
        if to.key != API_VERSIONS {
            out.no_tags();
        }
        self.write(&mut out);
        out.into_frame()
    }

    /// Decodes a frame without its size.
    ///
    /// # Errors
    /// It is not a response to this request.
    pub fn decode(frame: Bytes, to: &Header) -> Result<Response, Malformed> {
        let input = &mut Reader::trusting(frame, to.format());
        if i32::read(input)? != to.correlation {
            return Err(Malformed("it responds to another request"));
        }
        if to.key != API_VERSIONS {
            input.skip_tags()?;
        }
        Response::read(to.key, input)
    }
}
