//! The descriptors (type identifiers on the wire) of the AMQP 1.0 types that the broker supports.
//!
//! A peer may send a descriptor as a numeric code or as a symbolic name.

macro_rules! kinds {
    ($($variant:ident $code:literal $name:literal)*) => {
        /// Ordered by code, which is also the order of a message's sections.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(u8)]
        pub enum Kind { $($variant = $code,)* }

        impl Kind {
            pub(super) fn numbered(code: u64) -> Option<Self> {
                match code { $($code => Some(Self::$variant),)* _ => None }
            }

            pub(super) fn named(name: &str) -> Option<Self> {
                match name { $($name => Some(Self::$variant),)* _ => None }
            }
        }
    };
}

kinds! {
    // Performatives (§2.7), and the error that some of them carry.
    Open 0x10 "amqp:open:list"
    Begin 0x11 "amqp:begin:list"
    Attach 0x12 "amqp:attach:list"
    Flow 0x13 "amqp:flow:list"
    Transfer 0x14 "amqp:transfer:list"
    Disposition 0x15 "amqp:disposition:list"
    Detach 0x16 "amqp:detach:list"
    End 0x17 "amqp:end:list"
    Close 0x18 "amqp:close:list"
    Error 0x1d "amqp:error:list"
    // Outcomes (§3.4), and the two ends of a link (§3.5).
    Accepted 0x24 "amqp:accepted:list"
    Rejected 0x25 "amqp:rejected:list"
    Released 0x26 "amqp:released:list"
    Modified 0x27 "amqp:modified:list"
    Source 0x28 "amqp:source:list"
    Target 0x29 "amqp:target:list"
    // Transactions (§4.5).
    Coordinator 0x30 "amqp:coordinator:list"
    Declare 0x31 "amqp:declare:list"
    Discharge 0x32 "amqp:discharge:list"
    Declared 0x33 "amqp:declared:list"
    TransactionalState 0x34 "amqp:transactional-state:list"
    // SASL frames (§5.3.3). No supported mechanism needs a challenge.
    SaslMechanisms 0x40 "amqp:sasl-mechanisms:list"
    SaslInit 0x41 "amqp:sasl-init:list"
    SaslOutcome 0x44 "amqp:sasl-outcome:list"
    // Sections of a message (§3.2).
    Header 0x70 "amqp:header:list"
    DeliveryAnnotations 0x71 "amqp:delivery-annotations:map"
    MessageAnnotations 0x72 "amqp:message-annotations:map"
    Properties 0x73 "amqp:properties:list"
    ApplicationProperties 0x74 "amqp:application-properties:map"
    Data 0x75 "amqp:data:binary"
    Sequence 0x76 "amqp:amqp-sequence:list"
    Value 0x77 "amqp:amqp-value:*"
    Footer 0x78 "amqp:footer:map"
}
