//! Federation: an exchange or a queue of this cluster gets the messages of one in another cluster, its *upstream*.

use holdfast_wire::{FieldTable, ShortStr};

/// What a federation link knows of its local exchange or queue. It is told each at its start, and whenever it changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Local {
    /// How the exchange or queue was declared. If the upstream's is missing, it is declared in the same way.
    Declared(Declaration),
    /// All bindings that have the local exchange as their source.
    Bindings(Vec<Binding>),
    /// Whether the local queue is empty, and a consumer of priority 0 or more has room.
    Wanted(bool),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Declaration {
    /// The type of an exchange. Empty for a queue.
    pub kind: String,
    pub durable: bool,
    pub auto_delete: bool,
    pub internal: bool,
    pub arguments: FieldTable,
}

/// A binding without its ends.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Binding {
    pub key: ShortStr,
    pub arguments: FieldTable,
}
