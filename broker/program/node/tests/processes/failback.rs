//! A former primary becomes its successor's standby in its own data directory, and then the primary again.

use std::os::unix::fs::symlink;
use std::path::Path;
use std::sync::Arc;

use holdfast_e2e::ledger::Ledger;
use holdfast_e2e::producers_and_consumers::{declare_durable_queue, fixed_endpoints};
use http::Method;
use serde_json::{Value, json};

use crate::archive::{QUEUE, assert_holds, json_of, produce, run, text};
use crate::cluster_fixture::{TIMEOUT, eventually, program};
use crate::new_member_fixture::NewMembers;
use crate::only_in_ci::restore_in_place::ended;

/// One member, with the variables that the operator would give it.
struct Site {
    member: NewMembers,
    variables: Vec<(&'static str, String)>,
}

fn archives(own: &Path, source: Option<&Path>) -> Vec<(&'static str, String)> {
    let source = source.map(|url| ("HOLDFAST_SOURCE", json!({ "store": { "url": url }, "standby": true })));
    let own = ("HOLDFAST_ARCHIVE", json!({ "store": { "url": own }, "intervalSeconds": 1 }));
    source.into_iter().chain([own]).map(|(name, value)| (name, value.to_string())).collect()
}

impl Site {
    async fn start(variables: Vec<(&'static str, String)>) -> Self {
        let mut site = Self { member: NewMembers::prepare_with("", 1, |config| config.cluster_id = None), variables };
        site.restart().await;
        site
    }

    /// Returns the cluster id of its data.
    async fn restart(&mut self) -> Value {
        self.member.kill(0);
        let mut command = self.member.command(0);
        self.member.start_by(0, command.envs(self.variables.clone()));
        self.member.answers(0).await["clusterId"].take()
    }

    fn bootstrap(&self, id: &str) -> Value {
        let user = json!({ "name": "guest", "password": "guest" });
        json!({ "clusterId": id, "members": self.member.listed(), "user": user, "defaultReplicationFactor": 1 })
    }

    async fn send(&self, method: Method, path: &str, body: Value) {
        self.member.call(0, method, path, Some(&body)).await.unwrap();
    }

    async fn until(&self, path: &str, is_reached: impl Fn(&Value) -> bool) -> Value {
        eventually(path, || async { self.member.get(0, path).await.filter(&is_reached) }).await
    }

    async fn promote(&self, id: &str, how: &str) {
        self.until("/v1/source", |source| source["stage"] == "following").await;
        self.send(Method::POST, "/v1/source/apply", json!({ "bootstrap": self.bootstrap(id), "promotion": how })).await;
    }

    async fn publish(&self, producer: u32, ledger: &Arc<Ledger>) {
        let endpoints = fixed_endpoints(vec![self.member.uri(0)]);
        produce((producer, QUEUE, 50), &endpoints, ledger, None).await.unwrap().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_former_primary_drops_its_data_only_for_its_successor_and_serves_again() {
    let (dir, ledger) = (tempfile::tempdir().unwrap(), Arc::new(Ledger::default()));
    let [first, link, second, third] = ["east", "link", "west", "east/term-2"].map(|name| dir.path().join(name));
    [&first, &second].into_iter().for_each(|path| std::fs::create_dir(path).unwrap());
    symlink(&first, &link).unwrap();
    let check = |source: &Path, id: &str, record: &str, more: &[&str]| {
        let args = ["archive", "check-demotion", "--patience=0", "--cluster-id", id, "--fencing-record", record];
        run(program().args(args).args(more).envs(archives(&first, Some(source))))
    };
    let mut east = Site::start(archives(&link, None)).await;
    east.send(Method::POST, "/v1/bootstrap", east.bootstrap("east-1")).await;
    declare_durable_queue(&fixed_endpoints(vec![east.member.uri(0)]), QUEUE, TIMEOUT).await.unwrap();
    east.publish(1, &ledger).await;
    let mut west = Site::start(archives(&second, Some(&first))).await;
    west.until("/v1/source", |source| source["messages"] == 50).await;
    let profiles = west.until("/v1/source/profiles", |it| it["primary"].is_object()).await;
    let (primary, standby) = (&profiles["primary"], &profiles["standby"]);
    assert!(primary["ca"].is_string() && primary["ca"] != standby["ca"], "{profiles}");
    assert_eq!((&primary["listeners"], &standby["listeners"]), (&json!(["amqp"]), &json!(["amqp"])));
    ended(&check(&second, "east-1", "1-1", &["--accept-loss"]), 78, &["no fencing record"]);

    // The primary cannot reach its archive during the failover.
    std::fs::remove_file(&link).unwrap();
    west.promote("west-1", "failover").await;
    assert_eq!(west.member.ended(0), Some(75));
    let listed = json_of(program().args(["archive", "list", text(&first)]));
    let record = listed["superseded"]["fencingRecord"].as_str().unwrap();
    ended(&check(&second, "east-1", record, &["--accept-loss"]), 75, &["no complete base"]);
    west.restart().await;
    west.publish(2, &ledger).await;
    west.until("/v1/archive", |archive| archive["lastExactPoint"].is_object()).await;
    ended(&check(&second, "east-1", record, &[]), 75, &["not archived yet"]);
    ended(&check(&second, "east-1", record, &["--accept-loss"]), 0, &["can be dropped"]);

    symlink(&first, &link).unwrap();
    east.variables.push(("HOLDFAST_DEMOTED_CLUSTER", "another".into()));
    assert_eq!(east.restart().await, "east-1");
    east.until("/v1/archive", |archive| archive["superseded"]["tailArchived"] == true).await;
    ended(&check(&second, "east-1", "1-1", &[]), 78, &["the current fencing record is", record]);
    ended(&check(&second, "another", record, &[]), 78, &["not written by cluster another"]);
    ended(&check(&first, "east-1", record, &[]), 78, &["not written by the successor"]);
    let without_parts = dir.path().join("damaged");
    std::fs::create_dir(&without_parts).unwrap();
    symlink(second.join("pages"), without_parts.join("pages")).unwrap();
    ended(&check(&without_parts, "east-1", record, &[]), 65, &["cannot read the successor's archive", "parts/"]);
    ended(&check(&second, "east-1", record, &[]), 0, &["can be dropped"]);

    east.variables = archives(&third, Some(&second));
    east.variables.push(("HOLDFAST_DEMOTED_CLUSTER", "east-1".into()));
    assert_eq!(east.restart().await, Value::Null);
    east.promote("east-2", "switchover").await;
    west.send(Method::PUT, "/v1/archive/hand-over", json!({ "id": "1" })).await;
    assert_eq!(east.member.ended(0), Some(75));
    assert_eq!(east.restart().await, "east-2", "the variable does not touch a later term");
    assert_holds(fixed_endpoints(vec![east.member.uri(0)]), QUEUE, &ledger).await;
    ended(&check(&second, "east-1", record, &[]), 78, &["out of date"]);
    east.until("/v1/archive", |archive| archive["lastExactPoint"].is_object()).await;
    ended(&run(program().args(["archive", "verify", text(&first)])), 0, &[]);
}
