//! The kubectl plugin's commands for an incident on a queue: `pause-queue`, `resume-queue`, `unacked` and
//! `close-connection`.
//!
//! They call the brokers directly and change no Kubernetes resource, so neither the operator nor a GitOps tool undoes
//! their effect.

use anyhow::{Context as _, Result, anyhow};
use clap::Args;
use holdfast_admin::jobs::{QueueClient, Report};
use holdfast_admin::{CallError, percent_encoded};
use http::Method;
use kube::ResourceExt;
use serde_json::{Value, json};

use crate::{
    admin_client::{Broker, Brokers},
    kube_client::{Connection, object_name},
    output::{Exit, Output, table},
    status::{is_ready, span},
};

#[derive(Args)]
pub struct QueueArguments {
    /// The MessageQueueCluster. Default: the only one in the namespace
    #[arg(value_parser = object_name)]
    cluster: Option<String>,
    /// The queue's name in the broker
    #[arg(long)]
    queue: String,
    /// Its virtual host
    #[arg(long, default_value = "/")]
    vhost: String,
}

#[derive(Args)]
pub struct ResumeArguments {
    #[command(flatten)]
    of: QueueArguments,
    /// Deliver at most this many messages a second, until the queue is resumed without a rate
    #[arg(long)]
    rate: Option<u32>,
}

#[derive(Args)]
pub struct ListArguments {
    #[command(flatten)]
    of: QueueArguments,
    /// The size of a page
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=500))]
    count: u16,
    /// Continue where an earlier page has ended
    #[arg(long, value_name = "NEXT", allow_hyphen_values = true)]
    after: Option<String>,
}

#[derive(Args)]
pub struct CloseArguments {
    /// The MessageQueueCluster. Default: the only one in the namespace
    #[arg(value_parser = object_name)]
    cluster: Option<String>,
    /// The connection's name, as `unacked` shows it
    #[arg(long, value_name = "NAME", required_unless_present = "broker_user")]
    connection: Option<String>,
    /// Close all connections of this user instead, such as after a change of its password
    #[arg(long, value_name = "NAME", conflicts_with = "connection")]
    broker_user: Option<String>,
}

impl QueueArguments {
    fn title(&self) -> String {
        format!("queue '{}' in vhost '{}'", self.queue, self.vhost)
    }

    fn path(&self) -> String {
        format!("queues/{}/{}", percent_encoded(&self.vhost), percent_encoded(&self.queue))
    }

    async fn call(&self, connection: &Connection, method: Method, action: &str) -> Result<Value> {
        let broker = reach(connection, self.cluster.as_deref()).await?;
        let result = broker.call(method, &format!("/api/holdfast/{}/{action}", self.path())).await;
        self.explained(&broker, result).await
    }

    /// Prints what `work` reports.
    pub async fn report(
        &self,
        connection: &Connection,
        output: Output,
        work: impl AsyncFnOnce(QueueClient<'_>) -> Result<Report, CallError>,
    ) -> Result<Exit> {
        let broker = reach(connection, self.cluster.as_deref()).await?;
        let report = self.explained(&broker, work(broker.queue(&self.vhost, &self.queue)).await).await?;
        output.print(&report.json, &report.text).map(|()| if report.has_stopped { Exit::Bad } else { Exit::Done })
    }

    /// A broker that does not know a route says only "Not Found".
    async fn explained<T>(&self, broker: &Broker, result: Result<T, CallError>) -> Result<T> {
        match result {
            Err(error @ CallError::Refused { status: 404, .. }) => {
                Err(match broker.get(&format!("/api/{}?columns=name", self.path())).await {
                    Ok(_) if error.to_string().contains("there is no queue") => anyhow!(error).context(self.title()),
                    Ok(_) => anyhow!("the brokers are too old for this: set the cluster's spec.version to a newer one"),
                    Err(_) => anyhow!("there is no {}", self.title()),
                })
            }
            result => result.with_context(|| self.title()),
        }
    }
}

/// Any member serves these requests.
pub async fn reach(connection: &Connection, cluster: Option<&str>) -> Result<Broker> {
    let names = connection.cluster(cluster).await?.names();
    let brokers = Brokers::of(connection, &names).await?;
    let mut failure =
        anyhow!("no member is ready; `kubectl holdfast status {} -n {}` says why", names.cluster, names.namespace);
    for pod in connection.pods(&names).await?.into_iter().filter(is_ready) {
        match brokers.connect(&pod.name_any()).await {
            Ok(broker) => return Ok(broker),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

pub async fn pause(connection: &Connection, output: Output, arguments: QueueArguments) -> Result<Exit> {
    arguments.call(connection, Method::POST, "pause").await?;
    let text =
        format!("{} is paused until `resume-queue`. Publishing, TTLs and length limits continue.", arguments.title());
    output.print(&json!({ "paused": true }), &text).map(|()| Exit::Done)
}

pub async fn resume(connection: &Connection, output: Output, arguments: ResumeArguments) -> Result<Exit> {
    let ResumeArguments { of: arguments, rate } = arguments;
    if let Some(rate) = rate {
        return arguments.report(connection, output, async |it| it.resume_at_rate(rate).await).await;
    }
    arguments.call(connection, Method::POST, "resume").await?;
    output.print(&json!({ "paused": false }), &format!("{} delivers again.", arguments.title())).map(|()| Exit::Done)
}

pub async fn unacked(connection: &Connection, output: Output, arguments: ListArguments) -> Result<Exit> {
    let ListArguments { of, count, after } = arguments;
    let action = format!("unacked?count={count}&after={}", percent_encoded(&after.unwrap_or_default()));
    let page = of.call(connection, Method::GET, &action).await?;
    output.print(&page, &screen(&page)).map(|()| Exit::Done)
}

pub async fn close(connection: &Connection, output: Output, arguments: CloseArguments) -> Result<Exit> {
    let broker = reach(connection, arguments.cluster.as_deref()).await?;
    if let Some(user) = arguments.broker_user {
        return close_all_of(&user, &broker, output).await;
    }
    let name = arguments.connection.unwrap_or_default();
    match broker.call(Method::DELETE, &format!("/api/connections/{}", percent_encoded(&name))).await {
        Err(CallError::Refused { status: 404, .. }) => {
            Err(anyhow!("there is no connection '{name}'; it may have ended"))
        }
        result => result.with_context(|| format!("cannot close the connection '{name}'")),
    }?;
    let text = format!("'{name}' is closed. Its unacknowledged messages return to their queues.");
    output.print(&json!({ "closed": name }), &text).map(|()| Exit::Done)
}

async fn close_all_of(user: &str, broker: &Broker, output: Output) -> Result<Exit> {
    let path = format!("/api/connections/username/{}", percent_encoded(user));
    let failure = || format!("cannot close the connections of user '{user}'");
    let listed = broker.get(&format!("{path}?columns=name")).await.with_context(failure)?;
    broker.call(Method::DELETE, &path).await.with_context(failure)?;
    let closed = listed.as_array().map_or(0, Vec::len);
    output
        .print(&json!({ "closed": closed }), &format!("Closed connections of '{user}': {closed}."))
        .map(|()| Exit::Done)
}

fn screen(page: &Value) -> String {
    let Some(messages) = page["messages"].as_array().filter(|messages| !messages.is_empty()) else {
        return "No unacknowledged messages.".to_owned();
    };
    let row = |message: &Value| {
        let age = message["age_ms"].as_i64().map_or("-".to_owned(), |ms| span(ms / 1000));
        let connection = &message["connection"];
        let texts =
            [&message["group"], &message["consumer_tag"], &connection["user_provided_name"], &connection["name"]];
        let texts = texts.map(|text| text.as_str().filter(|text| !text.is_empty()).unwrap_or("-").to_owned());
        [age, message["delivery_count"].to_string()].into_iter().chain(texts).collect()
    };
    let rows = table(&["AGE", "REDELIVERIES", "GROUP", "CONSUMER", "CLIENT", "CONNECTION"], messages.iter().map(row));
    match page["next"].as_str() {
        Some(next) => {
            format!("{rows}\n\n{} of {}. For the next page, add --after={next}", messages.len(), page["total"])
        }
        None => rows,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_shows_what_is_known_and_how_to_go_on() {
        let connection = json!({ "name": "10.0.0.7:5 -> m", "user_provided_name": "billing" });
        let messages = json!([
            { "age_ms": 180_000, "delivery_count": 2, "group": "a\nb", "consumer_tag": "c1", "connection": connection },
            { "age_ms": null, "delivery_count": 0, "group": null, "consumer_tag": "", "connection": null },
        ]);
        let expected = [
            "AGE   REDELIVERIES   GROUP   CONSUMER   CLIENT    CONNECTION",
            "3m    2              a\\nb    c1         billing   10.0.0.7:5 -> m",
            "-     0              -       -          -         -",
            "",
            "2 of 9. For the next page, add --after=xyz",
        ];
        assert_eq!(screen(&json!({ "total": 9, "messages": messages, "next": "xyz" })), expected.join("\n"));
    }
}
