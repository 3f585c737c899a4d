//! Lets a single-node broker that starts as root give its data directory to another user, and continue as that user.
//!
//! Docker creates the missing folder of a bind mount for root. This is not left to the image's entry point, which a
//! Compose file bypasses with `sh -c "… && rabbitmq-server"`.

use std::io;
use std::os::unix::fs::{MetadataExt, lchown};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use holdfast_server::fatal_error::{ExitKind, Failure};
use holdfast_server::monitoring::lossy_stderr_writer;
use holdfast_server::storage::data_dir::any_content;

use super::prepare_data_dir::is_marked;

/// Replaces this process by one with the same arguments, whose user and group are `user`. Returns only if that fails.
pub(super) fn continue_as(user: u32, data_dir: &Path) -> Failure {
    // Some file systems have no owners. The new process finds out whether it can write.
    if let Err(error) = take_ownership(data_dir, user) {
        tracing::warn!("cannot change the owner of {} to user {user}: {error}", data_dir.display());
    }
    lossy_stderr_writer::flush();
    let mut words = std::env::args_os();
    let name = words.next().unwrap_or_default();
    let error = match std::env::current_exe() {
        Ok(program) => Command::new(program).arg0(name).args(words).gid(user).uid(user).exec(),
        Err(error) => error,
    };
    Failure::new(
        ExitKind::Config,
        format!("cannot change from root to user {user}: {error}"),
        format!(
            "start the container with `--user {user}`, or with the capabilities CHOWN, DAC_OVERRIDE, SETGID and SETUID"
        ),
    )
}

/// Changes only an empty directory, or that of a single member.
fn take_ownership(data_dir: &Path, user: u32) -> io::Result<()> {
    std::fs::create_dir_all(data_dir)?;
    let data_dir = data_dir.canonicalize()?;
    if is_marked(&data_dir) {
        give_tree(&data_dir, user)
    } else if any_content(&data_dir)?.is_none() {
        give(&data_dir, user)
    } else {
        Ok(())
    }
}

/// Follows no link, and leaves hidden files such as `.gitkeep` to their owner.
fn give_tree(path: &Path, user: u32) -> io::Result<()> {
    if path.symlink_metadata()?.is_dir() {
        for entry in std::fs::read_dir(path)? {
            let entry = entry?;
            if !entry.file_name().as_encoded_bytes().starts_with(b".") {
                give_tree(&entry.path(), user)?;
            }
        }
    }
    give(path, user)
}

fn give(path: &Path, user: u32) -> io::Result<()> {
    if path.symlink_metadata()?.uid() == user { Ok(()) } else { lchown(path, Some(user), None) }
}
