//! Kafka's protocol without a cluster. The simulator's profile `kafka` and tests/clients cover the rest.

mod batches;
mod cleaner;
mod coordinator;
mod groups;
mod quotas;
mod requests;
mod stored_groups;
mod topics;
mod transactions;
mod wire;
