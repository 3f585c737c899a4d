//! A second process runs on a copy of a member's disk.

use std::fs::{File, read_to_string};
use std::path::PathBuf;
use std::process::Child;

use holdfast_server::config::{Config, Listen, Listeners};

use crate::cluster_fixture::{eventually, program};
use crate::member_fixture::{Members, QUEUE, copy_dir, numbers};
use crate::new_member_fixture::ports;

struct SecondProcess {
    process: Child,
    log: PathBuf,
}

impl Drop for SecondProcess {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn config_of(members: &Members, member: usize) -> Config {
    Config::load(&members.members[member].config, &|_| None).unwrap()
}

impl SecondProcess {
    /// Runs member 2's configuration on this directory, with other listeners.
    fn start(members: &Members, data_dir: PathBuf) -> Self {
        let (file, log, off) = (data_dir.with_extension("yaml"), data_dir.with_extension("log"), Listen::Off);
        let any = || Listen::At(ports(1)[0]);
        let listeners = Listeners { amqp: any(), amqps: off, peer: any(), admin: any(), http: any() };
        let config = Config { data_dir, listeners, management: None, clients: None, ..config_of(members, 2) };
        std::fs::write(&file, config.to_yaml()).unwrap();
        let mut command = holdfast_support::broker_launcher::member(program(), &file);
        Self { process: command.stderr(File::create(&log).unwrap()).spawn().unwrap(), log }
    }

    async fn is_told(&self, cause: &str) {
        eventually(cause, || async { read_to_string(&self.log).unwrap().contains(cause).then_some(()) }).await;
    }
}

/// Returns a cluster whose member 2 is down, and a copy of that member's disk.
async fn with_copy() -> (Members, PathBuf) {
    let mut members = Members::bootstrap(3).await;
    members.declare(0, QUEUE, 3).await;
    members.publish(2, QUEUE, 0..20).await;
    members.wait_for_copies().await;
    members.stop(2);
    let copy = members.dir.path().join("copy");
    copy_dir(&members.members[2].dir, &copy);
    (members, copy)
}

/// Member 2 has all messages, and counts.
async fn is_unharmed(members: &mut Members) {
    members.publish(0, QUEUE, 20..40).await;
    members.start(2);
    members.ready(&[0, 1, 2]).await;
    members.kill(0);
    assert_eq!(members.drain(2, QUEUE).await, numbers(0..40));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_is_ignored_while_its_original_is_down_and_while_it_runs() {
    let (mut members, copy) = with_copy().await;
    let second = SecondProcess::start(&members, copy);
    second
        .is_told("may be a copy of member dev-2: its disk was last used on another host or in another directory")
        .await;
    is_unharmed(&mut members).await;
    second.is_told("the member's current process is still reachable").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forced_recovery_of_a_copy_does_not_stop_the_original() {
    let (mut members, copy) = with_copy().await;
    let original = std::mem::replace(&mut members.members[2].dir, copy.clone());
    members.apply(&[2], &members.plan(&[2]));
    members.members[2].dir = original;
    let second = SecondProcess::start(&members, copy);
    second.is_told("stop the copy instead").await;
    is_unharmed(&mut members).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_moves_to_another_directory_and_address() {
    let (mut members, copy) = with_copy().await;
    let address = ports(1)[0];
    let mut config = Config { data_dir: copy, ..config_of(&members, 2) };
    (config.listeners.peer, config.advertise.peer) = (Listen::At(address), address.to_string());
    std::fs::write(&members.members[2].config, config.to_yaml()).unwrap();
    is_unharmed(&mut members).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_older_disk_is_restored_at_the_address_of_its_member() {
    let (mut members, copy) = with_copy().await;
    members.start(2);
    members.publish(2, QUEUE, 20..40).await;
    members.wait_for_copies().await;
    members.lose(2);
    std::fs::rename(copy, &members.members[2].dir).unwrap();
    members.start(2);
    members.publish(2, QUEUE, 40..50).await;
    members.ready(&[0, 1, 2]).await;
    members.kill(0);
    assert_eq!(members.drain(2, QUEUE).await, numbers(0..50));
}
