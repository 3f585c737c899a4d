//! CEL validation rules for the format of names, labels, addresses and schedules, in all kinds.

use super::Rule;

const OBJECT_NAME: &str = "[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*";
const LABEL_VALUE: &str = "[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?";
pub const HOST_NAME: &str = "[-A-Za-z0-9_]+([.][-A-Za-z0-9_]+)*[.]?";

pub fn rules() -> Vec<Rule> {
    let key = format!("({OBJECT_NAME}/)?{LABEL_VALUE}");
    vec![
        Rule::pattern(
            &[
                ".secretName",
                "SecretName",
                ".secretNames[]",
                ".configMapName",
                ".claimName",
                ".storageClassName",
                ".className",
                ".volumeSnapshots[]",
                ".backup.name",
                ".cluster.namespace",
            ],
            OBJECT_NAME,
            "must be the name of a Kubernetes object, without a namespace: lower-case letters, digits, '-' and '.'",
        ),
        Rule::pattern(
            &[".cluster.name"],
            "[a-z]([-a-z0-9]*[a-z0-9])?",
            "must be the name of a MessageQueueCluster, without a namespace: lower-case letters, digits and '-'",
        ),
        Rule::pattern(
            &[".definitions.key", ".usernameKey", ".passwordKey"],
            "[-A-Za-z0-9_.]+",
            "must be a key of a Secret or ConfigMap: letters, digits, '-', '_' and '.'",
        ),
        Rule::pattern(
            &[".topologyKey", ".loadBalancerClass"],
            &key,
            "must have the form of a label key, such as example.com/name",
        ),
        Rule::pattern(
            &[".labels{}", ".placement.zones[]"],
            &format!("({LABEL_VALUE})?"),
            "must be a label value: at most 63 letters, digits, '-', '_' and '.', with a letter or digit at both ends",
        ),
        Rule::new(
            &[
                ".labels",
                ".inheritedMetadata.annotations",
                ".additionalServices[].annotations",
                ".secretTemplate.annotations",
            ],
            format!("self.all(key, key.matches('^{key}$'))"),
            "write each key as team or example.com/team, with at most 63 letters, digits, '-', '_' and '.' after the slash",
        ),
        Rule::new(
            &[".service.annotations"],
            format!("self.all(key, key.matches('(?i)^{key}$'))"),
            "write each key as team or example.com/team, with at most 63 letters, digits, '-', '_' and '.' after the slash",
        ),
        Rule::new(
            &[".inheritedMetadata.labels", ".inheritedMetadata.annotations", ".service.labels"],
            "self.all(key, !key.startsWith('holdfast.dev/'))",
            "keys that begin with holdfast.dev/ are the operator's: use another prefix",
        ),
        Rule::new(
            &[".advertisedAddress"],
            format!("isIP(self) || self.matches('^{HOST_NAME}$')"),
            "must be a host name in ASCII or an IP address, without scheme, brackets or port; a Kafka listener has advertisedPort",
        ),
        Rule::new(
            &[".extraSans[]"],
            format!("isIP(self) || self.matches('^([*][.])?{HOST_NAME}$')"),
            "must be an IP address or a host name in ASCII, such as mq.example.com or *.example.com",
        ),
        Rule::new(
            &[".storage.size", ".storageSize", ".scratchSize"],
            "self.matches('[1-9]')",
            "must be more than zero, such as 10Gi",
        ),
        Rule::new(&[".archive.time"], "self >= timestamp('1970-01-01T00:00:00Z')", "must be a time after 1970"),
        Rule::pattern(
            &[".schedule"],
            &cron(),
            "must be minute (0-59), hour (0-23), day of month (1-31), month (1-12) and day of week (0-7), such as '0 3 * * SUN'",
        ),
        Rule::new(
            &[".schedule"],
            "!self.matches('(?i) (3[01] (0?2|feb)|31 (0?[469]|11|apr|jun|sep|nov)) [*?]$')",
            "names a day that never comes: write L for the last day of the month",
        ),
        Rule::new(
            &[".timeZone"],
            "self.matches('^[A-Za-z]') && self != 'Local' && timestamp('2000-01-01T00:00:00Z').getHours(self) >= 0",
            "must be an IANA time zone, such as Europe/Berlin or Etc/UTC",
        )
        .failing_by_error(),
    ]
}

/// The range of each field. It accepts a few schedules that the operator's parser rejects.
fn cron() -> String {
    let values = [
        "[0-5]?[0-9]",
        "[01]?[0-9]|2[0-3]",
        "(0?[1-9]|[12][0-9]|3[01]|L)W?",
        "0?[1-9]|1[0-2]|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec",
        "[+]?(0?[0-7]|sun|mon|tue|wed|thu|fri|sat)(#[1-5L]|L)?",
    ];
    let fields = values.map(|value| {
        let item = format!("([*?]|{value})(/0?[1-9][0-9]*)?");
        format!("{item}([-,]{item})*")
    });
    format!("@(yearly|annually|monthly|weekly|daily|hourly)|(?i){}", fields.join(" "))
}
