//! CEL validation rules for the CRDs of queues, exchanges and other topology resources. They catch specs that every
//! broker would reject.
//!
//! CEL cannot read free-form fields, such as `arguments`.

use super::Rule;

pub fn rules() -> Vec<Rule> {
    let is_set = |field: &str| format!("(self.?{field}.orValue('') != '')");
    vec![
        Rule::new(&["Vhost.spec.name"], "self != 'amq.canary'", "is reserved for the canary: choose another name"),
        Rule::new(
            &["Queue.spec"],
            "self.?type.orValue('classic') == 'classic' || (self.durable && (self.type == 'quorum' || !self.?autoDelete.orValue(false)))",
            "a quorum queue or a stream needs 'durable: true', and a stream cannot have autoDelete",
        ),
        Rule::new(
            &["Queue.spec.name", "SuperStream.spec.name"],
            "!self.startsWith('amq.') || self.startsWith('amq.gen-')",
            "names that begin with amq. are reserved: choose another",
        ),
        Rule::new(
            &["Exchange.spec.name"],
            "!self.startsWith('amq.') || self.matches('^amq[.](direct|fanout|headers|match|topic|rabbitmq[.].+)$')",
            "names that begin with amq. are reserved for the built-in exchanges: choose another",
        ),
        // A newer broker may have further types, whose names begin with `x-`.
        Rule::pattern(
            &["Exchange.spec.type"],
            "direct|fanout|topic|headers|x-.+",
            "must be direct, fanout, topic, headers, or a type such as x-consistent-hash or x-delayed-message",
        ),
        Rule::new(
            &["Binding.spec.source"],
            "self != 'amq.default'",
            "the default exchange has no bindings: it routes to every queue by its name",
        ),
        Rule::new(
            &[".permissions.configure", ".permissions.write", ".permissions.read", "Policy.spec.pattern"],
            "!self.matches('^[*+?]')",
            "must be a regular expression, not a wildcard: write .* for everything",
        ),
        Rule::new(
            &["Shovel.spec"],
            format!("{} != {}", is_set("srcQueue"), is_set("srcExchange")),
            "set either srcQueue or srcExchange",
        ),
        Rule::new(
            &["Shovel.spec"],
            format!("!({} && {})", is_set("destQueue"), is_set("destExchange")),
            "set destQueue or destExchange, not both",
        ),
    ]
}
