//! Applies the login rules that are specific to MQTT: a user name may include the virtual host, and the listener may
//! require a particular client id.

use std::sync::Arc;

use holdfast_access::{Candidates, LoginName, MQTT_ONLY_TAG, Source, Token};
use holdfast_amqp_codec::ShortStr;
use holdfast_machines::meta::MetaMachine;
use holdfast_session::mqtt_engine_calls::FOREIGN_CLIENT_ID;

use crate::clients::connections::connection_info::Endpoint;
use crate::clients::connections::session_state::Client;
use crate::clients::logins::credentials::LoginCredential;
use crate::cx::Cx;
use crate::io::certificate_login_policy::CertifiedUser;
use crate::io::listener_settings::{ClientIdRule, Listener};

/// How a client has come in.
#[derive(Debug)]
pub(crate) struct LoginOrigin {
    listener: Arc<Listener>,
    certified_names: Vec<String>,
    client_id: Option<String>,
}

impl LoginOrigin {
    pub(crate) fn new(listener: Arc<Listener>, certificate: Option<&CertifiedUser>) -> Self {
        Self {
            listener,
            certified_names: certificate.map(|it| it.all_names.clone()).unwrap_or_default(),
            client_id: None,
        }
    }
}

/// Whom a password can be for.
pub(crate) fn candidates(credential: &LoginCredential, cx: &Cx) -> Candidates {
    let resembles_token = matches!(credential, LoginCredential::Password(it) if Token::resembles(it.strip_prefix("\u{feff}".as_bytes()).unwrap_or(it)));
    match (cx.config.accepts_tokens, cx.config.has_password_provider) {
        (true, true) if resembles_token => Candidates::AlsoExternal,
        (_, true) => Candidates::AnyName,
        (true, false) => Candidates::AlsoExternal,
        (false, false) => Candidates::StoredUsers,
    }
}

/// Settles the virtual host and the `user` of an MQTT client, and returns its id. `None` for all other clients.
pub(super) fn resolve_mqtt_login(
    client: &mut Client,
    user: &mut String,
    credential: &LoginCredential,
    meta: &MetaMachine,
    cx: &Cx,
) -> Option<String> {
    let (device, doorway) = (client.session.take_mqtt_login()?, client.endpoint.login_origin.as_mut()?);
    let mut name = LoginName { vhost: client.session.vhost()?.as_str(), user };
    // `VHOST:` leaves the user to the certificate or the listener.
    if device.login_name.contains(':') && !device.login_name.ends_with(':') {
        name = name.or_other(&device.login_name, &doorway.listener.default_vhost, candidates(credential, cx), meta);
    }
    let vhost = name.vhost.to_owned();
    *user = name.user.to_owned();
    client.session.set_vhost(ShortStr::truncated(&vhost));
    doorway.client_id = Some(device.client_id.clone());
    Some(device.client_id)
}

/// Why an authenticated client cannot connect with its client id, or without one.
pub(super) fn client_id_refusal(endpoint: &mut Endpoint, meta: &MetaMachine) -> Option<String> {
    let (doorway, user) = (endpoint.login_origin.take(), &endpoint.identity);
    let Some(LoginOrigin { listener, certified_names, client_id: Some(id) }) = doorway.as_deref() else {
        let text = || format!("user '{}' has the tag {MQTT_ONLY_TAG}, and can connect only over MQTT", user.name);
        return user.has_tag(meta, MQTT_ONLY_TAG).then(text);
    };
    // The canary has no certificate, and only a virtual host of its own.
    let (is_right, wanted) = match listener.client_id_rule.filter(|_| user.source != Source::Broker)? {
        ClientIdRule::User => (*id == user.name, "the user's name"),
        ClientIdRule::Certificate => (certified_names.contains(id), "a name in the client's certificate"),
    };
    (!is_right).then(|| format!("{FOREIGN_CLIENT_ID} {wanted} (clientIdMustMatch), and '{id}' is not"))
}
