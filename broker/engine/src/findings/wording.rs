//! Writes numbers and lists as the console does.

pub(super) fn number(value: u64) -> String {
    match value {
        ..1_000 => value.to_string(),
        _ => format!("{},{:03}", number(value / 1_000), value % 1_000),
    }
}

pub(super) fn counted(count: u64, noun: &str) -> String {
    format!("{} {noun}{}", number(count), if count == 1 { "" } else { "s" })
}

pub(super) fn waiting(messages: u64) -> String {
    format!("{} {}", counted(messages, "message"), if messages == 1 { "waits" } else { "wait" })
}

pub(super) fn duration(seconds: u64) -> String {
    let units = [("d", 86_400), ("h", 3_600), ("min", 60)];
    let (unit, length) = units.into_iter().find(|(_, length)| seconds >= 2 * length).unwrap_or(("s", 1));
    format!("{} {unit}", number(seconds / length))
}

pub(super) fn size(bytes: u64) -> String {
    let units = [("GiB", 30), ("MiB", 20), ("KiB", 10)];
    let (unit, bits) = units.into_iter().find(|(_, bits)| bytes >> bits >= 10).unwrap_or(("B", 0));
    format!("{} {unit}", number(bytes >> bits))
}

pub(super) fn per_second(rate: f64) -> String {
    if rate < 10.0 { format!("{}/s", (rate * 10.0).round() / 10.0) } else { format!("{}/s", number(rate as u64)) }
}

/// Such as "a, b or c".
pub(super) fn list(items: &[String], conjunction: &str) -> String {
    match items {
        [before @ .., last] if !before.is_empty() => format!("{} {conjunction} {last}", before.join(", ")),
        _ => items.concat(),
    }
}
