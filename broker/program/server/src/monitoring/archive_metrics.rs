//! Exports Prometheus metrics about the writing of the cluster's backup archive. They are reported only if an archive
//! is configured.

use holdfast_engine::Metrics;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::{Registry, Unit};

pub fn register(registry: &mut Registry, engine: &Metrics) {
    let Some((backlog_bytes, max_backlog_bytes)) = engine.archive_backlog else { return };
    let registry = registry.sub_registry_with_prefix("holdfast_archive");
    if let Some(age_ms) = engine.archive_point_age_ms {
        let age = ConstGauge::new(age_ms as f64 / 1e3);
        registry.register_with_unit("point_age", "Age of the newest recovery point in the archive", Unit::Seconds, age);
    }
    let pause = ConstGauge::new(engine.archive_pause_us as f64 / 1e6);
    registry.register_with_unit(
        "pause",
        "Time for which the last recovery point delayed confirms on this member",
        Unit::Seconds,
        pause,
    );
    for (name, help, value) in [
        ("backlog_bytes", "Bytes that this member retains because they are not archived yet", backlog_bytes),
        ("max_backlog_bytes", "Archive backlog in bytes above which this member drops the backlog", max_backlog_bytes),
        ("queues_behind", "Queues that are behind in the newest recovery point", engine.archive_queues_behind),
    ] {
        registry.register(name, help, ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX)));
    }
    for (name, help, value) in [
        (
            "gaps",
            "Periods without an exact recovery point that this member has detected as the coordinator",
            engine.archive_gaps,
        ),
        (
            "written_bytes",
            "Bytes that this member has written to the archive, after compression",
            engine.archive_written_bytes,
        ),
    ] {
        registry.register(name, help, ConstCounter::new(value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn series(engine: &Metrics) -> Vec<String> {
        let (mut registry, mut text) = (Registry::default(), String::new());
        register(&mut registry, engine);
        prometheus_client::encoding::text::encode_registry(&mut text, &registry).unwrap();
        text.lines().filter_map(|line| line.strip_prefix("holdfast_archive_")).map(String::from).collect()
    }

    #[test]
    fn only_a_member_with_an_archive_has_its_series() {
        let mut engine = Metrics::default();
        assert!(series(&engine).is_empty());
        (engine.archive_backlog, engine.archive_pause_us, engine.archive_queues_behind) = (Some((1, 2)), 500, 3);
        (engine.archive_gaps, engine.archive_written_bytes) = (4, 5);
        let always = [
            "pause_seconds 0.0005",
            "backlog_bytes 1",
            "max_backlog_bytes 2",
            "queues_behind 3",
            "gaps_total 4",
            "written_bytes_total 5",
        ];
        assert_eq!(series(&engine), always);
        engine.archive_point_age_ms = Some(6_500);
        assert_eq!(series(&engine)[0], "point_age_seconds 6.5");
    }
}
