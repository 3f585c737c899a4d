//! Handles the requests that read and change Kafka's ACLs, SCRAM credentials and client quotas.
//!
//! | file | holds |
//! |---|---|
//! | `acl_requests`, `acl_filter` | DescribeAcls, CreateAcls and DeleteAcls; which ACLs a filter matches |
//! | `scram_requests` | DescribeUserScramCredentials and AlterUserScramCredentials |
//! | `quota_requests` | DescribeClientQuotas and AlterClientQuotas |
//! | `authorized_operations` | what descriptions report that the client may do |
//! | `cluster_requests` | the other requests that need an ACL on the cluster |

mod acl_filter;
mod acl_requests;
mod authorized_operations;
mod cluster_requests;
mod quota_requests;
mod scram_requests;

use holdfast_machines::meta::{KafkaAccessCommand, Refusal};
use holdfast_machines::{Machine, MachineVersion};

use crate::audit::Event;
use crate::messages::{AlteredUser, CreatedAcl, DeletedAcls};
use crate::supported_apis::{Request, Response};
use crate::topics::View;
use crate::{Code, Failure};

/// The most ACLs, credentials or quotas that one request changes, as in Kafka.
const MAX_CHANGES: usize = 10_000;

/// What a request leads to. All of it holds once the metadata group has accepted the command.
pub struct AccessPlan {
    pub command: Option<KafkaAccessCommand>,
    pub response: Response,
    pub events: Vec<Event>,
    /// For the log.
    pub warnings: Vec<String>,
    /// How many stored ACLs and users were looked at.
    pub visited: usize,
}

fn violation(refusal: Refusal) -> Failure {
    Code::POLICY_VIOLATION.because(refusal.text)
}

fn too_many() -> Failure {
    Code::POLICY_VIOLATION.because(format!("one request may make {MAX_CHANGES} changes at most: send several"))
}

impl AccessPlan {
    fn responding(response: Response) -> Self {
        Self { command: None, response, events: Vec::new(), warnings: Vec::new(), visited: 0 }
    }

    /// Fails every change that was to succeed.
    pub fn refuse(&mut self, why: &str) {
        let (code, text) = (Code::POLICY_VIOLATION, || Some(why.to_owned()));
        (self.command, self.warnings) = (None, Vec::new());
        self.events.iter_mut().filter(|it| it.code == Code::NONE).for_each(|it| it.code = code);
        match &mut self.response {
            Response::CreateAcls(all) => {
                for result in all.results.iter_mut().filter(|it| it.code == Code::NONE) {
                    *result = CreatedAcl { code, text: text() };
                }
            }
            Response::DeleteAcls(all) => {
                for result in all.results.iter_mut().filter(|it| !it.acls.is_empty()) {
                    *result = DeletedAcls { code, text: text(), acls: Vec::new() };
                }
            }
            Response::AlterUserScramCredentials(all) => {
                for result in all.results.iter_mut().filter(|it| it.code == Code::NONE) {
                    *result = AlteredUser { user: std::mem::take(&mut result.user), code, text: text() };
                }
            }
            Response::AlterClientQuotas(all) => {
                for result in all.results.iter_mut().filter(|it| it.code == Code::NONE) {
                    (result.code, result.text) = (code, text());
                }
            }
            _ => {}
        }
    }
}

impl View<'_> {
    fn need_administrator(&self) -> Result<(), Failure> {
        match self.gate.administers_kafka() {
            true => Ok(()),
            false => Err(Code::CLUSTER_AUTHORIZATION_FAILED.because("log in as a user with the tag administrator")),
        }
    }

    fn admit_changes(&self, count: usize) -> Result<(), Failure> {
        self.need_administrator()?;
        if self.meta.version() < MachineVersion::KAFKA_ACLS {
            return Err(Code::UNSUPPORTED_VERSION.because("this works once all members of the cluster are upgraded"));
        }
        if count <= MAX_CHANGES { Ok(()) } else { Err(too_many()) }
    }

    /// `None` if the request is about something else, and lacks no ACL on the cluster.
    pub fn plan_access(&self, request: &Request, offers_scram: bool) -> Option<AccessPlan> {
        let mut plan = match request {
            Request::DescribeAcls(filter) => self.describe_acls(filter),
            Request::CreateAcls(request) => self.create_acls(request),
            Request::DeleteAcls(request) => self.delete_acls(request),
            Request::DescribeUserScramCredentials(request) => self.describe_credentials(request),
            Request::AlterUserScramCredentials(request) => self.alter_credentials(request, offers_scram),
            Request::DescribeClientQuotas(filter) => {
                self.cluster_denial(request).unwrap_or_else(|| self.describe_quotas(filter))
            }
            Request::AlterClientQuotas(request) => self.alter_quotas(request),
            other => return self.cluster_denial(other),
        };
        if let Some(Err(refusal)) = plan.command.as_ref().map(|command| self.meta.check_kafka_access(command)) {
            plan.refuse(&refusal.text);
        }
        Some(plan)
    }
}
