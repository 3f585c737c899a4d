//! The table of all supported commands of `rabbitmqctl` and related tools, with their arguments and options.
//!
//! Anything that a command's row does not list is rejected before the command runs, so no option is silently ignored.

use super::options::Formatter;
use super::{CommandError, CtlArgs, Tool};

/// The file that carries a command out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    List,
    Change,
    Close,
    Definitions,
    Environment,
    Incident,
    Jobs,
    Links,
    StreamChange,
    Members,
    Check,
    SuperStreams,
    Upgrade,
    Plugins,
    Hash,
}

pub struct Command {
    /// The name, then the arguments: `[…]` may be left out, and `...` stands for any number.
    usage: &'static str,
    /// The options besides those of all commands, or of all lists.
    options: &'static [&'static str],
    pub kind: Kind,
    tools: &'static [Tool],
    /// True if it concerns only the member that is asked.
    is_local: bool,
}

const OF_ALL: [&str; 6] = ["node", "longnames", "quiet", "silent", "timeout", "formatter"];
const OF_LISTS: [&str; 2] = ["no-table-headers", "escape-formulas"];
/// Pairs of options that contradict each other.
const CONTRARY: [[&str; 2]; 6] = [
    ["global", "vhost"],
    ["global", "user"],
    ["online", "offline"],
    ["online", "local"],
    ["offline", "local"],
    ["partitions", "binding-keys"],
];

const BOTH: &[Tool] = &[Tool::Ctl, Tool::Diagnostics];
const VHOST: &[&str] = &["vhost"];
const ALSO_STREAMS: &[Tool] = &[Tool::Ctl, Tool::Streams];
const POLICY: &[&str] = &["vhost", "priority", "apply-to"];
const MOVE: &[&str] =
    &["vhost", "selector", "body-contains", "count", "rate", "close-consumers", "allow-unsafe-target", "detach"];
const DELETE: &[&str] =
    &["vhost", "selector", "body-contains", "count", "rate", "close-consumers", "execute", "detach"];
const SUPER_STREAM: &[&str] = &[
    "vhost",
    "partitions",
    "binding-keys",
    "max-age",
    "max-length-bytes",
    "stream-max-segment-size-bytes",
    "initial-cluster-size",
    "leader-locator",
];

const fn ctl(kind: Kind, usage: &'static str, options: &'static [&'static str]) -> Command {
    Command { usage, options, kind, tools: &[Tool::Ctl], is_local: false }
}

const fn change(usage: &'static str, options: &'static [&'static str]) -> Command {
    ctl(Kind::Change, usage, options)
}

const fn list(usage: &'static str, options: &'static [&'static str]) -> Command {
    ctl(Kind::List, usage, options).of(BOTH)
}

const fn check(usage: &'static str, options: &'static [&'static str]) -> Command {
    ctl(Kind::Check, usage, options).of(&[Tool::Diagnostics]).local()
}

const fn upgrade(usage: &'static str) -> Command {
    ctl(Kind::Upgrade, usage, &[]).of(&[Tool::Upgrade]).local()
}

static COMMANDS: &[Command] = &[
    list("list_queues [COLUMN...]", &["vhost", "online", "offline", "local"]),
    list("list_unresponsive_queues [COLUMN...]", &["vhost", "local", "queue-timeout"]),
    list("list_exchanges [COLUMN...]", VHOST),
    list("list_bindings [COLUMN...]", VHOST),
    list("list_consumers [COLUMN...]", VHOST),
    list("list_channels [COLUMN...]", VHOST),
    list("list_connections [COLUMN...]", VHOST),
    change("delete_queue QUEUE", &["vhost", "if-empty", "if-unused"]),
    change("purge_queue QUEUE", VHOST),
    list("list_findings [COLUMN...]", &["vhost", "muted"]),
    ctl(Kind::Incident, "pause_queue QUEUE", VHOST),
    ctl(Kind::Incident, "resume_queue QUEUE", &["vhost", "rate"]),
    ctl(Kind::Jobs, "find_messages QUEUE", &["vhost", "selector", "body-contains", "show"]),
    ctl(Kind::Jobs, "park_messages QUEUE", MOVE),
    ctl(Kind::Jobs, "unpark_messages QUEUE", MOVE),
    ctl(Kind::Jobs, "move_messages QUEUE TO_QUEUE", MOVE),
    ctl(Kind::Jobs, "retry_messages QUEUE", MOVE),
    ctl(Kind::Jobs, "delete_messages QUEUE", DELETE),
    ctl(Kind::Jobs, "list_jobs QUEUE", VHOST),
    ctl(Kind::Jobs, "resume_job QUEUE", &["vhost", "allow-unsafe-target", "detach"]),
    ctl(Kind::Jobs, "cancel_job QUEUE", VHOST),
    ctl(Kind::Incident, "keep_unroutable EXCHANGE", VHOST),
    change("sync_queue QUEUE", VHOST),
    change("cancel_sync_queue QUEUE", VHOST),
    list("list_streams [COLUMN...]", VHOST).of(ALSO_STREAMS),
    list("list_stream_offsets [COLUMN...]", VHOST).of(ALSO_STREAMS),
    ctl(Kind::StreamChange, "set_stream_offset STREAM NAME OFFSET|TIME|first|last|next", VHOST).of(ALSO_STREAMS),
    ctl(Kind::StreamChange, "delete_stream_offset STREAM NAME", VHOST).of(ALSO_STREAMS),
    ctl(Kind::StreamChange, "trim_stream STREAM OFFSET|TIME|last|next", VHOST).of(ALSO_STREAMS),
    ctl(Kind::StreamChange, "trim_consumed TOPIC|STREAM", &["vhost", "execute"]).of(ALSO_STREAMS),
    ctl(Kind::Close, "close_connection NAME [REASON]", &[]),
    ctl(Kind::Close, "close_all_connections [REASON]", &["vhost", "global", "limit", "per-connection-delay"]),
    ctl(Kind::Close, "close_all_user_connections USER [REASON]", &[]),
    list("list_users", &[]),
    change("add_user USER [PASSWORD]", &["pre-hashed-password"]),
    change("delete_user USER", &[]),
    change("change_password USER [PASSWORD]", &["close-connections"]),
    change("clear_password USER", &[]),
    change("authenticate_user USER [PASSWORD]", &[]),
    ctl(Kind::Hash, "hash_password [PASSWORD]", &[]),
    change("set_user_tags USER [TAG...]", &[]),
    list("list_vhosts [COLUMN...]", &[]),
    change("add_vhost VHOST", &["description", "tags", "default-queue-type"]),
    change("update_vhost_metadata VHOST", &["description", "tags", "default-queue-type"]),
    change("delete_vhost VHOST", &[]),
    change("enable_vhost_protection_from_deletion VHOST", &[]),
    change("disable_vhost_protection_from_deletion VHOST", &[]),
    change("trace_on", VHOST),
    change("trace_off", VHOST),
    list("list_permissions", VHOST),
    list("list_user_permissions USER", &[]),
    change("set_permissions USER CONFIGURE WRITE READ", VHOST),
    change("set_permissions_globally USER CONFIGURE WRITE READ", &[]),
    change("clear_permissions USER", VHOST),
    list("list_topic_permissions", VHOST),
    list("list_user_topic_permissions USER", &[]),
    change("set_topic_permissions USER EXCHANGE WRITE READ", VHOST),
    change("clear_topic_permissions USER [EXCHANGE]", VHOST),
    list("list_policies", VHOST),
    change("set_policy NAME PATTERN DEFINITION", POLICY),
    change("clear_policy NAME", VHOST),
    list("list_operator_policies", VHOST),
    change("set_operator_policy NAME PATTERN DEFINITION", POLICY),
    change("clear_operator_policy NAME", VHOST),
    list("list_vhost_limits", &["vhost", "global"]),
    change("set_vhost_limits LIMITS", VHOST),
    change("clear_vhost_limits", VHOST),
    list("list_user_limits", &["user", "global"]),
    change("set_user_limits USER LIMITS", &[]),
    change("clear_user_limits USER LIMIT|all", &[]),
    list("list_parameters", VHOST),
    change("set_parameter COMPONENT NAME VALUE", VHOST),
    change("clear_parameter COMPONENT NAME", VHOST),
    list("shovel_status", &[]),
    ctl(Kind::Links, "restart_shovel NAME", VHOST),
    // No shovel is protected here, so each is deleted as with `--force`.
    ctl(Kind::Links, "delete_shovel NAME", &["vhost", "force"]),
    list("federation_status", &["only-down"]),
    ctl(Kind::Links, "restart_federation_link ID", &[]),
    list("list_links [COLUMN...]", VHOST),
    ctl(Kind::Links, "pause_links [NAME]", VHOST),
    ctl(Kind::Links, "resume_links [NAME]", VHOST),
    list("list_global_parameters", &[]),
    change("set_global_parameter NAME VALUE", &[]),
    change("clear_global_parameter NAME", &[]),
    change("set_cluster_name NAME", &[]),
    list("list_feature_flags [COLUMN...]", &[]),
    change("enable_feature_flag NAME|all", &[]),
    ctl(Kind::Definitions, "export_definitions FILE|-", &["format"]),
    ctl(Kind::Definitions, "import_definitions [FILE|-]", &["format"]),
    change("set_vm_memory_high_watermark FRACTION|absolute [SIZE]", &[]).local(),
    ctl(Kind::Environment, "environment", &[]).of(BOTH).local(),
    ctl(Kind::Environment, "memory_breakdown", &["unit"]).of(&[Tool::Diagnostics]).local(),
    ctl(Kind::Members, "status", &[]).of(BOTH),
    ctl(Kind::Members, "cluster_status", &[]).of(BOTH),
    ctl(Kind::Members, "version", &[]).of(BOTH),
    ctl(Kind::Members, "await_startup", &[]).of(BOTH).local(),
    ctl(Kind::Members, "wait [PID_FILE]", &["pid"]).local(),
    ctl(Kind::Members, "await_online_nodes COUNT", &[]).of(BOTH),
    ctl(Kind::Members, "stop_app", &[]).local(),
    ctl(Kind::Members, "start_app", &[]).local(),
    ctl(Kind::Members, "forget_cluster_node MEMBER", &[]),
    check("ping", &[]).of(BOTH),
    check("is_running", &[]),
    check("is_booting", &[]),
    check("check_running", &[]),
    check("check_port_connectivity", &["address"]),
    check("check_port_listener PORT", &[]),
    check("check_protocol_listener PROTOCOL", &[]),
    check("listeners", &[]),
    check("check_alarms", &[]),
    check("check_local_alarms", &[]),
    check("alarms", &[]),
    check("check_virtual_hosts", &[]),
    check("check_if_node_is_quorum_critical", &[]),
    check("check_if_node_is_mirror_sync_critical", &[]),
    check("check_certificate_expiration", &["within", "unit"]),
    check("server_version", &[]),
    check("node_health_check", &[]).of(BOTH),
    ctl(Kind::SuperStreams, "add_super_stream NAME", SUPER_STREAM).of(&[Tool::Streams]),
    ctl(Kind::SuperStreams, "delete_super_stream NAME", VHOST).of(&[Tool::Streams]),
    upgrade("await_online_quorum_plus_one"),
    upgrade("await_online_synchronized_mirror"),
    upgrade("drain"),
    upgrade("revive"),
    upgrade("post_upgrade"),
    ctl(Kind::Plugins, "list [PATTERN]", &["minimal", "enabled", "implicitly-enabled"]).of(&[Tool::Plugins]),
    ctl(Kind::Plugins, "enable PLUGIN [PLUGIN...]", &["online", "offline"]).of(&[Tool::Plugins]),
    ctl(Kind::Plugins, "is_enabled PLUGIN [PLUGIN...]", &["online", "offline"]).of(&[Tool::Plugins]),
];

impl Command {
    const fn of(self, tools: &'static [Tool]) -> Self {
        Self { tools, ..self }
    }

    const fn local(self) -> Self {
        Self { is_local: true, ..self }
    }

    fn name(&self) -> &'static str {
        self.usage.split(' ').next().unwrap_or_default()
    }

    /// Whether the command, with these options, concerns only the member that is asked.
    pub fn is_local(&self, args: &CtlArgs) -> bool {
        self.is_local || args.local || self.kind == Kind::Close && args.global
    }

    pub fn takes(&self, option: &str) -> bool {
        OF_ALL.contains(&option)
            || self.options.contains(&option)
            || self.kind == Kind::List && OF_LISTS.contains(&option)
    }

    fn takes_arguments(&self, count: usize) -> bool {
        let arguments = || self.usage.split(' ').skip(1);
        let min = arguments().filter(|it| !it.starts_with('[')).count();
        count >= min && (count <= arguments().count() || self.usage.ends_with("...]"))
    }

    /// The command as the help shows it.
    fn line(&self) -> String {
        self.options.iter().fold(self.usage.to_owned(), |line, option| format!("{line} [--{option}]"))
    }

    /// Says what is wrong with the command line.
    fn fault(&self, args: &CtlArgs) -> Option<String> {
        let name = self.name();
        if let Some(option) = args.given.iter().find(|option| !self.takes(option)) {
            return Some(format!("{name} does not take --{option}"));
        }
        if let Some([one, other]) = CONTRARY.iter().find(|pair| pair.iter().all(|option| args.has(option))) {
            return Some(format!("{name} takes --{one} or --{other}, not both"));
        }
        if self.kind != Kind::List && [Formatter::Csv, Formatter::PrettyTable].contains(&args.formatter) {
            return Some(format!("{name} prints no list, so --formatter can only be json"));
        }
        let count = args.arguments.len();
        (!self.takes_arguments(count))
            .then(|| format!("{name} does not take {}", holdfast_recovery::pluralize::counted(count, "argument")))
    }
}

/// Returns the command, if the tool has it and it takes everything on the command line.
pub fn find(tool: Tool, args: &CtlArgs) -> Result<&'static Command, CommandError> {
    let name = args.command.as_str();
    let message = match COMMANDS.iter().find(|command| command.name() == name) {
        Some(command) if command.tools.contains(&tool) => match command.fault(args) {
            Some(fault) => format!("{fault}\nUsage: {} {}", tool.name(), command.line()),
            None => return Ok(command),
        },
        Some(command) => format!("{name} belongs to {}", command.tools[0].name()),
        None if ["eval", "eval_file"].contains(&name) => {
            "eval runs Erlang code, and there is no Erlang here".to_owned()
        }
        None if name == "set_disk_free_limit" => {
            "the limit is part of the configuration: set disk_free_limit.absolute in rabbitmq.conf, spec.limits.diskFreeLimit on \
             Kubernetes, or limits.diskFreeLimitBytes in the configuration file"
                .to_owned()
        }
        None => format!("{name} is unknown: see --help"),
    };
    Err(CommandError::usage(message))
}

/// The commands of a tool, or only the one with this name if the tool has it.
pub fn help(tool: Tool, name: Option<&str>) -> String {
    let own = || COMMANDS.iter().filter(|command| command.tools.contains(&tool));
    let name = name.filter(|name| own().any(|command| command.name() == *name));
    let shown = own().filter(|command| name.is_none_or(|name| command.name() == name));
    let lines = shown.fold("Commands:".to_owned(), |text, command| format!("{text}\n  {}", command.line()));
    format!("{lines}\nAll commands take --{}. Lists also take --{}.", OF_ALL.join(", --"), OF_LISTS.join(", --"))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    fn refusal(tool: Tool, line: &str) -> Option<String> {
        let matches = CtlArgs::command().try_get_matches_from(format!("tool {line}").split(' ')).expect(line);
        find(tool, &CtlArgs::of(&matches).expect(line)).err().map(|problem| problem.message)
    }

    #[test]
    fn each_command_takes_its_own_options_and_refuses_all_others() {
        let all = CtlArgs::command();
        let options: Vec<_> = all.get_arguments().filter_map(|it| Some((it.get_long()?, it.get_action()))).collect();
        for (option, action) in &options {
            let value = match *option {
                "format" | "formatter" => " json",
                _ if action.takes_values() => " 1",
                _ => "",
            };
            assert!(COMMANDS.iter().any(|command| command.takes(option)), "no command takes --{option}");
            for command in COMMANDS {
                let line = format!("{} --{option}{value}", command.usage);
                assert_eq!(refusal(command.tools[0], &line).is_none(), command.takes(option), "{line}");
            }
        }
        for option in COMMANDS.iter().flat_map(|command| command.options) {
            assert!(options.iter().any(|(known, _)| known == option), "there is no --{option}");
        }
    }

    #[test]
    fn what_would_be_ignored_is_refused() {
        let cases = [
            ("list_users extra", Some("does not take 1 argument")),
            ("list_user_permissions", Some("Usage: rabbitmqctl list_user_permissions USER")),
            ("await_online_nodes", Some("does not take 0 arguments")),
            ("close_all_connections one two", Some("does not take 2 arguments")),
            ("clear_topic_permissions u x y", Some("does not take 3 arguments")),
            ("purge_queue q --if-empty", Some("does not take --if-empty")),
            ("delete_user u -p shop", Some("does not take --vhost")),
            ("export_definitions - -p /", Some("does not take --vhost")),
            ("close_all_connections --global -p a why", Some("not both")),
            ("list_queues --online --offline", Some("not both")),
            ("status --formatter csv", Some("prints no list")),
            ("set_disk_free_limit 1GB", Some("spec.limits.diskFreeLimit")),
            ("drain", Some("belongs to rabbitmq-upgrade")),
            ("set_user_tags u", None),
            ("set_user_tags u a b c", None),
            ("-q -n rabbit -p shop list_queues name messages --no-table-headers", None),
            ("set_policy --priority -1 p . {}", None),
        ];
        for (line, expected) in cases {
            let said = refusal(Tool::Ctl, line);
            assert_eq!(said.is_some(), expected.is_some(), "{line}: {said:?}");
            assert!(said.as_deref().unwrap_or_default().contains(expected.unwrap_or_default()), "{line}: {said:?}");
        }
    }
}
