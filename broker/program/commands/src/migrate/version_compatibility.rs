//! Checks that Holdfast imitates the old cluster's RabbitMQ version (`rabbitmqCompatibility`). The findings go into the
//! migration report.

use holdfast_machines::meta::RabbitmqCompatibility;
use serde_json::Value as Json;

use super::formatting::text;
use super::inventory::ClusterInventory;
use super::report::{Report, Section};

const NACK_COUNTS: &str = "In Holdfast, basic.nack would count towards this queue's delivery limit, and drop or \
                           dead-letter messages that RabbitMQ keeps. Set rabbitmqCompatibility to \"4.3\".";

fn setting_of(overview: &Json) -> RabbitmqCompatibility {
    text(overview, "rabbitmq_compatibility").parse().unwrap_or_default()
}

/// Up to 4.2, RabbitMQ counts returns and applies consumer timeouts as 3.13 does. `None` if the version is unknown.
fn closest_to(version: &str) -> Option<RabbitmqCompatibility> {
    let mut numbers = version.split('.').map(str::parse::<u32>);
    let series = (numbers.next()?.ok()?, numbers.next()?.ok()?);
    Some(if series >= (4, 3) { RabbitmqCompatibility::V4_3 } else { RabbitmqCompatibility::V3_13 })
}

pub fn add_findings(inventory: &ClusterInventory, report: &mut Report) {
    let present = setting_of(&inventory.new_overview);
    let wanted = match inventory.is_from_holdfast() {
        true => Some(setting_of(&inventory.overview)),
        false => closest_to(text(&inventory.overview, "rabbitmq_version")),
    };
    let Some(wanted) = wanted else {
        let text =
            "RabbitMQ does not report its version. Check rabbitmqCompatibility (docs/rabbitmq-compatibility.md).";
        return report.add_general(Section::Differs, text);
    };
    if wanted == present {
        return;
    }
    let [is, should_be] =
        [present, wanted].map(|it| it.name().map_or("unset".to_owned(), |name| format!("\"{name}\"")));
    let text = format!(
        "Holdfast's rabbitmqCompatibility is {is}, and should be {should_be} for the old cluster's clients. Change it \
         before you switch them (docs/rabbitmq-compatibility.md)."
    );
    report.add_general(Section::Differs, &text);
    if wanted.behaviour().counts_only_failures {
        for (name, _) in inventory.queues.iter().filter(|(_, queue)| queue.limit("delivery-limit").is_some()) {
            report.add(Section::Differs, NACK_COUNTS, name.in_report());
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::migrate::queue_info::by_name;

    #[test]
    fn the_setting_is_compared_with_the_old_cluster() {
        let rabbitmq = |version| json!({ "rabbitmq_version": version });
        let holdfast = json!({ "product_name": "Holdfast", "rabbitmq_version": "3.13.0" });
        // The old cluster, Holdfast's setting, what the report says, and whether it names the queue with a limit.
        for (overview, setting, words, names_queue) in [
            (rabbitmq("3.13.7"), json!("3.13"), "", false),
            (rabbitmq("4.2.1"), json!(null), "is unset, and should be \"3.13\"", false),
            (rabbitmq("4.3.0-rc.1"), json!("4.3"), "", false),
            (rabbitmq("4.10.0"), json!("3.13"), "is \"3.13\", and should be \"4.3\"", true),
            (rabbitmq(""), json!("4.3"), "does not report its version", false),
            (holdfast.clone(), json!(null), "", false),
            (holdfast, json!("4.3"), "should be unset", false),
        ] {
            let queues = json!([
                { "vhost": "/", "name": "limited", "arguments": { "x-delivery-limit": 2 } },
                { "vhost": "/", "name": "unlimited", "arguments": { "x-delivery-limit": -1 } },
            ]);
            let new_overview = json!({ "rabbitmq_compatibility": setting });
            let inventory = ClusterInventory { overview, new_overview, queues: by_name(&queues), ..Default::default() };
            let mut report = Report::default();
            add_findings(&inventory, &mut report);
            let said = report.to_string().split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(said.contains(words) && said.is_empty() == words.is_empty(), "{words}: {said}");
            let named: Vec<&str> = report.findings(Section::Differs).map(|(_, name)| name).collect();
            assert_eq!(named, Vec::from_iter(names_queue.then_some("limited")));
        }
    }
}
