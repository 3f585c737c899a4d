//! `spec.authentication`: what reaches the pods, the API server's keys, and the condition.

use holdfast_admin::ProviderHealth;
use http::Method;

use super::{
    client_certificates::variable,
    shovels::{assert_no_member_changes, change_brokers, put_secret},
    *,
};

const KEYS: &str = "/api/v1/namespaces/shop/configmaps/demo-service-account-keys";
const JWKS: &str = "/openid/v1/jwks";

async fn world() -> World {
    let world = World::new(json!({}));
    world.settle().await;
    change_brokers(&world, |health| health.features = vec!["authentication".into()]);
    world.api.put("/.well-known/openid-configuration", json!({ "issuer": "https://kubernetes.test" }));
    world.api.put(JWKS, json!({ "keys": ["first"] }));
    world
}

fn parsed(text: &Value) -> Value {
    serde_json::from_str(text.as_str().expect("a text")).expect("JSON")
}

#[tokio::test]
async fn the_keys_of_the_api_server_are_followed_without_a_restart() {
    let world = world().await;
    world.set_spec("authentication", json!({ "serviceAccounts": { "enabled": false }, "issuers": [] }));
    assert_no_member_changes(&world).await;
    world.set_spec("authentication", json!({ "serviceAccounts": { "enabled": true } }));
    world.settle().await;
    assert_eq!(
        parsed(&variable(&world, "HOLDFAST_AUTHENTICATION"))["serviceAccounts"]["audience"],
        "holdfast:shop/demo"
    );
    let keys = || parsed(&world.api.get(KEYS).expect("the ConfigMap")["data"]["jwks.json"]);
    let a_minute_later = async || {
        world.seconds.fetch_add(60, Ordering::Relaxed);
        world.run(2).await;
    };
    a_minute_later().await;
    world.api.put(JWKS, json!({ "keys": ["second"] }));
    assert_no_member_changes(&world).await;
    assert_eq!(
        keys(),
        json!({ "issuer": "https://kubernetes.test", "keys": ["first"] }),
        "they are read once a minute"
    );
    a_minute_later().await;
    assert!(world.api.take_writes().iter().all(|it| it.ends_with(KEYS) || it.ends_with("/status")));

    world.api.refuse(Method::GET, JWKS, 403, "forbidden", u32::MAX);
    a_minute_later().await;
    assert_eq!((world.stalled().as_deref(), &keys()["keys"]), (Some("ProviderUnavailable"), &json!(["second"])));
    assert!(world.message(ConditionType::AuthenticationHealthy).contains("service-account-issuer-discovery"));
    world.set_spec("authentication", Value::Null);
    world.settle().await;
    assert_eq!((world.api.get(KEYS), variable(&world, "HOLDFAST_AUTHENTICATION")), (None, Value::Null));
}

#[tokio::test]
async fn every_field_reaches_the_pods_even_while_secrets_are_missing() {
    let world = world().await;
    put_secret(&world, "reader");
    let console =
        json!({ "clientId": "c", "clientSecretName": "id", "label": "l", "scopes": ["s"], "parameters": { "a": "b" } });
    let first = json!({
        "url": "https://a.test", "audience": "mq", "jwksUrl": "https://a.test/k", "caSecretName": "id", "console": console,
        "usernameClaims": ["u"], "scopePrefix": "", "scopeClaims": ["r"], "scopeAliases": { "$(a)": ["tag:x"] },
    });
    let second =
        json!({ "url": "b", "audience": "mq", "keysSecretName": "id", "rights": "Stored", "onExpiry": "Keep" });
    let search = json!({ "base": "dc=test", "attribute": "uid" });
    let ldap = json!({
        "urls": ["ldap://a.test"], "insecure": true, "caSecretName": "id", "bindSecretName": "reader",
        "userSearch": search, "groupSearch": search, "groups": { "cn=a": ["read:*/*"] },
    });
    world.set_spec("authentication", json!({ "issuers": [first, second], "ldap": ldap }));
    world.run(8).await;
    let message = world.message(ConditionType::Stalled);
    assert!(
        message.contains("id (caSecretName) does not exist") && message.contains("has no key username"),
        "{message}"
    );

    let section = parsed(&variable(&world, "HOLDFAST_AUTHENTICATION"));
    assert_eq!(section["issuers"][0]["scopeAliases"], json!({ "$$(a)": ["tag:x"] }));
    let set = world.api.get(&format!("{SETS}demo-0")).expect("a member");
    let volumes = set["spec"]["template"]["spec"]["volumes"].as_array().expect("volumes");
    let sources = volumes.iter().find_map(|it| it["projected"]["sources"].as_array()).expect("the files");
    assert_eq!(sources.len(), 5);
    for secret in sources.iter().map(|it| &it["secret"]) {
        let file = format!("/etc/holdfast/authentication/{}", secret["items"][0]["path"].as_str().expect("a path"));
        assert!(secret["optional"] == true && section.to_string().contains(&file), "{secret}");
    }
}

#[tokio::test]
async fn a_wrong_field_is_named_and_reaches_no_member() {
    let world = world().await;
    for (issuer, words) in [
        (json!({ "url": "http://a.test", "audience": "mq" }), "authentication.issuers[0].url is not an HTTPS URL"),
        (json!({ "url": "a", "audience": "mq", "keysSecretName": "../tls" }), "keysSecretName '../tls'"),
        (json!({ "url": "https://a.test", "audience": "a".repeat(200_000) }), "more than 100 KiB"),
    ] {
        world.set_spec("authentication", json!({ "issuers": [issuer] }));
        assert_no_member_changes(&world).await;
        assert!(world.message(ConditionType::Stalled).contains(words), "{}", world.message(ConditionType::Stalled));
    }
}

#[tokio::test]
async fn an_unavailable_provider_has_its_own_condition_and_an_old_broker_stalls() {
    let world = world().await;
    world.set_spec("authentication", json!({ "issuers": [{ "url": "https://a.test", "audience": "mq" }] }));
    world.settle().await;
    for (problem, status) in [(None, "True"), (Some("no response".to_owned()), "False")] {
        let provider = ProviderHealth { name: "https://a.test".into(), problem };
        change_brokers(&world, |health| health.identity_providers = vec![provider.clone()]);
        world.run(3).await;
        assert_eq!(world.condition(ConditionType::AuthenticationHealthy).0, status);
        assert!(world.status().is(ConditionType::Ready));
    }
    assert_eq!(world.message(ConditionType::AuthenticationHealthy), "https://a.test on demo-0-0: no response");
    change_brokers(&world, |health| health.features.clear());
    world.run(2).await;
    assert!(world.message(ConditionType::Stalled).contains("authentication has no effect"));
}

#[tokio::test]
async fn a_rollback_finds_the_keys_that_the_failed_spec_did_not_need() {
    let world = world().await;
    world.set_spec("authentication", json!({ "serviceAccounts": { "enabled": true } }));
    world.settle().await;
    canary::work(&world);
    world.set_spec("authentication", Value::Null);
    world.set_spec("rollout", canary::gated());
    world.set_spec("image", json!("mute"));
    canary::until(&world, canary::is_rolled_back).await;
    assert!(world.api.get(KEYS).is_some());
}

#[tokio::test]
async fn newer_fields_let_an_older_broker_start_and_are_reported_there() {
    let world = world().await;
    let issuer = json!({ "url": "https://a.test", "audience": "mq", "audienceClaim": "client_id" });
    let http = json!({ "userUrl": "https://a.test/user", "method": "POST", "cacheSeconds": 0 });
    world.set_spec("authentication", json!({ "issuers": [issuer], "http": http, "scram": { "enabled": true } }));
    world.run(12).await;
    let [basic, extended] =
        ["", "_EXTENDED"].map(|it| parsed(&variable(&world, &format!("HOLDFAST_AUTHENTICATION{it}"))));
    for field in ["/http", "/scram", "/issuers/0/audienceClaim"] {
        assert!(basic.pointer(field).is_none() && extended.pointer(field).is_some(), "{field}");
    }
    assert!(world.message(ConditionType::Stalled).contains("authentication.http has no effect"));

    world.set_spec("authentication", json!({ "http": { "userUrl": "ftp://a.test" } }));
    world.run(2).await;
    assert!(world.message(ConditionType::Stalled).contains("authentication.http.userUrl"));
}

#[tokio::test]
async fn the_timeout_of_the_http_back_end_lets_an_older_broker_start_and_is_reported_there() {
    let world = world().await;
    change_brokers(&world, |health| health.features.push("extendedAuthentication".into()));
    world.set_spec("authentication", json!({ "http": { "userUrl": "https://a.test", "timeoutSeconds": 20 } }));
    world.run(12).await;
    let extended = parsed(&variable(&world, "HOLDFAST_AUTHENTICATION_EXTENDED"));
    assert_eq!(extended["http"], json!({ "userUrl": "https://a.test" }));
    assert_eq!(variable(&world, "HOLDFAST_AUTHENTICATION_HTTP_TIMEOUT_SECONDS"), "20");
    assert!(world.message(ConditionType::Stalled).contains("authentication.http.timeoutSeconds has no effect"));
    change_brokers(&world, |health| health.features.push("httpBackendTimeout".into()));
    world.settle().await;
    assert_eq!(world.stalled(), None);
}

#[tokio::test]
async fn the_default_user_is_given_again_once_it_can_get_verifiers() {
    let world = world().await;
    change_brokers(&world, |health| health.stores_verifiers = true);
    for is_given in [true, false] {
        world.brokers.set_password("holdfast", "untouched");
        world.run(3).await;
        assert_eq!(world.brokers.password("holdfast").as_deref() != Some("untouched"), is_given);
    }
}
