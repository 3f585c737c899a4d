//! The handshake message (hello) that each end of a peer connection sends first.

use holdfast_machines::MachineVersion;
use holdfast_machines::codec::{Codec, DecodeError, Reader, Writer};
use holdfast_machines::ids::{BootId, Incarnation, MemberId};

/// Members with another version of the peer protocol are refused.
pub(crate) const PROTOCOL_VERSION: u32 = 5;

/// Sent again when its contents change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Hello {
    pub protocol: u32,
    /// `None` on a blank member.
    pub cluster_id: Option<String>,
    pub cluster_epoch: u64,
    pub meta_incarnation: Incarnation,
    pub uuid: u128,
    pub member: Option<MemberId>,
    pub boot: BootId,
    pub name: String,
    /// The newest machine version that the sender's build supports.
    pub supports: MachineVersion,
    /// The `host:port` of the sender's peer listener.
    pub address: String,
    /// The disks that the last forced recovery relies on and that have not joined its epoch yet.
    pub awaits: Vec<u128>,
    /// Whether the sender's build understands a lease that lists fenced groups. The lease does not count for these
    /// groups, because they may be about to continue from a single copy (`backup_recovery/queue_recovery/decision.rs`).
    pub knows_fences: bool,
    pub provenance: Provenance,
}

/// What a process says about itself, so that others can tell it from a second process ([`super::cloned_member_fencing`]).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Provenance {
    /// `None` until the cluster has [`MachineVersion::SECOND_PROCESSES`].
    pub disk: Option<DiskProgress>,
    /// The disk's last boot ran on another host, or in another directory.
    pub has_moved: bool,
    /// A member has found this process to be a second one.
    pub is_denounced: bool,
}

/// How far a member's disk has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DiskProgress {
    /// The last boot in which the cluster accepted the disk.
    pub boot: BootId,
    /// See [`holdfast_journal::Written::sequence`].
    pub sequence: u64,
}

/// Older builds skip these words, as they do [`FENCES`].
impl Provenance {
    fn words(self) -> String {
        let disk = self.disk.map(|disk| format!(" disk={}:{}", disk.boot.0, disk.sequence)).unwrap_or_default();
        disk + if self.has_moved { " moved" } else { "" } + if self.is_denounced { " denounced" } else { "" }
    }

    fn read(text: &str) -> Self {
        let disk = |word: &str| {
            let (boot, sequence) = word.strip_prefix("disk=")?.split_once(':')?;
            Some(DiskProgress { boot: BootId(boot.parse().ok()?), sequence: sequence.parse().ok()? })
        };
        let has = |wanted| text.split(' ').any(|word| word == wanted);
        Self { disk: text.split(' ').find_map(disk), has_moved: has("moved"), is_denounced: has("denounced") }
    }
}

/// Begins the text that lists the supported machine version, the awaited disks, and [`FENCES`], separated by spaces.
const SUPPORTS: &str = "\0machines ";
/// Present if `knows_fences` is true. Builds that do not know the word skip it, because it is not a UUID.
const FENCES: &str = "fences";

fn additions(hello: &Hello) -> String {
    let awaits: String = hello.awaits.iter().map(|uuid| format!(" {uuid:x}")).collect();
    let fences = if hello.knows_fences { format!(" {FENCES}") } else { String::new() };
    format!("{SUPPORTS}{}{awaits}{fences}{}", hello.supports, hello.provenance.words())
}

/// Reads the text that `additions` has written. Returns `None` if it names no version.
fn read_additions(text: &str) -> Option<(MachineVersion, Vec<u128>, bool)> {
    let mut words = text.strip_prefix(SUPPORTS)?.split(' ');
    let version = MachineVersion(words.next()?.parse().ok()?);
    let knows_fences = words.clone().any(|word| word == FENCES);
    let awaits = words.filter_map(|uuid| u128::from_str_radix(uuid, 16).ok()).collect();
    Some((version, awaits, knows_fences))
}

pub(crate) fn put_incarnation(incarnation: Incarnation, out: &mut Writer) {
    out.fixed32(incarnation.counter);
    out.fixed64(incarnation.nonce);
}

pub(crate) fn incarnation(input: &mut Reader) -> Result<Incarnation, DecodeError> {
    Ok(Incarnation { counter: input.fixed32()?, nonce: input.fixed64()? })
}

impl Codec for Hello {
    fn encode(&self, out: &mut Writer) {
        self.protocol.encode(out);
        self.cluster_id.encode(out);
        self.cluster_epoch.encode(out);
        put_incarnation(self.meta_incarnation, out);
        out.fixed64((self.uuid >> 64) as u64);
        out.fixed64(self.uuid as u64);
        self.member.encode(out);
        self.boot.encode(out);
        self.name.encode(out);
        additions(self).encode(out);
        self.address.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let mut hello = Self {
            protocol: Codec::decode(input)?,
            cluster_id: Codec::decode(input)?,
            cluster_epoch: Codec::decode(input)?,
            meta_incarnation: incarnation(input)?,
            uuid: (u128::from(input.fixed64()?) << 64) | u128::from(input.fixed64()?),
            member: Codec::decode(input)?,
            boot: Codec::decode(input)?,
            name: Codec::decode(input)?,
            ..Self::default()
        };
        let additions = String::decode(input)?;
        hello.provenance = Provenance::read(&additions);
        (hello.supports, hello.awaits, hello.knows_fences) =
            read_additions(&additions).ok_or(DecodeError::Invalid("a hello names no supported machine version"))?;
        hello.address = Codec::decode(input)?;
        Ok(hello)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_machine_version_in_a_hello_is_parsed() {
        assert_eq!(["", "zone-a", "2", "\0machines x"].map(read_additions), [const { None }; 4]);
        assert_eq!(read_additions("\0machines 12"), Some((MachineVersion(12), Vec::new(), false)));
        assert_eq!(read_additions("\0machines 12 ff 3"), Some((MachineVersion(12), vec![255, 3], false)));
        assert_eq!(read_additions("\0machines 12 ff fences"), Some((MachineVersion(12), vec![255], true)));
    }
}
