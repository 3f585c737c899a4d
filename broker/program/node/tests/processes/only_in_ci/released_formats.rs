//! This build can read all data that released versions have written. `tests/released` has a directory for each
//! format.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use holdfast_e2e::pika;
use holdfast_server::storage::data_dir::{DEV_CLUSTER_ID, DataDir};
use serde_json::Value;

use crate::cluster_fixture::program;
use crate::prerequisites::{Prerequisite, lacks};

/// The directories that have this file.
fn formats(with: &str) -> Vec<PathBuf> {
    let all = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/released");
    let entries = std::fs::read_dir(all).unwrap().map(|entry| entry.unwrap().path());
    let mut formats: Vec<PathBuf> = entries.filter(|path| path.join(with).exists()).collect();
    formats.sort();
    formats
}

fn said(output: Output) -> String {
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Runs this build on the data, and returns the contents of all queues. The data contains the ports of its members.
/// Other processes may already use these ports, so the members run in a network namespace of their own. No process
/// outlives the test.
fn read(format: &Path, data: &Path) -> Value {
    let secluded = ["--map-root-user", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"];
    let output = Command::new("unshare")
        .args(secluded)
        .args(["sh", "-c", r#"ip link set lo up && exec "$@""#, "sh"])
        .arg(pika::python())
        .env("PYTHONPATH", std::env::join_paths([format.join(".."), format.join("../../support")]).unwrap())
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .arg(format.join("read.py"))
        .arg(program().get_program())
        .arg(data)
        .output()
        .unwrap();
    serde_json::from_str(&said(output)).unwrap()
}

fn unpacked(file: &Path) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    said(Command::new(pika::python()).args(["-m", "tarfile", "-e"]).arg(file).arg(dir.path()).output().unwrap());
    dir
}

fn expected(format: &Path) -> Value {
    serde_json::from_slice(&std::fs::read(format.join("expected.json")).unwrap()).unwrap()
}

#[test]
fn queues_written_by_released_versions_hold_the_same_messages() {
    if lacks(&[Prerequisite::Pika, Prerequisite::Clients, Prerequisite::Network]) {
        return;
    }
    let formats = formats("dev-data.tar.xz");
    assert!(formats.len() >= 5, "{formats:?}");
    for format in formats {
        let dir = unpacked(&format.join("dev-data.tar.xz"));
        assert_eq!(read(&format, &dir.path().join("data")), expected(&format), "{}", format.display());
    }
}

#[test]
fn archives_written_by_released_versions_restore_the_same_messages() {
    if lacks(&[Prerequisite::Pika, Prerequisite::Clients, Prerequisite::Network]) {
        return;
    }
    let formats = formats("archive.tar.xz");
    assert!(!formats.is_empty());
    for format in formats {
        let dir = unpacked(&format.join("archive.tar.xz"));
        let (archive, keys, data) = (dir.path().join("archive"), format.join("keys"), dir.path().join("data"));
        let keys = if keys.exists() { keys } else { dir.path().join("keys") };
        said(program().args(["archive", "verify"]).arg(&archive).arg("--keys-path").arg(&keys).output().unwrap());
        // The new cluster is one that `dev` starts. It corrects the addresses.
        DataDir::open_for_dev(&data, Duration::ZERO).unwrap();
        let mut build = program();
        build.args(["restore", "build", "--cluster-id", "restored", "--name", "dev-0", "--address", "127.0.0.1:1"]);
        build.args(["--member", "dev-1=127.0.0.1:2", "--member", "dev-2=127.0.0.1:3"]);
        build.arg("--archive").arg(archive).arg("--keys-path").arg(keys).arg("--data-dir").arg(data.join("dev-0"));
        said(build.output().unwrap());
        std::fs::write(data.join(DEV_CLUSTER_ID), "restored").unwrap();
        assert_eq!(read(&format, &data), expected(&format), "{}", format.display());
    }
}
