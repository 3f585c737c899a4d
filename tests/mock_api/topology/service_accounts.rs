//! Users that log in with the token of a ServiceAccount.

use super::*;

const USER: &str = "system:serviceaccount:blue:green.app";

#[tokio::test]
async fn a_service_account_is_a_user_of_its_namespace_without_a_password() {
    let site = Site::new().await;
    site.set_spec(
        "topology",
        json!({ "prefixedUserNames": true, "namespaces": [{ "name": "blue", "vhosts": ["b"] }] }),
    );
    site.apply("Vhost blue/b", json!({ "name": "b" }));
    site.apply("User blue/app", json!({ "serviceAccountName": "green.app" }));
    site.apply("Permission blue/app", json!({ "userReference": { "name": "app" }, "vhost": "b", "permissions": {} }));
    site.put_secret("shop", "login", &[("username", USER), ("password", "p")]);
    site.apply("User shop/other", json!({ "importCredentialsSecret": { "name": "login" } }));
    site.follow().await;
    site.expect("User blue/app", "Stalled BrokerTooOld", "serviceAccountName");
    site.set_machine_version(10);
    site.follow().await;
    site.expect("User blue/app", "Stalled", "authentication.serviceAccounts.enabled");
    site.expect("User shop/other", "Stalled NotAllowed", "serviceAccountName");

    site.set_spec("authentication", json!({ "serviceAccounts": { "enabled": true } }));
    site.follow().await;
    site.follow().await;
    site.expect("Permission blue/app", "Ready", "");
    let stored = || site.brokers.broker_objects().into_values().find(|it| it["name"] == USER);
    let user = stored().expect("the user");
    assert_eq!((&user["password_hash"], &user["tags"]), (&json!(""), &json!(["namespace:blue"])));
    let field = |key| site.secret("blue", "app-user-credentials", key);
    assert_eq!((field("username").as_deref(), field("password")), (Some(USER), None));
    site.assert_rests().await;
    site.delete("User blue/app");
    site.follow().await;
    assert_eq!(stored(), None);
}
