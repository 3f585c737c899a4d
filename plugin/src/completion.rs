//! Shell completion for the kubectl plugin.
//!
//! To complete `kubectl holdfast`, kubectl calls `kubectl_complete-holdfast`, which is this program under another name.
//! For users who run `kubectl-holdfast` directly, `completion SHELL` prints a completion script.

use std::time::Duration;

use anyhow::Result;
use clap::{Arg, Command, CommandFactory, FromArgMatches};
use clap_complete::Shell;
use holdfast::api::v1alpha1::{MessageQueueBackup, MessageQueueCluster};
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, ResourceExt, api::ListParams};

use crate::{
    Program,
    kube_client::Connection,
    kubectl_flags::KubectlFlags,
    output::{Exit, print},
};

pub const PROGRAM: &str = "kubectl_complete-holdfast";
/// A shell must not wait longer for names.
const TIMEOUT: Duration = Duration::from_secs(3);

pub fn print_script(shell: Shell) -> Result<Exit> {
    print(&script(shell)).map(|()| Exit::Done)
}

fn script(shell: Shell) -> String {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Program::command(), "kubectl-holdfast", &mut script);
    // For bash, the library spells a program's name with a hyphen in two ways, and then completes no command's options.
    String::from_utf8_lossy(&script).replace("kubectl__subcmd__holdfast", "kubectl__holdfast")
}

/// What can come next.
#[derive(Debug, PartialEq, Eq)]
enum Next {
    Words(Vec<String>),
    Clusters,
    Backups,
    Namespaces,
    Files,
}

/// Prints what the last of the `words` can become, and then cobra's directive: 0 offers files, and 4 does not.
pub async fn complete(mut words: Vec<String>) -> Result<Exit> {
    let begun = words.pop().unwrap_or_default();
    let found = match next(&words, &begun) {
        Next::Files => return print(":0").map(|()| Exit::Done),
        Next::Words(words) => words,
        objects => tokio::time::timeout(TIMEOUT, names(&words, objects)).await.ok().flatten().unwrap_or_default(),
    };
    let lines: Vec<String> = found.into_iter().filter(|word| word.starts_with(&begun)).chain([":4".into()]).collect();
    print(&lines.join("\n")).map(|()| Exit::Done)
}

fn next(words: &[String], begun: &str) -> Next {
    let mut program = Program::command();
    program.build();
    let (mut command, mut waiting, mut has_operand): (&Command, Option<&Arg>, _) = (&program, None, false);
    for word in words {
        if waiting.take().is_some() {
            continue;
        }
        let is_named = |arg: &&Arg| {
            let (long, short) =
                (arg.get_long().map(|it| format!("--{it}")), arg.get_short().map(|it| format!("-{it}")));
            [long, short].contains(&Some(word.clone()))
        };
        match command.find_subcommand(word) {
            Some(chosen) => command = chosen,
            None if word.starts_with('-') => {
                let takes_next = |arg: &&Arg| arg.get_action().takes_values() && !arg.is_require_equals_set();
                waiting = command.get_arguments().find(is_named).filter(takes_next);
            }
            None => has_operand = true,
        }
    }
    if waiting.is_none() && begun.starts_with('-') {
        return Next::Words(command.get_arguments().filter_map(|arg| Some(format!("--{}", arg.get_long()?))).collect());
    }
    let Some(arg) = waiting.or(command.get_positionals().next().filter(|_| !has_operand)) else {
        return Next::Words(command.get_subcommands().map(|it| it.get_name().to_owned()).collect());
    };
    match arg.get_id().as_str() {
        "cluster" => Next::Clusters,
        "backup" => Next::Backups,
        "namespace" => Next::Namespaces,
        _ if arg.get_value_names().is_some_and(|names| names.iter().any(|name| name == "FILE")) => Next::Files,
        _ => Next::Words(arg.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect()),
    }
}

async fn names(words: &[String], objects: Next) -> Option<Vec<String>> {
    let line = [PROGRAM].into_iter().chain(words.iter().map(String::as_str));
    let matches = Program::command().ignore_errors(true).try_get_matches_from(line).ok()?;
    let connection = Connection::open(&KubectlFlags::from_arg_matches(&matches).ok()?).await.ok()?;
    let all = &ListParams::default();
    fn of(objects: &[impl ResourceExt]) -> Vec<String> {
        objects.iter().map(ResourceExt::name_any).collect()
    }
    Some(match objects {
        Next::Clusters => of(&connection.list::<MessageQueueCluster>(all).await.ok()?),
        Next::Backups => of(&connection.list::<MessageQueueBackup>(all).await.ok()?),
        _ => of(&Api::<Namespace>::all(connection.client).list(all).await.ok()?.items),
    })
}

#[cfg(test)]
mod tests {
    use std::{io::Write, process::Stdio};

    use super::*;

    #[test]
    fn bash_completes_the_options_of_a_command() {
        let call = "COMP_WORDS=(kubectl-holdfast hand-over --take); COMP_CWORD=2
                    _kubectl__holdfast kubectl-holdfast --take hand-over; echo $COMPREPLY";
        let mut bash = std::process::Command::new("bash");
        let mut bash = bash.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("bash");
        write!(bash.stdin.take().expect("a pipe"), "{}{call}", script(Shell::Bash)).expect("a write");
        assert_eq!(String::from_utf8_lossy(&bash.wait_with_output().expect("its end").stdout), "--take-back\n");
    }

    #[test]
    fn what_is_offered_follows_from_the_words_before() {
        let next = |line: &str| {
            let mut words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            let begun = words.pop().unwrap_or_default();
            next(&words, &begun)
        };
        let objects = [
            ("status ", Next::Clusters),
            ("-n status backup --verify --dry-run or", Next::Clusters),
            ("restore orders --backup ", Next::Backups),
            ("status -n ", Next::Namespaces),
            ("status --kubeconfig ", Next::Files),
            ("status orders ", Next::Words(Vec::new())),
        ];
        for (line, expected) in objects {
            assert_eq!(next(line), expected, "{line}");
        }
        let words = [
            ("", "recover"),
            ("promote --f", "--failover"),
            ("backup -", "--context"),
            ("status -o ", "json"),
            ("completion ", "zsh"),
        ];
        for (line, word) in words {
            assert!(matches!(next(line), Next::Words(words) if words.contains(&word.to_owned())), "{line}");
        }
    }
}
