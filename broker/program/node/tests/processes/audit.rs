//! The audit log of a real process.

use lapin::options::QueueDeclareOptions;
use rustix::process::Signal;
use serde_json::Value;

use crate::management_guards::Http;
use crate::single_node::Single;

/// Does the same things at any level, and returns the log.
async fn audit_log(level: &str) -> Vec<String> {
    let data = tempfile::tempdir().unwrap();
    let mut single = Single::start(data.path(), &[("HOLDFAST_AUDIT", level), ("RUST_LOG", "error")]).await;
    let http = |login| Http { at: single.management, login };
    let (admin, app) = (http("guest:guest"), http("app:SECRET"));
    admin.expect(201, "PUT users/app", r#"{"password": "SECRET", "tags": "management"}"#).await;
    admin.expect(201, "PUT permissions/%2F/app", r#"{"configure": "^q", "write": "^q", "read": "^q|^amq"}"#).await;
    app.expect(200, "GET overview", "").await;
    app.expect(401, "GET users", "").await;
    http("x\"}\n{\u{2028}:SECRET").expect(401, "GET auth/hash_password/SECRET", "").await;
    assert!(single.log_in("eyJSECRET:SECRET", "%2f").await.is_err());
    assert!(single.log_in("app:SECRET", "other").await.is_err());

    let connection = single.log_in("app:SECRET", "%2f").await.unwrap();
    let channel = connection.create_channel().await.unwrap();
    for (name, durable) in [("q", true), ("q", true), ("q-temporary", false)] {
        let options = QueueDeclareOptions { durable, ..Default::default() };
        channel.queue_declare(name.into(), options, Default::default()).await.unwrap();
        channel
            .queue_bind(name.into(), "amq.topic".into(), "k".into(), Default::default(), Default::default())
            .await
            .unwrap();
    }
    app.expect(200, "GET holdfast/queues/%2F/q/messages", "").await;
    let _consumer = channel.basic_consume("q".into(), "".into(), Default::default(), Default::default()).await.unwrap();
    channel.queue_purge("q".into(), Default::default()).await.unwrap();
    assert!(channel.basic_get("private".into(), Default::default()).await.is_err());
    let channel = connection.create_channel().await.unwrap();
    let _ =
        channel.basic_publish("amq.topic".into(), "k".into(), Default::default(), b"SECRET", Default::default()).await;
    assert!(channel.basic_qos(1, Default::default()).await.is_err());
    app.expect(204, "DELETE queues/%2F/q", "").await;
    single.tool("rabbitmqctl add_vhost shop");
    single.stop(Signal::TERM).await;

    let output = single.written("output");
    assert!(!output.contains("SECRET") && !output.contains('\u{2028}'), "{output}");
    let summary = |line: &str| {
        let record: Value = serde_json::from_str(line).unwrap();
        let field = |name: &str| record[name].as_str().unwrap();
        assert!(field("address").starts_with("127.0.0.1:") && field("time").ends_with('Z'), "{line}");
        ["source", "user", "action", "vhost", "object", "outcome"].map(field).join("|")
    };
    output.lines().filter(|line| line.starts_with('{')).map(summary).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_change_and_refusal_is_one_line_without_secrets() {
    let (off, changes, all) = tokio::join!(audit_log("Off"), audit_log("changes"), audit_log("All"));
    assert_eq!(off, [] as [&str; 0]);
    assert!(changes.contains(&"admin-certificate||http.post||/v1/bootstrap|success".into()), "{changes:#?}");
    let expected = [
        "internal|guest|http.put||/api/users/app|success",
        "internal|guest|http.put|/|/api/permissions/%2F/app|success",
        "internal|app|http.get||/api/users|denied",
        "none|x\"}\n{\u{2028}|login||/api/auth/hash_password|denied",
        "none|(a token)|login|||denied",
        "internal|app|connection.open|other||denied",
        "internal|app|queue.declare|/|q|success",
        "internal|app|queue.bind|/|q|success",
        "internal|app|http.get|/|/api/holdfast/queues/%2F/q/messages|success",
        "internal|app|queue.purge|/|q|success",
        "internal|app|get|/|private|denied",
        "internal|app|publish|/|amq.topic|denied",
        "internal|app|http.delete|/|/api/queues/%2F/q|success",
        "admin-certificate||http.put|shop|/api/vhosts/shop|success",
    ];
    assert_eq!(changes.iter().skip_while(|line| *line != expected[0]).collect::<Vec<_>>(), expected);
    for more in ["connection.open|/|", "consume|/|q", "connection.close|/|"] {
        assert!(all.contains(&format!("internal|app|{more}|success")), "{more}: {all:#?}");
    }
}
