//! This build can read all data that released versions have written. `tests/released` has a directory for each
//! format.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use holdfast_e2e::pika;
use serde_json::Value;

use crate::cluster::program;
use crate::needs::{Need, lacks};

fn formats() -> Vec<PathBuf> {
    let all = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/released");
    let entries = std::fs::read_dir(all).unwrap().map(|entry| entry.unwrap().path());
    let mut formats: Vec<PathBuf> = entries.filter(|path| path.join("expected.json").exists()).collect();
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
        .env("PYTHONPATH", format.join(".."))
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .arg(format.join("read.py"))
        .arg(program().get_program())
        .arg(data)
        .output()
        .unwrap();
    serde_json::from_str(&said(output)).unwrap()
}

#[test]
fn queues_written_by_released_versions_hold_the_same_messages() {
    if lacks(&[Need::Pika, Need::Namespaces]) {
        return;
    }
    let formats = formats();
    assert!(formats.len() >= 2, "{formats:?}");
    for format in formats {
        let dir = tempfile::tempdir().unwrap();
        let unpack = ["-m", "tarfile", "-e"];
        said(
            Command::new(pika::python())
                .args(unpack)
                .arg(format.join("dev-data.tar.xz"))
                .arg(dir.path())
                .output()
                .unwrap(),
        );
        let expected: Value = serde_json::from_slice(&std::fs::read(format.join("expected.json")).unwrap()).unwrap();
        assert_eq!(read(&format, &dir.path().join("data")), expected, "{}", format.display());
    }
}
