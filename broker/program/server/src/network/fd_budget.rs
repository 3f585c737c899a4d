//! Budgets file descriptors, so that clients cannot use up those needed for the write-ahead log (journal) and for
//! connections between members.
//!
//! Without a descriptor for its next segment, the journal would end the process.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Reserved for listeners, established links and the runtime.
const KEPT: u64 = 64;
/// The journal's share of the descriptors: 4 means a quarter. The journal needs one descriptor for each segment.
const JOURNAL_SHARE: u64 = 4;
/// The share for connections to the admin API. Probes and metrics get the same share, and so does the management API.
const HTTP_SHARE: u64 = 16;
const MAX_HTTP: u64 = 256;
/// The share for connections to the peer port that have not proven yet that they come from a member.
const UNPROVEN_SHARE: u64 = 32;
const MAX_UNPROVEN: u64 = 128;
/// The share for clients that are only told that there are too many clients.
const REFUSED_SHARE: u64 = 64;
const MAX_REFUSED: u64 = 64;
const MAX_SPARE: usize = 1 << 16;

/// Maximum numbers of connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Budget {
    pub clients: usize,
    /// Clients in addition to `clients`. They can log in, but only to be told that there are too many.
    pub refused: usize,
    /// Connections to the admin API. The limit for probes and metrics is the same, and so is that for the management
    /// API.
    pub http: usize,
    /// Connections to the peer port that have not yet proven with a certificate that they come from a member.
    pub unproven: usize,
    /// Descriptors that nothing else needs, for connections to other brokers.
    pub spare: usize,
}

/// Raises the limit on open files as far as the system allows. Call this first, because every command that opens a
/// journal needs a descriptor for each segment. A failure is ignored: opening the journal then reports a lack of
/// descriptors.
pub fn raise_limit() {
    let (limits, max) = (getrlimit(Resource::Nofile), holdfast_os::max_open_files());
    if limits.current != max {
        let _ = setrlimit(Resource::Nofile, Rlimit { current: max, ..limits });
    }
}

/// For how many of the `wanted` client connections this process has descriptors.
pub fn max_clients(wanted: usize) -> usize {
    Budget::of(getrlimit(Resource::Nofile).current, wanted).clients
}

impl Budget {
    /// Divides the descriptors of this process. `wanted` is the configured number of client connections.
    pub fn of_process(wanted: usize) -> Self {
        let budget = Self::of(getrlimit(Resource::Nofile).current, wanted);
        if budget.clients < wanted {
            tracing::warn!(
                "at most {} client connections instead of {wanted}: this process has too few file descriptors; raise \
                 its limit (ulimit -n, LimitNOFILE)",
                budget.clients
            );
        }
        budget
    }

    /// `descriptors` is none if there is no limit.
    fn of(descriptors: Option<u64>, wanted: usize) -> Self {
        let descriptors = descriptors.unwrap_or(u32::MAX.into());
        let http = (descriptors / HTTP_SHARE).clamp(1, MAX_HTTP);
        let unproven = (descriptors / UNPROVEN_SHARE).clamp(1, MAX_UNPROVEN);
        let refused = (descriptors / REFUSED_SHARE).clamp(1, MAX_REFUSED);
        let kept = KEPT.saturating_add(descriptors / JOURNAL_SHARE).saturating_add(3 * http + unproven + refused);
        let count = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
        Self {
            clients: wanted.min(count(descriptors.saturating_sub(kept))).max(1),
            refused: count(refused),
            http: count(http),
            unproven: count(unproven),
            spare: count(descriptors.saturating_sub(kept)).saturating_sub(wanted).min(MAX_SPARE),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Guards against this bug: connections took the file descriptors that the log needed, and the member ended.
    #[test]
    fn clients_leave_file_descriptors_for_the_journal_and_links() {
        let max = |clients| Budget { clients, refused: 64, http: 256, unproven: 128, spare: MAX_SPARE };
        assert_eq!(Budget::of(None, 20_000), max(20_000));
        assert_eq!(Budget::of(Some(1 << 20), 20_000), max(20_000));
        assert_eq!(
            Budget::of(Some(1024), 20_000),
            Budget { clients: 464, refused: 16, http: 64, unproven: 32, spare: 0 }
        );
        assert_eq!(Budget::of(Some(256), 20_000), Budget { clients: 68, refused: 4, http: 16, unproven: 8, spare: 0 });
        assert_eq!(Budget::of(Some(256), 50), Budget { clients: 50, refused: 4, http: 16, unproven: 8, spare: 18 });
        assert_eq!(Budget::of(Some(16), 20_000), Budget { clients: 1, refused: 1, http: 1, unproven: 1, spare: 0 });
    }
}
