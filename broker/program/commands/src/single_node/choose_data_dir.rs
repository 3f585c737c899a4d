//! Chooses the data directory of a single-node broker that runs in a container.
//!
//! A usable volume mounted at RabbitMQ's data path is preferred to the volume that Holdfast's image declares, unless
//! the latter already has data.

use std::path::{Path, PathBuf};

use holdfast_server::storage::data_dir::{MARKER, WITHOUT_DATA};
use rustix::fs::{Access, access};

use super::prepare_data_dir::config_file;

/// The volume of the image.
pub(super) const IMAGE_VOLUME: &str = "/var/lib/holdfast";
/// Where Compose files for RabbitMQ mount theirs.
const RABBITMQ_VOLUMES: [&str; 2] = ["/var/lib/rabbitmq/mnesia", "/var/lib/rabbitmq"];

/// Returns a mount for RabbitMQ's data if it can be used, and otherwise the image's volume.
pub(super) fn data_dir() -> PathBuf {
    let mounts = std::fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let is_mounted = |folder: &&str| mounts.lines().any(|line| line.split(' ').nth(4) == Some(*folder));
    for folder in RABBITMQ_VOLUMES.into_iter().filter(is_mounted) {
        match blocker(Path::new(folder), Path::new(IMAGE_VOLUME)) {
            None => return folder.into(),
            Some(why) => tracing::warn!("{folder} is not used, since {why}. The data is in {IMAGE_VOLUME}"),
        }
    }
    IMAGE_VOLUME.into()
}

fn blocker(mount: &Path, own: &Path) -> Option<String> {
    if own.exists() && content(own).is_some() {
        return Some(format!("{} has data", own.display()));
    }
    // If this data cannot be used, the start must fail instead of serving empty queues.
    if mount.join(MARKER).exists() {
        return None;
    }
    let user = rustix::process::geteuid().as_raw();
    let unwritable = || {
        access(mount, Access::WRITE_OK).err().map(|_| format!("user {user} cannot write it (`chown {user} FOLDER`)"))
    };
    content(mount).map(|what| format!("it holds {what}")).or_else(unwritable)
}

/// Describes something in the folder, unless it is empty.
fn content(folder: &Path) -> Option<String> {
    let Ok(entries) = std::fs::read_dir(folder) else { return Some("files that cannot be listed".into()) };
    let mut names = entries.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned());
    names.find(|name| !WITHOUT_DATA.contains(&name.as_str())).map(|name| format!("`{name}`"))
}

/// The configuration of the single member in this container, if one has been started.
pub fn config_in_image() -> Option<PathBuf> {
    let folders = [IMAGE_VOLUME].into_iter().chain(RABBITMQ_VOLUMES);
    folders.map(|folder| config_file(Path::new(folder))).find(|file| file.exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mount_is_used_if_it_is_empty_or_ours_and_the_own_volume_has_no_data() {
        let empty = "lost+found";
        let cases = [
            (empty, empty, true),
            (MARKER, empty, true),
            ("mnesia", empty, false),
            (empty, MARKER, false),
            (MARKER, MARKER, false),
        ];
        for (in_mount, in_own, is_used) in cases {
            let [mount, own] = [in_mount, in_own].map(|name| {
                let folder = tempfile::tempdir().unwrap();
                std::fs::write(folder.path().join(name), "").unwrap();
                folder
            });
            assert_eq!(blocker(mount.path(), own.path()).is_none(), is_used, "{in_mount} {in_own}");
        }
    }
}
