//! Indexes the lists of broker objects, such as queues, that the operator fetches from the management API, so that each
//! object can be looked up by its key.

use std::{collections::HashMap, fmt};

use serde_json::{Value, value::RawValue};

/// In an order in which broker objects can be declared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Listing {
    Vhosts,
    VhostLimits,
    Users,
    Permissions,
    /// Only who has ACLs, and where. The rows that the operator manages are listed with the permissions.
    Acls,
    TopicPermissions,
    Queues,
    Exchanges,
    Bindings,
    Policies,
    OperatorPolicies,
    Shovels,
    Upstreams,
}

impl Listing {
    /// Asks for no statistics, for which a member would have to ask the leader of each queue.
    pub fn path(self) -> &'static str {
        match self {
            Self::Vhosts => "/api/vhosts?disable_stats=true&columns=name,description,tags,default_queue_type,tracing",
            Self::VhostLimits => "/api/vhost-limits",
            Self::Users => "/api/users",
            Self::Permissions => "/api/permissions",
            Self::Acls => "/api/holdfast/acls?columns=vhost,user",
            Self::TopicPermissions => "/api/topic-permissions",
            Self::Queues => {
                "/api/queues?disable_stats=true&columns=vhost,name,durable,auto_delete,exclusive,arguments,topic_config"
            }
            Self::Exchanges => {
                "/api/exchanges?disable_stats=true&columns=vhost,name,type,durable,auto_delete,arguments,policy"
            }
            Self::Bindings => "/api/bindings?columns=vhost,source,destination_type,destination,routing_key,arguments",
            Self::Policies => "/api/policies",
            Self::OperatorPolicies => "/api/operator-policies",
            Self::Shovels => "/api/parameters/shovel",
            Self::Upstreams => "/api/parameters/federation-upstream",
        }
    }

    /// The key of a row of this listing.
    pub fn key_of(self, row: &Value) -> Key {
        let fields: &[&str] = match self {
            Self::Vhosts | Self::VhostLimits => &[],
            Self::Permissions | Self::Acls => &["user"],
            Self::TopicPermissions => &["user", "exchange"],
            Self::Bindings => &["source", "destination_type", "destination", "routing_key", "arguments"],
            _ => &["name"],
        };
        let text = |field: &str| match row[field].clone() {
            Value::String(text) => text,
            mut other => {
                other.sort_all_objects();
                other.to_string()
            }
        };
        let vhost = match self {
            Self::Users => None,
            Self::Vhosts => Some(text("name")),
            _ => Some(text("vhost")),
        };
        Key { listing: self, vhost, names: fields.iter().map(|field| text(field)).collect() }
    }
}

/// Identifies a broker object within its cluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Key {
    pub listing: Listing,
    /// The virtual host that the broker object is, or is in. Users have none.
    pub vhost: Option<String>,
    names: Vec<String>,
}

impl Key {
    pub fn of_vhost(name: &str) -> Self {
        Self::new(Listing::Vhosts, name, &[])
    }

    pub fn of_queue(vhost: &str, name: &str) -> Self {
        Self::new(Listing::Queues, vhost, &[name])
    }

    /// The name of a queue, an exchange, a policy or a link; the source of a binding.
    pub fn name(&self) -> &str {
        self.names.first().map_or("", String::as_str)
    }

    pub fn of_user(name: &str) -> Self {
        Self { listing: Listing::Users, vhost: None, names: vec![name.to_owned()] }
    }

    pub(super) fn new(listing: Listing, vhost: &str, names: &[&str]) -> Self {
        Self { listing, vhost: Some(vhost.to_owned()), names: names.iter().map(|name| (*name).to_owned()).collect() }
    }
}

/// For messages, such as `queue "orders" in virtual host "shop"`.
impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let vhost = self.vhost.as_deref().unwrap_or_default();
        let name = |at: usize| self.names.get(at).map_or("", String::as_str);
        let first = name(0);
        match self.listing {
            Listing::Vhosts | Listing::VhostLimits => return write!(f, "virtual host {vhost:?}"),
            Listing::Users => return write!(f, "user {first:?}"),
            Listing::Permissions => write!(f, "the permission of user {first:?}"),
            Listing::TopicPermissions => write!(f, "the permission of user {first:?} for exchange {:?}", name(1)),
            Listing::Acls => write!(f, "the ACLs of user {first:?}"),
            Listing::Queues => write!(f, "queue {first:?}"),
            Listing::Exchanges => write!(f, "exchange {first:?}"),
            Listing::Bindings => write!(f, "the binding {:?} from {first:?} to {} {:?}", name(3), name(1), name(2)),
            Listing::Policies => write!(f, "policy {first:?}"),
            Listing::OperatorPolicies => write!(f, "operator policy {first:?}"),
            Listing::Shovels => write!(f, "shovel {first:?}"),
            Listing::Upstreams => write!(f, "upstream {first:?}"),
        }?;
        write!(f, " in virtual host {vhost:?}")
    }
}

/// The rows of some listings of one cluster. They are kept as text, which takes a fraction of the memory of values.
#[derive(Default)]
pub struct Listed(HashMap<Listing, HashMap<Key, Box<RawValue>>>);

impl Listed {
    /// Replaces the rows of a listing by those in the body of its answer.
    ///
    /// # Errors
    /// The body is no JSON list.
    pub fn set(&mut self, listing: Listing, body: &[u8]) -> Result<(), serde_json::Error> {
        let mut rows = HashMap::new();
        for text in serde_json::from_slice::<Vec<&RawValue>>(body)? {
            let row: Value = serde_json::from_str(text.get())?;
            // Each queue has a binding to the default exchange, which no object can describe.
            if listing != Listing::Bindings || row["source"] != "" {
                rows.insert(listing.key_of(&row), text.to_owned());
            }
        }
        self.0.insert(listing, rows);
        Ok(())
    }

    pub fn rows(&self, listing: Listing) -> impl Iterator<Item = Value> {
        self.0
            .get(&listing)
            .into_iter()
            .flat_map(HashMap::values)
            .filter_map(|row| serde_json::from_str(row.get()).ok())
    }

    pub fn keys_in(&self, listing: Listing, vhost: &str) -> impl Iterator<Item = &Key> {
        self.0.get(&listing).into_iter().flat_map(HashMap::keys).filter(move |key| key.vhost.as_deref() == Some(vhost))
    }

    pub fn rows_in(&self, listing: Listing, vhost: &str) -> impl Iterator<Item = (&Key, Value)> {
        self.keys_in(listing, vhost).filter_map(|key| Some((key, self.row(key)?)))
    }

    pub fn row(&self, key: &Key) -> Option<Value> {
        serde_json::from_str(self.0.get(&key.listing)?.get(key)?.get()).ok()
    }
}
