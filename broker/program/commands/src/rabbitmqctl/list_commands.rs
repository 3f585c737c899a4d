//! Implements the `rabbitmqctl` commands that print a list, such as `list_queues`, and defines their columns.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};

use super::options::Formatter;
use super::table_output::table;
use super::{Api, CommandError, CtlArgs, limits, segment};
use crate::printing::note;

/// A list: its source in the management API, and its columns.
pub struct List {
    name: &'static str,
    title: &'static str,
    /// Path below `/api/`. `{vhost}` stands for the virtual host, `{0}` for the first argument.
    path: &'static str,
    /// Columns that are shown by default. If there are `others`, the arguments can name columns.
    shown: &'static [&'static str],
    /// The other columns, separated by spaces. Any field that the management API has answered can be named, too.
    others: &'static str,
    /// Columns of RabbitMQ whose values Holdfast does not have. They stay empty, so that scripts get the other ones.
    lacking: &'static str,
    /// Columns with another name in the management API, each with the JSON pointer of its value, or with `=` and a
    /// constant.
    renamed: &'static [(&'static str, &'static str)],
}

const LISTS: &[List] = &[
    List {
        name: "list_queues",
        title: "Listing queues for vhost {vhost}",
        path: "queues/{vhost}",
        shown: &["name", "messages"],
        others: "vhost durable auto_delete exclusive arguments type state policy operator_policy \
                 effective_policy_definition pid node leader members online slave_pids synchronised_slave_pids \
                 mirror_pids synchronised_mirror_pids messages_ready messages_unacknowledged messages_dlx \
                 message_bytes message_bytes_ready message_bytes_unacknowledged consumers message_stats \
                 oldest_message_age_ms stale_since_ms group copies copies_wanted moving_to head_message_timestamp \
                 single_active_consumer_tag exclusive_consumer_tag consumer_utilisation consumer_capacity \
                 first_offset next_offset max_lag paused paused_for_ms delivery_rate_limit job_id job_state",
        lacking: "owner_pid exclusive_consumer_pid messages_ready_ram \
                 messages_unacknowledged_ram messages_ram messages_persistent message_bytes_ram \
                 message_bytes_persistent disk_reads disk_writes memory",
        renamed: &[("pid", "/leader")],
    },
    List {
        name: "list_findings",
        title: "Listing findings",
        path: "holdfast/findings",
        shown: &["severity", "kind", "vhost", "name", "summary", "client", "advice", "next_step"],
        others: "type stream topic since_ms figures muted",
        lacking: "",
        renamed: &[("client", "/client/description")],
    },
    List {
        name: "list_streams",
        title: "Listing streams for vhost {vhost}",
        path: "holdfast/streams/{vhost}",
        shown: &["name", "messages", "first_offset", "next_offset", "consumers", "max_lag"],
        others: "vhost arguments state policy operator_policy effective_policy_definition leader members online \
                 message_bytes message_stats first_arrival_ms last_arrival_ms max_age_ms max_length_bytes unlimited \
                 partition named_consumers max_lag_ms stale_since_ms",
        lacking: "",
        renamed: &[],
    },
    List {
        name: "list_stream_offsets",
        title: "Listing named consumers of streams in vhost {vhost}",
        path: "holdfast/stream-consumers/{vhost}",
        shown: &["stream", "name", "offset", "lag", "active", "waiting"],
        others: "vhost lag_ms stale_since_ms",
        lacking: "",
        renamed: &[],
    },
    List {
        name: "list_exchanges",
        title: "Listing exchanges for vhost {vhost}",
        path: "exchanges/{vhost}",
        shown: &["name", "type"],
        others: "vhost durable auto_delete internal arguments policy message_stats",
        lacking: "",
        renamed: &[],
    },
    List {
        name: "list_bindings",
        title: "Listing bindings for vhost {vhost}",
        path: "bindings/{vhost}",
        shown: &["source_name", "source_kind", "destination_name", "destination_kind", "routing_key", "arguments"],
        others: "vhost source destination destination_type properties_key",
        lacking: "",
        renamed: &[
            ("source_name", "/source"),
            ("source_kind", "=exchange"),
            ("destination_name", "/destination"),
            ("destination_kind", "/destination_type"),
        ],
    },
    List {
        name: "list_connections",
        title: "Listing connections",
        path: "connections",
        shown: &["user", "peer_host", "peer_port", "state"],
        others: "pid name node vhost ssl protocol type channels client_properties user_provided_name connected_at \
                 message_stats recv_oct recv_oct_details send_oct send_oct_details auth_mechanism timeout frame_max \
                 ssl_protocol peer_cert_subject host port ssl_cipher peer_cert_issuer peer_cert_validity channel_max \
                 hold_reason",
        lacking: "ssl_key_exchange ssl_hash recv_cnt send_cnt send_pend",
        renamed: &[("pid", "/name")],
    },
    List {
        name: "list_channels",
        title: "Listing channels",
        path: "channels",
        shown: &["pid", "user", "consumer_count", "messages_unacknowledged"],
        others: "connection name number node vhost state confirm transactional prefetch_count global_prefetch_count \
                 messages_unconfirmed connection_details message_stats",
        lacking: "messages_uncommitted acks_uncommitted",
        renamed: &[("pid", "/name"), ("connection", "/connection_details/name")],
    },
    List {
        name: "list_consumers",
        title: "Listing consumers in vhost {vhost}",
        path: "consumers/{vhost}",
        shown: &["queue_name", "channel_pid", "consumer_tag", "ack_required", "prefetch_count", "active", "arguments"],
        others: "activity_status exclusive messages_unacknowledged consumer_timeout queue channel_details offset \
                 offset_lag",
        lacking: "",
        renamed: &[("queue_name", "/queue/name"), ("channel_pid", "/channel_details/name")],
    },
    List {
        name: "list_users",
        title: "Listing users",
        path: "users",
        shown: &["user", "tags"],
        others: "",
        lacking: "",
        renamed: &[("user", "/name")],
    },
    List {
        name: "list_vhosts",
        title: "Listing vhosts",
        path: "vhosts",
        shown: &["name"],
        others: "description tags default_queue_type tracing metadata messages messages_ready \
                 messages_unacknowledged message_stats",
        lacking: "cluster_state",
        renamed: &[],
    },
    List {
        name: "list_permissions",
        title: "Listing permissions for vhost \"{vhost}\"",
        path: "vhosts/{vhost}/permissions",
        shown: &["user", "configure", "write", "read"],
        others: "",
        lacking: "",
        renamed: &[],
    },
    List {
        name: "list_user_permissions",
        title: "Listing permissions for user \"{0}\"",
        path: "users/{0}/permissions",
        shown: &["vhost", "configure", "write", "read"],
        others: "",
        lacking: "",
        renamed: &[],
    },
    List {
        name: "list_topic_permissions",
        title: "Listing topic permissions for vhost \"{vhost}\"",
        path: "vhosts/{vhost}/topic-permissions",
        shown: &["user", "exchange", "write", "read"],
        others: "",
        lacking: "",
        renamed: &[],
    },
    List {
        name: "list_user_topic_permissions",
        title: "Listing topic permissions for user \"{0}\"",
        path: "users/{0}/topic-permissions",
        shown: &["vhost", "exchange", "write", "read"],
        others: "",
        lacking: "",
        renamed: &[],
    },
    List {
        name: "list_policies",
        title: "Listing policies for vhost \"{vhost}\"",
        path: "policies/{vhost}",
        shown: POLICY,
        others: "",
        lacking: "",
        renamed: &[],
    },
    List {
        name: "list_operator_policies",
        title: "Listing operator policy overrides for vhost \"{vhost}\"",
        path: "operator-policies/{vhost}",
        shown: POLICY,
        others: "",
        lacking: "",
        renamed: &[],
    },
    List {
        name: "list_parameters",
        title: "Listing runtime parameters for vhost \"{vhost}\"",
        path: "parameters",
        shown: &["component", "name", "value"],
        others: "",
        lacking: "",
        renamed: &[],
    },
    List {
        name: "shovel_status",
        title: "Shovel status",
        path: "shovels",
        shown: &[
            "name",
            "vhost",
            "type",
            "state",
            "node",
            "source_protocol",
            "source",
            "source_queue",
            "source_exchange",
            "source_exchange_key",
            "destination_protocol",
            "destination",
            "destination_queue",
            "destination_exchange",
            "destination_exchange_key",
            "forwarded",
            "pending",
            "remaining",
            "termination_reason",
            "last_changed",
        ],
        others: "",
        lacking: "",
        renamed: &[
            ("source_protocol", "/src_protocol"),
            ("source", "/src_uri"),
            ("source_queue", "/src_queue"),
            ("source_exchange", "/src_exchange"),
            ("source_exchange_key", "/src_exchange_key"),
            ("destination_protocol", "/dest_protocol"),
            ("destination", "/dest_uri"),
            ("destination_queue", "/dest_queue"),
            ("destination_exchange", "/dest_exchange"),
            ("destination_exchange_key", "/dest_exchange_key"),
            ("termination_reason", "/reason"),
            ("last_changed", "/timestamp"),
        ],
    },
    List {
        name: "federation_status",
        title: "Listing federation links",
        path: "federation-links",
        shown: &[
            "id",
            "vhost",
            "upstream",
            "type",
            "exchange",
            "upstream_exchange",
            "queue",
            "upstream_queue",
            "status",
            "node",
            "uri",
            "error",
            "last_changed",
        ],
        others: "",
        lacking: "",
        renamed: &[("last_changed", "/timestamp")],
    },
    List {
        name: "list_links",
        title: "Listing shovels and federation links",
        path: "links",
        shown: &["vhost", "name", "kind", "source", "destination", "state", "forwarded", "backlog", "error"],
        others: "id resource upstream_resource member paused source_uri destination_uri duplicates dropped rate \
                 pending remaining repeats_nothing advice since warnings",
        lacking: "",
        renamed: &[],
    },
    List {
        name: "list_global_parameters",
        title: "Listing global runtime parameters",
        path: "global-parameters",
        shown: &["name", "value"],
        others: "",
        lacking: "",
        renamed: &[],
    },
    List {
        name: "list_vhost_limits",
        title: "Listing limits for vhost \"{vhost}\"",
        path: "vhost-limits/{vhost}",
        shown: &["vhost", "limits"],
        others: "",
        lacking: "",
        renamed: &[("limits", "/value")],
    },
    List {
        name: "list_user_limits",
        title: "Listing limits of users",
        path: "user-limits",
        shown: &["user", "limits"],
        others: "",
        lacking: "",
        renamed: &[("limits", "/value")],
    },
    List {
        name: "list_feature_flags",
        title: "Listing feature flags",
        path: "feature-flags",
        shown: &["name", "state"],
        others: "stability provided_by desc doc_url",
        lacking: "",
        renamed: &[],
    },
];

const POLICY: &[&str] = &["vhost", "name", "pattern", "apply-to", "definition", "priority"];

pub fn named(command: &str) -> Option<&'static List> {
    LISTS.iter().find(|list| list.name == command)
}

pub async fn show(args: &CtlArgs, api: &Api, own_name: &str) -> Result<String, CommandError> {
    if let Some(text) = limits::show(args, api).await? {
        return Ok(text);
    }
    let only_unresponsive = args.command == "list_unresponsive_queues";
    let list = named(if only_unresponsive { "list_queues" } else { &args.command })
        .ok_or_else(|| CommandError::other_arguments(args))?;
    let first = args.arguments.first().or(args.user.as_ref()).map(String::as_str);
    let filled = |text: &str, name: fn(&str) -> String| {
        text.replace("{vhost}", &name(&args.vhost)).replace("{0}", &name(first.unwrap_or_default()))
    };
    let (title, path) = match list.name {
        _ if only_unresponsive => ("Listing unresponsive queues for vhost {vhost}", list.path),
        "list_connections" if args.has("vhost") => (list.title, "vhosts/{vhost}/connections"),
        "list_channels" if args.has("vhost") => (list.title, "vhosts/{vhost}/channels"),
        "list_findings" if args.has("vhost") => (list.title, "holdfast/findings/{vhost}"),
        "list_links" if args.has("vhost") => (list.title, "links/{vhost}"),
        "federation_status" if args.only_down => (list.title, "federation-links/state/down"),
        "list_vhost_limits" if args.global => ("Listing limits of all vhosts", "vhost-limits"),
        "list_user_limits" if args.user.is_some() => (list.title, "user-limits/{0}"),
        _ => (list.title, list.path),
    };
    let found = api.get(&(filled(path, segment) + if args.muted { "?muted=true" } else { "" })).await?;
    let found = found.as_array().map(Vec::as_slice).unwrap_or_default();
    let columns = list.columns(args, found)?;
    let is_asked = |object: &&Json| match list.name {
        // The management API returns the parameters of all virtual hosts, so those of other virtual hosts are left out
        // here.
        "list_parameters" => object["vhost"] == args.vhost.as_str(),
        _ if only_unresponsive && object["state"] != "down" && object["stale_since_ms"].is_null() => false,
        _ if args.local => object["leader"] == own_name,
        _ if args.online || args.offline => (object["state"] == "down") == args.offline,
        _ => true,
    };
    let rows: Vec<BTreeMap<String, Json>> = found
        .iter()
        .filter(is_asked)
        .map(|object| columns.iter().map(|column| (column.clone(), list.shown(object, column, args))).collect())
        .collect();
    for column in columns.iter().filter(|column| list.lacking.split(' ').any(|it| it == *column)) {
        if !args.is_quiet() && !rows.is_empty() && rows.iter().all(|row| row[column].is_null()) {
            note!("Note: Holdfast has no values for the column {column}");
        }
    }
    Ok(table(args, &filled(title, str::to_owned), &columns, &rows))
}

/// The replicas of a queue besides its leader, or only those that are synchronised. Only the leader knows which replica
/// lags; for other members, one that votes and runs is synchronised.
fn followers(queue: &Json, only_synchronised: bool) -> Json {
    let runs = |name: &Json| queue["online"].as_array().is_some_and(|online| online.contains(name));
    let is_synchronised =
        |copy: &Json| copy["synchronised"].as_bool().unwrap_or(copy["voter"] == true) && runs(&copy["name"]);
    let followers = queue["copies"].as_array().into_iter().flatten().filter(|copy| copy["name"] != queue["leader"]);
    followers.filter(|copy| !only_synchronised || is_synchronised(copy)).map(|copy| copy["name"].clone()).collect()
}

impl List {
    /// The columns to show. Arguments may also separate them with commas.
    fn columns(&self, args: &CtlArgs, found: &[Json]) -> Result<Vec<String>, CommandError> {
        let named = args.arguments.iter().flat_map(|argument| argument.split(',')).map(str::trim);
        let named: Vec<&str> = named.filter(|column| !column.is_empty() && !self.others.is_empty()).collect();
        let known = || self.shown.iter().copied().chain(self.others.split(' '));
        let exists = |column: &str| {
            known().chain(self.lacking.split(' ')).any(|it| it == column)
                || found.iter().any(|it| it.get(column).is_some())
        };
        if let Some(column) = named.iter().find(|column| !exists(column)) {
            let known = known().collect::<Vec<_>>().join(", ");
            return Err(CommandError::usage(format!("{} has no column {column}; there are: {known}", self.name)));
        }
        let columns: &[&str] = if named.is_empty() { self.shown } else { &named };
        let muted = (args.muted && named.is_empty() && exists("muted")).then_some(&"muted");
        Ok(columns.iter().chain(muted).map(ToString::to_string).collect())
    }

    /// Returns the value of a column. Tools read the values of parameters as JSON, even in a table, and the properties
    /// of clients as Erlang terms.
    fn shown(&self, object: &Json, column: &str, args: &CtlArgs) -> Json {
        let value = self.value(object, column);
        let is_term = column == "value" && args.formatter != Formatter::Json && self.name.ends_with("_parameters");
        match column {
            "client_properties" if args.formatter != Formatter::Json => json!(erlang_term(&value)),
            "slave_pids" | "mirror_pids" => followers(object, false),
            "synchronised_slave_pids" | "synchronised_mirror_pids" => followers(object, true),
            _ if is_term => json!(value.to_string()),
            _ => value,
        }
    }

    fn value(&self, object: &Json, column: &str) -> Json {
        match self.renamed.iter().find(|(name, _)| *name == column).map(|(_, from)| *from) {
            Some(from) => match from.strip_prefix('=') {
                Some(constant) => json!(constant),
                None => object.pointer(from).cloned().unwrap_or_default(),
            },
            None => object.get(column).cloned().unwrap_or_default(),
        }
    }
}

/// For example `[{"product","pika"},{"capabilities",[{"basic.nack",true}]}]`.
fn erlang_term(value: &Json) -> String {
    match value {
        Json::Object(fields) => {
            let fields = fields.iter().map(|(name, value)| format!("{{{},{}}}", json!(name), erlang_term(value)));
            format!("[{}]", fields.collect::<Vec<_>>().join(","))
        }
        Json::Array(items) => format!("[{}]", items.iter().map(erlang_term).collect::<Vec<_>>().join(",")),
        Json::Null => "undefined".to_owned(),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[test]
    fn lists_have_the_columns_and_tabs_of_rabbitmqctl() {
        let object = json!({ "name": "a", "tags": ["administrator"], "queue": { "name": "q" }, "messages": 3 });
        let shown = |arguments: &[&str]| {
            let args = CtlArgs::parse_from([&["rabbitmqctl"], arguments].concat());
            let list = named(&args.command).expect("a list");
            let columns: Vec<String> = list.shown.iter().take(2).map(ToString::to_string).collect();
            let row = columns.iter().map(|column| (column.clone(), list.value(&object, column))).collect();
            table(&args, list.title, &columns, &[row])
        };
        assert_eq!(shown(&["list_users"]), "Listing users ...\nuser\ttags\na\t[administrator]\n");
        assert_eq!(shown(&["-q", "list_users"]), "user\ttags\na\t[administrator]\n");
        assert_eq!(shown(&["list_queues", "-s", "-p", "x"]), "a\t3\n");
        assert_eq!(shown(&["list_queues", "--formatter", "json"]), "[{\"messages\":3,\"name\":\"a\"}]\n");
        assert_eq!(shown(&["list_bindings", "-q", "--no-table-headers"]), "\texchange\n");
        assert_eq!(shown(&["list_queues", "--formatter", "csv"]), "name,messages\na,3\n");
        let framed = "┌───┬───┐\n│ a │ 3 │\n└───┴───┘\n";
        assert_eq!(shown(&["list_queues", "-s", "--formatter", "pretty_table"]), framed);
    }

    #[test]
    fn columns_are_separated_by_spaces_or_commas_and_must_exist() {
        let columns = |arguments: &[&str]| {
            let args = CtlArgs::parse_from([&["rabbitmqctl"], arguments].concat());
            let columns = named(&args.command).expect("a list").columns(&args, &[json!({ "answered": 1 })]);
            columns.map(|columns| columns.join(" ")).map_err(|problem| problem.code)
        };
        assert_eq!(columns(&["list_queues", "name,", "consumers,type"]).as_deref(), Ok("name consumers type"));
        assert_eq!(columns(&["list_queues", "memory", "answered"]).as_deref(), Ok("memory answered"));
        assert_eq!(columns(&["list_user_permissions", "u"]).as_deref(), Ok("vhost configure write read"));
        for list in LISTS.iter().filter(|list| !list.others.is_empty()) {
            assert_eq!(columns(&[list.name, "mesages"]), Err(64), "{}", list.name);
        }
    }

    #[test]
    fn followers_are_synchronised_if_they_run_and_have_all_messages() {
        let copy = |name, voter, synchronised: Option<bool>| json!({ "name": name, "voter": voter, "synchronised": synchronised });
        let copies = [
            copy("leads", true, Some(true)),
            copy("votes", true, None),
            copy("lags", true, Some(false)),
            copy("learns", false, None),
            copy("down", true, None),
        ];
        let queue = json!({ "leader": "leads", "copies": copies, "online": ["leads", "votes", "lags", "learns"] });
        assert_eq!(followers(&queue, false), json!(["votes", "lags", "learns", "down"]));
        assert_eq!(followers(&queue, true), json!(["votes"]));
    }

    #[test]
    fn properties_of_clients_are_erlang_terms_in_tables() {
        let properties = json!({ "capabilities": { "basic.nack": true }, "connection_name": "a \"b\"" });
        let connection = json!({ "client_properties": properties });
        let list = named("list_connections").expect("a list");
        let shown = |arguments: &[&str]| {
            let args = CtlArgs::parse_from([&["rabbitmqctl"], arguments].concat());
            list.shown(&connection, "client_properties", &args)
        };
        let term = r#"[{"capabilities",[{"basic.nack",true}]},{"connection_name","a \"b\""}]"#;
        assert_eq!(shown(&["list_connections"]), json!(term));
        assert_eq!(shown(&["list_connections", "--formatter", "json"]), properties);
    }
}
