//! Checks the allowed dependencies between the top-level modules of `src`, each with all its files. They form three
//! layers: the parts, the modules below them, and those above them.
//!
//! The test reads the sources, as TigerBeetle's `src/tidy.zig` does. A module uses another one if a path in its code
//! leads there, or if it calls a method that the other one has added to a shared type, as in `impl Cluster`.

#![allow(clippy::disallowed_methods, reason = "the sources are files")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// The layer below the parts: each module with those that it may use. All parts may use all of them.
const BELOW: &[(&str, &[&str])] = &[
    ("amqp", &[]),
    ("stats", &[]),
    ("peer_protocol", &["stats"]),
    ("log_subject", &[]),
    ("api", &["stats", "peer_protocol"]),
    ("io", &["stats", "peer_protocol", "log_subject", "api"]),
    ("command_waiters", &["io"]),
    ("cx", &["stats", "peer_protocol", "log_subject", "io"]),
];

/// The parts, each with the other parts that it may use.
const PARTS: &[(&str, &[&str])] = &[
    ("cluster", &[]),
    ("clients", &["cluster"]),
    ("leaders", &["cluster"]),
    ("placement", &["cluster"]),
    ("backup_recovery", &["cluster", "placement"]),
    ("shovels", &["cluster", "clients"]),
    ("kafka", &["cluster", "clients"]),
];

/// The layer above the parts, which may use all modules.
const ABOVE: &[&str] = &["admin", "findings", "member"];

/// Uses that the tables forbid and that remain: the user, the module, and the names. Remove them; add none.
const EXCEPTIONS: &[(&str, &str, &[&str])] = &[];

/// A name of the module `of` in the code of the module `by`.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Use {
    by: String,
    of: String,
    name: String,
    file: String,
}

/// The texts of files, by their paths in `src`.
type Sources = BTreeMap<String, String>;

fn may_use(by: &str, of: &str) -> bool {
    let row = |table: &[(&str, &'static [&'static str])], module: &str| {
        table.iter().find(|(name, _)| *name == module).map(|(_, uses)| *uses)
    };
    match (row(BELOW, by), row(PARTS, by)) {
        (Some(uses), _) => uses.contains(&of),
        (_, Some(uses)) => uses.contains(&of) || row(BELOW, of).is_some(),
        _ => ABOVE.contains(&by),
    }
}

fn sources() -> Sources {
    sources_in("src")
}

fn sources_in(folder: &str) -> Sources {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
    let (mut folders, mut sources) = (vec![root.clone()], Sources::new());
    while let Some(folder) = folders.pop() {
        for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let name = path.strip_prefix(&root).unwrap().to_str().unwrap().to_owned();
                sources.insert(name, fs::read_to_string(&path).unwrap());
            }
        }
    }
    sources
}

/// The path of a file's module, which begins with its top-level module.
fn module_of(file: &str) -> Vec<&str> {
    file.trim_end_matches(".rs").trim_end_matches("/mod").split('/').collect()
}

/// Splits code into words, `::` and single signs. Comments, strings and characters are left out.
fn tokens(mut code: &str) -> Vec<&str> {
    let is_word = |sign: char| sign.is_alphanumeric() || sign == '_';
    let mut tokens = Vec::new();
    while let Some(first) = code.chars().next() {
        let past = |from: usize, end: &str| code[from..].find(end).map_or(code.len(), |at| from + at + end.len());
        let unmarked = code.trim_start_matches('b').strip_prefix('r');
        let (length, is_token) = if code.starts_with("//") {
            (past(2, "\n"), false)
        } else if code.starts_with("/*") {
            (past(2, "*/"), false)
        } else if let Some((marks, text)) = unmarked.map(|it| it.split_at(it.len() - it.trim_start_matches('#').len()))
            && text.starts_with('"')
        {
            (past(code.len() - text.len() + 1, &format!("\"{marks}")), false)
        } else if first == '"' {
            let mut is_escaped = false;
            let ends = |sign: char| {
                let ends = sign == '"' && !is_escaped;
                is_escaped = sign == '\\' && !is_escaped;
                ends
            };
            (code[1..].find(ends).map_or(code.len(), |at| at + 2), false)
        } else if code.starts_with("'\\") {
            (past(3, "'"), false)
        } else if let (Some((at, '\'')), '\'') = (code.char_indices().nth(2), first) {
            (at + 1, false)
        } else if is_word(first) {
            (code.find(|sign| !is_word(sign)).unwrap_or(code.len()), true)
        } else {
            (if code.starts_with("::") { 2 } else { first.len_utf8() }, !first.is_whitespace())
        };
        tokens.extend(is_token.then_some(&code[..length]));
        code = &code[length..];
    }
    tokens
}

/// A path from the crate's root, and the name under which it is imported.
type Import<'a> = (Vec<&'a str>, &'a str);

/// Reads a path, or a tree of paths as in a `use`, that goes on from `path`. Returns the tokens after it.
fn read_tree<'a, 't>(mut path: Vec<&'a str>, mut rest: &'t [&'a str], found: &mut Vec<Import<'a>>) -> &'t [&'a str] {
    loop {
        match rest {
            ["{", ..] => {
                while let ["{" | ",", after @ ..] = rest {
                    rest = if after.first() == Some(&"}") { after } else { read_tree(path.clone(), after, found) };
                }
                return rest.get(1..).unwrap_or_default();
            }
            ["crate", ..] => path.clear(),
            ["super", ..] => drop(path.pop()),
            ["self", ..] => {}
            [name, ..] => path.push(name),
            [] => return rest,
        }
        let (name, after) = match &rest[1..] {
            ["::", after @ ..] if after.first() != Some(&"<") => {
                rest = after;
                continue;
            }
            ["as", name, after @ ..] => (*name, after),
            after => (path.last().copied().unwrap_or_default(), after),
        };
        found.push((path, name));
        return after;
    }
}

/// The paths in a file that begin with `crate`, `super` or `self`. Only these can leave a top-level module.
fn paths<'a>(file: &'a str, mut rest: &[&'a str]) -> Vec<Vec<&'a str>> {
    let (mut module, mut blocks, mut found) = (module_of(file), Vec::new(), Vec::new());
    while let [first, after @ ..] = rest {
        rest = match (*first, after) {
            ("crate" | "super", ["::" | "as", ..]) | ("self", ["::", ..]) => {
                read_tree(module.clone(), rest, &mut found)
            }
            ("mod", [name, "{", after @ ..]) => {
                blocks.push(module.len());
                module.push(name);
                after
            }
            ("{", _) => {
                blocks.push(module.len());
                after
            }
            ("}", _) => {
                module.truncate(blocks.pop().unwrap());
                after
            }
            _ => after,
        };
    }
    found.into_iter().map(|(path, _)| path).collect()
}

/// The names that `lib.rs` imports, each with its path.
fn reexports<'a>(lib: &[&'a str]) -> BTreeMap<&'a str, Vec<&'a str>> {
    let mut found = Vec::new();
    for at in (0..lib.len()).filter(|at| lib[*at] == "use") {
        read_tree(Vec::new(), &lib[at + 1..], &mut found);
    }
    found.into_iter().map(|(path, name)| (name, path)).collect()
}

/// The methods that a file adds for other modules, each after the name of its type.
fn shared_methods<'a>(tokens: &[&'a str]) -> Vec<(&'a str, &'a str)> {
    let (mut owner, mut depth, mut found) = (None, 0, Vec::new());
    for at in 0..tokens.len() {
        match tokens[at..] {
            ["impl", name, "{", ..] if depth == 0 => owner = Some(name),
            ["pub", "fn", name, ..] | ["pub", "(", "crate", ")", "fn", name, ..] => {
                found.extend(owner.map(|owner| (owner, name)));
            }
            ["{", ..] => depth += 1,
            ["}", ..] if depth == 1 => (owner, depth) = (None, 0),
            ["}", ..] => depth -= 1,
            _ => {}
        }
    }
    found
}

/// All uses of one module by another. A path to the root itself, such as `crate::*`, counts as a use of `lib`.
fn uses(sources: &Sources) -> BTreeSet<Use> {
    let mut files: BTreeMap<&str, Vec<&str>> = sources.iter().map(|(file, code)| (&file[..], tokens(code))).collect();
    let lib = files.remove("lib.rs").unwrap();
    let reexports = reexports(&lib);
    let mut defined: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (file, tokens) in &files {
        for at in 0..tokens.len() {
            if let ["struct" | "enum", name, ..]
            | ["fn", name, "(", "self", ..]
            | ["fn", name, "(", "&", "self" | "mut", ..] = tokens[at..]
            {
                defined.entry(name).or_default().insert(module_of(file)[0]);
            }
        }
    }
    // Calls are told apart only by name, so a method counts only if no other module has a method of its name.
    let mut added = BTreeMap::new();
    for (file, tokens) in &files {
        let module = module_of(file)[0];
        for (owner, method) in shared_methods(tokens) {
            let is_only_here = defined.get(method).is_some_and(|modules| modules.iter().eq([&module]));
            if is_only_here && defined.get(owner).is_some_and(|modules| !modules.contains(module)) {
                added.insert(method, module);
            }
        }
    }
    let modules: BTreeSet<&str> = files.keys().map(|file| module_of(file)[0]).collect();
    let mut uses = BTreeSet::new();
    for (file, tokens) in &files {
        let by = module_of(file)[0];
        let mut note = |of: &str, name: &str| {
            if of != by {
                uses.insert(Use { by: by.into(), of: of.into(), name: name.into(), file: file.to_string() });
            }
        };
        for path in paths(file, tokens) {
            let root = path.first().copied().unwrap_or("*");
            let name = path.iter().find(|name| name.starts_with(char::is_uppercase)).or(path.last()).unwrap_or(&root);
            match reexports.get(root) {
                _ if modules.contains(root) => note(root, name),
                Some(original) if modules.contains(original[0]) => note(original[0], name),
                Some(_) => {} // It is from another crate.
                None => note("lib", name),
            }
        }
        for call in tokens.windows(3) {
            if let [".", method, "("] = call
                && let Some(module) = added.get(method)
            {
                note(module, method);
            }
        }
    }
    uses
}

/// The uses that the tables forbid and no exception permits, and the exceptions that are stale.
fn faults(sources: &Sources, exceptions: &[(&str, &str, &[&str])]) -> Vec<String> {
    let forbidden: Vec<Use> = uses(sources).into_iter().filter(|it| !may_use(&it.by, &it.of)).collect();
    let excepted: BTreeSet<(&str, &str, &str)> =
        exceptions.iter().flat_map(|(by, of, names)| names.iter().map(|name| (*by, *of, *name))).collect();
    let (mut faults, mut stale) = (Vec::new(), excepted.clone());
    for Use { by, of, name, file } in &forbidden {
        let key = (by.as_str(), of.as_str(), name.as_str());
        stale.remove(&key);
        if !excepted.contains(&key) {
            faults.push(format!("{file} uses `{name}` of `{of}`"));
        }
    }
    faults.extend(stale.iter().map(|(by, of, name)| format!("`{by}` needs no exception for `{name}` of `{of}`")));
    faults
}

#[test]
fn modules_use_only_what_the_tables_permit() {
    let faults = faults(&sources(), EXCEPTIONS);
    assert!(
        faults.is_empty(),
        "{}\nMove what is shared to a module below both, or do in `member` what needs both. Remove stale exceptions.",
        faults.join("\n")
    );
}

#[test]
fn the_tables_have_every_module_and_no_cycle() {
    let mut earlier = BTreeSet::from(["lib"]);
    for (module, uses) in BELOW.iter().chain(PARTS) {
        assert!(
            uses.iter().all(|used| earlier.contains(used)),
            "`{module}` may use only modules that are listed before it"
        );
        earlier.insert(module);
    }
    earlier.extend(ABOVE);
    assert_eq!(sources().keys().map(|file| module_of(file)[0]).collect::<BTreeSet<_>>(), earlier);
}

#[test]
fn the_crates_page_has_the_same_tables() {
    let page =
        fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/internals/crates.md")).unwrap();
    let tables = page.split("| holds | uses |").skip(1);
    let rows = tables.flat_map(|table| table.lines().skip(2).take_while(|line| line.starts_with('|')));
    let ends = |row: &str| {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        format!("{}: {}", cells[1], cells[3]).replace('`', "")
    };
    let listed = BELOW.iter().chain(PARTS).map(|(module, uses)| format!("{module}: {}", uses.join(", ")));
    let wanted: Vec<String> = listed.chain(ABOVE.iter().map(|module| format!("{module}: all"))).collect();
    assert_eq!(rows.map(ends).collect::<Vec<_>>(), wanted);
}

/// The types that `Clients` consists of, each with those that its methods may get.
const OF_CLIENTS: &[(&str, &[&str])] = &[
    ("Connections", &[]),
    ("Logins", &["Connections"]),
    ("Commands", &["Connections"]),
    ("Publishers", &["Connections", "Commands"]),
    ("Consumers", &["Connections", "Commands"]),
    ("MqttSessions", &["Connections", "Commands"]),
    ("Streams", &["Connections", "Commands", "Consumers"]),
];
const MAX_METHODS: usize = 85;

/// The tokens in all `impl` blocks of a type.
fn implementation<'a>(name: &str, sources: &'a Sources) -> Vec<&'a str> {
    let start = format!("\nimpl {name} {{\n");
    let blocks = sources.values().flat_map(|code| code.split(&start).skip(1));
    blocks.flat_map(|rest| tokens(rest.split("\n}\n").next().unwrap())).collect()
}

#[test]
fn the_types_of_clients_stay_small_and_get_only_those_below_them() {
    let sources = sources();
    let names: Vec<&str> = OF_CLIENTS.iter().map(|(name, _)| *name).chain(["Clients"]).collect();
    for name in names.iter().chain(&["Cluster"]) {
        let methods = implementation(name, &sources).iter().filter(|token| **token == "fn").count();
        assert!((1..=MAX_METHODS).contains(&methods), "`{name}` has {methods} methods: give new state its own type");
    }
    for (name, allowed) in OF_CLIENTS {
        for pair in implementation(name, &sources).windows(2) {
            let is_borrowed = matches!(pair[0], "&" | "mut") && names.contains(&pair[1]);
            assert!(!is_borrowed || allowed.contains(&pair[1]), "a method of `{name}` gets `{}`", pair[1]);
        }
    }
}

/// Code that only some files may have.
struct Reserved {
    code: &'static [&'static str],
    /// The rule holds below this path in `broker`, except below those of `only_in`.
    within: &'static str,
    only_in: &'static [&'static str],
    instead: &'static str,
}

const A_CALLER_IS_A_TYPE: &[Reserved] = &[
    Reserved {
        code: &[
            "holdfast_mqtt",
            "holdfast_stomp",
            "holdfast_openwire",
            "holdfast_amqp1",
            "Protocol::",
            "AdapterKind::",
            "ProtocolAdapter::",
            "begins_amqp1",
        ],
        within: "engine/src/",
        only_in: &[
            "engine/src/clients/adapters/",
            "engine/src/member/listener_dispatch.rs",
            "engine/src/io/protocol_adapter_kind.rs",
        ],
        instead: "add a field to `Needs`, or move the code to the protocol's adapter",
    },
    Reserved {
        code: &[
            "endpoint.peer ==",
            "endpoint.peer !=",
            "endpoint.protocol ==",
            "endpoint.protocol !=",
            "endpoint.protocol.starts_with",
            ".protocol() ==",
            ".protocol() !=",
            ".web_name()",
            ".adapter().is_some()",
            ".adapter().is_none()",
        ],
        within: "engine/src/",
        only_in: &[],
        instead: "ask `Caller` or `Needs`",
    },
];

const ONE_GATE: &[Reserved] = &[
    Reserved {
        code: &[
            "meta.may(",
            "meta.may_enter(",
            ".may_use_topic(",
            ".may_use_all_topics(",
            "scopes.may(",
            ".acls_in_effect(",
        ],
        within: "",
        only_in: &["state/access/", "state/machines/"],
        instead: "ask the `Gate`",
    },
    Reserved {
        code: &[".queue_named("],
        within: "engine/src/clients/",
        // The other two only schedule a call, which then passes the gate.
        only_in: &[
            "engine/src/clients/gate/",
            "engine/src/clients/connections/flow_control.rs",
            "engine/src/clients/topology/queue_deletion.rs",
        ],
        instead: "use `ClientGate::queue_of`",
    },
    Reserved {
        code: &["Operation::"],
        within: "engine/src/clients/dispatch/",
        only_in: &[],
        instead: "derive the permission in `PermissionCheck::of`",
    },
    Reserved {
        code: &[", Operation::", ".admit(Operation::", ".allows(Operation::"],
        within: "engine/src/kafka/",
        only_in: &[],
        instead: "implement `PartitionRequest`",
    },
    Reserved {
        code: &["Resource::Queue(", ".queue_named("],
        within: "engine/src/admin/",
        only_in: &["engine/src/admin/authorize_queue_access.rs"],
        instead: "use `Member::led_queue` or `Member::led_stream`",
    },
    Reserved {
        code: &["?.queues.get("],
        within: "engine/src/admin/",
        // The others look up queues for requests that carry no user: the HTTP APIs authorize those.
        only_in: &[
            "engine/src/admin/authorize_queue_access.rs",
            "engine/src/admin/management_requests.rs",
            "engine/src/admin/conditional_delete.rs",
            "engine/src/admin/message_flow_report.rs",
            "engine/src/admin/queue_and_policy_reports.rs",
        ],
        instead: "use `Member::led_queue` or `Member::led_stream`",
    },
    Reserved {
        code: &[".router()"],
        within: "engine/src/clients/",
        // Traces are the broker's own messages.
        only_in: &["engine/src/clients/gate/", "engine/src/clients/commands/firehose.rs"],
        instead: "use `gate::route` with a permit",
    },
    Reserved {
        code: &["view.topic(", "catalog.topic("],
        within: "engine/src/kafka/",
        // It gets the gate's findings from the client's member.
        only_in: &["engine/src/kafka/coordinator.rs"],
        instead: "use `RequestContext::partition`",
    },
    Reserved {
        code: &["identity.tags.iter(", "identity.tags.contains("],
        within: "program/management/",
        only_in: &[],
        instead: "ask the table of `Role`",
    },
];

const INTERNAL_QUEUES_HAVE_A_KIND: &[Reserved] = &[Reserved {
    code: &["RETAINED_QUEUE", "CONSUMER_GROUPS_QUEUE", "BACKLOG_PREFIX"],
    within: "",
    // All but the first only export, declare or look up their own queue.
    only_in: &[
        "state/machines/src/meta/topology/internal_queues/",
        "state/machines/src/meta/mod.rs",
        "state/machines/src/meta/protocols/",
        "engine/src/clients/adapters/mqtt/mod.rs",
        "engine/src/kafka/coordinator_forwarding.rs",
    ],
    instead: "ask the table of `InternalQueue`",
}];

const A_TYPE_HAS_A_FOLDER: &[Reserved] = &[
    Reserved {
        code: &["impl Cluster {"],
        within: "engine/src/",
        only_in: &["engine/src/cluster/"],
        instead: "write a function that takes what it reads",
    },
    Reserved {
        code: &["impl Clients {"],
        within: "engine/src/",
        only_in: &["engine/src/clients/dispatch/", "engine/src/clients/mod.rs"],
        instead: "add the method to the type whose state it changes",
    },
];

fn rules() -> impl Iterator<Item = &'static Reserved> {
    [A_CALLER_IS_A_TYPE, ONE_GATE, INTERNAL_QUEUES_HAVE_A_KIND, A_TYPE_HAS_A_FOLDER].into_iter().flatten()
}

/// `sources` have their paths in `broker`.
fn broken_rules(sources: &Sources) -> Vec<String> {
    let spaced = |code: &str| format!(" {} ", tokens(code).join(" "));
    let mut faults = Vec::new();
    for (file, text) in sources.iter().filter(|(file, _)| file.contains("/src/")) {
        let text = spaced(text);
        for rule in
            rules().filter(|it| file.starts_with(it.within) && !it.only_in.iter().any(|at| file.starts_with(at)))
        {
            let found = rule.code.iter().filter(|code| text.contains(&spaced(code)));
            faults.extend(found.map(|code| format!("{file} has `{code}`: {}", rule.instead)));
        }
    }
    faults
}

#[test]
fn there_is_one_way_in() {
    let faults = broken_rules(&sources_in(".."));
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn each_path_in_the_rules_exists() {
    let broker = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    for rule in rules() {
        for path in rule.only_in.iter().chain([&rule.within]) {
            assert!(broker.join(path).exists(), "broker/{path} does not exist: update the rule for {:?}", rule.code);
        }
    }
}

#[test]
fn another_way_in_is_found() {
    let cases = [
        ("engine/src/clients/consumers/mod.rs", r#"if client.endpoint.protocol == "MQTT" {}"#, 1),
        ("engine/src/clients/consumers/mod.rs", "use holdfast_mqtt::Mqtt;", 1),
        ("engine/src/clients/adapters/attach_to_session.rs", "use holdfast_mqtt::Mqtt;", 0),
        ("engine/src/kafka/partition_writes.rs", "meta\n.may(user, vhost, Write, name)", 1),
        ("engine/src/clients/adapters/mqtt/mod.rs", "meta.router().route(&will)", 1),
        ("program/management/src/lib.rs", "if name == RETAINED_QUEUE {}", 1),
        ("program/management/src/lib.rs", "// name == RETAINED_QUEUE", 0),
        ("engine/src/kafka/fetch.rs", "view.topic(name)", 1),
        ("program/management/src/lib.rs", "caller.identity.tags.contains(tag)", 1),
        ("engine/src/clients/dispatch/channel_methods.rs", "gate.allows(Operation::Purge, queue)", 1),
        ("engine/src/kafka/fetch.rs", "view.partition(topic, index, Operation::Consume)", 1),
        ("engine/src/admin/scatter_gather.rs", "meta.vhost(vhost)?.queues.get(name)", 1),
        ("engine/src/admin/browse_stream.rs", "gate.admit(operation, Resource::Queue(name))?;", 1),
        ("engine/src/leaders/mod.rs", "impl Cluster {}", 1),
    ];
    for (file, code, faults) in cases {
        assert_eq!(broken_rules(&[(file.to_owned(), code.to_owned())].into()).len(), faults, "{file}: {code}");
    }
}

/// A small crate in which `leaders/deep/file.rs` has this code.
fn example(code: &str) -> Sources {
    let files = [
        ("lib.rs", "pub use clients::{flow::Budgets, places, Old as New}; pub use other_crate::Encoded;"),
        ("cluster/mod.rs", "pub(crate) struct Cluster;"),
        ("clients/mod.rs", "impl Cluster { pub(crate) fn added(&self) {} fn hidden(&self) {} }"),
        ("leaders/deep/file.rs", code),
    ];
    files.map(|(file, code)| (file.to_owned(), code.to_owned())).into()
}

#[test]
fn every_form_of_a_layer_violation_is_found() {
    let cases = [
        ("use crate::clients::Waiter;", "`Waiter` of `clients`"),
        ("use crate::clients;", "`clients` of `clients`"),
        ("fn f() { crate::clients::Waiter::Nobody }", "`Waiter` of `clients`"),
        ("fn f() { crate::clients::make::<u8>() }", "`make` of `clients`"),
        (
            "use crate::{\n cluster::{self, Cluster},\n clients::{requests::{Waiter as W,},},\n};",
            "`Waiter` of `clients`",
        ),
        ("use {std::fmt, crate::clients::*};", "`*` of `clients`"),
        ("use super::super::super::clients::Waiter;", "`Waiter` of `clients`"),
        ("use self::super::super::{Leaders, super::clients::Waiter};", "`Waiter` of `clients`"),
        ("mod tests { use super::super::super::super::clients::Waiter; }", "`Waiter` of `clients`"),
        ("mod tests { fn f() {} } use super::super::super::clients::Waiter;", "`Waiter` of `clients`"),
        ("fn f(_: crate::Budgets) {}", "`Budgets` of `clients`"),
        ("use crate::places::take;", "`take` of `clients`"),
        ("use super::super::super::New;", "`New` of `clients`"),
        ("use crate::*;", "`*` of `lib`"),
        ("use crate as root;", "`*` of `lib`"),
        ("fn f(cluster: &Cluster) { cluster.added() }", "`added` of `clients`"),
        (r##"fn f<'a>() { ('"', '\'', "//\\", r#"""#, crate::clients::Waiter) }"##, "`Waiter` of `clients`"),
    ];
    for (code, wanted) in cases {
        assert_eq!(faults(&example(code), &[]), [format!("leaders/deep/file.rs uses {wanted}")], "{code}");
    }
}

#[test]
fn code_that_respects_the_layers_passes() {
    let cases = [
        "use crate::{Encoded, cluster::Cluster}; pub(crate) struct Own;",
        "use super::super::clients::Waiter;",
        "mod tests { use super::super::super::clients::Waiter; }",
        "/// [`crate::clients`]\n/* crate::clients */ const TEXT: &str = \"\\\" crate::clients\";",
        "fn f(list: List) { list.hidden() }",
    ];
    for code in cases {
        assert_eq!(faults(&example(code), &[]), [] as [&str; 0], "{code}");
    }
}

#[test]
fn an_exception_permits_one_name_and_fails_when_it_is_stale() {
    let sources = example("use crate::clients::{Tracked, Waiter};");
    assert_eq!(
        faults(&sources, &[("leaders", "clients", &["Gone", "Waiter"])]),
        ["leaders/deep/file.rs uses `Tracked` of `clients`", "`leaders` needs no exception for `Gone` of `clients`"]
    );
}
