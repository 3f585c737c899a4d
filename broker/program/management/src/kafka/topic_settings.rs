//! Routes that read and change the settings of a Kafka topic.

use std::collections::BTreeMap;

use axum::body::Bytes;
use axum::extract::{Path, State};
use holdfast_kafka::Failure;
use holdfast_kafka::messages::{
    Alteration, Config, DescribeConfigsRequest, Edit, IncrementalAlterConfigsRequest, Resource,
};
use holdfast_kafka::supported_apis::{Request, Response};
use serde_json::{Value as Json, json};

use super::session::{KafkaSession, Subject};
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::{ApiResult, Shared, done, json as answer, parse};

/// The protocol's numbers for a kind of resource, for the sources of a value, and for edits.
const TOPIC: i8 = 2;
const FROM_TOPIC: i8 = 1;
const FROM_BROKER: i8 = 4;
const SET: i8 = 0;
const DELETE: i8 = 1;
/// No setting has a longer name or value, and the protocol could not carry every longer one.
const MAX_TEXT_BYTES: usize = 16 << 10;

pub(super) async fn describe(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
) -> ApiResult {
    let mut session = KafkaSession::open_to_describe(&management, &caller, &vhost)?;
    let resources = vec![Resource { kind: TOPIC, name: name.clone(), keys: None }];
    let request = Request::DescribeConfigs(DescribeConfigsRequest { resources, ..Default::default() });
    let Response::DescribeConfigs(mut response) = session.call(&request).await? else {
        return Err(Refusal::unexpected_reply());
    };
    let described = response.resources.pop().ok_or_else(Refusal::unexpected_reply)?;
    Subject::Topic(&name).check(described.code)?;
    let setting = |Config { name, value, source, .. }| {
        let source = match source {
            FROM_TOPIC => "topic",
            FROM_BROKER => "broker",
            _ => "default",
        };
        json!({ "name": name, "value": value, "source": source })
    };
    answer(described.configs.into_iter().map(setting).collect())
}

/// Changes only the settings that the body names. Null returns one to its default.
pub(super) async fn change(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    let mut session = KafkaSession::open(&management, &caller, &vhost)?;
    let edit = |(name, value)| match value {
        Json::Null => Edit { name, operation: DELETE, value: None },
        Json::String(text) => Edit { name, operation: SET, value: Some(text) },
        other => Edit { name, operation: SET, value: Some(other.to_string()) },
    };
    let edits: Vec<Edit> = parse::<BTreeMap<String, Json>>(&body)?.into_iter().map(edit).collect();
    if edits.iter().any(|it| it.name.len() + it.value.as_ref().map_or(0, String::len) > MAX_TEXT_BYTES) {
        return Err(Refusal::bad(format!("a setting has more than {MAX_TEXT_BYTES} bytes")));
    }
    let resources = vec![Alteration { kind: TOPIC, name: name.clone(), edits }];
    let request = Request::IncrementalAlterConfigs(IncrementalAlterConfigsRequest { resources, validate_only: false });
    let Response::IncrementalAlterConfigs(mut response) = session.call(&request).await? else {
        return Err(Refusal::unexpected_reply());
    };
    let altered = response.resources.pop().ok_or_else(Refusal::unexpected_reply)?;
    Subject::Topic(&name).check(Failure { code: altered.code, text: altered.text })?;
    done()
}
