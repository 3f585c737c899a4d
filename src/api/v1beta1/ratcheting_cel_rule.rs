//! Builds a ratcheting CEL validation rule for a CRD: new violations are rejected, but a stored object that already
//! breaks the rule can still be updated.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{JSONSchemaProps, ValidationRule};

pub struct Rule {
    /// The ends of the paths that it applies to.
    places: &'static [&'static str],
    /// CEL, in which the letters `self` appear only as the variable.
    expression: String,
    message: String,
    fails_by_error: bool,
}

impl Rule {
    pub fn new(places: &'static [&'static str], expression: impl Into<String>, message: impl Into<String>) -> Self {
        Self { places, expression: expression.into(), message: message.into(), fails_by_error: false }
    }

    /// The whole string must match.
    pub fn pattern(places: &'static [&'static str], pattern: &str, message: &str) -> Self {
        Self::new(places, format!("self.matches('^({pattern})$')"), message)
    }

    /// For an expression that cannot be evaluated with a wrong value. Kubernetes excuses no such error.
    pub fn failing_by_error(self) -> Self {
        Self { fails_by_error: true, ..self }
    }

    pub fn applies_to(&self, path: &str) -> bool {
        path.split('.').nth(1) != Some("status") && self.places.iter().any(|place| path.ends_with(place))
    }

    /// Kubernetes excuses a broken rule while its value is unchanged. That is too little for a rule of an object, which
    /// would block changes of all its fields. So such a rule is also excused if the stored object breaks it. The items
    /// of a list have no stored value to compare with.
    pub fn add_to(&self, schema: &mut JSONSchemaProps, path: &str) {
        let Self { expression, message, .. } = self;
        let checked = |rule| ValidationRule { rule, message: Some(message.clone()), ..ValidationRule::default() };
        let rules = schema.x_kubernetes_validations.get_or_insert_default();
        let excuse = if self.fails_by_error {
            "self == oldSelf".to_owned()
        } else if schema.properties.is_some() && !path.contains("[]") {
            format!("!({})", expression.replace("self", "oldSelf"))
        } else {
            return rules.push(checked(expression.clone()));
        };
        // One rule cannot do both: the API server cannot estimate the cost of what is read from an optional `oldSelf`.
        let when_added = checked(format!("oldSelf.hasValue() || ({expression})"));
        rules.push(ValidationRule { optional_old_self: Some(true), ..when_added });
        rules.push(checked(format!("({expression}) || {excuse}")));
    }
}

#[cfg(test)]
mod tests {
    use crate::api::{
        v1alpha1::CrdSet,
        v1beta1::{rules, visit},
    };

    #[test]
    fn each_place_of_a_rule_is_in_a_schema() {
        let mut paths = Vec::new();
        for mut crd in CrdSet::ALL.into_iter().flat_map(CrdSet::definitions) {
            let mut root = crd.spec.versions.remove(0).schema.and_then(|it| it.open_api_v3_schema).expect("a schema");
            visit(&mut root, &crd.spec.names.kind, &mut |_, path| paths.push(path.to_owned()));
        }
        for place in rules().iter().flat_map(|rule| rule.places) {
            assert!(paths.iter().any(|path| path.ends_with(place)), "no field ends with {place}");
        }
    }
}
