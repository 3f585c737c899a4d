//! Users, their Secrets, and the Secrets of links.

use super::*;

const CONNECTION: &str = "app-user-credentials";

fn importing(secret: &str) -> Value {
    json!({ "importCredentialsSecret": { "name": secret } })
}

#[tokio::test]
async fn a_generated_user_gets_a_connection_secret_with_its_first_virtual_host() {
    let site = Site::with_application().await;
    let field = |key| site.secret("shop", CONNECTION, key).unwrap_or_default();
    let (password, uri) = (field("password"), field("uri"));
    assert!(site.has_password("shop.app", &password) && password.len() == 24);
    assert_eq!(uri, format!("amqp://shop.app:{password}@{}:5672/v", field("host")));
    assert_eq!(Some(field("ca.crt")), site.secret("shop", &site.mqc().connection_secret(), "ca.crt"));
    let status = &site.api.get(&path("User shop/app")).expect("the object")["status"];
    assert!(status["username"] == "shop.app" && status["credentials"]["name"] == CONNECTION);

    site.apply("Permission shop/a", json!({ "user": "shop.app", "vhost": "/", "permissions": {} }));
    site.follow().await;
    assert_eq!(field("uri"), uri);

    site.api.remove(&format!("{SECRETS}{CONNECTION}"));
    site.follow().await;
    site.follow().await;
    assert!(field("password") != password && site.has_password("shop.app", &field("password")));

    site.edit("User shop/app", "deletionPolicy", json!("retain"));
    site.follow().await;
    site.delete("User shop/app");
    site.follow().await;
    site.api.collect_garbage();
    assert!(site.has_password("shop.app", &field("password")), "a retained user keeps its Secret");
}

#[tokio::test]
async fn users_and_links_follow_their_secrets_within_a_minute() {
    let site = Site::with_application().await;
    site.apply("User shop/own", importing("login"));
    assert_eq!(site.follow().await, Duration::from_secs(5));
    site.expect("User shop/own", "Reconciling SecretMissing", "Secret login");
    for password in ["first", "p@ss/word"] {
        site.put_secret("shop", "login", &[("username", "anna\n"), ("password", &format!("{password}\r\n"))]);
        site.follow().await;
        site.follow().await;
        assert!(site.has_password("anna", password));
    }
    assert!(site.secret("shop", "own-user-credentials", "uri").is_some_and(|uri| uri.contains("anna:p%40ss%2Fword@")));
    site.put_secret("shop", "uris", &[("uri", "amqp://u:n3w@far"), ("srcUri", "amqp://a"), ("destUri", "amqp://")]);
    site.follow().await;
    site.follow().await;
    assert_eq!(site.broker_object("parameters/federation-upstream/v/up")["value"]["uri"], "amqp://u:n3w@far");
    assert_eq!((site.count_of("SecretChanged"), site.count_of("Repaired")), (3, 0));

    site.put_secret("shop", "login", &[("username", "bert"), ("password", "third")]);
    site.follow().await;
    site.follow().await;
    site.expect("User shop/own", "Stalled CannotChange", "username");
    let objects = site.api.below(GROUP).into_iter().map(|path| site.api.get(&path));
    let shown = format!("{:?} {:?}", objects.collect::<Vec<_>>(), site.api.notes());
    assert!(["n3w", "s3cret", "p@ss", "third"].iter().all(|password| !shown.contains(password)));
    site.brokers.change_broker_objects(|broker_objects| drop(broker_objects.remove("users/anna")));
    site.follow().await;
    site.expect("User shop/own", "Ready", "bert");
    site.api.remove(&format!("{SECRETS}login"));
    site.delete("User shop/own");
    site.follow().await;
    assert!(site.broker_object("users/anna").is_null() && site.broker_object("users/bert").is_null());
}

#[tokio::test]
async fn secrets_that_cannot_be_used_are_named_and_not_changed() {
    let site = Site::new().await;
    let login = [("username", "anna"), ("password", "hers")];
    site.put_secret("shop", "nameless", &login[1..]);
    site.put_secret("shop", "large", &[login[0], ("more", &"x".repeat(70_000))]);
    site.put_secret("shop", CONNECTION, &login);
    site.put_secret("shop", "same-user-credentials", &login);
    let table = [
        ("User shop/a", importing("nameless"), "Stalled SecretUnusable", "username"),
        ("User shop/b", importing("large"), "Stalled SecretUnusable", "64 KiB"),
        ("User shop/c", importing("../../blue/secrets/uris"), "Stalled InvalidSpec", "no Secret can"),
        ("User shop/app", json!({}), "Stalled NameTaken", CONNECTION),
        ("User shop/same", importing("same-user-credentials"), "Ready", "anna"),
    ];
    table.iter().for_each(|(object, spec, ..)| site.apply(object, spec.clone()));
    site.follow().await;
    table.iter().for_each(|(object, _, state, part)| site.expect(object, state, part));
    assert!(!site.api.take_writes().iter().any(|write| write.contains("/secrets")));
}

#[tokio::test]
async fn the_default_user_is_neither_changed_nor_deleted() {
    let site = Site::new().await;
    site.put_secret("shop", "login", &[("username", "anna"), ("password", "hers")]);
    site.apply("User shop/anna", importing("login"));
    site.follow().await;
    let connection = format!("{SECRETS}{}", site.mqc().connection_secret());
    site.api.change(&connection, |secret| secret["data"]["username"] = encoded("anna"));
    site.delete("User shop/anna");
    site.put_secret("shop", "other", &[("username", "anna"), ("password", "other")]);
    site.apply("User shop/other", importing("other"));
    site.follow().await;
    site.expect("User shop/other", "Stalled NotAllowed", "default user");
    assert!(site.state("User shop/anna") == "gone" && site.has_password("anna", "hers"));
}

#[tokio::test]
async fn on_a_standby_only_imported_passwords_get_a_connection_secret() {
    let site = Site::new().await;
    let (primary, calls) = (site.api.get(CLUSTER).expect("the cluster"), site.changes().1);
    site.api.change(CLUSTER, |it| {
        (it["spec"]["standby"], it["status"]) = (json!({ "store": { "url": "s3://a/b" } }), json!({}))
    });
    for namespace in ["shop", "red"] {
        site.put_secret(namespace, "login", &[("username", "anna"), ("password", "hers")]);
        site.apply(&format!("User {namespace}/app"), importing("login"));
    }
    site.put_secret("shop", "name", &[("username", "bert")]);
    site.apply("User shop/named", importing("name"));
    site.apply("User shop/lacking", importing("none"));
    site.apply("User shop/generated", json!({}));
    site.apply("Permission shop/app", json!({ "user": "anna", "vhost": "/", "permissions": {} }));
    site.follow().await;
    let written: Vec<String> =
        site.api.below("/api/v1/").into_iter().filter(|it| it.ends_with("-user-credentials")).collect();
    assert_eq!((written, site.changes().1), (vec![format!("{SECRETS}{CONNECTION}")], calls));
    assert_eq!(site.secret("shop", CONNECTION, "uri").as_deref(), Some("amqp://anna:hers@demo.shop.svc:5672/%2F"));
    site.expect("User shop/lacking", "Dormant Standby", "Secret none");
    site.assert_rests().await;

    site.api.put(CLUSTER, primary);
    site.follow().await;
    site.expect("User shop/app", "Ready", "anna");
    assert!(
        !site.changes().0.iter().any(|write| write.contains(CONNECTION)),
        "the promotion leaves the Secret as it is"
    );
}

#[tokio::test]
async fn an_existing_user_gets_verifiers_when_the_cluster_begins_to_store_them() {
    let site = Site::with_application().await;
    assert_eq!(site.broker_object("users/shop.app")["scram_verifiers"], Value::Null);
    crate::shovels::change_brokers(&site, |health| health.stores_verifiers = true);
    site.follow().await;
    assert_eq!(
        site.broker_object("users/shop.app")["scram_verifiers"],
        json!([site.secret("shop", CONNECTION, "password")])
    );
    site.assert_rests().await;
}
