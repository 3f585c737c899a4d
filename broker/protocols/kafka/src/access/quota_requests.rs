//! Handles DescribeClientQuotas and AlterClientQuotas. Kafka's two byte rates of a named user are that user's limits,
//! which hold for the whole cluster and all protocols.

use std::collections::BTreeSet;

use holdfast_machines::meta::{ByteRate, KafkaAccessCommand, QuotaChange};
use holdfast_machines::{Machine, MachineVersion};

use super::{AccessPlan, violation};
use crate::audit::Event;
use crate::messages::*;
use crate::supported_apis::Response;
use crate::topics::View;
use crate::{Code, Failure};

const RATES: [(&str, ByteRate); 2] =
    [("consumer_byte_rate", ByteRate::Read), ("producer_byte_rate", ByteRate::Publish)];
/// Kafka's other quotas. Strimzi removes those that a `KafkaUser` does not set, so that must succeed.
const NOT_ENFORCED: [&str; 3] = ["request_percentage", "controller_mutation_rate", "connection_creation_rate"];
const USER: &str = "user";
const ENTITY_TYPES: [&str; 3] = [USER, "client-id", "ip"];
/// What a filter matches: its name, the default, or any name.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const ANY: i8 = 2;

fn invalid(why: impl Into<String>) -> Failure {
    Code::INVALID_REQUEST.because(why)
}

fn check_filters(filters: &[QuotaFilter]) -> Result<(), Failure> {
    let mut seen = BTreeSet::new();
    for QuotaFilter { entity_type, match_type, name } in filters {
        if !ENTITY_TYPES.contains(&entity_type.as_str()) {
            return Err(Code::UNSUPPORTED_VERSION.because("the entity type of a filter must be user, client-id or ip"));
        }
        if !seen.insert(entity_type) || !matches!((*match_type, name), (EXACT, Some(_)) | (DEFAULT | ANY, None)) {
            return Err(invalid("each entity type may have one filter, which has a name only if it matches exactly"));
        }
    }
    Ok(())
}

fn named_user(entity: &[EntityPart]) -> Option<&str> {
    let [EntityPart { entity_type, name }] = entity else { return None };
    name.as_deref().filter(|_| entity_type == USER)
}

fn rate_of(edit: &QuotaEdit) -> Result<Option<ByteRate>, Failure> {
    let key = edit.key.as_str();
    match RATES.into_iter().find(|(name, _)| *name == key) {
        Some((_, rate)) => Ok(Some(rate)),
        None if edit.removes && NOT_ENFORCED.contains(&key) => Ok(None),
        None => Err(invalid(format!(
            "the quota {key:.100} is not supported: set only consumer_byte_rate and producer_byte_rate"
        ))),
    }
}

fn value_of(QuotaEdit { key, value, removes }: &QuotaEdit) -> Result<Option<u64>, Failure> {
    match *value {
        _ if *removes => Ok(None),
        // Definitions hold signed numbers.
        value if value >= 1.0 && value.fract() == 0.0 => Ok(Some((value as i64).unsigned_abs())),
        value => Err(invalid(format!("{key} is {value:e}, and must be a whole number above 0"))),
    }
}

fn event_of(entity: &[EntityPart], edit: &QuotaEdit, code: Code) -> Event {
    let (action, detail) = match edit.removes {
        true => ("quota.delete", format!("{:.100}", edit.key)),
        false => ("quota.set", format!("{:.100}={}", edit.key, edit.value as i64)),
    };
    let user = named_user(entity).unwrap_or_default();
    Event { detail, ..Event::new(action, &user[..user.floor_char_boundary(255)], code) }
}

impl View<'_> {
    fn quotas_of(&self, user: &str) -> Option<EntityQuotas> {
        let quotas = self.meta.user_limits(user).quotas;
        let value =
            |(key, rate): (&str, ByteRate)| Some(QuotaValue { key: key.into(), value: rate.of(quotas)? as f64 });
        let values: Vec<_> = RATES.into_iter().filter_map(value).collect();
        let entity = vec![EntityPart { entity_type: USER.into(), name: Some(user.into()) }];
        (!values.is_empty()).then_some(EntityQuotas { entity, values })
    }

    pub(super) fn describe_quotas(&self, request: &DescribeQuotasRequest) -> AccessPlan {
        let Failure { code, text } = check_filters(&request.filters).err().unwrap_or_default();
        let mut users: Vec<&str> = match request.filters.as_slice() {
            _ if code != Code::NONE => Vec::new(),
            [] if !request.is_strict => self.meta.users_with_limits().collect(),
            [QuotaFilter { entity_type, match_type, name }] if entity_type == USER => match *match_type {
                ANY => self.meta.users_with_limits().collect(),
                _ => Vec::from_iter(name.as_deref()),
            },
            _ => Vec::new(),
        };
        let visited = users.len();
        users.retain(|user| self.gate.sees_quotas_of(user));
        let quotas = users.into_iter().filter_map(|user| self.quotas_of(user)).collect();
        let response = Response::DescribeClientQuotas(DescribeQuotasResponse { throttle_ms: 0, code, text, quotas });
        AccessPlan { visited, ..AccessPlan::responding(response) }
    }

    /// The edits of one entity succeed or fail together. Removing what is not set changes nothing, for any entity.
    fn quota_changes(&self, QuotaAlteration { entity, edits }: &QuotaAlteration) -> Result<Vec<QuotaChange>, Failure> {
        let (mut changes, mut seen) = (Vec::new(), BTreeSet::new());
        for edit in edits {
            if !seen.insert(&edit.key) {
                return Err(invalid(format!("the request changes {:.100} more than once", edit.key)));
            }
            let Some(rate) = rate_of(edit)? else { continue };
            match (named_user(entity), value_of(edit)?) {
                (None, None) => {}
                (None, Some(_)) => {
                    return Err(invalid(
                        "quotas for defaults, client ids and addresses are not supported: name one user",
                    ));
                }
                (Some(user), value) if value == rate.of(self.meta.user_limits(user).quotas) => {}
                (Some(user), bytes_per_second) => {
                    self.meta.check_quotas_alterable(user).map_err(violation)?;
                    changes.push(QuotaChange { user: user.to_owned(), rate, bytes_per_second });
                }
            }
        }
        Ok(changes)
    }

    pub(super) fn alter_quotas(&self, request: &AlterQuotasRequest) -> AccessPlan {
        let mut admitted = self.admit_changes(request.entries.iter().map(|it| it.edits.len()).sum());
        if admitted.is_ok() && self.meta.version() < MachineVersion::CLIENT_QUOTAS {
            admitted =
                Err(Code::UNSUPPORTED_VERSION.because("this works once all members of the cluster are upgraded"));
        }
        let (mut quotas, mut results, mut events) = (Vec::new(), Vec::new(), Vec::new());
        for entry in &request.entries {
            let changes = admitted.clone().and_then(|()| self.quota_changes(entry));
            let is_change = changes.as_ref().is_ok_and(|it| !it.is_empty());
            let Failure { code, text } = changes.map(|it| quotas.extend(it)).err().unwrap_or_default();
            if code.is_denial() || (!request.validate_only && (is_change || code != Code::NONE)) {
                let edits = entry.edits.iter().filter(|it| !it.removes || !NOT_ENFORCED.contains(&it.key.as_str()));
                events.extend(edits.map(|edit| event_of(&entry.entity, edit, code)));
            }
            results.push(AlteredEntity { code, text, entity: entry.entity.clone() });
        }
        let command =
            (!quotas.is_empty() && !request.validate_only).then_some(KafkaAccessCommand::AlterQuotas { quotas });
        let response = Response::AlterClientQuotas(AlterQuotasResponse { throttle_ms: 0, results });
        AccessPlan { command, events, ..AccessPlan::responding(response) }
    }
}
