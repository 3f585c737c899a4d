//! Checks whether Holdfast supports the plugins, client protocols and authentication back ends that a RabbitMQ cluster
//! uses. The findings go into the migration report.

use std::collections::{BTreeMap, BTreeSet};

use super::formatting::{Name, counted, items, shown, text};
use super::inventory::ClusterInventory;
use super::report::{Report, Section};
use crate::rabbitmqctl::plugins::{BUILT_IN, listeners_of};

/// Plugins that Holdfast does not need, without `rabbitmq_`. One that begins with such a name belongs to it.
const OF_CLUSTERING: [&str; 2] = ["peer_discovery", "aws"];
const OF_PROTOCOLS: [&str; 1] = ["stream"];
/// Listeners, by the beginning of their protocol.
const SERVED: [&str; 3] = ["amqp", "clustering", "http/prometheus"];

const PROTOCOL: &str = "Other protocols than AMQP, STOMP and MQTT. Their clients cannot switch.";
const AMQP_1: &str = "AMQP 1.0 has no filter expressions, and no annotations in `modified` (docs/amqp1.md). Messages are \
                      moved over 0-9-1, which drops fields such as `subject`.";
const BACK_END: &str = "Authentication back ends other than OAuth 2, LDAP and HTTP. Create their users in Holdfast.";
const OAUTH: &str = "OAuth 2 settings are not migrated. Translate auth_oauth2.* to authentication.issuers (docs/oauth2.md), \
                     with `onExpiry: Keep` unless all clients renew their tokens.";
const LDAP: &str = "LDAP settings are not migrated. Set authentication.ldap, and map groups to scopes in place of \
                    RabbitMQ's queries (docs/ldap.md).";
const HTTP: &str = "The HTTP back end's settings are not migrated. Set authentication.http (docs/http-backend.md).";
const CACHE: &str = "LDAP logins are cached for a minute, and the HTTP back end has cacheSeconds.";
const EXTERNAL_USER: &str = "Users that are not in the definitions. Set up their issuer or directory, or create them.";
const MQTT_OR_STOMP: &str = "STOMP and MQTT need spec.listeners. MQTT sessions and retained messages are not moved, and a dot \
                       in an MQTT topic does not separate levels.";

fn is_mqtt_or_stomp(protocol: &str) -> bool {
    ["mqtt", "stomp"].iter().any(|name| protocol.to_lowercase().contains(name))
}

pub fn add_findings(inventory: &ClusterInventory, report: &mut Report) {
    let lists: Vec<_> = items(&inventory.nodes).iter().filter_map(|node| node["enabled_plugins"].as_array()).collect();
    if lists.is_empty() && !inventory.is_from_holdfast() {
        report.add_general(
            Section::Unsupported,
            "RabbitMQ does not list its plugins: see `rabbitmq-plugins list --enabled`.",
        );
    }
    for plugin in lists.into_iter().flatten().filter_map(|plugin| plugin.as_str()) {
        let short = plugin.strip_prefix("rabbitmq_").unwrap_or(plugin);
        let is_in = |names: &[&str]| names.iter().any(|name| short.starts_with(name));
        let (section, why) = match short {
            _ if is_in(&OF_CLUSTERING) || BUILT_IN.iter().any(|name| plugin.starts_with(name)) => continue,
            _ if !listeners_of(plugin).is_empty() => (Section::Differs, MQTT_OR_STOMP),
            _ if is_in(&OF_PROTOCOLS) => (Section::Unsupported, PROTOCOL),
            "auth_backend_oauth2" => (Section::Differs, OAUTH),
            "auth_backend_ldap" => (Section::Differs, LDAP),
            "auth_backend_http" => (Section::Differs, HTTP),
            "auth_backend_cache" => (Section::Differs, CACHE),
            _ if short.starts_with("auth_backend") => (Section::Unsupported, BACK_END),
            "message_deduplication" => (Section::Differs, "Queues drop duplicates, but exchanges do not."),
            _ => (Section::Unsupported, "Holdfast has no plugins, and nothing in place of these."),
        };
        report.add(section, why, Name::global("plugins", plugin));
    }
    for protocol in items(&inventory.overview["listeners"]).iter().map(|listener| text(listener, "protocol")) {
        let is_served = ["http", "https", "https/prometheus"].contains(&protocol) || is_mqtt_or_stomp(protocol);
        if !is_served && !SERVED.iter().any(|name| protocol.starts_with(name)) {
            report.add(Section::Unsupported, PROTOCOL, Name::global("listeners", protocol));
        }
    }
    add_clients(inventory, report);
    for shovel in items(&inventory.shovels).iter().filter(|shovel| shovel["type"] == "static") {
        let why = "Shovels in RabbitMQ's configuration file. Define them as parameters.";
        report.add(Section::Unsupported, why, Name::global("shovels", text(shovel, "name")));
    }
}

/// Names the clients that could not connect to Holdfast. RabbitMQ 4 speaks AMQP 1.0 without a plugin.
fn add_clients(inventory: &ClusterInventory, report: &mut Report) {
    let users: BTreeSet<&str> = items(&inventory.definitions["users"]).iter().map(|user| text(user, "name")).collect();
    let mut others = BTreeMap::new();
    for connection in inventory.chosen(&inventory.connections) {
        let [vhost, user, protocol] = ["vhost", "user", "protocol"].map(|key| text(connection, key));
        // Plugins of RabbitMQ itself have direct connections.
        if protocol.is_empty() || protocol.starts_with("Direct") {
            continue;
        }
        if protocol == "AMQP 1-0" {
            report.add(Section::Differs, AMQP_1, Name::in_vhost("clients", vhost, user));
        } else if protocol != "AMQP 0-9-1" && !is_mqtt_or_stomp(protocol) {
            *others.entry((vhost, user, protocol)).or_default() += 1;
        }
        if !users.contains(user) {
            report.add(Section::Differs, EXTERNAL_USER, Name::global("connected users", user));
        }
    }
    for ((vhost, user, protocol), count) in others {
        let remark = format!("{} with {}", counted(count, "connection"), shown(protocol));
        report.add_with(Section::Unsupported, PROTOCOL, Name::in_vhost("clients", vhost, user), &remark);
    }
}
