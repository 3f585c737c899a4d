//! The command-line options with which `history` and `replay` choose an archive and its messages.

use std::str::FromStr;

use anyhow::{Result, ensure};
use clap::Args;
use holdfast::api::v1alpha1::{Fate, MessageQueueCluster, MessageSelection, RangeBy};
use holdfast_admin::jobs::Filter;
use jiff::{SignedDuration, Span, SpanRelativeTo, Timestamp};
use kube::ResourceExt;
use serde_json::{Value, json};

use super::{bucket_options::BucketOptions, promote::is_standby};
use crate::message_jobs::FilterArguments;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    At(Timestamp),
    Ago(SignedDuration),
}

#[derive(Debug, thiserror::Error)]
#[error("write a time with its zone, such as 2026-12-24T09:41:07Z, or a duration before now, such as 90m or 2h")]
pub struct InvalidMoment;

impl FromStr for Moment {
    type Err = InvalidMoment;

    fn from_str(text: &str) -> Result<Self, InvalidMoment> {
        let ago = || text.parse::<Span>()?.abs().to_duration(SpanRelativeTo::days_are_24_hours());
        text.parse().map(Self::At).or_else(|_| ago().map(Self::Ago)).map_err(|_| InvalidMoment)
    }
}

impl Moment {
    fn resolve(self, now: Timestamp) -> Result<Timestamp> {
        Ok(match self {
            Self::At(time) => time,
            Self::Ago(duration) => Timestamp::from_millisecond(now.as_millisecond())?.checked_sub(duration)?,
        })
    }
}

#[derive(Args)]
pub struct SelectionOptions {
    /// The beginning of the range: a time such as 2026-12-24T09:41:07Z, or a duration before now such as 90m
    #[arg(long, value_name = "TIME")]
    since: Option<Moment>,
    /// The end of the range. Default: the end of the archive
    #[arg(long, value_name = "TIME")]
    until: Option<Moment>,
    /// Whether a message's arrival or its end must be in the range. Default: arrival
    #[arg(long, value_enum, value_name = "MOMENT")]
    by: Option<RangeBy>,
    #[command(flatten)]
    filter: FilterArguments,
    /// Only the messages with one of these fates, separated by commas
    #[arg(long, value_enum, value_delimiter = ',')]
    fate: Vec<Fate>,
}

impl SelectionOptions {
    pub fn resolve(&self, now: Timestamp) -> Result<MessageSelection> {
        let resolve = |moment: Option<Moment>| moment.map(|it| it.resolve(now)).transpose();
        let (since, until) = (resolve(self.since)?, resolve(self.until)?);
        if let Some((since, until)) = since.zip(until) {
            ensure!(since <= until, "--since ({since}) is later than --until ({until}): swap them");
        }
        let Filter { selector, body_contains } = Filter::from(&self.filter);
        let [since, until] = [since, until].map(|time| time.map(|it| it.to_string()));
        Ok(MessageSelection { since, until, by: self.by, selector, body_contains, fates: self.fate.clone() })
    }

    /// Would the same options mean another range later?
    pub fn is_relative(&self) -> bool {
        [self.since, self.until].iter().any(|moment| matches!(moment, Some(Moment::Ago(_))))
    }
}

#[derive(Args)]
pub struct SourceOptions {
    /// Work on a volume of this size, instead of the node's disk
    #[arg(long, value_name = "SIZE")]
    scratch_size: Option<String>,
    /// The storage class of that volume
    #[arg(long, value_name = "NAME")]
    storage_class: Option<String>,
    #[command(flatten)]
    bucket: BucketOptions,
}

impl SourceOptions {
    /// `spec.from` of a restore. A standby has written nothing yet, so its default is the archive that it follows.
    pub fn source(&self, cluster: &MessageQueueCluster) -> Result<Value> {
        let followed = cluster.spec.standby.as_ref().filter(|_| is_standby(cluster));
        let store = self.bucket.store().or_else(|| followed.map(|standby| json!(standby.store)));
        ensure!(
            store.is_some() || cluster.spec.archive.is_some(),
            "'{}' has no spec.archive, so its past messages were not recorded: set spec.archive to record them from \
             now on (docs/archive.md), or name an existing archive with --archive",
            cluster.name_any()
        );
        Ok(json!({
            "archive": { "store": store, "encryption": self.bucket.encryption() },
            "storageClassName": self.storage_class,
            "scratchSize": self.scratch_size,
        }))
    }
}
