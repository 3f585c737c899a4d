//! A forced recovery on a file system that can rename but not exchange files, such as NFS and CephFS. The process is
//! killed at each rename.

use std::path::Path;
use std::process::{Command, Output, Stdio};

use serde_json::Value;

use crate::cluster_fixture::{TIMEOUT, program};
use crate::member_fixture::{Members, QUEUE, copy_dir, numbers, text};
use crate::prerequisites::{Prerequisite, lacks};

/// Runs `recover apply` on `dir`, and kills it at its `rename`th rename.
fn apply_until(rename: usize, dir: &Path, hash: &str) -> Output {
    let timeout = format!("{}s", TIMEOUT.as_secs());
    Command::new("timeout")
        .args(["--kill-after=1s", &timeout, "strace", "-f", "-o", "/dev/null", "-e", "trace=/^rename"])
        .args(["-e", "inject=renameat2:error=EINVAL"])
        .args(["-e", &format!("inject=/^rename(at)?$:signal=KILL:when={rename}")])
        .arg(program().get_program())
        .args(["recover", "apply", "--plan-hash", hash, "--data-dir"])
        .arg(dir)
        .stdin(Stdio::null())
        .output()
        .unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovery_killed_at_any_rename_can_be_continued() {
    if lacks(&[Prerequisite::Strace]) {
        return;
    }
    let mut members = Members::bootstrap(2).await;
    members.declare(0, QUEUE, 2).await;
    members.publish(0, QUEUE, 0..40).await;
    members.wait_for_copies().await;
    members.lose(0);
    members.kill(1);
    let plan = members.plan(&[1]);
    let hash = plan["planHash"].as_str().unwrap();
    let (dir, before) = (members.members[1].dir.clone(), members.dir.path().join("before"));
    std::fs::rename(&dir, &before).unwrap();
    let mut without_journal = 0;
    for rename in 1.. {
        copy_dir(&before, &dir);
        let applied = apply_until(rename, &dir, hash);
        let is_done = applied.status.success();
        println!("killed at rename {rename}: {applied:?}");
        assert!(is_done || applied.stderr.is_empty(), "{}", text(&applied));
        let is_between = !dir.join("journal").exists();
        without_journal += usize::from(is_between);
        if is_between {
            assert_eq!(members.plan(&[1])["plan"]["epoch"], 2, "a plan reads the journal that is to take its place");
            members.start(1);
            assert_eq!(members.drain(1, QUEUE).await, numbers(0..40), "its start has finished the recovery");
            members.kill(1);
        } else {
            members.apply(&[1], &plan);
            let after = members.plan(&[1]);
            assert_eq!((&after["needed"], &after["plan"]["epoch"]), (&Value::Bool(false), &2.into()), "{after:#}");
        }
        if is_done {
            break;
        }
        std::fs::remove_dir_all(&dir).unwrap();
    }
    assert_eq!(without_journal, 1, "between two renames there is no journal");
}
