//! Exports the messages and the confirm latency of each protocol.

use std::fmt::{self, Write};

use holdfast_engine::{LatencyHistogram, Metrics};

pub(super) fn write(out: &mut String, metrics: &Metrics) -> fmt::Result {
    for (name, help, counts) in [
        ("holdfast_messages_received", "Messages published by clients", &metrics.published_by_protocol),
        ("holdfast_messages_delivered", "Messages delivered to clients", &metrics.delivered_by_protocol),
    ] {
        writeln!(out, "# HELP {name} {help}.\n# TYPE {name} counter")?;
        for (protocol, count) in counts.labelled() {
            writeln!(out, "{name}_total{{protocol=\"{protocol}\"}} {count}")?;
        }
    }
    let name = "holdfast_confirm_latency_seconds";
    writeln!(out, "# HELP {name} Time from routing a message until its confirm.\n# TYPE {name} histogram")?;
    for (protocol, histogram) in metrics.confirm_latency.labelled() {
        let limits = LatencyHistogram::LIMITS_US.iter().map(|us| format!("{:?}", *us as f64 / 1e6));
        let mut total = 0;
        for (limit, count) in limits.chain(["+Inf".into()]).zip(histogram.counts) {
            total += count;
            writeln!(out, "{name}_bucket{{protocol=\"{protocol}\",le=\"{limit}\"}} {total}")?;
        }
        writeln!(out, "{name}_count{{protocol=\"{protocol}\"}} {total}")?;
        writeln!(out, "{name}_sum{{protocol=\"{protocol}\"}} {}", histogram.sum_us as f64 / 1e6)?;
    }
    Ok(())
}
