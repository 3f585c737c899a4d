//! Defines how the account of a `User` resource, with its tags and limits, is declared in the broker, compared with the
//! spec, and deleted.

use serde_json::{Value, json};

use super::{
    BrokerObject, Comparison, Deletion, Inputs, InvalidSpec, Key, Listed, Listing, Password, Request, Restriction,
    Source, WITH_ACLS,
    comparison::{differing, has_same_items},
    limits_conversion,
    management_request::path,
};
use crate::api::v1alpha1::topology::{Ownership, SecretTemplate, UserSpec, UserTag};

/// The machine version of the first release that accepts tokens.
const WITH_TOKENS: u32 = 10;

impl BrokerObject for UserSpec {
    fn ownership(&self) -> &Ownership {
        &self.ownership
    }

    fn source(&self) -> Source<'_> {
        Source::Login {
            secret: self.import_credentials_secret.as_ref().map(|secret| secret.name.as_str()),
            service_account: self.service_account_name.as_deref(),
        }
    }

    fn secret_template(&self) -> Option<&SecretTemplate> {
        self.secret_template.as_ref()
    }

    fn key(&self, user: &str) -> Key {
        Key::of_user(user)
    }

    fn unsupported_field(&self, machine_version: u32) -> Option<&'static str> {
        (self.service_account_name.is_some() && machine_version < WITH_TOKENS)
            .then_some("serviceAccountName")
            .or_else(|| limits_conversion::unsupported_rate(&self.limits.as_ref()?.rates, machine_version))
            .or_else(|| {
                let too_new =
                    self.limits.as_ref().filter(|_| machine_version < limits_conversion::WITH_CLIENT_QUOTAS)?;
                too_new.new_producers_per_second.map(|_| "limits.newProducersPerSecond")
            })
    }

    fn listings(&self) -> &'static [Listing] {
        &[Listing::Users]
    }

    fn restriction(&self, inputs: &Inputs) -> Option<Restriction> {
        Restriction::of_user(inputs.user, limits_conversion::of_user(self.limits.as_ref()))
    }

    fn compare(&self, inputs: &Inputs, listed: &Listed) -> Result<Comparison, InvalidSpec> {
        let password = inputs.password.ok_or(InvalidSpec::NoPassword)?;
        let row = listed.row(&self.key(inputs.user)).unwrap_or_default();
        let tags = self.tags.iter().map(|tag| json!(tag)).chain(inputs.mark.map(|tag| json!(tag)));
        let wanted = limits_conversion::of_user(self.limits.as_ref());
        let changed = differing(&row["limits"], &wanted);

        let hash = row["password_hash"].as_str().unwrap_or_default();
        let mut body = password.fields(hash);
        body["tags"] = tags.collect();
        // Limits that a request does not name stay, and a negative one is removed.
        body["limits"] = changed.iter().map(|name| (*name, wanted[name].as_i64().unwrap_or(-1))).collect();

        let mut names = Vec::new();
        names.extend((!password.has_hash(hash)).then_some("password"));
        if let (true, Password::Plain(plain)) = (inputs.needs_verifiers, password) {
            let lacks_verifiers = row["scram_verifiers"].is_null();
            names.extend(lacks_verifiers.then_some("SCRAM verifiers"));
            // New ones would fail a login that is under way.
            if lacks_verifiers || !password.has_hash(hash) {
                body["scram_password"] = json!(plain);
            }
        }
        if inputs.machine_version >= WITH_ACLS {
            body["managed_by_operator"] = json!(true);
            names.extend((row["managed_by_operator"] != true).then_some("its protection from Kafka's tools"));
        }
        names.extend((!has_same_items(&row["tags"], &body["tags"])).then_some("tags"));
        names.extend((!changed.is_empty()).then_some("limits"));
        let requests = vec![Request::put(path(&["users", inputs.user]), body)];
        Ok(if row.is_null() { Comparison::Missing(requests) } else { Comparison::of_differences(names, requests) })
    }

    fn deletion(&self, user: &str, _: &Value) -> Deletion {
        Deletion::By(vec![Request::delete(path(&["users", user]))])
    }

    fn forbidden_for_teams(&self) -> Option<String> {
        let tag = json!(self.tags.iter().find(|tag| **tag != UserTag::Management)?);
        Some(format!("only users in the cluster's namespace may have the tag {tag}: remove it"))
    }
}
