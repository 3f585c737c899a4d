//! The names by which a binding with `noLocal` recognises the publisher whose messages it leaves out.

use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::selector::NO_LOCAL_ARGUMENT;

use crate::clients::connections::session_state::Client;

impl Client {
    fn connection_name(&self) -> String {
        format!("connection {:x}-{}", self.id.boot.0, self.id.conn)
    }

    /// In the arguments of a client's binding, `true` stands for its connection.
    pub(in crate::clients) fn resolve_no_local(&self, mut arguments: Arguments) -> Arguments {
        if let Some(&Value::Bool(is_set)) = arguments.get(NO_LOCAL_ARGUMENT) {
            arguments.set(NO_LOCAL_ARGUMENT, is_set.then(|| Value::string(self.connection_name())));
        }
        arguments
    }

    pub(in crate::clients) fn has_no_local_name(&self, name: &str) -> bool {
        self.session.adapter().and_then(|adapter| adapter.no_local_id()) == Some(name) || name == self.connection_name()
    }
}
