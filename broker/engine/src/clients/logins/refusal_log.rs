//! Logs refused logins at a limited rate, so that unauthenticated clients cannot flood the log.

const LINES: u32 = 10;
const PERIOD_MS: u64 = 10_000;
/// A longer name is cut.
const MAX_NAME_CHARS: usize = 255;

/// Counts the refused logins of one protocol.
#[derive(Debug, Default)]
pub struct RefusedLogins {
    period_ends_ms: u64,
    lines: u32,
    left_out: u64,
}

impl RefusedLogins {
    /// Returns the line to log for a refusal, unless there were too many lately. `now_ms` never goes back.
    pub fn line(&mut self, user: &str, from: &str, now_ms: u64) -> Option<String> {
        if now_ms >= self.period_ends_ms {
            (self.period_ends_ms, self.lines) = (now_ms + PERIOD_MS, 0);
        }
        if self.lines == LINES {
            self.left_out += 1;
            return None;
        }
        self.lines += 1;
        let user = if user.starts_with("eyJ") { "(a token)" } else { user };
        let user: String = user.chars().take(MAX_NAME_CHARS).flat_map(char::escape_debug).collect();
        let more = match std::mem::take(&mut self.left_out) {
            0 if self.lines == LINES => format!("; further ones within {} s are only counted", PERIOD_MS / 1000),
            0 => String::new(),
            count => format!(" ({count} more were refused since the last such line)"),
        };
        Some(format!("refused the login of user '{user}' from {from}{more}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_refusals_are_logged_and_the_others_counted() {
        let mut refused = RefusedLogins::default();
        let lines: Vec<String> = (0..200).filter_map(|at| refused.line("a\nb", &format!("h:{at}"), at)).collect();
        assert_eq!((lines.len(), lines[0].as_str()), (10, "refused the login of user 'a\\nb' from h:0"));
        let later = refused.line("a", "h:1", PERIOD_MS).unwrap();
        assert!(later.ends_with("(190 more were refused since the last such line)"), "{later}");
        assert!(refused.line("eyJh.eyJp.c2ln", "h:1", PERIOD_MS).unwrap().contains("'(a token)'"));
    }
}
