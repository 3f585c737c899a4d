//! Makes a `kubectl holdfast` command wait for the operation that it requested, such as a backup, and shows the
//! progress.
//!
//! The wait ends when the operator has finished the operation or cannot continue it. It also ends if no operator takes
//! up the request, or the API server stays unreachable.

use std::time::{Duration, Instant};

use anyhow::Result;
use indicatif::{ProgressBar, ProgressStyle};
use kube::ResourceExt;
use serde::Serialize;
use serde_json::json;
use tokio::time::sleep;

use super::apply_or_print_manifest::Writer;
use crate::{
    interrupted,
    kube_client::{Connection, Kind},
    operator_liveness::{ABSENT, Operator},
    output::{Exit, note, printable},
};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A status may repeat a former problem for a pass or two.
const STUCK: Duration = Duration::from_secs(8);
/// For how long the API server may be away, or the operator may ignore the change.
const SILENCE: Duration = Duration::from_secs(60);
/// Time between two looks at the operator. It is longer than another replica needs to take over.
const OPERATOR: Duration = Duration::from_secs(15);

/// What a status says about a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The operator has not looked at it. A new object has a status all the same, which is its CRD's default.
    Unseen,
    Going(String),
    /// It ends so if the stage lasts.
    Stuck(Exit, String),
    Ended(Exit, String),
}

pub struct Outcome<K> {
    pub exit: Exit,
    pub message: String,
    /// As it was last read.
    pub object: K,
}

/// The stage, or why the object cannot be read.
pub type Observation = Result<Stage, String>;

/// The end, if a change has been seen like this for so long.
pub fn ending(observation: &Observation, lasted: Duration) -> Option<(Exit, String)> {
    match observation {
        Ok(Stage::Ended(exit, message)) => Some((*exit, message.clone())),
        Ok(Stage::Stuck(exit, message)) if lasted >= STUCK => Some((*exit, message.clone())),
        Ok(Stage::Unseen) if lasted >= SILENCE => {
            let why = "no operator has processed it within a minute; one must run, and watch this namespace";
            Some((Exit::Unfinished, why.into()))
        }
        Err(why) if lasted >= SILENCE => Some((Exit::Unfinished, why.clone())),
        _ => None,
    }
}

impl Writer<'_> {
    /// Follows what was written, and prints the outcome. `written` is None after a dry run.
    pub async fn wait_and_report<K: Kind + Serialize>(
        self,
        written: Option<K>,
        stage: impl Fn(&K) -> Stage,
    ) -> Result<Exit> {
        let Some(object) = written else { return Ok(Exit::Done) };
        self.report(match self.options.wait {
            true => self.follow(object, stage).await,
            false => Outcome { exit: Exit::Done, message: reference(&object), object },
        })
    }

    pub async fn follow<K: Kind>(self, mut object: K, stage: impl Fn(&K) -> Stage) -> Outcome<K> {
        let (exit, message) = wait_for_end(self.connection, &mut object, stage, self.options.timeout).await;
        let message = match exit {
            Exit::Unfinished | Exit::Interrupted => {
                let look = format!("kubectl describe -n {} {}", self.connection.namespace, reference(&object));
                format!("Not finished: {message}\nThe change is written, and stays in force: {look}")
            }
            _ => message,
        };
        Outcome { exit, message, object }
    }

    pub fn report<K: Kind + Serialize>(self, Outcome { exit, message, mut object }: Outcome<K>) -> Result<Exit> {
        object.meta_mut().managed_fields = None;
        self.output.print(&json!({ "exitCode": exit as u8, "message": message, "object": object }), &message)?;
        Ok(exit)
    }
}

/// Shows the object's progress until its stage ends, or there is no point in waiting.
pub async fn wait_for_end<K: Kind>(
    connection: &Connection,
    object: &mut K,
    stage: impl Fn(&K) -> Stage,
    timeout: Duration,
) -> (Exit, String) {
    let mut display = Display::new();
    tokio::select! {
        biased;
        end = watch(connection, object, stage, &mut display) => end,
        () = interrupted() => (Exit::Interrupted, "interrupted".into()),
        () = sleep(timeout) => (Exit::Unfinished, format!("still running after {timeout:?}")),
        () = operator_stays_away(connection) => (Exit::Unfinished, ABSENT.into()),
    }
}

/// As kubectl names an object.
fn reference<K: Kind>(object: &K) -> String {
    format!("{}/{}", K::kind(&()).to_lowercase(), object.name_any())
}

/// Reads the object again and again. Unlike a watch, each request has a time limit.
async fn watch<K: Kind>(
    connection: &Connection,
    object: &mut K,
    stage: impl Fn(&K) -> Stage,
    display: &mut Display,
) -> (Exit, String) {
    let (mut observation, mut since): (Observation, _) = (Ok(stage(object)), Instant::now());
    loop {
        if let Some(end) = ending(&observation, since.elapsed()) {
            return end;
        }
        display.show(match &observation {
            Ok(Stage::Unseen) => "Waiting for the operator",
            Ok(Stage::Going(text) | Stage::Stuck(_, text) | Stage::Ended(_, text)) | Err(text) => text,
        });
        sleep(POLL_INTERVAL).await;
        let next = match connection.find::<K>(&object.name_any()).await {
            Ok(Some(found)) if found.uid() == object.uid() => {
                *object = found;
                Ok(stage(object))
            }
            Ok(_) => Ok(Stage::Ended(Exit::Bad, format!("Somebody has deleted {}.", reference(object)))),
            Err(error) => Err(format!("{error:#}")),
        };
        let kind = |observation: &Observation| observation.as_ref().ok().map(std::mem::discriminant);
        if kind(&next) != kind(&observation) {
            since = Instant::now();
        }
        observation = next;
    }
}

/// Returns when two looks in a row have found no operator.
async fn operator_stays_away(connection: &Connection) {
    let mut was_absent = false;
    loop {
        let is_absent = Operator::find(connection).await == Operator::Absent;
        if was_absent && is_absent {
            return;
        }
        was_absent = is_absent;
        sleep(OPERATOR).await;
    }
}

/// On a terminal: a line for each step, of which the last one is kept up to date. In a log: a line for each change.
struct Display {
    bar: ProgressBar,
    text: String,
}

impl Display {
    fn new() -> Self {
        let style = ProgressStyle::with_template("{elapsed:>4} {spinner} {msg}");
        let bar = ProgressBar::new_spinner().with_style(style.unwrap_or(ProgressStyle::default_spinner()));
        if !bar.is_hidden() {
            bar.enable_steady_tick(Duration::from_millis(120));
        }
        Self { bar, text: String::new() }
    }

    fn show(&mut self, text: &str) {
        let text = printable(text);
        if text == self.text {
            return;
        }
        let seconds = self.bar.elapsed().as_secs();
        if self.bar.is_hidden() {
            note(&format!("{seconds:>3}s   {text}"));
        } else if !self.text.is_empty() && text.split(':').next() != self.text.split(':').next() {
            self.bar.println(format!("{seconds:>3}s   {}", self.text));
        }
        self.bar.set_message(text.clone());
        self.text = text;
    }
}

impl Drop for Display {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}
