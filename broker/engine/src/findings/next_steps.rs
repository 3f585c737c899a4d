//! Writes the commands that findings suggest. Clients choose the names in them, so each is quoted for the shell.

use std::fmt::Write;

use holdfast_machines::ids::MessageRef;
use holdfast_machines::queue::Fate;
use holdfast_machines::selector::Selection;

fn shell_word(text: &str) -> String {
    if !text.is_empty() && text.chars().all(|it| it.is_ascii_alphanumeric() || "-_./:@".contains(it)) {
        return text.to_owned();
    }
    if !text.chars().any(char::is_control) {
        return format!("'{}'", text.replace('\'', r"'\''"));
    }
    // A line break would not survive a list or an alert.
    let escaped = text.bytes().fold(String::new(), |mut out, byte| {
        let _ =
            if byte.is_ascii_alphanumeric() { write!(out, "{}", byte as char) } else { write!(out, "\\x{byte:02x}") };
        out
    });
    format!("$'{escaped}'")
}

/// `command` may have options, which are not quoted.
pub(super) fn rabbitmqctl(command: &str, vhost: Option<&str>, arguments: &[&str]) -> String {
    let option =
        vhost.map(|vhost| format!("{}{}", if vhost.starts_with('-') { "--vhost=" } else { "-p " }, shell_word(vhost)));
    let end_of_options = arguments.iter().any(|it| it.starts_with('-')).then(|| "--".to_owned());
    let words = [format!("rabbitmqctl {command}")].into_iter().chain(option).chain(end_of_options);
    words.chain(arguments.iter().map(|it| shell_word(it))).collect::<Vec<_>>().join(" ")
}

pub(super) fn park_message(vhost: &str, queue: &str, at: MessageRef) -> String {
    rabbitmqctl(
        &format!("park_messages --count 1 --selector \"{}\"", Selection::selector_of(at)),
        Some(vhost),
        &[queue],
    )
}

/// Brings back what has ended in the last hour. A time of day would change with the queue's leader.
pub(super) fn replay(vhost: &str, queue: &str, fates: &[Fate]) -> String {
    let new_name = format!("{queue}.replay");
    let names = [("vhost", vhost), ("queue", queue), ("new-name", &new_name)];
    let names = names.map(|(option, name)| format!("--{option}={}", shell_word(name))).join(" ");
    let fates = Vec::from_iter(fates.iter().map(|fate| fate.name())).join(",");
    format!("holdfast-broker restore replay {names} --since=1h --by=end --fate={fates}")
}

/// What a finding about lost messages says of their replay.
pub(super) fn replay_advice(has_archive: bool) -> &'static str {
    match has_archive {
        true => "A replay brings those of the last hour back from the archive.",
        false => "They cannot be replayed, since the archive is off.",
    }
}

/// The next step for a stuck consumer, for a caller who may know its connection.
pub fn close_connection_command(connection: &str) -> String {
    rabbitmqctl("close_connection", None, &[connection])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_stay_single_words_and_are_never_options() {
        for (vhost, queue, expected) in [
            ("/", "orders.eu", "-p / orders.eu"),
            ("my shop", "$(reboot); it's", r"-p 'my shop' '$(reboot); it'\''s'"),
            ("-x", "--help", "--vhost=-x -- --help"),
            ("/", "a\n'ä", r"-p / $'a\x0a\x27\xc3\xa4'"),
            ("/", "", "-p / ''"),
        ] {
            assert_eq!(
                rabbitmqctl("resume_queue", Some(vhost), &[queue]),
                format!("rabbitmqctl resume_queue {expected}")
            );
        }
    }
}
