//! The cases in which an import of definitions restricts `guest` to localhost. The table of guards shows the
//! restriction in each protocol.

use http::Method;
use serde_json::{Value, json};

use crate::new_member_fixture::NewMembers;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_import_restricts_only_a_well_known_login_that_it_creates() {
    let mut members = NewMembers::prepare("guests", 1);
    members.start(0);
    members.answers(0).await;
    let user = json!({ "name": "admin", "password": "secret" });
    let body =
        json!({ "clusterId": "guests", "members": members.listed(), "user": user, "defaultReplicationFactor": 1 });
    members.call(0, Method::POST, "/v1/bootstrap", Some(&body)).await.unwrap();
    members.ready(1).await;
    let (import, parameter) = ("/api/definitions", "/api/global-parameters/loopback_users");
    let warning = async |path: &str, password: &str, parameters: Value| {
        let guest = json!({ "name": "guest", "password": password, "tags": "administrator" });
        let file = json!({ "users": [guest], "global_parameters": parameters });
        let response = members.call(0, Method::POST, path, Some(&file)).await.unwrap();
        response["warnings"][0]["reason"].as_str().unwrap_or_default().to_owned()
    };
    let restricted = async || members.get(0, parameter).await.map(|it| it["value"].clone());

    assert!(warning("/api/holdfast/definitions/check", "guest", json!([])).await.contains("only from localhost"));
    assert_eq!(warning(import, "strong", json!([])).await, "");
    assert_eq!(restricted().await, None);
    for _ in 0..2 {
        assert!(warning(import, "guest", json!([])).await.contains("only from localhost"));
        assert_eq!(restricted().await, Some(json!(["guest"])));
    }

    // As after an import by an earlier release.
    members.call(0, Method::DELETE, parameter, None).await.unwrap();
    assert!(warning(import, "guest", json!([])).await.contains("from any host"));
    assert_eq!(restricted().await, None);

    members.call(0, Method::DELETE, "/api/users/guest", None).await.unwrap();
    assert!(
        warning(import, "guest", json!([{ "name": "loopback_users", "value": [] }])).await.contains("from any host")
    );
    assert_eq!(restricted().await, Some(json!([])));

    members.call(0, Method::DELETE, "/api/users/guest", None).await.unwrap();
    members.call(0, Method::PUT, parameter, Some(&json!({ "value": ["ops"] }))).await.unwrap();
    warning(import, "guest", json!([])).await;
    assert_eq!(restricted().await, Some(json!(["ops", "guest"])));
    assert!(members.call(0, Method::PUT, parameter, Some(&json!({ "value": "guest" }))).await.is_err());
}
