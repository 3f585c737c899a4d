//! Formats, for `kubectl holdfast status`, the result of each member's canary: a probe that publishes and consumes a
//! test message.

use holdfast_admin::CanaryState;

use super::report::Member;

/// Each member's last result. None if no member has reported one.
pub fn line(members: &[Member]) -> Option<String> {
    let result = |member: &Member| {
        let result = match member.canary.as_ref().map(|it| (it.state, it.latency_us.unwrap_or_default())) {
            Some((CanaryState::Passing, latency_us)) => format!("{:.1} ms", latency_us as f64 / 1e3),
            Some((CanaryState::Failing, _)) => "FAILS".into(),
            Some((CanaryState::Blocked, _)) => "blocked".into(),
            Some((CanaryState::Idle, _)) => "idle".into(),
            None => "unknown".into(),
        };
        format!("{} {result}", member.status.name)
    };
    let has_any = members.iter().any(|member| member.canary.is_some());
    has_any.then(|| members.iter().map(result).collect::<Vec<_>>().join(", "))
}
