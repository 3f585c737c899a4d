//! Handles DescribeAcls, CreateAcls and DeleteAcls, for the client's virtual host.

use std::collections::BTreeMap;

use holdfast_access::IneffectiveRevocation;
use holdfast_machines::meta::{Acl, AclOperation, AclPattern, AclResource, AclSet, InvalidAcl, KafkaAccessCommand};

use super::acl_filter::{ALLOW, FoundAcl, USER_PREFIX};
use super::{AccessPlan, MAX_CHANGES, too_many, violation};
use crate::audit::Event;
use crate::messages::*;
use crate::supported_apis::Response;
use crate::topics::View;
use crate::{Code, Failure};

const CREATE: &str = "acl.create";
const DELETE: &str = "acl.delete";
/// The later filters of a request fail once the earlier ones have looked at this many ACLs.
const MAX_VISITED: usize = 500_000;

impl NewAcl {
    fn checked(&self) -> Result<FoundAcl<'_>, InvalidAcl> {
        if self.permission != ALLOW {
            return Err(InvalidAcl::Deny);
        }
        if self.host != Acl::WILDCARD {
            return Err(InvalidAcl::Host);
        }
        let user = self.principal.strip_prefix(USER_PREFIX).ok_or(InvalidAcl::Principal)?;
        Acl::check_user(user)?;
        let acl = Acl {
            resource: AclResource::from_code(self.kind)?,
            pattern: AclPattern::from_code(self.pattern_type)?,
            name: self.name.clone(),
            operation: AclOperation::from_code(self.operation)?,
        };
        acl.check().map(|()| FoundAcl { user, acl })
    }
}

impl FoundAcl<'_> {
    fn entry(&self) -> AclEntry {
        let (principal, host) = ([USER_PREFIX, self.user].concat(), Acl::WILDCARD.to_owned());
        AclEntry { principal, host, operation: self.acl.operation as i8, permission: ALLOW }
    }

    fn deleted(&self, text: Option<String>) -> DeletedAcl {
        let AclEntry { principal, host, operation, permission } = self.entry();
        let (kind, name, pattern_type) = (self.acl.resource as i8, self.acl.name.clone(), self.acl.pattern as i8);
        DeletedAcl { code: Code::NONE, text, kind, name, pattern_type, principal, host, operation, permission }
    }
}

fn event(action: &'static str, principal: &str, code: Code, detail: Option<String>) -> Event {
    let user = principal.strip_prefix(USER_PREFIX).unwrap_or(principal);
    Event { detail: detail.unwrap_or_default(), ..Event::new(action, user, code) }
}

impl View<'_> {
    fn admit_listing(&self) -> Result<(), Failure> {
        match self.need_administrator() {
            Err(_) if self.gate.has_cluster_acl(AclOperation::Describe) => Ok(()),
            // MirrorMaker logs errors after any other code, also where nobody uses ACLs.
            Err(denial) if self.meta.acls_in(self.vhost).next().is_none() => {
                Err(Failure { code: Code::SECURITY_DISABLED, ..denial })
            }
            result => result,
        }
    }

    pub(super) fn describe_acls(&self, filter: &AclFilter) -> AccessPlan {
        let mut visited = 0;
        let found = self.admit_listing().and_then(|()| filter.find(self, &mut visited));
        let Failure { code, text } = found.as_ref().err().cloned().unwrap_or_default();
        let mut by_resource = BTreeMap::<_, Vec<AclEntry>>::new();
        for one in found.unwrap_or_default() {
            let entry = one.entry();
            by_resource.entry((one.acl.resource as i8, one.acl.name, one.acl.pattern as i8)).or_default().push(entry);
        }
        let resources = by_resource.into_iter().map(|((kind, name, pattern_type), acls)| ResourceAcls {
            kind,
            name,
            pattern_type,
            acls,
        });
        let response = DescribeAclsResponse { throttle_ms: 0, code, text, resources: resources.collect() };
        let events = Vec::from_iter(code.is_denial().then(|| Event::new("acl.describe", "", code)));
        AccessPlan { events, visited, ..AccessPlan::responding(Response::DescribeAcls(response)) }
    }

    fn creatable<'r>(&self, new: &'r NewAcl) -> Result<FoundAcl<'r>, Failure> {
        let found = new.checked().map_err(|why| Code::INVALID_REQUEST.because(why.to_string()))?;
        self.meta.check_acls_unmanaged(found.user, self.vhost).map_err(violation)?;
        Ok(found)
    }

    pub(super) fn create_acls(&self, request: &CreateAclsRequest) -> AccessPlan {
        let admitted = self.admit_changes(request.acls.len());
        let (mut acls, mut results, mut events) = (BTreeMap::<String, AclSet>::new(), Vec::new(), Vec::new());
        for new in &request.acls {
            match admitted.clone().and_then(|()| self.creatable(new)) {
                Ok(FoundAcl { user, acl }) => {
                    events.push(event(CREATE, &new.principal, Code::NONE, Some(acl.to_string())));
                    acls.entry(user.to_owned()).or_default().insert(acl);
                    results.push(CreatedAcl::default());
                }
                Err(Failure { code, text }) => {
                    events.push(event(CREATE, &new.principal, code, text.clone()));
                    results.push(CreatedAcl { code, text });
                }
            }
        }
        let unknown = acls.keys().filter(|user| self.meta.user(user).is_none());
        let mut plan = AccessPlan {
            warnings: unknown
                .map(|user| format!("the ACLs of '{user}' grant nothing until the cluster has a user of that name"))
                .collect(),
            command: (!acls.is_empty()).then(|| KafkaAccessCommand::CreateAcls { vhost: self.vhost.to_owned(), acls }),
            events,
            ..AccessPlan::responding(Response::CreateAcls(CreateAclsResponse { throttle_ms: 0, results }))
        };
        if request.acls.iter().any(|it| it.permission != ALLOW) {
            plan.refuse(
                "the request also has a deny ACL, which is not supported, and this one could grant too much alone",
            );
        }
        plan
    }

    /// The matches of one filter are deleted together, or not at all.
    fn deletable<'r>(
        &'r self,
        filter: &'r AclFilter,
        max: usize,
        visited: &mut usize,
    ) -> Result<Vec<FoundAcl<'r>>, Failure> {
        if *visited > MAX_VISITED {
            return Err(Code::POLICY_VIOLATION.because("the request has too many broad filters: send several"));
        }
        let found = filter.find(self, visited)?;
        found.iter().try_for_each(|it| self.meta.check_acls_unmanaged(it.user, self.vhost)).map_err(violation)?;
        if found.len() <= max { Ok(found) } else { Err(too_many()) }
    }

    pub(super) fn delete_acls(&self, request: &DeleteAclsRequest) -> AccessPlan {
        let admitted = self.admit_changes(request.filters.len());
        let (mut acls, mut results) = (BTreeMap::<String, AclSet>::new(), Vec::new());
        let (mut events, mut warnings, mut left, mut visited) = (Vec::new(), Vec::new(), MAX_CHANGES, 0);
        for filter in &request.filters {
            let found = admitted.clone().and_then(|()| self.deletable(filter, left, &mut visited));
            let Failure { code, text } = found.as_ref().err().cloned().unwrap_or_default();
            if code != Code::NONE {
                events.push(event(DELETE, filter.principal.as_deref().unwrap_or_default(), code, text.clone()));
            }
            let mut deleted = Vec::new();
            for one in found.unwrap_or_default() {
                let warning =
                    IneffectiveRevocation::find(self.meta, self.vhost, one.user, &one.acl).map(|it| it.to_string());
                let detail = warning.clone().unwrap_or_else(|| one.acl.to_string());
                events.push(Event { detail, ..Event::new(DELETE, one.user, code) });
                deleted.push(one.deleted(warning.clone()));
                warnings.extend(warning);
                acls.entry(one.user.to_owned()).or_default().insert(one.acl);
            }
            left -= deleted.len();
            results.push(DeletedAcls { code, text, acls: deleted });
        }
        let command = (!acls.is_empty()).then(|| KafkaAccessCommand::DeleteAcls { vhost: self.vhost.to_owned(), acls });
        let response = Response::DeleteAcls(DeleteAclsResponse { throttle_ms: 0, results });
        AccessPlan { command, response, events, warnings, visited }
    }
}
