//! The client for a queue's searches, jobs and delivery rate, with the texts that people see.
//!
//! `rabbitmqctl` and the kubectl plugin both use it, so they do and say the same.

use std::time::{Duration, Instant};

use http::Method;
use serde::Serialize;
use serde_json::{Value, json};

use crate::{AdminClient, CallError, percent_encoded};

const FIRST_LOOK: Duration = Duration::from_millis(50);
const LOOK_EVERY: Duration = Duration::from_millis(500);
const PROGRESS_EVERY: Duration = Duration::from_secs(3);
/// While a job is followed, its queue may be without a leader for this long.
const PATIENCE: Duration = Duration::from_secs(30);
const SHOWN_CHARACTERS: usize = 80;

/// Without either, it is all messages.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Filter {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub body_contains: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Action {
    Delete,
    Move,
    Retry,
    Park,
    Unpark,
}

/// The request that starts a job.
#[derive(Clone, Debug, Serialize)]
pub struct JobOrder {
    pub action: Action,
    #[serde(flatten)]
    pub filter: Filter,
    pub to_queue: Option<String>,
    pub count: Option<u64>,
    pub rate: Option<u32>,
    pub close_consumers: bool,
    pub allow_unsafe_target: bool,
    pub execute: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Follow {
    ToItsEnd,
    Detach,
}

/// What a command prints.
#[derive(Debug)]
pub struct Report {
    pub json: Value,
    pub text: String,
    /// The job that it has followed was paused or cancelled.
    pub has_stopped: bool,
}

impl Report {
    fn of(json: Value, text: String) -> Self {
        Self { json, text, has_stopped: false }
    }
}

#[derive(Clone, Copy)]
pub struct QueueClient<'a> {
    pub client: &'a AdminClient,
    pub timeout: Duration,
    pub vhost: &'a str,
    pub queue: &'a str,
    /// Gets warnings and progress.
    pub note: &'a (dyn Fn(&str) + Sync),
}

impl QueueClient<'_> {
    async fn call(&self, method: Method, route: &str, body: Option<Value>) -> Result<Value, CallError> {
        let (vhost, queue) = (percent_encoded(self.vhost), percent_encoded(self.queue));
        let path = format!("/api/holdfast/queues/{vhost}/{queue}/{route}");
        self.client.call(method, &path, body.as_ref(), self.timeout).await
    }

    fn warn(&self, response: &Value) {
        let warnings = response["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str);
        warnings.for_each(|warning| (self.note)(&format!("Warning: {warning}")));
    }

    /// # Errors
    /// The broker has refused, or cannot be reached. So for all methods here.
    pub async fn resume_at_rate(&self, rate: u32) -> Result<Report, CallError> {
        let response = self.call(Method::POST, "resume-at-rate", Some(json!({ "rate": rate }))).await?;
        self.warn(&response);
        let text = format!(
            "Queue {} delivers at most {} a second, until it is resumed without a rate. Its backlog of {} takes about {} s.",
            printable(self.queue),
            messages(rate.into()),
            number(&response, "messages_ready"),
            number(&response, "seconds")
        );
        Ok(Report::of(response, text))
    }

    /// Counts all matches, and lists the first ones.
    ///
    /// # Errors
    /// See [`QueueClient::resume_at_rate`].
    pub async fn find(&self, filter: &Filter, show: u16) -> Result<Report, CallError> {
        let mut body = json!(filter);
        body["show"] = show.into();
        let first = self.call(Method::POST, "find", Some(body)).await?;
        let found = self.find_rest(filter, show, first).await?;
        let text = found_text(&found);
        Ok(Report::of(found, text))
    }

    async fn find_rest(&self, filter: &Filter, show: u16, mut all: Value) -> Result<Value, CallError> {
        while all["next"].is_string() {
            (self.note)(&format!("{} examined so far", messages(number(&all, "examined"))));
            let mut shown = all["messages"].as_array().cloned().unwrap_or_default();
            let mut body = json!(filter);
            (body["from"], body["show"]) = (all["next"].take(), usize::from(show).saturating_sub(shown.len()).into());
            let mut page = self.call(Method::POST, "find", Some(body)).await?;
            for count in ["examined", "matched", "matched_unacknowledged", "matched_payload_bytes"] {
                page[count] = (number(&all, count) + number(&page, count)).into();
            }
            shown.extend(page["messages"].as_array().into_iter().flatten().cloned());
            page["messages"] = shown.into();
            all = page;
        }
        Ok(all)
    }

    /// # Errors
    /// See [`QueueClient::resume_at_rate`].
    pub async fn start(&self, order: &JobOrder, follow: Follow) -> Result<Report, CallError> {
        let mut response = self.call(Method::POST, "jobs", Some(json!(order))).await?;
        if response["found"].is_object() {
            let found = self.find_rest(&order.filter, 5, response["found"].take()).await?;
            let count = number(&found, "matched").min(order.count.unwrap_or(u64::MAX));
            let text =
                format!("{}\nNothing was deleted. Add --execute to delete {}.", found_text(&found), messages(count));
            return Ok(Report::of(json!({ "found": found }), text));
        }
        self.warn(&response);
        QueueClient { queue: text(&response, "queue"), ..*self }.follow(text(&response, "id"), follow).await
    }

    /// # Errors
    /// See [`QueueClient::resume_at_rate`].
    pub async fn list(&self) -> Result<Report, CallError> {
        let jobs = self.call(Method::GET, "jobs", None).await?;
        let lines = Vec::from_iter(jobs.as_array().into_iter().flatten().map(job_text));
        let text = if lines.is_empty() { "The queue has no jobs.".to_owned() } else { lines.join("\n") };
        Ok(Report::of(jobs, text))
    }

    /// The id of the job that has not ended. A queue has at most one.
    async fn unfinished(&self) -> Result<Option<String>, CallError> {
        let jobs = self.call(Method::GET, "jobs", None).await?;
        Ok(jobs[0]["id"].as_str().filter(|_| jobs[0]["ended_ms"].is_null()).map(str::to_owned))
    }

    fn without_job(&self) -> Report {
        let text = format!("Queue {} has no unfinished job.", printable(self.queue));
        Report { json: Value::Null, text, has_stopped: true }
    }

    /// # Errors
    /// See [`QueueClient::resume_at_rate`].
    pub async fn cancel(&self) -> Result<Report, CallError> {
        let Some(id) = self.unfinished().await? else { return Ok(self.without_job()) };
        self.call(Method::DELETE, &format!("jobs/{id}"), None).await?;
        Ok(Report { has_stopped: false, ..self.follow(&id, Follow::ToItsEnd).await? })
    }

    /// # Errors
    /// See [`QueueClient::resume_at_rate`].
    pub async fn resume(&self, allow_unsafe_target: bool, follow: Follow) -> Result<Report, CallError> {
        let Some(id) = self.unfinished().await? else { return Ok(self.without_job()) };
        let body = json!({ "allow_unsafe_target": allow_unsafe_target });
        self.call(Method::POST, &format!("jobs/{id}/resume"), Some(body)).await?;
        self.follow(&id, follow).await
    }

    async fn follow(&self, id: &str, follow: Follow) -> Result<Report, CallError> {
        let (mut pause, mut heard_at, mut told_at) = (FIRST_LOOK, Instant::now(), None);
        let began = Instant::now();
        loop {
            tokio::time::sleep(pause).await;
            pause = (pause * 2).min(LOOK_EVERY);
            let job = match self.call(Method::GET, &format!("jobs/{id}"), None).await {
                Ok(job) => job,
                Err(CallError::Refused { status: 503, .. }) if heard_at.elapsed() < PATIENCE => continue,
                Err(error) => {
                    (self.note)(&format!("Job {id} cannot be followed. It does not depend on this command."));
                    return Err(error);
                }
            };
            heard_at = Instant::now();
            let state = text(&job, "state");
            if follow == Follow::Detach || !["running", "cancelling"].contains(&state) {
                return Ok(Report {
                    has_stopped: ["paused", "cancelled"].contains(&state),
                    text: job_text(&job),
                    json: job,
                });
            }
            if told_at.unwrap_or(began).elapsed() >= PROGRESS_EVERY {
                if told_at.replace(heard_at).is_none() {
                    (self.note)("The job goes on if this command is interrupted.");
                }
                (self.note)(&job_text(&job));
            }
        }
    }
}

fn number(object: &Value, field: &str) -> u64 {
    object[field].as_u64().unwrap_or(0)
}

fn text<'a>(object: &'a Value, field: &str) -> &'a str {
    object[field].as_str().unwrap_or_default()
}

fn messages(count: u64) -> String {
    if count == 1 { "1 message".to_owned() } else { format!("{count} messages") }
}

/// Clients choose names and contents, which must not steer a terminal.
/// With its control characters escaped.
pub fn printable(text: &str) -> String {
    text.chars().map(|it| if it.is_control() { it.escape_default().to_string() } else { it.to_string() }).collect()
}

fn job_text(job: &Value) -> String {
    let target = printable(text(job, "to_queue"));
    let fate = match text(job, "action") {
        "delete" => "deleted".to_owned(),
        "retry" => "sent back".to_owned(),
        "park" => format!("parked in {target}"),
        _ => format!("moved to {target}"),
    };
    let mut parts = vec![format!("{} {fate}", messages(number(job, "done")))];
    if job["ended_ms"].is_null() {
        parts.push(format!("{} of {} examined", number(job, "examined"), number(job, "total")));
    }
    let others = [
        ("held_by_consumers", "held by consumers"),
        ("consumed", "settled by consumers first"),
        ("kept", "kept, since they have no origin or another user's user_id"),
    ];
    let others = others.into_iter().filter(|(field, _)| number(job, field) > 0);
    parts.extend(others.map(|(field, what)| format!("{} {what}", number(job, field))));
    let why = match (job["reason"].as_str(), job["waits_for"].as_str()) {
        (Some(reason), _) => format!(", since {reason}"),
        (None, Some(wait)) => format!(", and waits for {wait}"),
        (None, None) => String::new(),
    };
    let (id, queue, state) = (text(job, "id"), printable(text(job, "queue")), text(job, "state"));
    format!("Job {id} on {queue} is {state}{why}: {}.", parts.join(", "))
}

fn found_text(found: &Value) -> String {
    let row = |message: &Value| {
        let state = if message["unacknowledged"] == true { "unacked" } else { "ready" };
        let age = message["age_ms"].as_u64().map_or("-".to_owned(), |ms| format!("{}s", ms / 1_000));
        let body = printable(&String::from_iter(text(message, "payload").chars().take(SHOWN_CHARACTERS)));
        let (deliveries, bytes) = (number(message, "delivery_count"), number(message, "payload_bytes"));
        format!("{}   {state:7}   {age:>8}   {deliveries:>10}   {bytes:>9}   {body}", text(message, "position"))
    };
    let mut lines = Vec::from_iter(found["messages"].as_array().into_iter().flatten().map(row));
    if !lines.is_empty() {
        lines.insert(0, format!("{:20}   {:7}   {:>8}   DELIVERIES   {:>9}", "POSITION", "STATE", "AGE", "BYTES"));
    }
    lines.push(format!("{} of {} match.", number(found, "matched"), messages(number(found, "examined"))));
    Vec::from_iter(lines.iter().map(|line| line.trim_end())).join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_says_how_far_it_is_and_what_holds_it_up() {
        let job = json!({
            "id": "0a", "queue": "bills", "action": "park", "to_queue": "bills.parked", "state": "running", "done": 1,
            "examined": 9, "total": 10, "held_by_consumers": 2, "waits_for": "consumers that hold its messages",
        });
        let expected = "Job 0a on bills is running, and waits for consumers that hold its messages: 1 message parked in \
                        bills.parked, 9 of 10 examined, 2 held by consumers.";
        assert_eq!(job_text(&job), expected);
        let job =
            json!({ "id": "0b", "queue": "a\u{1b}b", "action": "delete", "state": "done", "done": 2, "ended_ms": 1 });
        assert_eq!(job_text(&job), r"Job 0b on a\u{1b}b is done: 2 messages deleted.");
    }
}
