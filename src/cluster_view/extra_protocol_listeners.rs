//! Renders the brokers' configuration of the listeners for additional protocols, such as Kafka, STOMP and MQTT.

use serde_json::{Map, Value, json};

use crate::api::v1alpha1::{ExtraListener, ListenersSpec, Names};

/// Fields that are newer than their listeners, each of which a broker lists as a feature. Among a listener's other keys,
/// they would keep an older broker from starting. It skips the key `additions`.
const ADDITIONS: [&str; 5] =
    ["clientIdMustMatch", "maxCleanSessionBytes", "maxOfflineMessages", "maxOfflineBytes", "keepOfflineQos0"];

/// The path and the feature of each such field that is set.
pub fn additions(listeners: &ListenersSpec) -> impl Iterator<Item = (String, &'static str)> {
    listeners.extra().into_iter().flat_map(|ExtraListener { key, settings, .. }| {
        let set = ADDITIONS.into_iter().filter(move |field| !settings[*field].is_null());
        set.map(move |field| (format!("listeners.{key}.{field}"), field))
    })
}

/// The value of the variable `HOLDFAST_LISTENERS`; `None` if no such listener is enabled.
pub fn for_brokers(listeners: &ListenersSpec, names: &Names) -> Option<String> {
    let mut additions = Value::Null;
    let section = |ExtraListener { key, mut settings, .. }| {
        for field in ADDITIONS {
            if let Some(value) = settings.as_object_mut().and_then(|settings| settings.remove(field)) {
                additions[key][field] = value;
            }
        }
        settings["serviceAddress"] = json!(format!("{}.{}.svc", names.client_service(), names.namespace));
        if let Some(address) = listeners.advertised_address.as_ref().filter(|_| settings["advertisedAddress"].is_null())
        {
            settings["advertisedAddress"] = json!(address);
        }
        (key.to_owned(), settings)
    };
    let mut all: Map<String, Value> = listeners.extra().into_iter().map(section).collect();
    all.extend((!additions.is_null()).then(|| ("additions".to_owned(), additions)));
    // Kubernetes would expand `$(NAME)` in a variable's value.
    (!all.is_empty()).then(|| Value::Object(all).to_string().replace('$', "\\u0024"))
}
