//! Ends a connection that has its own client id, and keeps its socket open.
//!
//! ActiveMQ's resource adapter removes such a connection whenever it returns to its pool, and then logs in again on the
//! same socket. Other connections end with their sockets, which costs less.

use holdfast_amqp_codec::ReplyCode;
use holdfast_session::Refusal;
use holdfast_session::adapter::Session;
use holdfast_session::jms::JmsCall;
use sha2::{Digest, Sha256};

use crate::codec::ConnectionInfo;
use crate::codec::fields::Field;
use crate::connection::{CONTROL_CHANNEL, Continuation, OpenWire, Phase, Progress};
use crate::error::JmsError;

/// Recognises a user name and a password, without keeping the password.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct LoginDigest([u8; 32]);

impl LoginDigest {
    pub fn of(info: &ConnectionInfo, session: &Session) -> Self {
        let mut login = session.config().tag_seed.to_be_bytes().to_vec();
        info.user.write(&mut login);
        info.password.write(&mut login);
        Self(Sha256::digest(login).into())
    }
}

impl OpenWire {
    /// Called once the connection's consumers, sends and commits have ended.
    pub(crate) fn log_out(&mut self, session: &mut Session) -> Progress {
        self.transactions.discard_open();
        self.temporary.delete_all(session);
        JmsCall::ReleaseClientId.send(CONTROL_CHANNEL, session);
        (self.phase, self.client.has_own_id) = (Phase::LoggedIn, false);
        self.wait_for(CONTROL_CHANNEL, Continuation::LoggedOut)
    }

    /// Follows a logout, or a client id that was refused.
    pub(crate) fn log_in_again(&mut self, info: &ConnectionInfo, session: &mut Session) -> Result<Progress, JmsError> {
        if LoginDigest::of(info, session) == self.client.login {
            self.client.is_reconnect = info.is_reconnect;
            return self.claim(info, session);
        }
        let text = "a socket keeps the user and password of its first login: use a new connection for others";
        let refusal = self.ending.insert(Refusal::new(ReplyCode::ConnectionForced, text));
        // A client with failover repeats the login on its next socket.
        if self.client.replays_sends() { Ok(Progress::Overlaps) } else { Err(refusal.clone().into()) }
    }
}
