//! Writes measurements to `target/reports/NAME.json`, for programs. The same numbers are printed for people.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result};

/// Writes a report.
///
/// # Errors
/// If the folder or the file cannot be written.
pub fn write(name: &str, report: &impl serde::Serialize) -> Result<()> {
    let folder = Path::new("target/reports");
    std::fs::create_dir_all(folder).with_context(|| format!("make {}", folder.display()))?;
    let file = folder.join(format!("{name}.json"));
    let text = serde_json::to_string_pretty(report)?;
    std::fs::write(&file, text + "\n").with_context(|| format!("write {}", file.display()))
}

/// Prints a line if a time exceeds its target. No case fails for this, because other work on the machine can be the
/// cause.
pub fn compare(what: &str, time: Duration, target: Duration) {
    if time > target {
        println!(
            "e2e: slower than the target: {what}: {} ms, the target is {} ms",
            time.as_millis(),
            target.as_millis()
        );
    }
}

/// Prints how many times longer something takes than before, and whether this exceeds the target. No case fails for
/// this. Returns the ratio.
pub fn compare_with_before(what: &str, before: Duration, now: Duration, times: u32) -> f64 {
    let ratio = now.as_secs_f64() / before.as_secs_f64().max(0.001);
    println!("e2e: {what}: {} ms, {ratio:.1} times the {} ms before", now.as_millis(), before.as_millis());
    compare(what, now, before * times);
    ratio
}
