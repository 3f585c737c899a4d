//! The types for the identity that a member stores on its disk, including its UUID, its cluster and its Raft id.
//!
//! The member must know these facts before it may act.
//!
//! A member is identified by the UUID on its disk, not by its name: a blank disk is a new member (docs/internals/decisions.md,
//! "Identity and incarnation"). A change of the identity is durable in the journal before the member acts on it.

use holdfast_journal::Recovered;
use holdfast_machines::ids::{BootId, Incarnation, MemberId, RaftGroupId};
use holdfast_replica::{DivergedReplica, group_key};

pub use crate::member_uuid::MemberUuid;

/// A member's place in its cluster. A blank member has none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership {
    pub cluster_id: String,
    /// Raised by a forced recovery. A member with a lower epoch takes no part in the cluster.
    pub cluster_epoch: u64,
    /// The incarnation of group 0 in this epoch. Two forced recoveries that do not know of each other begin the same
    /// epoch. Their members refuse each other, because the incarnations differ.
    pub meta_incarnation: Incarnation,
    /// This member's Raft id, which is never given to another disk.
    pub member: MemberId,
    /// True until this member has the metadata. Only while this is true may the member begin with an empty replica of
    /// group 0. If the replica is missing later, the member has lost its log and the votes in it.
    pub joining: bool,
    /// The generation of this member's present replica of group 0.
    pub meta_generation: u32,
    /// Addresses of other members, so that a restarted member finds them before it has read group 0.
    pub peers: Vec<String>,
}

/// The last boot in which the cluster accepted a disk. It tells a restart from a process on a copy of the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastBoot {
    pub boot: BootId,
    /// A hash of the host name and the directory in which the boot ran.
    pub site: u32,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    pub uuid: MemberUuid,
    pub membership: Option<Membership>,
    /// The highest `X-Holdfast-Token` of admin requests so far. Requests with a lower token are refused.
    pub admin_token: u64,
    /// Whether this disk has lost unknown records, possibly whole replicas with their votes. Until it is known which
    /// replicas are lost, none is created again under the same generation.
    pub forgetful: bool,
    /// `None` until the cluster has [`holdfast_machines::MachineVersion::SECOND_PROCESSES`].
    pub last_boot: Option<LastBoot>,
    /// Ascending. They are encoded last, so that older builds can read an identity that has none.
    pub diverged: Vec<DivergedReplica>,
}

/// Why a member cannot continue with a data directory.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    /// It is unknown which member the directory belongs to.
    #[error("the identity record of the data directory cannot be read: {0}")]
    Unreadable(&'static str),
    /// The member had the metadata, and they are gone. It may also have lost votes and acknowledged messages.
    #[error(
        "the data directory is that of member {member} of cluster {cluster_id}, but its log is gone: there is no \
         group 0 in it. Replace the volume with an empty one, so that the member rejoins"
    )]
    LogGone { member: MemberId, cluster_id: String },
}

const VERSION: u8 = 4;
const VERSION_WITH_LAST_BOOT: u8 = 5;

impl Identity {
    /// The identity of a data directory that belongs to no cluster yet.
    pub fn blank(uuid: MemberUuid) -> Self {
        Self { uuid, membership: None, admin_token: 0, forgetful: false, last_boot: None, diverged: Vec::new() }
    }

    /// Checks that a member that has had the metadata still has a replica of group 0, even a damaged one. A disk that
    /// is known to have lost records may lack the replica: the member then asks the cluster for a new one.
    pub fn check_log(&self, recovered: &Recovered) -> Result<(), IdentityError> {
        match &self.membership {
            _ if self.forgetful || recovered.forgetful => Ok(()),
            Some(own)
                if !own.joining && !recovered.groups.iter().any(|group| group.key.group == RaftGroupId::META.0) =>
            {
                Err(IdentityError::LogGone { member: own.member, cluster_id: own.cluster_id.clone() })
            }
            _ => Ok(()),
        }
    }

    /// The encoding is a version and then the fields, big-endian, with a 16-bit length before each string.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = match self.last_boot {
            None => vec![VERSION],
            Some(LastBoot { boot, site }) => {
                [&[VERSION_WITH_LAST_BOOT][..], &boot.0.to_be_bytes(), &site.to_be_bytes()].concat()
            }
        };
        out.extend_from_slice(&self.uuid.0.to_be_bytes());
        out.extend_from_slice(&self.admin_token.to_be_bytes());
        out.push(u8::from(self.forgetful));
        match &self.membership {
            None => out.push(0),
            Some(m) => {
                out.push(1);
                put_str(&mut out, &m.cluster_id);
                out.extend_from_slice(&m.cluster_epoch.to_be_bytes());
                out.extend_from_slice(&m.meta_incarnation.counter.to_be_bytes());
                out.extend_from_slice(&m.meta_incarnation.nonce.to_be_bytes());
                out.extend_from_slice(&m.member.0.to_be_bytes());
                out.push(u8::from(m.joining));
                out.extend_from_slice(&m.meta_generation.to_be_bytes());
                out.extend_from_slice(&(m.peers.len() as u16).to_be_bytes());
                for peer in &m.peers {
                    put_str(&mut out, peer);
                }
            }
        }
        for DivergedReplica { key, generation, name } in &self.diverged {
            out.extend_from_slice(&key.group.to_be_bytes());
            out.extend_from_slice(&key.incarnation.counter.to_be_bytes());
            out.extend_from_slice(&key.incarnation.nonce.to_be_bytes());
            out.extend_from_slice(&generation.to_be_bytes());
            put_str(&mut out, name);
        }
        out
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, IdentityError> {
        let mut r = Reader(bytes);
        let last_boot = match r.take(1)?[0] {
            VERSION => None,
            VERSION_WITH_LAST_BOOT => Some(LastBoot { boot: BootId(r.u64()?), site: r.u32()? }),
            _ => return Err(IdentityError::Unreadable("unknown version")),
        };
        let uuid = MemberUuid(u128::from_be_bytes(r.take(16)?.try_into().expect("16 bytes")));
        let admin_token = r.u64()?;
        let forgetful = r.take(1)?[0] != 0;
        let membership = match r.take(1)?[0] {
            0 => None,
            1 => {
                let cluster_id = r.string()?;
                let cluster_epoch = r.u64()?;
                let meta_incarnation = Incarnation { counter: r.u32()?, nonce: r.u64()? };
                let member = MemberId(r.u64()?);
                let joining = r.take(1)?[0] != 0;
                let meta_generation = r.u32()?;
                let count = r.u16()?;
                let peers = (0..count).map(|_| r.string()).collect::<Result<_, _>>()?;
                Some(Membership {
                    cluster_id,
                    cluster_epoch,
                    meta_incarnation,
                    member,
                    joining,
                    meta_generation,
                    peers,
                })
            }
            _ => return Err(IdentityError::Unreadable("unknown kind of membership")),
        };
        let mut diverged = Vec::new();
        while !r.0.is_empty() {
            let key = group_key(RaftGroupId(r.u64()?), Incarnation { counter: r.u32()?, nonce: r.u64()? });
            diverged.push(DivergedReplica { key, generation: r.u32()?, name: r.string()? });
        }
        Ok(Self { uuid, membership, admin_token, forgetful, last_boot, diverged })
    }
}

fn put_str(out: &mut Vec<u8>, text: &str) {
    out.extend_from_slice(&(text.len() as u16).to_be_bytes());
    out.extend_from_slice(text.as_bytes());
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, n: usize) -> Result<&'a [u8], IdentityError> {
        let (head, tail) = self.0.split_at_checked(n).ok_or(IdentityError::Unreadable("cut short"))?;
        self.0 = tail;
        Ok(head)
    }

    fn u16(&mut self) -> Result<u16, IdentityError> {
        Ok(u16::from_be_bytes(self.take(2)?.try_into().expect("2 bytes")))
    }

    fn u32(&mut self) -> Result<u32, IdentityError> {
        Ok(u32::from_be_bytes(self.take(4)?.try_into().expect("4 bytes")))
    }

    fn u64(&mut self) -> Result<u64, IdentityError> {
        Ok(u64::from_be_bytes(self.take(8)?.try_into().expect("8 bytes")))
    }

    fn string(&mut self) -> Result<String, IdentityError> {
        let len = self.u16()? as usize;
        String::from_utf8(self.take(len)?.to_vec()).map_err(|_| IdentityError::Unreadable("text is not UTF-8"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_identity_decodes_to_itself_unless_truncated() {
        let identity = Identity {
            uuid: MemberUuid(0x0123_4567_89ab_cdef_0123_4567_89ab_cdef),
            membership: Some(Membership {
                cluster_id: "c1".into(),
                cluster_epoch: 3,
                meta_incarnation: Incarnation { counter: 2, nonce: 11 },
                member: MemberId(7),
                joining: true,
                meta_generation: 4,
                peers: vec!["a:1".into(), "b:2".into()],
            }),
            admin_token: 9,
            forgetful: true,
            last_boot: Some(LastBoot { boot: BootId(6), site: 7 }),
            diverged: Vec::new(),
        };
        let bytes = identity.encode();
        let released = Identity { last_boot: None, ..identity.clone() };
        assert_eq!(bytes[..13], [5, 0, 0, 0, 0, 0, 0, 0, 6, 0, 0, 0, 7]);
        assert_eq!(released.encode(), [&[4], &bytes[13..]].concat());
        assert_eq!(Identity::decode(&released.encode()), Ok(released));
        assert_eq!(Identity::decode(&bytes), Ok(identity));
        for cut in 0..bytes.len() {
            assert!(Identity::decode(&bytes[..cut]).is_err());
        }
    }

    #[test]
    fn a_member_uuid_is_shown_in_the_usual_format() {
        assert_eq!(
            MemberUuid(0x0123_4567_89ab_cdef_0123_4567_89ab_cdef).to_string(),
            "01234567-89ab-cdef-0123-456789abcdef"
        );
    }
}
