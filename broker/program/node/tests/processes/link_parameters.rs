//! Shovels and upstreams in the management API and `rabbitmqctl`: who may set and see what, and where passwords are shown.
//!
//! Every URI names this cluster.

use http::Method;
use serde_json::{Value, json};

use crate::cluster_fixture::{Cluster, TIMEOUT, eventually};
use crate::management::{User, guest};
use crate::management_guards::peak_mib;
use crate::rabbitmqctl::Ctl;

const NONE: Value = Value::Null;
const PASSWORD: &str = "not-for-all-eyes";

/// Sets an upstream that no policy uses, for tests of what keeps parameters.
pub async fn set_upstream(cluster: &Cluster) {
    let (path, upstream) = ("/api/parameters/federation-upstream/%2F/kept", json!({"value": {"uri": "amqp://"}}));
    cluster.call(&cluster.members()[0], Method::PUT, path, Some(&upstream), TIMEOUT).await.unwrap();
}

fn local_shovel(vhost: &str) -> Value {
    let uri = format!("amqp:///{vhost}");
    json!({"src-uri": uri, "src-queue": "in", "dest-uri": uri, "dest-queue": "out"})
}

fn with(mut value: Value, key: &str, field: impl Into<Value>) -> Value {
    value[key] = field.into();
    json!({ "value": value })
}

/// Waits until the first link of this name has this value in a field, and returns the link.
async fn link_with(user: &User<'_>, name: &str, field: &str, value: Value) -> Value {
    eventually(&format!("link {name} with {field} {value}"), || async {
        let links = user.get("links").await;
        links.as_array()?.iter().find(|link| link["name"] == name).filter(|link| link[field] == value).cloned()
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn links_are_set_shown_and_controlled_as_each_user_may() {
    let cluster = Cluster::start_with(&["--members", "1"]).await;
    cluster.ready().await;
    let member = &cluster.members()[0];
    let root = guest(member.management);
    let users = [("maker", "policymaker"), ("rival", "policymaker"), ("viewer", "management")];
    let all = json!({"configure": ".*", "write": ".*", "read": ".*"});
    root.steps(&[("PUT", "vhosts/shop", NONE, 201), ("PUT", "permissions/shop/guest", all.clone(), 204)]).await;
    for (name, tag) in users {
        let user = json!({"password": PASSWORD, "tags": tag});
        root.steps(&[
            ("PUT", &format!("users/{name}"), user, 201),
            ("PUT", &format!("permissions/shop/{name}"), all.clone(), 201),
        ])
        .await;
    }
    let [maker, rival, viewer] = users.map(|(name, _)| User { at: member.management, name, password: PASSWORD });
    let far = format!("amqp://maker:{PASSWORD}@{}/shop", member.amqp);
    policymakers_stay_within_their_rights(&maker, &viewer, &format!("amqp://{}", member.admin)).await;
    only_administrators_and_the_author_see_a_password([&root, &maker], [&rival, &viewer], &far).await;
    status_has_rabbitmqs_fields(&viewer, &member.name, &format!("amqp://{}/shop", member.amqp)).await;
    links_are_paused_and_restarted(&root, &maker, &rival, &viewer).await;
    definitions_bring_links_after_their_queues(&root, &maker).await;
    let folder = tempfile::tempdir().unwrap();
    commands(&Ctl::new("rabbitmqctl", folder.path(), &cluster)).await;
    what_cannot_run_is_reported_when_it_is_set(&root).await;
    root.steps(&[("DELETE", "vhosts/shop", NONE, 204), ("DELETE", "vhosts/copy", NONE, 204)]).await;
    assert_eq!([root.get("parameters").await, root.get("links").await], [json!([]), json!([])]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transferred_link_outlives_its_former_author() {
    let cluster = Cluster::start_with(&["--members", "1"]).await;
    cluster.ready().await;
    let at = cluster.members()[0].management;
    let path = "holdfast/users/guest/transfer-links";
    guest(at)
        .steps(&[
            ("PUT", "vhosts/shop", NONE, 201),
            ("PUT", "users/heir", json!({"password": PASSWORD, "tags": "administrator"}), 201),
            ("PUT", "users/maker", json!({"password": PASSWORD, "tags": "policymaker"}), 201),
            ("PUT", "parameters/shovel/shop/s", json!({"value": local_shovel("shop")}), 201),
            ("POST", path, json!({"to": "nobody"}), 400),
            ("POST", path, json!({"to": "heir"}), 204),
        ])
        .await;
    let [heir, maker] = ["heir", "maker"].map(|name| User { at, name, password: PASSWORD });
    maker.steps(&[("POST", path, json!({"to": "heir"}), 401)]).await;
    heir.steps(&[("DELETE", "users/guest", NONE, 204), ("POST", path, json!({"to": "heir"}), 204)]).await;
    link_with(&heir, "s", "state", json!("running")).await;
    let message = json!({"routing_key": "in", "payload": "x", "payload_encoding": "string", "properties": {}});
    heir.steps(&[("POST", "exchanges/shop/amq.default/publish", message, 200)]).await;
    eventually("the message is moved", || async { (heir.get("queues/shop/out").await["messages"] == 1).then_some(()) })
        .await;
}

/// With a copy of its upstream, each of the 2,000 links would take over 30 KiB, and as much again for its status.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_links_of_a_large_upstream_share_it() {
    let cluster = Cluster::start_with(&["--members", "1"]).await;
    cluster.ready().await;
    let member = &cluster.members()[0];
    let (root, long) = (guest(member.management), "x".repeat(255));
    let value = json!({"uri": vec![format!("amqp://{long}:{long}@/{long}"); 32]});
    let upstream = |n: u8| json!({"component": "federation-upstream", "name": n.to_string(), "value": value});
    let exchange = |n: u8| json!({"name": format!("x{n}"), "type": "topic"});
    let file = json!({
        "parameters": (0..20).map(upstream).collect::<Value>(), "exchanges": (0..100).map(exchange).collect::<Value>(),
    });
    assert!(root.call("POST", "definitions/%2F?links=paused", file).await.status < 300);
    let (before, policy) =
        (peak_mib(member), json!({"pattern": "^x", "definition": {"federation-upstream-set": "all"}}));
    root.steps(&[("PUT", "policies/%2F/all", policy, 201)]).await;
    assert_eq!(root.get("links?columns=name").await.as_array().unwrap().len(), 2000);
    assert!(peak_mib(member) < before + 40, "from {before} to {} MiB", peak_mib(member));
}

async fn what_cannot_run_is_reported_when_it_is_set(root: &User<'_>) {
    let (path, mut shovel) = ("parameters/shovel/shop/early", local_shovel("shop"));
    (shovel["src-queue"], shovel["src-queue-args"]) = (json!("log"), json!({"x-queue-type": "stream"}));
    let cases = [
        ("src-queue-args", json!({"x-max-length": "many"}), 400, "x-max-length"),
        ("ack-mode", json!("no-ack"), 400, "is a stream"),
        ("src-consumer-args", json!({"x-stream-offset": "start"}), 400, "x-stream-offset"),
        ("src-uri", json!("amqp:///shop?retry_delay=1"), 204, "`retry_delay`"),
    ];
    for (key, value, status, words) in cases {
        let body = with(shovel.clone(), key, value);
        let parameter = json!({"vhost": "shop", "component": "shovel", "name": "early", "value": body["value"]});
        let file = json!({"parameters": [parameter]});
        let checked = root.call("POST", "holdfast/definitions/check", file.clone()).await.body;
        assert!(checked["not_taken"] == 0 && checked["warnings"].to_string().contains(words), "{checked}");
        root.steps(&[("PUT", path, body, status)]).await;
        assert!(root.call("POST", "definitions", file).await.status < 300);
    }
    let link = link_with(root, "early", "state", json!("running")).await;
    assert_eq!(link["warnings"], json!(["these URI options have no effect: `retry_delay`"]));
}

async fn policymakers_stay_within_their_rights(maker: &User<'_>, viewer: &User<'_>, admin_port: &str) {
    let (path, valid) = ("parameters/shovel/shop/s", json!({"value": local_shovel("shop")}));
    viewer.steps(&[("PUT", path, valid.clone(), 401)]).await;
    maker
        .steps(&[
            ("PUT", "parameters/shovel/%2F/s", valid.clone(), 401),
            ("PUT", "parameters/shovel/none/s", valid, 404),
            ("PUT", "parameters/vhost-limits/shop/limits", json!({"value": {"max-queues": 1}}), 401),
            ("DELETE", path, NONE, 404),
        ])
        .await;
    let shovel = |key, field: &str| (path, with(local_shovel("shop"), key, field));
    let cases = [
        (shovel("src-uri", "amqp://"), "`src-uri`: user 'maker' may not connect to vhost '/'"),
        (shovel("dest-uri", admin_port), "shovels.allow"),
        (shovel("dest-uri", "amqp://?password_file=s/p"), "only administrators"),
        (shovel("dest-url", &format!("amqp://u:{PASSWORD}@")), "`dest-url` is not a key of a shovel"),
        (shovel("dest-uri", &format!("amqp://u:{PASSWORD}/@")), "percent-encode"),
        ((path, json!(format!("amqp://u:{PASSWORD}@"))), "not an object"),
        (("parameters/federation-upstream/shop/u", json!({"value": {"uri": "amqp:///%2F"}})), "may not connect"),
        (("parameters/federation-upstream-set/shop/set", json!({"value": {}})), "must be a list"),
    ];
    for ((path, body), words) in cases {
        let answer = maker.call("PUT", path, body).await;
        let reason = answer.body.to_string();
        assert!(answer.status == 400 && reason.contains(words) && !reason.contains(PASSWORD), "{words}: {reason}");
    }
}

async fn only_administrators_and_the_author_see_a_password(owners: [&User<'_>; 2], others: [&User<'_>; 2], far: &str) {
    let [root, maker] = owners;
    let shovel = with(local_shovel("shop"), "dest-uri", json!([far]));
    let policy =
        json!({"pattern": "^down$", "apply-to": "exchanges", "definition": {"federation-upstream-set": "set"}});
    maker
        .steps(&[
            ("PUT", "parameters/shovel/shop/s", shovel.clone(), 201),
            ("PUT", "parameters/shovel/shop/s", shovel.clone(), 204),
            ("PUT", "parameters/federation-upstream/shop/u", json!({"value": {"uri": far, "exchange": "up"}}), 201),
            ("PUT", "parameters/federation-upstream-set/shop/set", json!({"value": [{"upstream": "u"}]}), 201),
            ("PUT", "exchanges/shop/down", json!({"type": "topic", "durable": true}), 201),
            ("PUT", "policies/shop/federate", policy, 201),
        ])
        .await;
    for name in ["s", "u"] {
        link_with(root, name, "state", json!("running")).await;
    }
    let written = json!({"vhost": "shop", "component": "shovel", "name": "s", "value": shovel["value"]});
    assert_eq!(maker.get("parameters/shovel/shop/s").await, written);
    let parameters =
        ["parameters", "parameters/shovel", "parameters/shovel/shop", "parameters/federation-upstream/shop/u"];
    let status = ["links", "shovels", "shovels/vhost/shop/s", "federation-links/shop", "connections", "consumers"];
    for (user, is_owner) in owners.map(|it| (it, true)).into_iter().chain(others.map(|it| (it, false))) {
        for path in parameters {
            let text = user.get(path).await.to_string();
            assert!(text.contains(if is_owner { far } else { "amqp://maker@127.0.0.1" }), "{path}: {text}");
            assert_eq!(text.contains(PASSWORD), is_owner, "{path} for {}", user.name);
        }
        for path in status {
            assert!(!user.get(path).await.to_string().contains(PASSWORD), "{path} for {}", user.name);
        }
    }
}

fn assert_has(object: &Value, fields: Value) {
    for (name, value) in fields.as_object().unwrap() {
        assert_eq!(&object[name], value, "{name} of {object}");
    }
}

async fn status_has_rabbitmqs_fields(viewer: &User<'_>, node: &str, far: &str) {
    let shovel = json!({
        "node": node, "vhost": "shop", "name": "s", "type": "dynamic", "state": "running", "src_protocol": "amqp091",
        "src_uri": "amqp:///shop", "src_queue": "in", "dest_uri": far, "dest_queue": "out", "remaining": "unlimited",
    });
    assert_has(&viewer.get("shovels/shop").await[0], shovel.clone());
    assert_has(&viewer.get("shovels/vhost/shop/s").await, shovel);
    let link = json!({
        "node": node, "vhost": "shop", "upstream": "u", "type": "exchange", "exchange": "down",
        "upstream_exchange": "up", "status": "running", "uri": far, "error": null,
    });
    assert_has(&viewer.get("federation-links").await[0], link);
    assert_eq!(viewer.get("federation-links/state/down").await, json!([]));
    let ours = json!({"source": "exchange 'up'", "destination": "exchange 'down'", "paused": null, "member": node});
    assert_has(&link_with(viewer, "u", "kind", json!("exchange")).await, ours);
    viewer.steps(&[("GET", "links/%2F", NONE, 401), ("GET", "shovels/vhost/shop/none", NONE, 404)]).await;
}

async fn links_are_paused_and_restarted(root: &User<'_>, maker: &User<'_>, rival: &User<'_>, viewer: &User<'_>) {
    let id = viewer.get("federation-links").await[0]["id"].as_str().unwrap().to_owned();
    let restarts =
        [("s", "shovels/vhost/shop/s/restart"), ("u", &format!("federation-links/vhost/shop/{id}/n/restart"))];
    for (name, path) in restarts {
        let since = link_with(root, name, "state", json!("running")).await["since"].clone();
        viewer.steps(&[("DELETE", path, NONE, 401)]).await;
        maker.steps(&[("DELETE", path, NONE, 204)]).await;
        let is_new = || async { link_with(root, name, "state", json!("running")).await["since"] != since };
        eventually(path, || async { is_new().await.then_some(()) }).await;
    }
    let upstream = "links/paused/shop/federation-upstream/u";
    rival
        .steps(&[("PUT", upstream, NONE, 204), ("DELETE", upstream, NONE, 401), ("PUT", "links/paused", NONE, 401)])
        .await;
    assert_has(&link_with(root, "u", "state", json!("paused")).await, json!({"paused": "hand"}));
    assert_eq!(viewer.get("federation-links/shop/state/down").await[0]["status"], "shutdown");
    maker
        .steps(&[
            ("DELETE", upstream, NONE, 204),
            ("PUT", "links/paused/shop/shovel/none", NONE, 404),
            ("PUT", "links/paused/shop/federation-upstream-set/set", NONE, 400),
            ("DELETE", "federation-links/vhost/shop/none/n/restart", NONE, 404),
        ])
        .await;
    link_with(root, "u", "state", json!("running")).await;
}

async fn definitions_bring_links_after_their_queues(root: &User<'_>, maker: &User<'_>) {
    let own = json!({"parameters": root.get("definitions").await["parameters"]});
    assert_eq!(own["parameters"].as_array().unwrap().len(), 3);
    root.steps(&[("POST", "definitions?links=paused", own, 204), ("POST", "definitions?links=no", json!({}), 400)])
        .await;
    assert!(maker.get("parameters/shovel/shop/s").await.to_string().contains(PASSWORD), "it keeps its author");
    link_with(root, "s", "paused", NONE).await;
    let arguments = json!({"x-max-length": 9});
    let new = json!({
        "vhosts": [{"name": "copy"}],
        "parameters": [{"vhost": "copy", "component": "shovel", "name": "imported", "value": local_shovel("copy")}],
        "queues": [{"vhost": "copy", "name": "out", "arguments": arguments}],
    });
    root.steps(&[("POST", "definitions?links=paused", new, 204)]).await;
    assert_has(&link_with(root, "imported", "state", json!("paused")).await, json!({"paused": "import"}));
    root.steps(&[("GET", "queues/copy/in", NONE, 404), ("DELETE", "links/paused", NONE, 204)]).await;
    link_with(root, "imported", "state", json!("running")).await;
    assert_eq!(root.get("queues/copy/out").await["arguments"]["x-max-length"], 9);
}

async fn commands(ctl: &Ctl<'_>) {
    let listed = ["-s", "list_links", "-p", "/", "name", "state"];
    ctl.says(&["-q", "set_parameter", "shovel", "c", &local_shovel("").to_string()], "");
    ctl.comes_to_say(&listed, "c\trunning\n").await;
    let json_of =
        |words: &[&str]| serde_json::from_str::<Value>(&ctl.run(&[words, &["--formatter", "json"]].concat()).1);
    let shovel = json!({"name": "c", "state": "running", "source": "amqp://", "destination_queue": "out"});
    assert_has(&json_of(&["shovel_status"]).unwrap()[0], shovel);
    assert_eq!(json_of(&["federation_status", "--only-down"]).unwrap(), json!([]));
    ctl.says(
        &["-q", "restart_federation_link", json_of(&["federation_status"]).unwrap()[0]["id"].as_str().unwrap()],
        "",
    );
    ctl.says(&["-q", "restart_shovel", "c"], "");
    ctl.says(&["-q", "pause_links"], "");
    ctl.comes_to_say(&listed, "c\tpaused\n").await;
    ctl.says(&["-q", "resume_links", "c"], "");
    ctl.comes_to_say(&listed, "c\trunning\n").await;
    ctl.says(&["-s", "list_links", "-p", "copy", "paused"], "hand\n");
    ctl.fails(&["resume_links", "-p", "shop"], 64, "takes no --vhost");
    ctl.fails(&["restart_federation_link", "none"], 70, "no link with the id 'none'");
    ctl.says(&["-q", "delete_shovel", "c"], "");
    ctl.fails(&["delete_shovel", "c"], 70, "vhost '/' has no shovel 'c'");
}
