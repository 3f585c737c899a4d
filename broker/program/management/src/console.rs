//! Serves the static files of the web console, which are embedded in the broker's binary.
//!
//! The console loads nothing from other servers.

use std::sync::Arc;

use axum::Router;
use axum::http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS,
};
use axum::response::IntoResponse;
use axum::routing::get;

use crate::Management;

/// The content security policy. Text in messages and names cannot run as a script, and no other page can show the
/// console in a frame.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; \
                      form-action 'none'; frame-ancestors 'none'; base-uri 'none'";

const HTML: &str = "text/html; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
const STYLE: &str = "text/css; charset=utf-8";
const IMAGE: &str = "image/svg+xml";

macro_rules! files {
    ($($path:literal $kind:expr),* $(,)?) => {
        &[$(($path, $kind, include_bytes!(concat!("../console/", $path)))),*]
    };
}

/// Each file with its type.
const FILES: &[(&str, &str, &[u8])] = files! {
    "index.html" HTML,
    "style.css" STYLE,
    "icon.svg" IMAGE,
    "app.js" SCRIPT,
    "api.js" SCRIPT,
    "session.js" SCRIPT,
    "signon.js" SCRIPT,
    "dom.js" SCRIPT,
    "format.js" SCRIPT,
    "json.js" SCRIPT,
    "chart.js" SCRIPT,
    "table.js" SCRIPT,
    "cards.js" SCRIPT,
    "dialogs.js" SCRIPT,
    "settings.js" SCRIPT,
    "findings.js" SCRIPT,
    "majority.js" SCRIPT,
    "pages/cluster.js" SCRIPT,
    "pages/members.js" SCRIPT,
    "pages/queues.js" SCRIPT,
    "pages/queue.js" SCRIPT,
    "pages/queueactions.js" SCRIPT,
    "pages/messages.js" SCRIPT,
    "pages/moving.js" SCRIPT,
    "pages/waiting.js" SCRIPT,
    "pages/find.js" SCRIPT,
    "pages/jobs.js" SCRIPT,
    "pages/jobactions.js" SCRIPT,
    "pages/deliveries.js" SCRIPT,
    "pages/memory.js" SCRIPT,
    "pages/streams.js" SCRIPT,
    "pages/stream.js" SCRIPT,
    "pages/streamactions.js" SCRIPT,
    "pages/streammessages.js" SCRIPT,
    "pages/topics.js" SCRIPT,
    "pages/topic.js" SCRIPT,
    "pages/topicactions.js" SCRIPT,
    "pages/records.js" SCRIPT,
    "pages/groups.js" SCRIPT,
    "pages/group.js" SCRIPT,
    "pages/groupactions.js" SCRIPT,
    "pages/user.js" SCRIPT,
    "pages/exchanges.js" SCRIPT,
    "pages/routing.js" SCRIPT,
    "pages/connections.js" SCRIPT,
    "pages/publishers.js" SCRIPT,
    "pages/access.js" SCRIPT,
    "pages/quotas.js" SCRIPT,
    "pages/limits.js" SCRIPT,
    "pages/policies.js" SCRIPT,
    "pages/links.js" SCRIPT,
    "pages/definitions.js" SCRIPT,
    "pages/archive.js" SCRIPT,
};

pub(crate) fn router() -> Router<Arc<Management>> {
    let file = |kind: &'static str, content: &'static [u8]| {
        let headers = [
            (CONTENT_TYPE, kind),
            (CONTENT_SECURITY_POLICY, POLICY),
            (X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (REFERRER_POLICY, "no-referrer"),
            // The browser must check for a newer file each time, since each member may run another version of the
            // console.
            (CACHE_CONTROL, "no-cache"),
        ];
        get(move || async move { (headers, content).into_response() })
    };
    let index = file(HTML, FILES[0].2);
    let files = FILES
        .iter()
        .fold(Router::new(), |router, (path, kind, content)| router.route(&format!("/{path}"), file(kind, content)));
    files.route("/", index)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::*;

    #[test]
    fn every_file_of_the_console_is_served() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("console");
        let names_in = |below: &str| {
            let entries = std::fs::read_dir(folder.join(below)).expect("the console's files").flatten();
            let files = entries.filter(|entry| entry.path().is_file());
            files.map(|entry| format!("{below}{}", entry.file_name().to_string_lossy())).collect::<Vec<_>>()
        };
        let there: BTreeSet<String> = ["", "pages/"].into_iter().flat_map(names_in).collect();
        let served: BTreeSet<String> = FILES.iter().map(|(path, _, _)| (*path).to_owned()).collect();
        assert_eq!(served, there);
    }
}
