//! A member's disk: ext4 or XFS on a loop device over an image file. For a power loss, the kernel shuts the file system down
//! without further writes ([`Volume::lose_power`]). After the next mount, unsynced data are gone, except for what the
//! file system had committed by itself.

use std::cell::Cell;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use holdfast_e2e::kubernetes::{eventually, run};
use holdfast_journal::RealFileSystem;
use holdfast_journal::filesystem_conformance::check_power_loss;
use tokio::runtime::Handle;

/// `FS_IOC_SHUTDOWN` of linux/fs.h, supported by ext4, xfs and btrfs: `_IOR('X', 125, __u32)`.
const SHUTDOWN: rustix::ioctl::Opcode = rustix::ioctl::opcode::read::<u32>(b'X', 125);
/// Shuts down without flushing data or the file system's journal.
const WITHOUT_FLUSH: u32 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileSystem {
    Ext4,
    Xfs,
}

#[derive(Debug)]
pub struct Volume {
    file_system: FileSystem,
    image: PathBuf,
    mount_point: PathBuf,
}

impl Volume {
    /// Creates and mounts an empty disk. Its image is sparse.
    ///
    /// # Errors
    /// If a system call or program fails.
    pub async fn create(dir: &Path, name: &str, size_mib: u64, file_system: FileSystem) -> Result<Self> {
        let volume = Self { file_system, image: dir.join(format!("{name}.img")), mount_point: dir.join(name) };
        std::fs::create_dir_all(&volume.mount_point)?;
        volume.format(size_mib).await?;
        volume.mount().await?;
        Ok(volume)
    }

    async fn format(&self, size_mib: u64) -> Result<()> {
        let image = std::fs::File::create(&self.image).with_context(|| self.image.display().to_string())?;
        image.set_len(size_mib << 20)?;
        drop(image);
        let image = text(&self.image)?;
        let made = match self.file_system {
            FileSystem::Ext4 => {
                run("mkfs.ext4", &["-q", "-F", "-E", "lazy_itable_init=0,lazy_journal_init=0", image], None).await
            }
            FileSystem::Xfs => run("mkfs.xfs", &["-q", "-f", image], None).await.context("XFS needs xfsprogs"),
        };
        made.map(|_| ())
    }

    pub fn path(&self) -> &Path {
        &self.mount_point
    }

    /// Mounts the disk with direct I/O on the image. With the page cache, the machine's own write-back would delay all
    /// members at the same time, by up to 100 ms (measured). Separate disks never do this.
    ///
    /// # Errors
    /// If `mount`, `findmnt` or `losetup` fails.
    pub async fn mount(&self) -> Result<()> {
        let mount_point = text(&self.mount_point)?;
        run("mount", &["-o", "loop", text(&self.image)?, mount_point], None).await?;
        let device = run("findmnt", &["--noheadings", "--output", "SOURCE", mount_point], None).await?;
        run("losetup", &["--direct-io=on", device.trim()], None).await.map(|_| ())
    }

    /// Unmounts the disk, once no file on it is open.
    ///
    /// # Errors
    /// If files are still open after some seconds.
    pub async fn unmount(&self) -> Result<()> {
        let path = text(&self.mount_point)?;
        eventually("unmount", Duration::from_secs(10), || async { run("umount", &[path], None).await })
            .await
            .map(|_| ())
    }

    /// Drops everything that was not synced, and all further writes. The volume must be mounted again.
    ///
    /// # Errors
    /// If the kernel refuses.
    #[allow(unsafe_code)]
    pub fn lose_power(&self) -> Result<()> {
        let dir = std::fs::File::open(&self.mount_point)?;
        // SAFETY: the kernel reads one u32 through the pointer, which `Setter` holds for the call, and writes nothing.
        let done = unsafe { rustix::ioctl::ioctl(&dir, rustix::ioctl::Setter::<SHUTDOWN, u32>::new(WITHOUT_FLUSH)) };
        done.context("shut the file system down without a flush")
    }

    /// Mounts the disk again after [`Volume::lose_power`]. The member's process must have ended.
    ///
    /// # Errors
    /// If a system call or program fails.
    pub async fn restore_power(&self) -> Result<()> {
        self.unmount().await?;
        self.mount().await
    }

    /// Replaces the disk by an empty one.
    ///
    /// # Errors
    /// If a system call or program fails.
    pub async fn replace_with_blank(&self) -> Result<()> {
        let size_mib = std::fs::metadata(&self.image)?.len() >> 20;
        self.unmount().await?;
        self.format(size_mib).await?;
        self.mount().await
    }
}

/// A path as a program's argument.
pub fn text(path: &Path) -> Result<&str> {
    path.to_str().with_context(|| format!("{} is not UTF-8", path.display()))
}

/// Proves, on a separate disk, that a simulated power loss drops exactly the unsynced data.
///
/// # Errors
/// If the kernel keeps unsynced data, or loses synced data.
pub async fn prove_power_loss(work: &Path, file_system: FileSystem) -> Result<String> {
    let dir = work.join("power-loss");
    std::fs::create_dir_all(&dir)?;
    // XFS needs 300 MiB.
    let volume = Volume::create(&dir, "disk", 320, file_system).await?;
    let kept = volume.path().join("kept");
    let mut file = std::fs::File::create(&kept)?;
    file.write_all(&[1; 5000])?;
    file.sync_all()?;
    std::fs::File::open(volume.path())?.sync_all()?;
    file.write_all(&[2; 5000])?;
    std::fs::write(volume.path().join("new"), [3; 100])?;
    volume.lose_power()?;
    drop(file);
    volume.restore_power().await?;
    let found = std::fs::read(&kept)?;
    let (synced, unsynced) = (count(&found, 1), count(&found, 2));
    let new_file = volume.path().join("new").exists();
    keep_the_journals_promises(&volume);
    volume.unmount().await?;
    std::fs::remove_dir_all(&dir)?;
    ensure!(synced == 5000, "a power loss took {} of 5000 synced bytes", 5000 - synced);
    ensure!(unsynced == 0 && !new_file, "a power loss did not take what was not synced: it cannot be tried here");
    Ok("5000 of 5000 synced bytes kept, 5000 of 5000 unsynced ones and an unsynced new file lost".to_owned())
}

/// Checks that a power loss does to this disk only what the journal expects. The simulator's disk must pass the same
/// checks.
///
/// # Panics
/// If a check fails.
fn keep_the_journals_promises(volume: &Volume) {
    let directories = Cell::new(0);
    let blank = || {
        directories.set(directories.get() + 1);
        let fs = RealFileSystem::new(&volume.path().join(directories.get().to_string())).expect("a directory");
        let parent = std::fs::File::open(volume.path()).expect("the disk");
        parent.sync_all().expect("the directory's name is durable");
        fs
    };
    let lose_power = |_: &RealFileSystem| {
        volume.lose_power().expect("a loss of power");
        tokio::task::block_in_place(|| Handle::current().block_on(volume.restore_power())).expect("power again");
    };
    check_power_loss(blank, lose_power);
}

fn count(bytes: &[u8], value: u8) -> usize {
    bytes.iter().filter(|byte| **byte == value).count()
}
