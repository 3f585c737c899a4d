//! Imports RabbitMQ's definitions into the new cluster, or does a dry run of that import. In both cases the new cluster
//! reports the objects that it rejects.

use std::collections::BTreeMap;

use holdfast_server::fatal_error::{ExitKind, Failure};
use http::Method;
use serde_json::Value as Json;

use super::formatting::{Name, items, one_line, text};
use super::management_client::{Cluster, LONG};
use super::progress::print_line;
use super::queue_info::{Queues, by_name};
use super::report::{Report, Section};

/// Links begin paused, since the old cluster still runs them.
const OPTIONS: &str = "links=paused&report_differences=true";

/// What an import would do.
#[derive(Default)]
pub struct DryRunOutcome {
    /// With the reasons.
    pub refused: BTreeMap<Name, String>,
    /// What the new cluster says of links that it accepts.
    pub warnings: Json,
    /// The queues that the new cluster would have afterwards, with their policies.
    pub queues: Queues,
}

pub async fn dry_run(new: &Cluster, definitions: &Json) -> Result<DryRunOutcome, Failure> {
    let path = format!("holdfast/definitions/check?{OPTIONS}");
    let answer = new.request(Method::POST, &path, Some(definitions), LONG).await?;
    match answer.status {
        200 => Ok(DryRunOutcome {
            refused: refused(definitions, &answer.body),
            queues: by_name(&answer.body["queues"]),
            warnings: answer.body["warnings"].clone(),
        }),
        404 | 405 => {
            let problem = format!("{} is a Holdfast without shovels", new.address);
            Err(Failure::new(ExitKind::Config, problem, "upgrade it to the version of this program"))
        }
        _ => Err(new.refusal(&path, &answer)),
    }
}

/// Returns false if the cluster refuses more than the dry run did, and says what.
pub async fn import(new: &Cluster, definitions: &Json, preflighted: &DryRunOutcome) -> Result<bool, Failure> {
    print_line("Importing the definitions");
    let path = format!("definitions?{OPTIONS}");
    let answer = new.request(Method::POST, &path, Some(definitions), LONG).await?;
    if !(answer.is_success() || answer.status == 400 && answer.body["refused"].is_array()) {
        return Err(new.refusal(&path, &answer));
    }
    let mut report = Report::default();
    for (name, reason) in refused(definitions, &answer.body) {
        if !preflighted.refused.contains_key(&name) {
            report.add(Section::NotImported, &reason, name);
        }
    }
    if !report.is_empty() {
        print_line(&report.to_string());
    }
    Ok(report.is_empty())
}

/// Finds the refused objects by their places, such as `queues[3]`.
fn refused(definitions: &Json, answer: &Json) -> BTreeMap<Name, String> {
    let named = |refusal: &Json| {
        let (list, at) = text(refusal, "place").strip_suffix(']')?.split_once('[')?;
        let object = definitions[list].get(at.parse::<usize>().ok()?)?;
        Some((Name::of(list, object), one_line(text(refusal, "reason"))))
    };
    items(&answer["refused"]).iter().filter_map(named).collect()
}
