//! Encodes a member's status reports on its shovels and federation links.

use holdfast_machines::codec::{Codec, DecodeError, Reader, Writer};
use holdfast_shovel::link_config::{LinkKind, LinkName};
use holdfast_shovel::status::{Counts, Problem, Status};

use crate::stats::{LinkTotals, OwnLink};

fn encode_name(LinkName { vhost, name, kind }: &LinkName, out: &mut Writer) {
    vhost.encode(out);
    name.encode(out);
    out.u8(LinkTotals::place_of_kind(kind) as u8);
    if let LinkKind::Exchange { local, upstream } | LinkKind::Queue { local, upstream } = kind {
        local.encode(out);
        upstream.encode(out);
    }
}

fn decode_name(input: &mut Reader) -> Result<LinkName, DecodeError> {
    let (vhost, name) = Codec::decode(input)?;
    let kind = match input.u8()? {
        0 => LinkKind::Shovel,
        1 => LinkKind::Exchange { local: Codec::decode(input)?, upstream: Codec::decode(input)? },
        2 => LinkKind::Queue { local: Codec::decode(input)?, upstream: Codec::decode(input)? },
        tag => return Err(DecodeError::UnknownTag { what: "kind of a link", tag }),
    };
    Ok(LinkName { vhost, name, kind })
}

fn encode_status(status: &Status, out: &mut Writer) {
    let Status { state, problem, source_uri, destination_uri, counts, pending, backlog, remaining, repeats_nothing } =
        status;
    out.u8(LinkTotals::place_of_state(*state) as u8);
    problem.clone().map(|Problem { cause, advice }| (cause, advice)).encode(out);
    source_uri.encode(out);
    destination_uri.encode(out);
    [counts.forwarded, counts.duplicates, counts.dropped, *pending].iter().for_each(|count| count.encode(out));
    backlog.encode(out);
    remaining.encode(out);
    repeats_nothing.encode(out);
}

fn decode_status(input: &mut Reader) -> Result<Status, DecodeError> {
    let tag = input.u8()?;
    let unknown = DecodeError::UnknownTag { what: "state of a link", tag };
    Ok(Status {
        state: LinkTotals::STATES.get(usize::from(tag)).ok_or(unknown)?.0,
        problem: Option::decode(input)?.map(|(cause, advice)| Problem { cause, advice }),
        source_uri: Codec::decode(input)?,
        destination_uri: Codec::decode(input)?,
        counts: Counts {
            forwarded: Codec::decode(input)?,
            duplicates: Codec::decode(input)?,
            dropped: Codec::decode(input)?,
        },
        pending: Codec::decode(input)?,
        backlog: Codec::decode(input)?,
        remaining: Codec::decode(input)?,
        repeats_nothing: Codec::decode(input)?,
    })
}

impl Codec for OwnLink {
    fn encode(&self, out: &mut Writer) {
        encode_name(&self.name, out);
        encode_status(&self.status, out);
        self.forwarded.encode(out);
        self.since_ms.encode(out);
    }

    fn decode(input: &mut Reader) -> Result<Self, DecodeError> {
        let (name, status) = (decode_name(input)?, decode_status(input)?);
        Ok(Self { name, status, forwarded: Codec::decode(input)?, since_ms: Codec::decode(input)? })
    }
}
