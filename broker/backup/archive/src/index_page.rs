//! Defines the index pages of the backup archive, which list the uploaded data and the points in time that can be
//! restored (recovery points).
//!
//! The pages are numbered, and serve as the archive's commit records.

use holdfast_machines::codec::{Codec, DecodeError, Reader, Writer};

use crate::compress_and_encrypt::FIRST_FORMAT;
use crate::index_page_encoding::codec_struct;
use crate::{Digest, FORMAT, Head, OwnershipTransition, Point, PointRef, Shipment};

/// The cluster that writes the archive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Author {
    pub cluster_id: String,
    /// With a new epoch the archive forgets all groups, and begins a base.
    pub epoch: u64,
    /// Random. The coordinator commits it to the metadata before it writes: see [`Head::check_author`].
    pub token: u64,
    /// The cluster's machine version. No entry or state up to this page needs a newer one.
    pub machine_version: u32,
}

/// Pages that hold a whole state of every group. A reader needs no page from before them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Base {
    pub first_page: u64,
    /// The lowest page number in the name of a part that is listed from `first_page` on.
    pub first_part: u64,
    /// The size of the whole states until the next base, before compression.
    pub bytes: u64,
    /// The first point that is past all its states.
    pub complete: PointRef,
}

/// A point with a name. Retention keeps it, and its base.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backup {
    pub name: String,
    pub base: Base,
    pub point: PointRef,
}

/// Made by [`Head::next`]. Its changes apply in the order of its fields.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    pub number: u64,
    /// [`Page::digest`] of the page before.
    pub previous: Digest,
    /// The newest full page, which may be this one.
    pub full_page: u64,
    /// In a *full* page, the head before it.
    pub before: Option<Box<Head>>,
    /// The newest point before this page, so that a time is found by bisection.
    pub newest: Option<PointRef>,
    /// The newest exact point before this page.
    pub exact: Option<PointRef>,
    pub author: Author,
    pub begins_base: bool,
    pub shipments: Vec<Shipment>,
    pub points: Vec<Point>,
    pub released: Vec<String>,
    pub kept: Vec<Backup>,
    /// Retention gives up the bases before this page; 0 gives up none.
    pub keep_from: u64,
    pub transition: OwnershipTransition,
}

impl Page {
    /// The hash of the page's content, before it is sealed.
    pub fn digest(&self) -> Digest {
        Digest::of(&[&self.to_bytes()])
    }

    /// The oldest format that can hold the page.
    pub fn format(&self) -> u8 {
        let has_shared = self.before.as_ref().is_some_and(|head| !head.sharing.pages.is_empty())
            || self.shipments.iter().any(|shipment| !shipment.shared.is_empty());
        if has_shared { FORMAT } else { FIRST_FORMAT }
    }
}

codec_struct! {
    Author { cluster_id, epoch, token, machine_version }
    Base { first_page, first_part, bytes, complete }
    Backup { name, base, point }
}

/// Format 2 only appends to format 1, so that older pages keep their digests. Nothing may follow a page in its input.
impl Codec for Page {
    fn encode(&self, out: &mut Writer) {
        self.number.encode(out);
        self.previous.encode(out);
        self.full_page.encode(out);
        self.before.encode(out);
        self.newest.encode(out);
        self.exact.encode(out);
        self.author.encode(out);
        self.begins_base.encode(out);
        self.shipments.encode(out);
        self.points.encode(out);
        self.released.encode(out);
        self.kept.encode(out);
        self.keep_from.encode(out);
        self.transition.encode(out);
        if self.format() > FIRST_FORMAT {
            self.before.iter().for_each(|head| head.sharing.encode(out));
            self.shipments.iter().for_each(|shipment| shipment.shared.encode(out));
        }
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let mut page = Page {
            number: Codec::decode(input)?,
            previous: Codec::decode(input)?,
            full_page: Codec::decode(input)?,
            before: Codec::decode(input)?,
            newest: Codec::decode(input)?,
            exact: Codec::decode(input)?,
            author: Codec::decode(input)?,
            begins_base: Codec::decode(input)?,
            shipments: Codec::decode(input)?,
            points: Codec::decode(input)?,
            released: Codec::decode(input)?,
            kept: Codec::decode(input)?,
            keep_from: Codec::decode(input)?,
            transition: Codec::decode(input)?,
        };
        if input.remaining() > 0 {
            if let Some(head) = &mut page.before {
                head.sharing = Codec::decode(input)?;
            }
            for shipment in &mut page.shipments {
                shipment.shared = Codec::decode(input)?;
            }
        }
        Ok(page)
    }
}
