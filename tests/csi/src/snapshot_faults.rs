//! Parses the parameters of snapshots, and injects corruption into finished snapshots. The VolumeSnapshotClass sets the
//! parameters, and a control file can override them.

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};
use serde::{Deserialize, Serialize};

/// The csi-snapshotter adds parameters with this prefix.
const SIDECAR_PREFIX: &str = "csi.storage.k8s.io/";

/// How files are copied into a snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Mode {
    /// All files at the same instant.
    #[default]
    Atomic,
    /// One file after the other, while they are being written, like a plain copy.
    Torn,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    #[default]
    None,
    /// `CreateSnapshot` never answers.
    Hang,
    /// `CreateSnapshot` answers with an error.
    Fail,
    /// A file is missing from the snapshot.
    DeleteFile,
    /// One byte in the middle of a file is inverted.
    FlipByte,
    /// The second half of a file is gone.
    TruncateFile,
}

impl Fault {
    /// Whether the fault damages the files of the finished snapshot.
    pub fn is_damage(self) -> bool {
        matches!(self, Fault::DeleteFile | Fault::FlipByte | Fault::TruncateFile)
    }
}

/// The parameters of a VolumeSnapshotClass.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotParameters {
    /// Parameter `mode`: `atomic` or `torn`.
    pub mode: Mode,
    /// Parameter `rateMiBPerSecond`: the maximum speed of a torn copy; 0 for no limit.
    pub rate_mib_per_s: u64,
    /// Parameter `readyAfterMs`: the minimum time from the moment when the snapshot is taken until the snapshot is
    /// usable. It stands for the time of an upload.
    pub ready_after_ms: i64,
    /// Parameter `fault`.
    pub fault: Fault,
    /// Parameter `faultFile`: the end of the path of the file to damage. If empty, the largest file is damaged.
    pub fault_file: String,
}

impl SnapshotParameters {
    /// Parses the parameters of a class.
    ///
    /// # Errors
    /// If a parameter is unknown or has an invalid value. The error names both.
    pub fn parse(parameters: &BTreeMap<String, String>) -> Result<Self> {
        let mut parsed = Self::default();
        for (key, value) in parameters {
            let wrong = || format!("parameter {key}: {value}");
            match key.as_str() {
                "mode" => parsed.mode = word(value).with_context(wrong)?,
                "fault" => parsed.fault = word(value).with_context(wrong)?,
                "faultFile" => parsed.fault_file.clone_from(value),
                "rateMiBPerSecond" => parsed.rate_mib_per_s = value.parse().with_context(wrong)?,
                "readyAfterMs" => parsed.ready_after_ms = value.parse().with_context(wrong)?,
                _ if key.starts_with(SIDECAR_PREFIX) => {}
                _ => bail!(
                    "there is no parameter {key}; the parameters are mode, rateMiBPerSecond, readyAfterMs, fault, faultFile"
                ),
            }
        }
        Ok(parsed)
    }
}

fn word<T: serde::de::DeserializeOwned>(value: &str) -> Result<T> {
    Ok(serde_json::from_value(serde_json::Value::from(value))?)
}

/// A JSON object of strings. While the file exists, its parameters override those of every class. With a key `volume`,
/// it applies only to snapshots of the volume with that id.
#[derive(Clone, Debug)]
pub struct ControlFile(pub Option<PathBuf>);

impl ControlFile {
    /// Returns the parameters of a class, overridden by those of the file.
    ///
    /// # Errors
    /// If the file exists but cannot be parsed.
    pub fn over(&self, class: &BTreeMap<String, String>, volume: &str) -> Result<SnapshotParameters> {
        let mut parameters = class.clone();
        if let Some(file) = &self.0
            && let Some(text) = read_if_there(file)?
        {
            let mut over: BTreeMap<String, String> =
                serde_json::from_slice(&text).with_context(|| format!("understand {}", file.display()))?;
            if over.remove("volume").is_none_or(|only| only == volume) {
                parameters.extend(over);
            }
        }
        SnapshotParameters::parse(&parameters)
    }
}

fn read_if_there(file: &Path) -> Result<Option<Vec<u8>>> {
    match std::fs::read(file) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error).with_context(|| format!("read {}", file.display())),
    }
}

/// Damages one file below `root` as requested, and returns its path.
///
/// # Errors
/// If there is no such file, or it cannot be changed.
pub fn damage(root: &Path, parameters: &SnapshotParameters) -> Result<Option<PathBuf>> {
    if !parameters.fault.is_damage() {
        return Ok(None);
    }
    let mut files = Vec::new();
    collect_files(root, &mut files)?;
    // The largest file first, then by name, so that the choice is repeatable.
    files.sort_by(|a, b| b.1.cmp(&a.1).then_with(|| a.0.cmp(&b.0)));
    let chosen = files.into_iter().find(|(path, _)| path.to_string_lossy().ends_with(&parameters.fault_file));
    let (file, length) = chosen.with_context(|| format!("no file ends in '{}'", parameters.fault_file))?;
    let context = || format!("damage {}", file.display());
    match parameters.fault {
        Fault::DeleteFile => std::fs::remove_file(&file).with_context(context)?,
        Fault::TruncateFile => {
            OpenOptions::new().write(true).open(&file).and_then(|f| f.set_len(length / 2)).with_context(context)?;
        }
        _ => {
            ensure!(length > 0, "{} is empty: there is no byte to flip", file.display());
            let open = OpenOptions::new().read(true).write(true).open(&file).with_context(context)?;
            let mut byte = [0];
            open.read_exact_at(&mut byte, length / 2).with_context(context)?;
            open.write_all_at(&[!byte[0]], length / 2).with_context(context)?;
        }
    }
    Ok(Some(file))
}

fn collect_files(folder: &Path, files: &mut Vec<(PathBuf, u64)>) -> Result<()> {
    for entry in std::fs::read_dir(folder).with_context(|| format!("list {}", folder.display()))? {
        let entry = entry?;
        let kind = entry.file_type()?;
        if kind.is_dir() {
            collect_files(&entry.path(), files)?;
        } else if kind.is_file() {
            files.push((entry.path(), entry.metadata()?.len()));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parameters(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn invalid_snapshot_parameters_are_named_in_the_error() {
        let torn = parameters(&[("mode", "torn"), ("rateMiBPerSecond", "3"), ("csi.storage.k8s.io/x", "y")]);
        let parsed = SnapshotParameters::parse(&torn).unwrap();
        assert_eq!((parsed.mode, parsed.rate_mib_per_s, parsed.fault), (Mode::Torn, 3, Fault::None));
        for (key, value) in [("mode", "both"), ("fualt", "hang"), ("readyAfterMs", "soon")] {
            let error = SnapshotParameters::parse(&parameters(&[(key, value)])).unwrap_err();
            assert!(format!("{error:#}").contains(key), "{error:#}");
        }
    }

    #[test]
    fn the_control_file_overrides_the_snapshot_class_of_its_volume() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("faults.json");
        let control = ControlFile(Some(file.clone()));
        let class = parameters(&[("mode", "torn")]);
        assert_eq!(control.over(&class, "volume-1").unwrap().fault, Fault::None);
        std::fs::write(&file, r#"{"fault": "hang", "volume": "volume-1"}"#).unwrap();
        let over = control.over(&class, "volume-1").unwrap();
        assert_eq!((over.mode, over.fault), (Mode::Torn, Fault::Hang));
        assert_eq!(control.over(&class, "volume-2").unwrap().fault, Fault::None);
        std::fs::write(&file, "{").unwrap();
        assert!(control.over(&class, "volume-1").is_err());
    }

    #[test]
    fn a_fault_damages_only_the_chosen_file() {
        for (fault, expected) in
            [("delete-file", None), ("flip-byte", Some(vec![1, 2, !3, 4])), ("truncate-file", Some(vec![1, 2]))]
        {
            let folder = tempfile::tempdir().unwrap();
            std::fs::create_dir(folder.path().join("in")).unwrap();
            std::fs::write(folder.path().join("in/small"), [1, 2, 3, 4]).unwrap();
            std::fs::write(folder.path().join("large"), [0; 100]).unwrap();
            let asked = parameters(&[("fault", fault), ("faultFile", "in/small")]);
            let done = damage(folder.path(), &SnapshotParameters::parse(&asked).unwrap()).unwrap().unwrap();
            assert_eq!(std::fs::read(done).ok(), expected, "{fault}");
            assert_eq!(std::fs::read(folder.path().join("large")).unwrap(), [0; 100]);
            let largest = damage(folder.path(), &SnapshotParameters::parse(&parameters(&[("fault", fault)])).unwrap());
            assert!(largest.unwrap().unwrap().ends_with("large"));
        }
    }
}
