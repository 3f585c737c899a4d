//! Starts that must fail. Each reports what is wrong and what to do, with its own exit code, and deletes nothing.

use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::process::{Command, Output};

use crate::cluster_fixture::{Cluster, program};
use crate::member_fixture::{Members, QUEUE};

fn ends_with(output: &Output, code: i32, words: &[&str]) {
    let text = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{text}");
    for word in words.iter().chain(&["what to do: "]) {
        assert!(text.contains(word), "`{word}` in: {text}");
    }
}

#[test]
fn a_taken_port_is_named() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let output = program().args(["dev", "--port", &port.to_string()]).output().unwrap();
    ends_with(&output, 69, &[&format!("port {port} (amqp) is in use"), "--port"]);
}

#[test]
fn a_misspelt_key_is_named_with_the_right_one() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("config.yaml");
    std::fs::write(&file, "dataDri: /tmp\nadvertise: {peer: 'a:1'}\ntls: {ca: a, cert: b, key: c}\n").unwrap();
    let output = program().arg("run").arg("--config").arg(&file).output().unwrap();
    ends_with(&output, 78, &["unknown key `dataDri`", "did you mean `dataDir`?", file.to_str().unwrap()]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_data_directory_in_use_or_of_another_cluster_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path().join("cluster");
    let mut cluster = Cluster::start_in(&dir).await;
    let member = &cluster.members()[0];
    let text = std::fs::read_to_string(&member.config).unwrap();
    let impatient = dir.join("impatient.yaml");
    std::fs::write(&impatient, text.replace("lockWaitSeconds: 60", "lockWaitSeconds: 1")).unwrap();
    let output = program().arg("run").arg("--config").arg(&impatient).output().unwrap();
    ends_with(&output, 75, &["in use by process", &member.pid.unwrap().to_string(), member.data_dir.to_str().unwrap()]);

    assert_eq!(cluster.stop().await, Some(0));
    std::fs::write(dir.join("cluster-id"), "another\n").unwrap();
    let output = program().args(["dev", "--port", "0", "--data-dir"]).arg(&dir).output().unwrap();
    ends_with(&output, 65, &["another cluster", "nothing was deleted", dir.to_str().unwrap()]);
    assert!(member.data_dir.join("journal").read_dir().unwrap().count() > 0);

    println!("a member's own directory");
    let output = program().args(["dev", "--port", "0", "--data-dir"]).arg(&member.data_dir).output().unwrap();
    ends_with(&output, 65, &["the data directory of a member", "nothing was changed"]);
    assert!(!member.data_dir.join("cluster-id").exists());

    println!("the same as pods see it: `run` with the id of the cluster that the volume should belong to");
    let config = dir.join("another.yaml");
    std::fs::write(&config, text.replace("clusterId: dev-", "clusterId: not-")).unwrap();
    let output = program().arg("run").arg("--config").arg(&config).output().unwrap();
    ends_with(&output, 65, &["another cluster", "belongs to dev-", "nothing was deleted"]);
}

/// Root may read everything. So as root, the test runs a copy of the program as another user.
#[test]
fn an_unreadable_data_directory_is_named_and_not_changed() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    std::fs::create_dir(&data).unwrap();
    std::fs::write(data.join("HOLDFAST"), "kept").unwrap();
    std::fs::set_permissions(&data, std::fs::Permissions::from_mode(0o700)).unwrap();
    std::fs::set_permissions(dir.path(), std::fs::Permissions::from_mode(0o755)).unwrap();
    let copy = dir.path().join("holdfast-broker");
    // If this process wrote the file, a child of another test could inherit it open, and it would be too busy to run.
    assert!(Command::new("install").arg(program().get_program()).arg(&copy).status().unwrap().success());
    let mut command = Command::new(&copy);
    command.args(["dev", "--port", "0", "--data-dir"]).arg(&data);
    if rustix::process::geteuid().is_root() {
        command.uid(65534);
    } else {
        std::fs::set_permissions(&data, std::fs::Permissions::from_mode(0o000)).unwrap();
    }
    let output = command.output().unwrap();
    ends_with(&output, 74, &["cannot be", data.to_str().unwrap(), "or its group may write", "nothing was changed"]);
    std::fs::set_permissions(&data, std::fs::Permissions::from_mode(0o700)).unwrap();
    assert_eq!(std::fs::read_to_string(data.join("HOLDFAST")).unwrap(), "kept");
}

#[test]
fn dev_does_not_change_a_directory_with_other_files() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("notes.txt"), "mine").unwrap();
    let output = program().args(["dev", "--port", "0", "--data-dir"]).arg(dir.path()).output().unwrap();
    ends_with(&output, 65, &["notes.txt", "nothing was changed"]);
    assert_eq!(dir.path().read_dir().unwrap().count(), 1);
}

/// Regression: the soft limit on open files was raised only after the journal had been opened. A journal of more than
/// 62 GiB could not be opened, and the error message blamed the volume.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_with_more_segments_than_allowed_open_files_is_opened() {
    const DESCRIPTORS: usize = 64;
    let with_few_descriptors = || {
        let mut command = Command::new("sh");
        command.args(["-c", r#"ulimit -S -n "$1" && shift && exec "$@""#, "sh", &DESCRIPTORS.to_string()]);
        command.arg(program().get_program());
        command
    };
    let mut members = Members::bootstrap(1).await;
    members.declare(0, QUEUE, 1).await;
    members.kill(0);
    members.shrink_segments(0);
    members.start(0);
    // A segment of 1 MiB has space for two messages.
    let count = 2 * DESCRIPTORS as u32 + 10;
    members.publish_wide(0, QUEUE, 0..count, 500_000).await;
    members.kill(0);
    let data = members.members[0].dir.clone();
    let names = data.join("journal").read_dir().unwrap().map(|entry| entry.unwrap().file_name());
    assert!(names.filter(|name| name.to_string_lossy().starts_with("segment-")).count() > DESCRIPTORS);
    let inspected = with_few_descriptors().args(["journal", "inspect"]).arg(&data).output().unwrap();
    assert_eq!(inspected.status.code(), Some(0), "{inspected:?}");
    members.start_by(with_few_descriptors(), 0);
    members.publish(0, QUEUE, count..count + 1).await;
}
