//! Builds the report about a migration from RabbitMQ.
//!
//! The findings are grouped into sections, and list the names of the affected objects.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::formatting::{Name, grouped, shown};

const WIDTH: usize = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Section {
    Same,
    Differs,
    Unsupported,
    Undrained,
    NotImported,
}

impl Section {
    fn title(self) -> &'static str {
        match self {
            Self::Same => "Migrated unchanged",
            Self::Differs => "Differs",
            Self::Unsupported => "Not supported",
            Self::Undrained => "Cannot be drained",
            Self::NotImported => "Not imported, although the dry run accepted it",
        }
    }
}

#[derive(Default)]
pub struct Report {
    /// The names for each explanation.
    sections: BTreeMap<Section, BTreeMap<String, BTreeSet<Name>>>,
    named: BTreeSet<Name>,
}

impl Report {
    pub fn add(&mut self, section: Section, why: &str, name: Name) {
        self.named.insert(name.clone());
        self.names(section, why).insert(name);
    }

    /// Adds a name with a remark in brackets, such as a count.
    pub fn add_with(&mut self, section: Section, why: &str, name: Name, remark: &str) {
        self.names(section, why).insert(Name { text: format!("{} ({remark})", name.text), ..name.clone() });
        self.named.insert(name);
    }

    /// Adds a finding that concerns no object in particular.
    pub fn add_general(&mut self, section: Section, text: &str) {
        self.names(section, text);
    }

    /// Lists those of `names` about which nothing else is said, and makes empty sections show.
    pub fn complete(&mut self, names: impl Iterator<Item = Name>) {
        let same: BTreeSet<Name> = names.filter(|name| !self.named.contains(name)).collect();
        if !same.is_empty() {
            *self.names(Section::Same, "") = same;
        }
        for section in [Section::Same, Section::Differs, Section::Unsupported, Section::Undrained] {
            self.sections.entry(section).or_default();
        }
    }

    pub fn is_empty(&self) -> bool {
        self.sections.is_empty()
    }

    fn names(&mut self, section: Section, why: &str) -> &mut BTreeSet<Name> {
        self.sections.entry(section).or_default().entry(why.to_owned()).or_default()
    }

    /// Each explanation and name of a section.
    #[cfg(test)]
    pub fn findings(&self, section: Section) -> impl Iterator<Item = (&str, &str)> {
        let findings = self.sections.get(&section).into_iter().flatten();
        findings.flat_map(|(why, names)| names.iter().map(move |name| (why.as_str(), name.text.as_str())))
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (section, findings) in &self.sections {
            writeln!(f, "\n{}", section.title())?;
            if findings.is_empty() {
                writeln!(f, "  nothing")?;
            }
            for (why, names) in findings {
                if !why.is_empty() {
                    wrapped(f, "  - ", "    ", why.split(' ').map(str::to_owned))?;
                }
                let indent = if why.is_empty() { "  " } else { "      " };
                let names: Vec<&Name> = names.iter().collect();
                for alike in names.chunk_by(|one, other| (&one.vhost, one.kind) == (&other.vhost, other.kind)) {
                    let place =
                        alike[0].vhost.as_ref().map(|vhost| format!(" in {}", shown(vhost))).unwrap_or_default();
                    let head = format!("{indent}{}{place}: ", alike[0].kind);
                    if (*section, alike[0].kind) == (Section::Same, "bindings") {
                        writeln!(f, "{head}{}", grouped(alike.len() as u64))?;
                        continue;
                    }
                    let comma = |at: usize| if at + 1 < alike.len() { "," } else { "" };
                    let words = alike.iter().enumerate().map(|(at, name)| format!("{}{}", name.text, comma(at)));
                    wrapped(f, &head, &format!("{indent}  "), words)?;
                }
            }
        }
        Ok(())
    }
}

/// Writes words after `head`, and further lines after `indent`.
fn wrapped(
    f: &mut fmt::Formatter<'_>,
    head: &str,
    indent: &str,
    mut words: impl Iterator<Item = String>,
) -> fmt::Result {
    let mut line = format!("{head}{}", words.next().unwrap_or_default());
    for word in words {
        if line.chars().count() + 1 + word.chars().count() > WIDTH {
            writeln!(f, "{line}")?;
            line = format!("{indent}{word}");
        } else {
            line = format!("{line} {word}");
        }
    }
    writeln!(f, "{line}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_grouped_and_listed_once() {
        let queue = |name: &str| Name::in_vhost("queues", "/", name);
        let mut report = Report::default();
        report.add_with(Section::Undrained, "Streams.", queue("log"), "7 messages");
        report.add_general(Section::Differs, &"word ".repeat(20).trim_end().replace("word", "words"));
        let bindings = ["a", "b"].map(|name| Name::in_vhost("bindings", "my shop", name));
        report
            .complete([queue("b"), queue("log"), queue("a"), Name::global("users", "app")].into_iter().chain(bindings));
        let expected = "
Migrated unchanged
  users: app
  queues in /: a, b
  bindings in \"my shop\": 2

Differs
  - words words words words words words words words words words words words words words words words
    words words words words

Not supported
  nothing

Cannot be drained
  - Streams.
      queues in /: log (7 messages)
";
        assert_eq!(report.to_string(), expected);
    }
}
