//! `holdfast-broker journal verify --manifest FILE DIR`: compares a copy of a member's data directory with the backup's
//! manifest.

use std::path::Path;

use holdfast_engine::backup::{Manifest, MemberEntry};
use holdfast_recovery::journal_file_holds::{Problem, verify as verify_hold};
use holdfast_recovery::pluralize::counted;
use holdfast_server::backup::open_backup_files::{hold_in, member_of, read_manifest};
use holdfast_server::fatal_error::{ExitKind, Failure};
use serde_json::json;

use crate::printing::say;

/// Compares the copy in `dir` with the manifest, and prints each difference to standard output.
///
/// # Errors
/// The copy differs (code 65), or cannot be read.
pub fn verify(dir: &Path, manifest: &Path, member: Option<&str>, as_json: bool) -> Result<(), Failure> {
    let (manifest, _) = read_manifest(manifest, None)?;
    let hold = hold_in(dir, &manifest)?;
    let member = member_of(&manifest, member, &hold)?;
    let problems = verify_hold(&manifest, member, &hold);
    report(&manifest, member, &problems, as_json);
    match problems.first() {
        None => Ok(()),
        Some(first) => Err(Failure::new(
            ExitKind::Data,
            format!("{} does not match the backup of member {}: {first}", dir.display(), member.name),
            "use the copy of another member: every group is on at least two; nothing was changed",
        )),
    }
}

fn report(manifest: &Manifest, member: &MemberEntry, problems: &[Problem], as_json: bool) {
    let groups = manifest.groups.iter().filter(|group| group.holders.contains(&member.name));
    let queues: Vec<_> = groups.flat_map(|group| &group.state.queues).collect();
    let messages: u64 = queues.iter().map(|queue| queue.messages).sum();
    if as_json {
        let problem = |problem: &Problem| json!({ "of": problem.of, "what": problem.what });
        let report = json!({
            "backup": manifest.id,
            "member": member.name,
            "files": member.files.len(),
            "queues": queues.len(),
            "messages": messages,
            "problems": problems.iter().map(problem).collect::<Vec<_>>(),
        });
        return say!("{report:#}");
    }
    for problem in problems {
        say!("{problem}");
    }
    if problems.is_empty() {
        let (files, messages) = (counted(member.files.len(), "file"), counted(messages, "message"));
        say!(
            "backup {}, member {}: {files}, {} and {messages} match the manifest",
            manifest.id,
            member.name,
            counted(queues.len(), "queue")
        );
    }
}
