//! What a user's connection Secret has for Kafka and MQTT, and its labels and annotations.

use super::*;

const USER: &str = "User shop/app";
const SECRET: &str = "app-user-credentials";

async fn enable(site: &Site, listeners: &[&str]) {
    site.set_features(&[&["shovels"], listeners].concat());
    site.set_spec("listeners", listeners.iter().map(|key| (*key, json!({ "enabled": true }))).collect());
    site.settle().await;
    site.follow().await;
}

#[tokio::test]
async fn keys_come_and_go_with_the_listeners() {
    let site = Site::with_application().await;
    let data = || site.api.get(&format!("{SECRETS}{SECRET}")).expect("the Secret")["data"].take();
    let before = data();
    let (plain, tls) = ("demo.shop.svc:9092", "demo.shop.svc:9093");
    let keys = ["bootstrapServers", "bootstrapServersTLS", "security.protocol", "kafkaUsername", "mqttUsername"];
    let table: [(&[&str], _); 3] = [
        (&["kafka", "kafkaTLS", "mqtt"], [plain, tls, "SASL_PLAINTEXT", "v:shop.app", "v:shop.app"]),
        (&["kafkaTLS"], [tls, tls, "SASL_SSL", "v:shop.app", ""]),
        (&["webMqttTLS"], ["", "", "", "", "v:shop.app"]),
    ];
    for (listeners, expected) in table {
        enable(&site, listeners).await;
        assert_eq!(keys.map(|key| site.secret("shop", SECRET, key).unwrap_or_default()), expected);
        assert!(before.as_object().expect("keys").iter().all(|(key, value)| data()[key] == *value));
        site.assert_rests().await;
    }
    enable(&site, &[]).await;
    assert_eq!(data(), before);
}

#[tokio::test]
async fn names_and_passwords_are_written_as_each_protocol_reads_them() {
    let start = Site::new().await;
    enable(&start, &["kafka", "mqtt"]).await;
    assert_eq!(start.secret("shop", "demo-default-user", "kafkaUsername").as_deref(), Some("holdfast"));
    let table = [
        // the user, the virtual host of its permission, the names for Kafka and MQTT
        ("ann", Some("/"), Some("/:ann"), Some("/:ann")),
        ("ann", None, Some("ann"), Some("ann")),
        ("a:b", None, Some(":a:b"), None),
        ("ann", Some("v:w"), None, Some("v:w:ann")),
    ];
    for (user, vhost, kafka, mqtt) in table {
        let site = start.restarted();
        site.put_secret("shop", "login", &[("username", user), ("password", r#"a"b\c;"#)]);
        site.apply(USER, json!({ "importCredentialsSecret": { "name": "login" } }));
        if let Some(vhost) = vhost {
            site.apply("Permission shop/app", json!({ "user": user, "vhost": vhost, "permissions": {} }));
        }
        site.follow().await;
        let field = |key| site.secret("shop", SECRET, key);
        assert_eq!((field("kafkaUsername").as_deref(), field("mqttUsername").as_deref()), (kafka, mqtt));
        let module = "org.apache.kafka.common.security.plain.PlainLoginModule";
        let jaas = kafka.map(|name| format!(r#"{module} required username="{name}" password="a\"b\\c;";"#));
        assert_eq!(field("sasl.jaas.config"), jaas);
    }
}

#[tokio::test]
async fn the_template_is_applied_repaired_and_removed() {
    let (site, path) = (Site::with_application().await, format!("{SECRETS}{SECRET}"));
    let metadata = || ["labels", "annotations"].map(|it| site.api.get(&path).expect("it")["metadata"][it].take());
    let (before, password) = (metadata(), site.secret("shop", SECRET, "password"));
    let labels = json!({ "team": "a", "app.kubernetes.io/name": "mine" });
    site.edit(USER, "secretTemplate", json!({ "labels": labels, "annotations": { "example.com/copy": "yes" } }));
    site.follow().await;
    let applied @ [labels, annotations] = &metadata();
    assert!(labels["team"] == "a" && labels["app.kubernetes.io/name"] == "holdfast");
    assert_eq!(annotations["example.com/copy"], "yes");
    site.assert_rests().await;
    site.api.change(&path, |it| it["metadata"]["annotations"]["example.com/copy"] = json!("no"));
    site.after(60).await;
    assert_eq!(&metadata(), applied);

    site.edit(USER, "secretTemplate", json!({ "labels": { "a b": "c" } }));
    site.follow().await;
    site.expect(USER, "Stalled InvalidSpec", "secretTemplate.labels has 'a b'");
    site.edit(USER, "secretTemplate", Value::Null);
    site.follow().await;
    assert_eq!((metadata(), site.secret("shop", SECRET, "password")), (before, password));

    let own = "own-user-credentials";
    site.put_secret("shop", own, &[("username", "anna"), ("password", "hers")]);
    site.apply("User shop/own", json!({ "importCredentialsSecret": { "name": own }, "secretTemplate": {} }));
    site.follow().await;
    site.expect("User shop/own", "Stalled InvalidSpec", "secretTemplate has no effect");
}
