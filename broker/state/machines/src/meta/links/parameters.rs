//! Stores the RabbitMQ-style runtime parameters that define shovels and federation upstreams.
//!
//! They exist from [`MachineVersion::LINKS`] on.
//!
//! Their values are JSON texts, which the metadata machine does not interpret. They contain passwords.

use crate::codec::{Codec, DecodeError, Reader, Writer, codec_enum, codec_struct};
use crate::ids::RaftGroupId;
use crate::meta::machine::{MetaMachine, Outcome};
use crate::meta::replies_and_changes::{MetaReply, Refusal};
use crate::snapshot::digest;
use crate::version::MachineVersion;
use std::collections::BTreeMap;
use std::fmt;

/// Every member keeps all parameters in memory and writes them into each snapshot of the metadata, so their number and
/// sizes are limited.
const MAX_PARAMETERS: usize = 10_000;
const MAX_NAME_BYTES: usize = 255;
const MAX_VALUE_BYTES: usize = 32 << 10;
const MAX_BYTES_IN_ALL: usize = 16 << 20;

/// What a parameter defines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Component {
    Shovel,
    Upstream,
    UpstreamSet,
}

impl Component {
    /// RabbitMQ's name.
    pub fn name(self) -> &'static str {
        match self {
            Component::Shovel => "shovel",
            Component::Upstream => "federation-upstream",
            Component::UpstreamSet => "federation-upstream-set",
        }
    }

    pub fn from_name(name: &str) -> Option<Component> {
        [Component::Shovel, Component::Upstream, Component::UpstreamSet].into_iter().find(|it| it.name() == name)
    }

    /// A set connects to nothing. Its links are paused with their upstreams.
    pub fn can_pause(self) -> bool {
        self != Component::UpstreamSet
    }
}

/// Who has set a parameter. Its links have the present permissions of the author.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Author {
    User(String),
    /// A file of definitions, or an administrator with a certificate. It has all permissions.
    System,
}

/// Why the links of a parameter do not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pause {
    /// The whole cluster was restored.
    Restore,
    /// The parameter came with definitions, or with a virtual host that was restored in place. Its original may still run,
    /// so only a user ends this pause.
    Import,
    Hand,
}

impl Pause {
    /// The word in the management API.
    pub fn name(self) -> &'static str {
        match self {
            Pause::Restore => "restore",
            Pause::Import => "import",
            Pause::Hand => "hand",
        }
    }
}

/// The name of a parameter.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ParameterName {
    pub vhost: String,
    pub component: Component,
    pub name: String,
}

impl fmt::Display for ParameterName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} '{}' in vhost '{}'", self.component.name(), self.name, self.vhost)
    }
}

/// What a shovel keeps from its creation to its deletion, also through changes and restores.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Creation {
    /// Tells it from shovels of the same name: earlier ones, and those of other clusters.
    pub id: u64,
    /// Decides the shovel's defaults.
    pub version: MachineVersion,
}

#[derive(Clone, PartialEq, Eq)]
pub struct LinkParameter {
    pub json: String,
    pub author: Author,
    pub paused: Option<Pause>,
    /// Grows with each new value or author, and with each restart. No two parameters ever have the same.
    pub revision: u64,
    /// Every shovel has it from [`MachineVersion::SHOVEL_IDS`] on.
    pub creation: Option<Creation>,
}

impl LinkParameter {
    /// A parameter to put. The machine gives it its revision.
    pub fn new(json: impl Into<String>, author: Author) -> LinkParameter {
        LinkParameter { json: json.into(), author, paused: None, revision: 0, creation: None }
    }
}

/// Leaves out the value, for its passwords.
impl fmt::Debug for LinkParameter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LinkParameter { author, paused, revision, .. } = self;
        write!(f, "LinkParameter {{ author: {author:?}, paused: {paused:?}, revision: {revision}, .. }}")
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LinkCommand {
    /// Creates or replaces a parameter. It never ends a pause. Has no effect if value and author stay the same.
    Put { name: ParameterName, parameter: LinkParameter },
    /// Has no effect if the parameter does not exist, or has another revision than `only_revision`.
    Delete { name: ParameterName, only_revision: Option<u64> },
    /// Gives the parameter a new revision, so that its links begin again.
    Restart { name: ParameterName },
    /// Pauses one parameter by hand, or all.
    Pause { only: Option<ParameterName> },
    /// Ends the pause of one parameter or of all, whatever its cause.
    Resume { only: Option<ParameterName> },
    /// Ends every [`Pause::Restore`].
    ResumeRestored,
    /// As `Put` with [`Pause::Import`], for the restore in place of a virtual host. Has no effect once that is complete.
    Restore { id: String, name: ParameterName, parameter: LinkParameter },
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::meta) struct Links {
    parameters: BTreeMap<ParameterName, LinkParameter>,
    last_revision: u64,
    /// From a restore until all links are resumed, new parameters begin paused: a restored cluster may be given the
    /// same definitions as its original.
    is_restored: bool,
}

impl Links {
    fn next_revision(&mut self) -> u64 {
        self.last_revision += 1;
        self.last_revision
    }

    fn known(&mut self, name: &ParameterName) -> Result<&mut LinkParameter, Refusal> {
        self.parameters.get_mut(name).ok_or_else(|| Refusal { code: 404, text: format!("no {name}") })
    }

    fn check_capacity(&self, name: &ParameterName, json: &str) -> Result<(), String> {
        if name.name.is_empty() || name.name.len() > MAX_NAME_BYTES {
            return Err(format!("the name of a {} must have 1 to {MAX_NAME_BYTES} bytes", name.component.name()));
        }
        if json.len() > MAX_VALUE_BYTES {
            return Err(format!("the value of {name} has more than {MAX_VALUE_BYTES} bytes as JSON"));
        }
        let replaced = self.parameters.get(name).map(|it| it.json.len());
        if replaced.is_none() && self.parameters.len() >= MAX_PARAMETERS {
            return Err(format!("{name} cannot be added, since there are {MAX_PARAMETERS} such parameters already"));
        }
        let bytes: usize = self.parameters.values().map(|it| it.json.len()).sum();
        if bytes - replaced.unwrap_or(0) + json.len() > MAX_BYTES_IN_ALL {
            return Err(format!("with {name}, all such parameters would have more than {MAX_BYTES_IN_ALL} bytes"));
        }
        Ok(())
    }

    fn put(&mut self, name: ParameterName, new: LinkParameter) {
        let paused = match self.parameters.get(&name) {
            Some(old) if (&old.json, &old.author) == (&new.json, &new.author) => return,
            Some(old) => old.paused.or(new.paused),
            None => new.paused.or(self.is_restored.then_some(Pause::Restore)),
        };
        let paused = paused.filter(|_| name.component.can_pause());
        let revision = self.next_revision();
        let creation = self.parameters.get(&name).map_or(new.creation, |old| old.creation);
        self.parameters.insert(name, LinkParameter { paused, revision, creation, ..new });
    }

    /// Changes the pause of one parameter, or of all.
    fn set_pauses(&mut self, only: Option<&ParameterName>, next: impl Fn(Option<Pause>) -> Option<Pause>) {
        for (name, parameter) in &mut self.parameters {
            if name.component.can_pause() && only.is_none_or(|only| only == name) {
                parameter.paused = next(parameter.paused);
            }
        }
    }

    pub(in crate::meta) fn vhost_deleted(&mut self, vhost: &str) {
        self.parameters.retain(|name, _| name.vhost != vhost);
    }
}

impl MetaMachine {
    /// All parameters with their virtual host, component and name, in this order.
    pub fn link_parameters(&self) -> impl Iterator<Item = (&str, Component, &str, &LinkParameter)> {
        self.links.parameters.iter().map(|(it, parameter)| (&*it.vhost, it.component, &*it.name, parameter))
    }

    /// The parameters of one component in one virtual host, ordered by name.
    pub fn link_parameters_of(
        &self,
        vhost: &str,
        component: Component,
    ) -> impl Iterator<Item = (&str, &LinkParameter)> {
        let first = ParameterName { vhost: vhost.to_owned(), component, name: String::new() };
        let from_first = self.links.parameters.range(first..);
        let found = from_first.take_while(move |(it, _)| it.vhost == vhost && it.component == component);
        found.map(|(it, parameter)| (&*it.name, parameter))
    }

    pub fn link_parameter(&self, vhost: &str, component: Component, name: &str) -> Option<&LinkParameter> {
        self.links.parameters.get(&ParameterName { vhost: vhost.to_owned(), component, name: name.to_owned() })
    }

    /// Whether any parameter has a [`Pause::Restore`].
    pub fn links_paused_by_restore(&self) -> bool {
        self.links.parameters.values().any(|it| it.paused == Some(Pause::Restore))
    }

    /// Checks whether a parameter can be set.
    ///
    /// # Errors
    /// The machine version is too old, the virtual host does not exist, or a limit on number or size is passed.
    pub fn check_link_parameter(&self, name: &ParameterName, json: &str) -> Result<(), Refusal> {
        if self.version < MachineVersion::LINKS {
            let text = format!("{name} cannot be set until all members run a release with shovels and federation");
            return Err(Refusal { code: 406, text });
        }
        if self.vhost(&name.vhost).is_none() {
            return Err(Refusal { code: 404, text: format!("no vhost '{}'", name.vhost) });
        }
        self.links.check_capacity(name, json).map_err(|text| Refusal { code: 406, text })
    }

    /// A restored cluster must not take the messages that are meant for its original.
    pub(in crate::meta) fn pause_links_after_restore(&mut self) {
        self.links.is_restored = self.version >= MachineVersion::LINKS;
        self.links.set_pauses(None, |was| was.or(Some(Pause::Restore)));
    }

    /// Call this when the machine version gets links. An earlier one could not record a restore, but its metadata show
    /// it: only a restore gives them a new incarnation without a new epoch.
    pub(in crate::meta) fn record_earlier_restore(&mut self) {
        let is_reborn = self.groups.get(&RaftGroupId::META).is_some_and(|group| group.incarnation.counter > 0);
        self.links.is_restored = is_reborn && self.cluster.as_ref().is_some_and(|cluster| cluster.epoch == 1);
    }

    /// Clusters can have the same id, but their members' disks have random ones.
    fn creation(&self, revision: u64, version: MachineVersion) -> Creation {
        let disks: String = self.members.values().map(|member| member.uuid.as_str()).collect();
        Creation { id: digest(format!("{disks} {} {revision}", self.time_ms()).as_bytes()), version }
    }

    pub(in crate::meta) fn identify_earlier_shovels(&mut self) {
        let mut parameters = std::mem::take(&mut self.links.parameters);
        for (_, shovel) in parameters.iter_mut().filter(|(name, _)| name.component == Component::Shovel) {
            shovel.creation = Some(self.creation(shovel.revision, MachineVersion::LINKS));
        }
        self.links.parameters = parameters;
    }

    /// A new shovel that brings no [`Creation`] counts as created at `version`.
    fn put_link(
        &mut self,
        name: ParameterName,
        mut new: LinkParameter,
        version: MachineVersion,
    ) -> Result<(), Refusal> {
        self.check_link_parameter(&name, &new.json)?;
        if name.component == Component::Shovel && self.version >= MachineVersion::SHOVEL_IDS {
            new.creation.get_or_insert_with(|| self.creation(self.links.last_revision + 1, version));
        }
        self.links.put(name, new);
        Ok(())
    }

    pub(in crate::meta) fn run_links(&mut self, command: LinkCommand) -> Outcome {
        if let LinkCommand::Pause { only: Some(name) } | LinkCommand::Resume { only: Some(name) } = &command {
            self.links.known(name)?;
        }
        match command {
            LinkCommand::Put { name, parameter } => self.put_link(name, parameter, self.version)?,
            LinkCommand::Restore { id, name, parameter } => {
                if self.is_restoring_vhost(&name.vhost, &id)? {
                    let paused = Some(Pause::Import);
                    self.put_link(name, LinkParameter { paused, ..parameter }, MachineVersion::LINKS)?;
                }
            }
            LinkCommand::Delete { name, only_revision } => {
                let revision = self.links.parameters.get(&name).map(|it| it.revision);
                if revision.is_some() && only_revision.or(revision) == revision {
                    self.links.parameters.remove(&name);
                }
            }
            LinkCommand::Restart { name } => {
                self.links.known(&name)?;
                self.links.known(&name)?.revision = self.links.next_revision();
            }
            LinkCommand::Pause { only } => {
                self.links.set_pauses(only.as_ref(), |_| Some(Pause::Hand));
                self.unbind_paused_backlogs();
            }
            LinkCommand::Resume { only } => {
                self.links.is_restored &= only.is_some();
                self.links.set_pauses(only.as_ref(), |_| None);
            }
            LinkCommand::ResumeRestored => {
                self.links.is_restored = false;
                self.links.set_pauses(None, |was| was.filter(|pause| *pause != Pause::Restore));
            }
        }
        Ok(MetaReply::Done)
    }
}

impl Codec for Author {
    fn encode(&self, out: &mut Writer) {
        match self {
            Author::User(name) => Some(name.clone()).encode(out),
            Author::System => None::<String>.encode(out),
        }
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Option::decode(input)?.map_or(Author::System, Author::User))
    }
}

/// Without a creation, the encoding is that of [`MachineVersion::LINKS`]. An empty text, which is no JSON, announces one.
impl Codec for LinkParameter {
    fn encode(&self, out: &mut Writer) {
        if self.creation.is_some() || self.json.is_empty() {
            String::new().encode(out);
            self.creation.encode(out);
        }
        self.json.encode(out);
        self.author.encode(out);
        self.paused.encode(out);
        self.revision.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let first = String::decode(input)?;
        let (creation, json) = if first.is_empty() { Codec::decode(input)? } else { (None, first) };
        let (author, paused) = Codec::decode(input)?;
        Ok(LinkParameter { json, author, paused, revision: Codec::decode(input)?, creation })
    }
}

codec_struct! {
    Links { parameters, last_revision, is_restored }
    ParameterName { vhost, component, name }
    Creation { id, version }
}
codec_enum!(Component, "component of a parameter" { 1 => Shovel, 2 => Upstream, 3 => UpstreamSet });
codec_enum!(Pause, "cause of a pause" { 1 => Restore, 2 => Import, 3 => Hand });
codec_enum!(LinkCommand, "command about links" {
    1 => Put { name, parameter },
    2 => Delete { name, only_revision },
    3 => Restart { name },
    4 => Pause { only },
    5 => Resume { only },
    6 => ResumeRestored,
    7 => Restore { id, name, parameter },
});
