//! A cluster of one member whose archive the test writes itself, page by page, with gaps and groups behind as it likes.

use std::collections::BTreeMap;

use holdfast_archive::{
    Archive, Author, Commit, Cut, Head, Kind, LogPosition, MissingRange, Packer, PageDraft, Salt, Shipment,
};
use holdfast_journal::EntryReader;
use holdfast_machines::ids::{Incarnation, RaftGroupId};
use holdfast_machines::{Machine, MachineVersion};

use crate::test_cluster::{Client, Cluster};

pub struct Primary {
    pub cluster: Cluster,
    pub client: Client,
    pub archive: Archive,
    pub head: Head,
    pub author: Author,
    /// These groups ship nothing.
    pub silent: Vec<RaftGroupId>,
    /// These groups ship a state instead of entries, as after a gap.
    pub compacted: Vec<RaftGroupId>,
    /// These groups ship their states without the payloads.
    pub faulty: Vec<RaftGroupId>,
    published: u64,
}

impl Primary {
    pub fn new(queues: &[&str]) -> Primary {
        let mut cluster = Cluster::ready(1);
        let mut client = cluster.client(0);
        for queue in queues {
            client.declare(&mut cluster, queue);
        }
        client.confirm_select(&mut cluster);
        let author = Author { cluster_id: "c1".into(), epoch: 1, token: 1, machine_version: MachineVersion::NEWEST.0 };
        let (archive, head) = (cluster.archive(), Head::default());
        Primary {
            cluster,
            client,
            archive,
            head,
            author,
            silent: vec![],
            compacted: vec![],
            faulty: vec![],
            published: 0,
        }
    }

    pub fn publish<T: AsRef<str>>(&mut self, queue: &str, bodies: impl IntoIterator<Item = T>) {
        for body in bodies {
            self.client.publish(&mut self.cluster, queue, body.as_ref());
            self.published += 1;
            self.client.wait_confirmed(&mut self.cluster, self.published);
        }
    }

    /// Gets and acknowledges messages.
    pub fn take(&mut self, queue: &str, count: usize) {
        for _ in 0..count {
            let tag = self.client.get(&mut self.cluster, queue).expect("a message").tag;
            self.client.ack(&mut self.cluster, tag, false);
        }
        self.client.declare(&mut self.cluster, queue);
    }

    pub fn digests(&self) -> BTreeMap<RaftGroupId, u64> {
        let host = self.cluster.member(0).host().unwrap();
        host.groups().map(|group| (group, host.machine(group).unwrap().digest())).collect()
    }

    /// Writes a page with a point of the present state.
    pub fn page(&mut self) {
        self.page_with(PageDraft::default());
    }

    pub fn page_with(&mut self, draft: PageDraft<'_>) {
        let host = self.cluster.member(0).host().unwrap();
        let place = |group| {
            let holdfast_journal::Incarnation { counter, nonce } = host.key(group).unwrap().incarnation;
            (group, LogPosition { incarnation: Incarnation { counter, nonce }, index: host.applied(group) })
        };
        let cut =
            Cut { time_ms: 1000 * self.head.next_page(), places: host.groups().map(place).collect(), ..Cut::default() };
        let recreated = |(group, place): (&RaftGroupId, &LogPosition)| MissingRange {
            group: *group,
            incarnation: place.incarnation,
            after: 0,
            to: place.index,
        };
        let lacks: Vec<MissingRange> = match self.author.epoch == self.head.author.epoch {
            true => self.head.missing_ranges(&cut).collect(),
            false => cut.places.iter().map(recreated).collect(),
        };
        let for_base = self.head.missing_base_states().map(|lack| (lack, Kind::BaseState));
        let wanted = lacks.into_iter().map(|lack| (lack, Kind::State)).chain(for_base);
        let shipments = [self.ship(wanted.filter(|(lack, _)| !self.silent.contains(&lack.group)))];
        let draft = PageDraft {
            author: self.author.clone(),
            shipments: &shipments,
            cuts: &[cut],
            overdue_ms: u64::MAX,
            ..draft
        };
        let next = self.head.next(draft).unwrap();
        assert_eq!(self.archive.commit(&next.page, Salt([0; 32])), Ok(Commit::Stored));
        self.head = next.head;
    }

    fn ship(&self, wanted: impl Iterator<Item = (MissingRange, Kind)>) -> Shipment {
        let (host, disk) = (self.cluster.member(0).host().unwrap(), self.cluster.disk(0));
        let logs = disk.recover().groups;
        let mut packer = Packer::new(self.archive.keys(), self.head.next_page(), Salt([1; 32])).with_part_bytes(4096);
        for (MissingRange { group, incarnation, after, .. }, kind) in wanted {
            let (log, machine) =
                (logs.iter().find(|log| log.key.group == group.0).unwrap(), host.machine(group).unwrap());
            if after > 0 && log.compacted <= after && !self.compacted.contains(&group) {
                packer.begin(group, incarnation, Kind::Entries, after);
                for entry in log.entries.iter().filter(|entry| entry.index > after) {
                    packer.entry(entry.index, entry.term, &disk.read(entry.location).unwrap()).unwrap();
                }
                continue;
            }
            packer.begin(group, incarnation, kind, after);
            for index in machine.live_from(after + 1).into_iter().filter(|_| !self.faulty.contains(&group)) {
                packer.payload(index, &host.payload(group, index).unwrap()).unwrap();
            }
            packer.machine(host.applied(group), host.last_term(group), &machine.snapshot()).unwrap();
        }
        let (parts, shipment) = packer.finish().unwrap();
        parts.iter().for_each(|part| self.archive.put(part).unwrap());
        shipment
    }
}
