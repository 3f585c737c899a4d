//! Prints the result rows of a `rabbitmqctl` command in the format chosen with `--formatter`, such as a table or CSV.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};

use super::CtlArgs;
use super::options::Formatter;

/// Formats a value for a column of a table. Columns are separated by tabs, as in RabbitMQ.
fn cell(value: &Json) -> String {
    match value {
        Json::Null => String::new(),
        Json::String(text) => text.replace(['\t', '\n'], " "),
        Json::Array(items) => format!("[{}]", items.iter().map(cell).collect::<Vec<_>>().join(", ")),
        other => other.to_string(),
    }
}

/// Quotes a value for a CSV file if it has characters that would otherwise end the value.
fn quoted(text: &str) -> String {
    match text.contains([',', '"', '\r']) {
        true => format!("\"{}\"", text.replace('"', "\"\"")),
        false => text.to_owned(),
    }
}

/// Makes a spreadsheet take a value for text. Depending on its locale, it also begins a new cell after a semicolon, and
/// a new row after a carriage return. Numbers stay as they are.
fn without_formulas(text: &str) -> String {
    let escaped = |part: &str| {
        let is_formula = part.trim_start_matches([' ', '"']).starts_with(['=', '+', '-', '@']);
        if is_formula { format!("'{part}") } else { part.to_owned() }
    };
    if text.parse::<i64>().is_ok() { text.to_owned() } else { text.split_inclusive([';', '\r']).map(escaped).collect() }
}

pub fn table(args: &CtlArgs, title: &str, columns: &[String], rows: &[BTreeMap<String, Json>]) -> String {
    let has_header = !args.silent && !args.no_table_headers && !rows.is_empty();
    let shown = |value: &Json| if args.escape_formulas { without_formulas(&cell(value)) } else { cell(value) };
    let cells =
        |row: &BTreeMap<String, Json>| columns.iter().map(|it| shown(row.get(it).unwrap_or(&Json::Null))).collect();
    let lines = has_header.then(|| columns.to_vec()).into_iter().chain(rows.iter().map(cells));
    let title = if args.is_quiet() { String::new() } else { format!("{title} ...\n") };
    match args.formatter {
        Formatter::Json => format!("{}\n", json!(rows)),
        Formatter::Csv => {
            lines.map(|line| line.iter().map(|it| quoted(it)).collect::<Vec<_>>().join(",") + "\n").collect()
        }
        Formatter::Table => title + &lines.map(|line| line.join("\t") + "\n").collect::<String>(),
        Formatter::PrettyTable => title + &framed(&lines.collect::<Vec<_>>()),
    }
}

/// Draws lines around each cell.
fn framed(lines: &[Vec<String>]) -> String {
    let Some(first) = lines.first() else { return String::new() };
    let width = |at: usize| lines.iter().map(|line| line[at].chars().count()).max().unwrap_or_default();
    let widths: Vec<usize> = (0..first.len()).map(width).collect();
    let rule = |left: &str, between: &str, right: &str| {
        format!("{left}{}{right}\n", widths.iter().map(|it| "─".repeat(it + 2)).collect::<Vec<_>>().join(between))
    };
    let line = |cells: &Vec<String>| {
        let padded =
            |(text, width): (&String, &usize)| format!("│ {text}{} ", " ".repeat(width - text.chars().count()));
        cells.iter().zip(&widths).map(padded).collect::<String>() + "│\n"
    };
    rule("┌", "┬", "┐") + &lines.iter().map(line).collect::<Vec<_>>().join(&rule("├", "┼", "┤")) + &rule("└", "┴", "┘")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formulas_become_text_and_numbers_stay() {
        let values = ["=1+1", " @a", "+a", "-1+1", "a;=b", "a\r=b", "a=b", "-1"];
        assert_eq!(values.map(without_formulas), ["'=1+1", "' @a", "'+a", "'-1+1", "a;'=b", "a\r'=b", "a=b", "-1"]);
    }

    #[test]
    fn csv_values_are_quoted_when_needed() {
        assert_eq!(["plain", "a,b", "a \"b\""].map(quoted), ["plain", "\"a,b\"", "\"a \"\"b\"\"\""]);
    }
}
