//! Converts the MQTT topic filter of a Mosquitto ACL rule to a regular expression that matches AMQP routing keys.
//!
//! In a routing key, `/` and `.` are swapped, and the `+` of a subscription becomes `*`.

use holdfast_machines::meta::Permission;

const USERNAME: &str = "{username}";
const CLIENT_ID: &str = "{client_id}";
const ANY_LEVEL: &str = "[^.#]*";
/// A wildcard at the beginning does not match the topics that begin with `$`.
const ANY_FIRST_LEVEL: &str = "(?:[^.#$][^.#]*)?";
const ANY_KEY: &str = "[^$].*";
const MORE_LEVELS: &str = r"(?:\..*)?";
/// `{client_id}` matches nothing if the id has a wildcard, and an id can have several levels.
const WITH_WILDCARD: &str = ".*[*#].*";

pub(super) struct Filter {
    /// A regular expression for each, without a final `#`.
    levels: Vec<String>,
    has_more: bool,
}

/// Keeps `/` and the wildcards, which [`Filter::new`] replaces, and `.`, which then becomes `/`.
fn escaped(text: &str) -> String {
    text.chars().flat_map(|sign| r"\^$*?()[]{}|".contains(sign).then_some('\\').into_iter().chain([sign])).collect()
}

/// A pattern at the size at which a member checks it.
pub(super) fn with_name(pattern: &str, user: &str) -> String {
    pattern.replace(USERNAME, &format!("(?:{})", escaped(user).replace('.', r"\.")))
}

impl Filter {
    pub fn of_topic(text: &str) -> Self {
        Self::new(&escaped(text))
    }

    /// `user` has no wildcard. With the variable, all users have the same text, which members keep once. But the
    /// variable hides the levels of a name and its `$`, and matches nothing if the name has a `*`.
    pub fn of_pattern(text: &str, user: &str) -> Self {
        let user = if user.contains(['/', '*', '$']) { escaped(user) } else { USERNAME.to_owned() };
        Self::new(&escaped(text).replace("%c", CLIENT_ID).replace("%u", &user))
    }

    fn new(escaped: &str) -> Self {
        let mut levels: Vec<&str> = if escaped == "+/#" { "#" } else { escaped }.split('/').collect();
        let has_more = levels.pop_if(|last| *last == "#").is_some();
        let levels = levels.into_iter().enumerate().map(|(at, level)| match (at, level) {
            (0, "+") => ANY_FIRST_LEVEL.to_owned(),
            (_, "+") => ANY_LEVEL.to_owned(),
            _ => level.replace('.', "/"),
        });
        Self { levels: levels.collect(), has_more }
    }

    /// A subscription to such a level cannot be told from one with `+`.
    pub fn has_star_level(&self) -> bool {
        self.levels.iter().any(|level| level == r"\*")
    }

    /// Its topics, and the subscriptions that can get no others.
    pub fn within(&self) -> String {
        match self.levels[..] {
            [] => ANY_KEY.to_owned(),
            _ => self.levels.join(r"\.") + if self.has_more { MORE_LEVELS } else { "" },
        }
    }

    /// Its topics and, for reading, the subscriptions that can get one of them.
    pub fn touching(&self, permission: Permission) -> String {
        let Some(last) = self.levels.len().checked_sub(1) else { return ANY_KEY.to_owned() };
        // `a/#` includes `a`.
        let mut rest = if self.has_more { MORE_LEVELS } else { r"(?:\.#)?" }.to_owned();
        for (at, level) in self.levels.iter().enumerate().rev() {
            let dot = if at == last { "" } else { r"\." };
            rest = if level.contains(CLIENT_ID) {
                format!("(?:{WITH_WILDCARD}|{level}{dot}{rest})")
            } else if permission == Permission::Write || (at == 0 && level.starts_with(r"\$")) {
                format!("{level}{dot}{rest}")
            } else {
                format!(r"(?:#|(?:\*|{level}){dot}{rest})")
            };
        }
        rest
    }
}
