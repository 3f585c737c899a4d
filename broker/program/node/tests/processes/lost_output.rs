//! What the commands do when their output cannot be written.

use std::fs::File;
use std::io::PipeWriter;
use std::os::unix::process::CommandExt;
use std::process::Command;

use crate::cluster_fixture::program;

/// They print something, and need no cluster.
const COMMANDS: [&str; 2] = ["holdfast-broker version", "rabbitmqctl hash_password secret"];

fn command(line: &str) -> Command {
    let (name, arguments) = line.split_once(' ').unwrap();
    let mut command = program();
    command.arg0(name).args(arguments.split(' '));
    command
}

fn pipe_without_reader() -> PipeWriter {
    std::io::pipe().unwrap().1
}

#[test]
fn a_reader_that_ends_early_is_no_error() {
    for line in COMMANDS {
        let done = command(line).stdout(pipe_without_reader()).output().unwrap();
        assert!(done.status.success() && done.stderr.is_empty(), "{line}: {done:?}");
    }
}

#[test]
fn output_to_a_full_disk_is_an_error() {
    for line in COMMANDS {
        let done = command(line).stdout(File::options().write(true).open("/dev/full").unwrap()).output().unwrap();
        assert_eq!(done.status.code(), Some(74), "{line}: {done:?}");
        assert!(String::from_utf8_lossy(&done.stderr).contains("its output is incomplete"), "{line}: {done:?}");
    }
}

#[test]
fn a_failure_keeps_its_exit_code_if_its_message_cannot_be_written() {
    let done = command("rabbitmqctl no_such_command").stderr(pipe_without_reader()).output().unwrap();
    assert_eq!(done.status.code(), Some(64), "{done:?}");
}
