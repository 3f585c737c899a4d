//! The Jobs that read snapshots, and the members of verifying clusters. Their pods and claims pass through admission
//! and take up nodes, but never fail on their own.

use std::sync::Arc;

use holdfast::broker_admin::{Health, RestoreProgress, RestoreState};
use serde_json::{Value, json};

use super::{
    Model,
    backups::{BACKUPS, JOBS, SNAPSHOTS, StorageFault, VERIFIERS},
    claim_path, pod_path,
    scheduler::free,
    set_path,
};
use crate::{
    FakeBrokers, PODS, SETS, VOLUMES,
    fake_admission::{Rejection, Write, admit, items, pods::total, text},
};

fn owned_by(object: &Value) -> Value {
    let metadata = &object["metadata"];
    json!([{ "apiVersion": object["apiVersion"], "kind": object["kind"], "name": metadata["name"], "uid": metadata["uid"] }])
}

fn unschedulable(message: &str) -> Value {
    let condition = json!({ "type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message });
    json!({ "phase": "Pending", "conditions": [condition] })
}

fn container(name: &str, state: Value) -> Value {
    json!({ "name": name, "image": "x", "imageID": "", "ready": true, "restartCount": 0, "state": state })
}

impl Model {
    /// The brokers that respond for this member.
    pub fn fakes_for(&self, member: &str) -> Arc<FakeBrokers> {
        self.backups.verifiers.get(member).unwrap_or(&self.fakes).clone()
    }

    fn ensure(&self, collection: &str, name: &str, mut object: Value) -> Result<Value, Rejection> {
        let metadata = &mut object["metadata"];
        (metadata["name"], metadata["namespace"]) = (json!(name), json!("shop"));
        metadata["creationTimestamp"] = json!(self.now());
        self.api.get(&format!("{collection}{name}")).map_or_else(|| self.create(collection, object), Ok)
    }

    fn ensure_claim(&self, name: &str, mut claim: Value) -> Result<Value, Rejection> {
        claim["status"] = json!({ "phase": "Bound", "capacity": claim["spec"]["resources"]["requests"] });
        self.ensure(VOLUMES, name, claim)
    }

    fn ensure_pod(&self, name: &str, owner: &Value) -> Result<Value, Rejection> {
        let mut pod = owner["spec"]["template"].clone();
        (pod["apiVersion"], pod["kind"], pod["metadata"]["ownerReferences"]) =
            (json!("v1"), json!("Pod"), owned_by(owner));
        self.ensure(PODS, name, pod)
    }

    /// Gives the pod a node and this status, if it fits anywhere.
    fn place(&self, pod: &Value, status: Value) -> bool {
        let name = text(&pod["metadata"]["name"]);
        let fits = |node: &String| {
            let is_open = !self.faults.cordoned.contains(node) && !self.faults.stopped.contains_key(node);
            is_open && total(pod, "requests", "memory") <= self.api.with_objects(|all| free(all, node, "memory", name))
        };
        let nodes = self.nodes();
        let node =
            nodes.iter().find(|node| pod["spec"]["nodeName"] == **node).or_else(|| nodes.iter().rfind(|it| fits(it)));
        self.report(pod, node, if node.is_some() { status } else { unschedulable("Insufficient memory") });
        node.is_some()
    }

    fn report(&self, pod: &Value, node: Option<&String>, status: Value) {
        if pod["status"] != status || pod["spec"]["nodeName"] != json!(node) {
            let path = pod_path(text(&pod["metadata"]["name"]));
            self.api.change(&path, |pod| (pod["spec"]["nodeName"], pod["status"]) = (json!(node), status));
        }
    }

    pub(super) fn run_jobs(&mut self) {
        for job in self.all(JOBS).iter().filter(|job| job["status"]["conditions"].is_null()) {
            let (name, uid) = (text(&job["metadata"]["name"]), text(&job["metadata"]["uid"]));
            let pod = self.ensure_pod(&format!("job-{name}"), job);
            self.warn(uid, "FailedCreate", pod.clone().err().map(|it| it.message));
            match pod {
                Ok(pod) => self.run_job(job, &pod),
                Err(why) if job["metadata"]["creationTimestamp"] == json!(self.now()) => {
                    self.judge_rejection(&why.message)
                }
                Err(_) => {}
            }
        }
    }

    /// restore.md: a Job's resources are adjusted to the LimitRanges.
    fn judge_rejection(&mut self, why: &str) {
        let Some(member) = self.members().pop() else { return };
        let mut objects = self.api.with_objects(Clone::clone);
        objects.retain(|path, _| !path.contains("/resourcequotas/"));
        let (path, pod) = (pod_path(&member), self.next_pod(&member, &objects[&set_path(&member)]));
        if !why.contains("quota") && admit(&objects, &Write { path: &path, subresource: None, old: None }, pod).is_ok()
        {
            self.verdicts.violate(6, "a Job is rejected where members are admitted", why.into());
        }
    }

    fn run_job(&mut self, job: &Value, pod: &Value) {
        let (name, uid) = (text(&pod["metadata"]["name"]), text(&pod["metadata"]["uid"]));
        let claim = items(&pod["spec"]["volumes"]).find_map(|it| it["ephemeral"].get("volumeClaimTemplate"));
        let snapshot = claim.map(|claim| text(&claim["spec"]["dataSource"]["name"]));
        if let Some(claim) = claim {
            let claim = json!({ "metadata": { "ownerReferences": owned_by(pod) }, "spec": claim["spec"] });
            let rejection = self.ensure_claim(&format!("{name}-snapshot"), claim).err().map(|it| it.message);
            self.warn(uid, "FailedBinding", rejection.clone());
            let has_source = self.api.get(&format!("{SNAPSHOTS}{}", snapshot.unwrap_or_default())).is_some();
            if rejection.is_some() {
                return self.report(
                    pod,
                    None,
                    unschedulable("waiting for ephemeral volume controller to create the claim"),
                );
            } else if !has_source && pod["spec"]["nodeName"].is_null() {
                return self.report(pod, None, unschedulable("pod has unbound immediate PersistentVolumeClaims"));
            }
        }
        let ended = |code: i32, message: &str| json!({ "terminated": { "exitCode": code, "message": message } });
        let is_slow = snapshot.is_some() && self.faults.storage.contains(&StorageFault::ReadsSlowly);
        let (phase, state) = match snapshot.and_then(|name| self.backups.stored.get(name)) {
            _ if is_slow => ("Running", json!({ "running": {} })),
            Some(stored) if stored.is_damaged => ("Running", ended(65, "segment 7 is changed")),
            _ => ("Succeeded", ended(0, r#"{"queues":1,"messages":700}"#)),
        };
        let status = json!({ "phase": phase, "containerStatuses": [container("loader", state)] });
        if self.place(pod, status) && phase == "Succeeded" {
            let owner = text(&job["metadata"]["ownerReferences"][0]["uid"]);
            self.backups.received.extend(snapshot.map(|_| owner.to_owned()));
            let complete = json!({ "conditions": [{ "type": "Complete", "status": "True" }] });
            self.api.change(&format!("{JOBS}{}", text(&job["metadata"]["name"])), |job| job["status"] = complete);
        }
    }

    pub(super) fn run_verifiers(&mut self) {
        self.backups.verifiers.retain(|member, _| self.api.get(&claim_path(member)).is_some());
        for set in self.all(&format!("{SETS}verify-")) {
            let member = format!("{}-0", text(&set["metadata"]["name"]));
            let mut claim = set["spec"]["volumeClaimTemplates"][0].clone();
            claim["metadata"]["labels"] = set["spec"]["selector"]["matchLabels"].clone();
            let claim = self.ensure_claim(&format!("data-{member}"), claim);
            let pod = claim.and_then(|_| self.ensure_pod(&member, &set));
            self.warn(text(&set["metadata"]["uid"]), "FailedCreate", pod.clone().err().map(|it| it.message));
            let running = json!({
                "phase": "Running", "podIP": "10.0.1.1", "conditions": [{ "type": "Ready", "status": "True" }],
                "containerStatuses": [container("broker", json!({ "running": {} }))],
            });
            if pod.is_ok_and(|pod| self.place(&pod, running)) {
                self.run_verifier(&member);
            }
        }
    }

    fn run_verifier(&mut self, member: &str) {
        let name = member.trim_start_matches("verify-").trim_end_matches("-0-0");
        let cluster = self.api.get(&format!("{VERIFIERS}{name}")).unwrap_or_default();
        let fakes = self.backups.verifiers.entry(member.into()).or_default().clone();
        if fakes.get(member).is_none() {
            let disk = text(&self.field(&claim_path(member), "/metadata/uid")).into();
            fakes.set(
                member,
                Health { name: member.into(), member_uuid: disk, version: "1".into(), ..Health::default() },
            );
        }
        if self.backups.received.contains(text(&cluster["metadata"]["uid"])) {
            let backup = text(&cluster["spec"]["bootstrap"]["recovery"]["backup"]["name"]);
            let backup = self.field(&format!("{BACKUPS}{backup}"), "/status/barrier/id").as_str().map(str::to_owned);
            fakes.set_restore(RestoreProgress { backup, state: RestoreState::Complete, ..RestoreProgress::default() });
        }
    }
}
