//! Keeps the state and flow control of AMQP 1.0 sessions (§2.5), and writes their outgoing frames.
//!
//! The code calls these sessions lanes, because "session" already means the broker's state of a whole connection. The
//! broker uses the client's numbers for sessions and handles.

use std::collections::{BTreeMap, VecDeque};

use holdfast_session::Refusal;
use holdfast_session::adapter::Session;

use crate::codec::{Kind, OutValue, Value, write_frame};
use crate::error::{over_limit, required, unexpected};

/// Credit and the socket limit what a client sends. Each `flow` renews the window.
const WINDOW: u32 = i32::MAX as u32;
pub(crate) const ACCEPTED: OutValue = OutValue::Composite(Kind::Accepted, &[]);

/// The numbers by which the client and the session know a link.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LinkNumbers {
    /// The number of its lane, which frames carry in their header.
    pub lane: u16,
    /// The client's number for it within that lane (§2.6.2).
    pub handle: u32,
    /// Its channel of the broker's session. The client never sees it.
    pub channel: u16,
}

/// A delivery, as the session knows it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unsettled {
    pub channel: u16,
    pub tag: u64,
}

/// A lane's flow control counts frames (§2.5.6), while the credit of its links counts messages.
#[derive(Debug, Default)]
pub(crate) struct Lane {
    /// The channel of each handle.
    pub channels: BTreeMap<u32, u16>,
    /// `next-incoming-id`: the number of the client's next `transfer` frame.
    pub next_incoming: u32,
    /// `next-outgoing-id`: that of the broker's next one.
    pub next_outgoing: u32,
    /// How many more transfer frames the client accepts.
    pub window: u32,
    /// The channels that wait for the window, in turn.
    pub stalled: VecDeque<u16>,
    /// The next `delivery-id`. All links of the lane share the sequence.
    pub next_delivery: u32,
    /// By delivery id.
    pub unsettled: BTreeMap<u32, Unsettled>,
    /// The client has ended it, and gets the response when its links have ended.
    pub is_ending: bool,
}

/// Consecutive deliveries of the client that one `disposition` will accept.
#[derive(Clone, Copy, Debug)]
struct Accepted {
    lane: u16,
    first: u32,
    last: u32,
}

#[derive(Debug, Default)]
pub(crate) struct Transport {
    pub lanes: BTreeMap<u16, Lane>,
    /// The smaller of both sides' `max-frame-size`.
    pub max_frame_bytes: usize,
    /// Bytes of deliveries that wait for a window or for credit.
    pub parked_bytes: usize,
    accepted: Option<Accepted>,
    /// The buffer in which frames are encoded, kept to save an allocation for each.
    scratch: Vec<u8>,
}

/// The most sessions, links and transactions of a connection.
pub(crate) fn max_channels(session: &Session) -> u16 {
    Some(session.config().channel_max).filter(|max| *max > 0).unwrap_or(u16::MAX)
}

impl Transport {
    /// A lane on which the client may send frames.
    pub fn lane(&mut self, lane: u16) -> Result<&mut Lane, Refusal> {
        let open = self.lanes.get_mut(&lane).filter(|it| !it.is_ending);
        open.ok_or_else(|| unexpected(format!("no session has begun on channel {lane}")))
    }

    pub fn channel_of(&mut self, lane: u16, handle: Value) -> Result<u16, Refusal> {
        let handle = required("handle", handle.uint())?;
        let channel = self.lane(lane)?.channels.get(&handle).copied();
        channel.ok_or_else(|| unexpected(format!("no link is attached with handle {handle}")))
    }

    /// Responds at once, since the engine knows nothing of lanes.
    pub fn begin(&mut self, lane: u16, begin: Value, session: &mut Session) -> Result<(), Refusal> {
        let ([_, next, window], max) = (begin.fields(), max_channels(session));
        if lane > max {
            return Err(over_limit(format!("channel {lane} is above the channel-max of {max}")));
        }
        let (next_incoming, window) =
            (required("next-outgoing-id", next.uint())?, required("incoming-window", window.uint())?);
        if self.lanes.insert(lane, Lane { next_incoming, window, ..Lane::default() }).is_some() {
            return Err(unexpected(format!("a session has begun on channel {lane} already")));
        }
        // `remote-channel`, `next-outgoing-id`, `incoming-window`, `outgoing-window`, `handle-max` (§2.7.2).
        let fields = [
            OutValue::Ushort(lane),
            OutValue::Uint(0),
            OutValue::Uint(WINDOW),
            OutValue::Uint(WINDOW),
            OutValue::Uint(max.into()),
        ];
        self.send(lane, Kind::Begin, &fields, session);
        Ok(())
    }

    /// Responds to the client's `end`, if the lane's last link is gone.
    pub fn finish_ending(&mut self, lane: u16, session: &mut Session) {
        if self.lanes.get(&lane).is_some_and(|it| it.is_ending && it.channels.is_empty()) {
            self.lanes.remove(&lane);
            self.send(lane, Kind::End, &[], session);
        }
    }

    /// Pending acceptances leave first, so that a `detach` or `close` never overtakes them.
    pub fn send(&mut self, lane: u16, kind: Kind, fields: &[OutValue], session: &mut Session) {
        self.flush(session);
        write_frame(lane, kind, fields, 0, &mut self.scratch);
        session.write(&self.scratch);
        self.scratch.clear();
        self.scratch.shrink_to(256);
    }

    /// The payload is written by itself, which saves copying it into the frame's buffer.
    pub fn send_transfer(&mut self, lane: u16, fields: &[OutValue], payload: &[u8], mut write: impl FnMut(&[u8])) {
        write_frame(lane, Kind::Transfer, fields, payload.len(), &mut self.scratch);
        write(&self.scratch);
        write(payload);
        self.scratch.clear();
    }

    /// `link` has the fields from `handle` on.
    pub fn send_flow(&mut self, lane: u16, link: &[OutValue], session: &mut Session) {
        let Some(state) = self.lanes.get(&lane) else { return };
        let own = [state.next_incoming, WINDOW, state.next_outgoing, WINDOW].map(OutValue::Uint);
        self.send(lane, Kind::Flow, &[&own, link].concat(), session);
    }

    /// Settles a delivery of the client, unless it came settled and so has no id.
    pub fn dispose(&mut self, lane: u16, id: Option<u32>, state: OutValue, session: &mut Session) {
        let Some(id) = id else { return };
        if !matches!(state, OutValue::Composite(Kind::Accepted, _)) {
            return self.send(
                lane,
                Kind::Disposition,
                &[OutValue::Bool(true), OutValue::Uint(id), OutValue::Null, OutValue::Bool(true), state],
                session,
            );
        }
        match &mut self.accepted {
            Some(range) if range.lane == lane && range.last.checked_add(1) == Some(id) => range.last = id,
            _ => {
                self.flush(session);
                self.accepted = Some(Accepted { lane, first: id, last: id });
            }
        }
    }

    /// Sends the `disposition` for the deliveries that were accepted since the last one.
    pub fn flush(&mut self, session: &mut Session) {
        if let Some(Accepted { lane, first, last }) = self.accepted.take() {
            let fields =
                [OutValue::Bool(true), OutValue::Uint(first), OutValue::Uint(last), OutValue::Bool(true), ACCEPTED];
            self.send(lane, Kind::Disposition, &fields, session);
        }
    }
}
