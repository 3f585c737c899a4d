//! Sets and watches the shovels and federation links of a test cluster.

use holdfast_amqp_codec::Method;
use holdfast_engine::admin::{
    AdminAction, AdminError, AdminReply, LinkReport, ManagementAction, ManagementReply, Vhosts,
};
use holdfast_machines::meta::{Author, Component, LinkCommand, LinkParameter, ParameterName};
use serde_json::Value;

use super::{Cluster, declare};

/// The name of a parameter in the virtual host `/`.
pub fn parameter_name(component: Component, name: &str) -> ParameterName {
    ParameterName { vhost: "/".into(), component, name: name.into() }
}

impl Cluster {
    pub fn first_alive(&self) -> usize {
        (0..self.size()).find(|at| self.is_alive(*at)).expect("a living member")
    }

    pub fn change_links(&mut self, command: LinkCommand) -> Result<AdminReply, AdminError> {
        self.admin(self.first_alive(), AdminAction::Manage(ManagementAction::ChangeLinks(command)))
    }

    /// Sets a parameter with all rights.
    pub fn put_link(&mut self, component: Component, name: &str, value: Value) {
        self.put_link_as(Author::System, component, name, value);
    }

    pub fn put_link_as(&mut self, author: Author, component: Component, name: &str, value: Value) {
        let (name, parameter) = (parameter_name(component, name), LinkParameter::new(value.to_string(), author));
        assert_eq!(self.change_links(LinkCommand::Put { name, parameter }), Ok(AdminReply::Done));
    }

    pub fn link_reports(&mut self) -> Vec<LinkReport> {
        self.link_reports_at(self.first_alive())
    }

    pub fn link_reports_at(&mut self, at: usize) -> Vec<LinkReport> {
        match self.admin(at, AdminAction::Manage(ManagementAction::Links { vhosts: Vhosts::All })) {
            Ok(AdminReply::Management(reply)) => match *reply {
                ManagementReply::Links(links) => links,
                other => panic!("{other:?} instead of links"),
            },
            other => panic!("{other:?} instead of links"),
        }
    }

    /// The ready messages and the consumers of a queue, if it exists.
    pub fn queue_counts(&mut self, queue: &str) -> Option<(u32, u32)> {
        let (mut client, mut method) = (self.client(self.first_alive()), declare(queue, true, false));
        if let Method::QueueDeclare { passive, .. } = &mut method {
            *passive = true;
        }
        let answer = client.call(self, 1, method);
        client.drop_connection(self);
        let Method::QueueDeclareOk { message_count, consumer_count, .. } = answer else { return None };
        Some((message_count, consumer_count))
    }

    /// Takes all ready messages out of a queue.
    pub fn take_all(&mut self, queue: &str) -> Vec<String> {
        let mut client = self.client(self.first_alive());
        let messages: Vec<_> = std::iter::from_fn(|| client.get(self, queue)).collect();
        if let Some(last) = messages.last() {
            client.ack(self, last.tag, true);
        }
        client.qos(self, 0);
        client.drop_connection(self);
        messages.into_iter().map(|message| message.body).collect()
    }
}
