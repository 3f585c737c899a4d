//! Chooses the data directory of a single-node broker that runs in a container.
//!
//! A usable volume mounted at RabbitMQ's or Kafka's data path is preferred to the volume that Holdfast's image
//! declares, unless the latter already has data.

use std::path::{Path, PathBuf};

use holdfast_server::storage::data_dir::{MARKER, any_content};
use rustix::fs::{Access, access};

use super::kafka_settings;
use super::prepare_data_dir::config_file;

/// The volume of the image.
pub(super) const IMAGE_VOLUME: &str = "/var/lib/holdfast";
/// Has a folder for each node of RabbitMQ. Some Compose files mount only that.
const MNESIA: &str = "/var/lib/rabbitmq/mnesia";
/// Where Compose files for RabbitMQ and Kafka mount their volume, in the order of preference. The image needs each of
/// these folders (`release/release.mk`), or a new volume there would belong to root.
const OTHER_VOLUMES: [&str; 9] = [
    MNESIA,
    "/var/lib/rabbitmq",
    "/var/lib/kafka/data",
    "/var/lib/kafka",
    "/bitnami/rabbitmq/mnesia",
    "/bitnami/rabbitmq",
    "/bitnami/kafka/data",
    "/bitnami/kafka",
    "/bitnami",
];

pub(super) struct Choice {
    pub(super) folder: PathBuf,
    /// One for each mount, if none of them gets the data.
    pub(super) warnings: Vec<String>,
}

/// Unless a folder is `given`, chooses a mount for another broker's data if one can be used, or else the image's volume.
pub(super) fn choose(given: Option<&Path>) -> Choice {
    match given {
        Some(folder) => Choice { folder: folder.into(), warnings: Vec::new() },
        None => choose_among(mounts(), Path::new(IMAGE_VOLUME)),
    }
}

fn mounts() -> Vec<PathBuf> {
    let table = std::fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let mut all: Vec<&Path> = table.lines().filter_map(|line| line.split(' ').nth(4)).map(Path::new).collect();
    all.sort();
    let known = OTHER_VOLUMES.into_iter().map(Path::new).filter(|folder| all.contains(folder));
    let of_nodes = all.iter().copied().filter(|mount| mount.parent() == Some(Path::new(MNESIA)) && mount.is_dir());
    let log_dir = kafka_settings::log_dir().map(PathBuf::from).unwrap_or_default();
    // Other files would join the data in `/` and `/tmp`.
    let of_log_dir = log_dir.ancestors().find(|it| all.contains(it) && !Path::new("/tmp").starts_with(it));
    let of_log_dir =
        of_log_dir.filter(|it| OTHER_VOLUMES.iter().chain([&IMAGE_VOLUME]).all(|known| Path::new(known) != *it));
    known.chain(of_nodes).map(Path::to_owned).chain(of_log_dir.map(Path::to_owned)).collect()
}

fn choose_among(mut mounts: Vec<PathBuf>, own: &Path) -> Choice {
    // An empty mount that was added later must not hide the data.
    mounts.sort_by_key(|mount| !mount.join(MARKER).exists());
    let mut warnings = Vec::new();
    for mount in mounts {
        let Some(Blocker { cause, remedy }) = blocker(&mount, own) else {
            return Choice { folder: mount, warnings: Vec::new() };
        };
        let (mount, own) = (mount.display(), own.display());
        warnings.push(format!(
            "{mount} is not used, since {cause}. The data is in {own}, and is lost with this container unless you have \
             mounted a volume there. To use {mount}, {remedy}"
        ));
    }
    Choice { folder: own.into(), warnings }
}

struct Blocker {
    cause: String,
    remedy: String,
}

fn blocker(mount: &Path, own: &Path) -> Option<Blocker> {
    // If the mount has data that cannot be used, the start must fail instead of serving empty queues.
    let has_data = mount.join(MARKER).exists();
    if !has_data && let Some(what) = content(mount) {
        return Some(Blocker { cause: format!("it holds {what}"), remedy: "mount an empty volume there".into() });
    }
    if !has_data && access(mount, Access::WRITE_OK).is_err() {
        let user = rustix::process::geteuid().as_raw();
        return Some(Blocker {
            cause: format!("user {user} cannot write it"),
            remedy: format!(
                "mount it writable, and run `chown {user} FOLDER` or use the image tag that ends in -compose"
            ),
        });
    }
    (own.exists() && content(own).is_some()).then(|| Blocker {
        cause: format!("{} has data", own.display()),
        remedy: match has_data {
            true => format!("which has other data, start with an empty {}", own.display()),
            false => "stop the container and move the data there".into(),
        },
    })
}

/// Describes something in the folder, unless it is empty.
fn content(folder: &Path) -> Option<String> {
    match any_content(folder) {
        Ok(name) => name.map(|name| format!("`{name}`")),
        Err(_) => Some("files that cannot be listed".into()),
    }
}

/// The configuration of the single member in this container, if one has been started.
pub fn config_in_image() -> Option<PathBuf> {
    // With `--data-dir`, the folder need not be a mount.
    let folders = [IMAGE_VOLUME].into_iter().chain(OTHER_VOLUMES).map(PathBuf::from).chain(mounts());
    folders.map(|folder| config_file(&folder)).find(|file| file.exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mount_is_used_if_it_is_empty_or_ours_and_the_own_volume_has_no_data() {
        let cases: [(&[&str], _); 8] = [
            (&["first/lost+found", "own/lost+found"], "first"),
            (&["first/rabbitmq/mnesia", "first/.erlang.cookie", "first/.gitkeep"], "first"),
            (&["first/HOLDFAST"], "first"),
            (&["second/HOLDFAST"], "second"),
            (&["first/mnesia/rabbit@host"], "second"),
            (&["first/mnesia/rabbit@host", "second/orders-0"], "own"),
            (&["own/HOLDFAST"], "own"),
            (&["first/HOLDFAST", "own/HOLDFAST"], "own"),
        ];
        for (present, expected) in cases {
            let root = tempfile::tempdir().unwrap();
            let at = |name: &str| root.path().join(name);
            ["first", "second"].iter().chain(present).for_each(|name| std::fs::create_dir_all(at(name)).unwrap());
            let Choice { folder, warnings } = choose_among(vec![at("first"), at("second")], &at("own"));
            assert_eq!((folder, warnings.is_empty()), (at(expected), expected != "own"), "{present:?}");
        }
    }

    #[test]
    fn the_image_has_a_folder_for_each_mount() {
        let recipe = include_str!("../../../../../release/release.mk");
        for folder in OTHER_VOLUMES {
            assert!(recipe.split_whitespace().any(|word| word == folder), "{folder}");
        }
    }
}
