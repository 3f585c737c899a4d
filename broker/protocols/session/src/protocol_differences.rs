//! Flags for the broker behaviour that differs between client protocols, such as consumer credit instead of prefetch.
//! Shared code checks these flags, and never which protocol a client speaks.

/// The default is that of AMQP 0-9-1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Needs {
    /// The client grants each consumer's credit, instead of a prefetch.
    pub credit: bool,
    /// Each publish and call gets its own result, as a [`crate::adapter::amqp1_links::LinkEvent`]. A refused publish
    /// does not end its channel, and a failed channel never ends the connection.
    pub individual_results: bool,
    /// The first exchange is SASL, so other bytes count as a refused login.
    pub sasl: bool,
    /// Deliveries keep what only their publisher's protocol can express. See [`crate::amqp1_preserved_fields`].
    pub original_form: bool,
    /// String bodies keep their encoding, since the protocol decodes them itself.
    pub encoded_strings: bool,
    /// A message that was only released has a delivery count of 0.
    pub uncounted_releases: bool,
    /// Each delivery has its [`crate::QueuePosition`], by which a redelivery is recognised.
    pub positions: bool,
    /// Confirms do not wait for the transient queues of other members. Those of a dead member stay bound for seconds,
    /// which would hold up a protocol whose acknowledgements leave in order.
    pub prompt_confirms: bool,
    /// After a clean close, the broker closes the socket. Otherwise it leaves that to the client.
    pub broker_closes_socket: bool,
    /// A member that is full says so with 320, since the client would give up at 530 without trying another member.
    pub retriable_limits: bool,
}
