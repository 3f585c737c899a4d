//! The route that lists and counts the messages of a queue that match a selector. It changes nothing.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::routing::post;
use holdfast_engine::admin::request_reply_pairs::manage;
use holdfast_engine::admin::{FindRequest, FoundMessage, FoundPage};
use holdfast_machines::selector::{Selection, position_in, position_text};
use serde::{Deserialize, Deserializer};
use serde_json::{Value as Json, json};

use crate::messages::browse_move_delete::waiting_json;
use crate::request_guards::authentication::Caller;
use crate::responses::errors::Refusal;
use crate::{ApiResult, Management, Shared, json as answer, parse};

const MAX_SHOWN: u16 = 100;
/// A longer search goes on in the caller's next request.
const RESPOND_AFTER: Duration = Duration::from_secs(5);
/// A leader with many searches responds at once, without having looked.
const ASK_AGAIN: Duration = Duration::from_millis(200);
/// All that the holder of a certificate sees of a message. It administers the cluster, and reads no messages.
const WITHOUT_CONTENT: [&str; 5] = ["position", "unacknowledged", "age_ms", "delivery_count", "payload_bytes"];

pub(crate) fn router() -> Router<Arc<Management>> {
    Router::new().route("/holdfast/queues/{vhost}/{name}/find", post(find))
}

/// Reads a field that may be left out, but not be `null`: a program that has lost its selector must not get all messages.
pub(super) fn unless_missing<'de, D: Deserializer<'de>>(from: D) -> Result<Option<String>, D::Error> {
    String::deserialize(from).map(Some)
}

#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
struct FindBody {
    #[serde(deserialize_with = "unless_missing")]
    selector: Option<String>,
    #[serde(deserialize_with = "unless_missing")]
    body_contains: Option<String>,
    /// The `next` of an earlier response.
    from: Option<String>,
    show: u16,
    count_all: bool,
}

impl Default for FindBody {
    fn default() -> Self {
        Self { selector: None, body_contains: None, from: None, show: 20, count_all: true }
    }
}

async fn find(
    State(management): Shared,
    caller: Caller,
    Path((vhost, name)): Path<(String, String)>,
    body: Bytes,
) -> ApiResult {
    caller.sees(&vhost)?;
    let FindBody { selector, body_contains: body_text, from, show: shown, count_all: counts_all } = parse(&body)?;
    if shown > MAX_SHOWN {
        return Err(Refusal::bad(format!("`show` must be a number from 0 to {MAX_SHOWN}")));
    }
    let from = from.map_or(Some(Default::default()), |text| position_in(&text));
    let from = from.ok_or_else(|| Refusal::bad("`from` must be the `next` of an earlier response"))?;
    let request = FindRequest { selection: Selection { selector, body_text }, from, shown, counts_all };
    answer(search(&management, &caller, (&vhost, &name), request).await?)
}

/// Asks the queue's leader until it has all that is wanted, or the time is over.
pub(super) async fn search(
    management: &Management,
    caller: &Caller,
    (vhost, name): (&str, &str),
    mut request: FindRequest,
) -> Result<Json, Refusal> {
    let (until, mut all) = (Instant::now() + RESPOND_AFTER, FoundPage::default());
    loop {
        let (vhost, name, user) = (vhost.to_owned(), name.to_owned(), caller.identity.clone());
        let page = management.ask(manage::Find { vhost, name, user, request: Box::new(request.clone()) }).await?;
        request.shown = request.shown.saturating_sub(page.messages.len() as u16);
        all.messages.extend(page.messages);
        all = FoundPage {
            examined: all.examined + page.examined,
            matched: all.matched + page.matched,
            unacked: all.unacked + page.unacked,
            body_bytes: all.body_bytes + page.body_bytes,
            next: page.next,
            ..all
        };
        let wants_more = (request.counts_all || request.shown > 0) && Instant::now() < until;
        let Some(next) = page.next.filter(|_| wants_more) else { break };
        if std::mem::replace(&mut request.from, next) == next {
            tokio::time::sleep(ASK_AGAIN).await;
        }
    }
    let shown = |found| found_json(found, !caller.identity.is_admin_certificate());
    Ok(json!({
        "examined": all.examined,
        "matched": all.matched,
        "matched_unacknowledged": all.unacked,
        "matched_payload_bytes": all.body_bytes,
        "messages": all.messages.iter().map(shown).collect::<Json>(),
        "next": all.next.map(position_text),
    }))
}

fn found_json(found: &FoundMessage, shows_content: bool) -> Json {
    let Json::Object(mut fields) = waiting_json(&found.message) else { return Json::Null };
    fields.retain(|name, _| !["expires_in_ms", "rests_for_ms"].contains(&name.as_str()));
    fields.insert("position".into(), position_text(found.message.at).into());
    fields.insert("unacknowledged".into(), found.is_unacked.into());
    fields.insert("age_ms".into(), found.age_ms.into());
    fields.retain(|name, _| shows_content || WITHOUT_CONTENT.contains(&name.as_str()));
    Json::Object(fields)
}
