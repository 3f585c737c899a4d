//! The Secrets and ConfigMaps that specs refer to, and whether a pod can start with them.

use std::sync::LazyLock;

use holdfast::certificates::{new_ca, new_leaf};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::Model;
use crate::{
    SECRETS, encoded,
    fake_admission::{items, text},
};

const CONFIG_MAPS: &str = "/api/v1/namespaces/shop/configmaps/";
/// PKCS #8 with the curve P-521, which brokers do not support, and with 1 as the private key.
const P521_KEY: &str = "MGACAQAwEAYHKoZIzj0CAQYFK4EEACMESTBHAgEBBEIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAE=";

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum SecretFault {
    Deleted,
    UnsupportedKey,
    Expired,
}

fn issued(days_ago: i64) -> Value {
    let at = Timestamp::from_second(1_800_000_000).expect("a time") - SignedDuration::from_hours(24 * days_ago);
    let ca = new_ca("issuer", at).expect("a CA");
    let leaf = new_leaf(&ca, "issuer", "mq", &["mq".into()], at).expect("a certificate").pair;
    json!({ "ca.crt": encoded(&ca.certificate), "tls.crt": encoded(&leaf.certificate), "tls.key": encoded(&leaf.key) })
}

static VALID: LazyLock<Value> = LazyLock::new(|| issued(0));
static EXPIRED: LazyLock<Value> = LazyLock::new(|| issued(1000));

impl Model {
    fn put_secret(&self, name: &str, data: Value) {
        let metadata = json!({ "name": name, "namespace": "shop" });
        self.api.put(&format!("{SECRETS}{name}"), json!({ "metadata": metadata, "data": data }));
    }

    pub(super) fn put_secrets(&self) {
        self.put_secret("certs", VALID.clone());
        self.put_secret("ca", VALID.clone());
        let keys = "username password user pass clientSecret AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY";
        self.put_secret("login", keys.split(' ').map(|key| (key, encoded("value"))).collect());
        self.put_secret("keys", json!({ "k1": encoded("key") }));
        self.put_secret("files", json!({ "definitions.json": encoded("{}"), "jwks.json": encoded(r#"{"keys":[]}"#) }));
        let files = json!({ "metadata": { "name": "files" }, "data": { "other.json": "{}" } });
        self.api.put(&format!("{CONFIG_MAPS}files"), files);
        self.api.put("/.well-known/openid-configuration", json!({ "issuer": "https://kubernetes.test" }));
        self.api.put("/openid/v1/jwks", json!({ "keys": ["first"] }));
    }

    pub fn break_secret(&mut self, fault: SecretFault) {
        self.faults.secret = Some(fault);
        match fault {
            SecretFault::Deleted => self.api.remove(&format!("{SECRETS}certs")),
            SecretFault::Expired => self.put_secret("certs", EXPIRED.clone()),
            SecretFault::UnsupportedKey => {
                let (mut data, label) = (VALID.clone(), "PRIVATE KEY");
                data["tls.key"] = encoded(&format!("-----BEGIN {label}-----\n{P521_KEY}\n-----END {label}-----\n"));
                self.put_secret("certs", data);
            }
        }
    }

    /// What is wrong with the certificate that the pod is to show to clients.
    pub fn certificate_fault(&self, pod_spec: &Value) -> Option<SecretFault> {
        let is_served = |volume: &Value| volume["name"] == "client-tls" && volume["secret"]["secretName"] == "certs";
        self.faults.secret.filter(|_| items(&pod_spec["volumes"]).any(is_served))
    }

    /// The kubelet's words if a volume of the pod cannot be mounted.
    pub fn missing_mount(&self, pod_spec: &Value) -> Option<String> {
        let sources =
            |volume: &'_ Value| Vec::from_iter(items(&volume["projected"]["sources"]).chain([volume]).cloned());
        let missing = |source: Value| {
            [("secret", SECRETS), ("configMap", CONFIG_MAPS)].into_iter().find_map(|(kind, collection)| {
                let source = source.get(kind).filter(|it| it["optional"] != true)?;
                let name = text(source.get("secretName").unwrap_or(&source["name"]));
                let exists = self.api.with_objects(|objects| objects.contains_key(&format!("{collection}{name}")));
                (!exists).then(|| format!("MountVolume.SetUp failed: {kind} \"{name}\" not found"))
            })
        };
        items(&pod_spec["volumes"]).flat_map(sources).find_map(missing)
    }
}
