//! Reads the definitions, queues and other facts of the old RabbitMQ cluster and the new cluster, before a migration
//! changes anything.

use std::collections::BTreeSet;

use holdfast_server::fatal_error::{ExitKind, Failure};
use http::Method;
use serde_json::Value as Json;

use super::formatting::{items, one_line, shown, text};
use super::management_client::{Cluster, LONG};
use super::queue_info::{COUNTED, Queues, by_name};

const POLICY: &str = "effective_policy_definition";

/// Answers of the old cluster, unless a field says otherwise. A list that a cluster does not give is null.
#[derive(Default)]
pub struct ClusterInventory {
    /// The virtual hosts that were asked for. All, if it is empty.
    pub only: BTreeSet<String>,
    pub user: String,
    pub overview: Json,
    pub definitions: Json,
    /// Those of the chosen virtual hosts, exclusive ones included.
    pub queues: Queues,
    pub exchanges: Json,
    pub nodes: Json,
    pub connections: Json,
    pub consumers: Json,
    pub shovels: Json,
    pub new_user: String,
    pub new_overview: Json,
    pub new_definitions: Json,
}

impl ClusterInventory {
    pub async fn read(old: &Cluster, new: &Cluster, only: &[String]) -> Result<Self, Failure> {
        let (overview, new_overview) = (old.get("overview").await?, new.get("overview").await?);
        let refused = |problem: String, advice: &str| Err(Failure::new(ExitKind::Config, problem, advice));
        if new_overview["product_name"] != "Holdfast" {
            return refused(
                format!("{} is not Holdfast", new.address),
                "--from names the old cluster, --to the new one",
            );
        }
        if ["product_name", "cluster_name"].iter().all(|key| overview[*key] == new_overview[*key]) {
            return refused("--from and --to are the same cluster".to_owned(), "name the old cluster in --from");
        }
        let mut inventory = Self {
            only: only.iter().cloned().collect(),
            user: old.address.user.clone(),
            overview,
            definitions: old.get_all("definitions").await?,
            queues: by_name(&old.get_all(&format!("queues?{COUNTED}")).await?),
            exchanges: optional(old, "exchanges?columns=vhost,name,messages_delayed").await?,
            nodes: optional(old, "nodes?columns=enabled_plugins").await?,
            connections: optional(old, "connections?columns=vhost,user,protocol").await?,
            consumers: optional(old, "consumers?columns=queue,consumer_tag").await?,
            shovels: optional(old, "shovels").await?,
            new_user: new.address.user.clone(),
            new_overview,
            new_definitions: new.get_all("definitions").await?,
        };
        let vhosts = inventory.vhosts();
        if let Some(missing) = only.iter().find(|name| !vhosts.contains(*name)) {
            return refused(format!("{} has no virtual host {}", old.address, shown(missing)), "check --vhost");
        }
        inventory.queues.retain(|name, _| vhosts.contains(&name.vhost));
        add_statistics(old, &mut inventory.queues).await?;
        // The statistics lack a queue that is a few seconds old.
        for (name, queue) in inventory.queues.iter_mut().filter(|(_, queue)| queue.0[POLICY].is_null()) {
            let is_its = |policy: &&Json| policy["vhost"] == name.vhost && policy["name"] == queue.0["policy"];
            if let Some(policy) = items(&inventory.definitions["policies"]).iter().find(is_its) {
                queue.0[POLICY] = policy["definition"].clone();
            }
        }
        Ok(inventory)
    }

    pub fn includes(&self, vhost: &str) -> bool {
        self.only.is_empty() || self.only.contains(vhost)
    }

    /// The chosen virtual hosts that exist.
    pub fn vhosts(&self) -> BTreeSet<String> {
        let all = items(&self.definitions["vhosts"]).iter().map(|vhost| text(vhost, "name"));
        all.filter(|name| self.includes(name)).map(str::to_owned).collect()
    }

    /// The objects of a list that are in the chosen virtual hosts.
    pub fn chosen<'a>(&'a self, list: &'a Json) -> impl Iterator<Item = &'a Json> {
        items(list).iter().filter(|object| self.includes(text(object, "vhost")))
    }

    pub fn is_from_holdfast(&self) -> bool {
        self.overview["product_name"] == "Holdfast"
    }

    pub fn old_title(&self) -> String {
        title(&self.overview)
    }

    pub fn new_title(&self) -> String {
        title(&self.new_overview)
    }
}

fn title(overview: &Json) -> String {
    let [product, version, name] = ["product_name", "product_version", "cluster_name"].map(|key| text(overview, key));
    one_line(&format!("{product} {version} ({})", shown(name)))
}

/// Adds what only the statistics have: the policies of classic queues, and the counts of streams.
pub async fn add_statistics(old: &Cluster, queues: &mut Queues) -> Result<(), Failure> {
    for (name, known) in by_name(&optional(old, &format!("queues?columns=vhost,name,messages,{POLICY}")).await?) {
        let Some(queue) = queues.get_mut(&name).filter(|queue| queue.0.is_object()) else { continue };
        let key = if queue.kind() == "stream" { "messages" } else { POLICY };
        if queue.0[key].is_null() {
            queue.0[key] = known.0[key].clone();
        }
    }
    Ok(())
}

/// Reads a list that needs a plugin or statistics, which a cluster may lack.
async fn optional(cluster: &Cluster, path: &str) -> Result<Json, Failure> {
    let answer = cluster.request(Method::GET, path, None, LONG).await?;
    Ok(if answer.is_success() { answer.body } else { Json::Null })
}
