//! Adds a hint to a broker's error about an unreadable backup archive, naming the field of the custom resource to
//! correct.
//!
//! Brokers know only their own options and paths. Nothing here does I/O.

/// A mistake in the settings, which no retry corrects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Misconfiguration {
    Store,
    Key,
    /// The broker could not use the settings or the Secrets at all.
    Settings,
}

impl Misconfiguration {
    /// From the advice of a failed Job. Its exit code does not tell a rejection from an outage.
    pub fn of_advice(advice: &str) -> Option<Self> {
        let signs =
            [("--credentials-path", Self::Settings), ("--keys-path", Self::Key), ("the bucket's URL", Self::Store)];
        signs.into_iter().find(|(sign, _)| advice.contains(sign)).map(|(_, mistake)| mistake)
    }

    /// The broker's `problem` with advice. `section` is the field that has `store` and `encryption`.
    pub fn explained(self, problem: &str, section: &str) -> String {
        // A new bucket helps only a writer.
        let problem = problem.replace("; create the bucket", "").replace("; create the container", "");
        match self {
            Self::Store if problem.contains("NoSuchBucket") || problem.contains("ContainerNotFound") => {
                format!("{problem}; check the bucket's name in {section}.store.url")
            }
            Self::Store => format!("{problem}; check url, region, endpoint and the Secrets in {section}.store"),
            Self::Key => format!(
                "{problem}; {section}.encryption.secretName must name a Secret with all keys that the archive was written with"
            ),
            // The schema has accepted the URL, so this is an older broker's response to gs:// or az://.
            Self::Settings if problem.contains("url must be s3://BUCKET/PREFIX or") => {
                format!(
                    "the broker is too old for {section}.store.url: set the cluster's image or version to a newer one"
                )
            }
            Self::Settings => format!("{problem}; check store, encryption and their Secrets in {section}"),
        }
    }
}
