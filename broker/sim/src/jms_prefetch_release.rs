//! Simulates a JMS consumer that prefetches messages and returns them unread. Checks that this never makes a message
//! reach the queue's delivery limit.
//!
//! It runs at the end of the profile `amqp1`. It takes one message for each AMQP 1.0 link, as `JmsTemplate.receive()`
//! does, and releases the rest. Nothing fails meanwhile, since the deliveries of a lost connection do count.

use holdfast_machines::field_table::{Arguments, Value};
use holdfast_machines::meta::ApplyTo;

use crate::Violation;
use crate::client::{JMS_QUEUE, Role};
use crate::diverged_disks_scenario::until;
use crate::run::settle;
use crate::shovels::policy;
use crate::world::World;

pub(crate) fn receive_one_by_one(world: &mut World) -> Result<(), Violation> {
    let limit = Arguments::from([("delivery-limit", Value::I64(1))]);
    let request = world.admin_request(0, policy(JMS_QUEUE, ApplyTo::Queues, limit))?;
    until(world, "the delivery limit is set", |world| world.admin_response(request).is_some_and(Result::is_ok))?;
    let producer = world.add_client_as(101, JMS_QUEUE, Role::Producer { total: 40, eagerness: 80, confirms: 100 });
    until(world, "the messages for JMS are accepted", |world| world.clients[producer].is_done())?;
    world.add_client_as(102, JMS_QUEUE, Role::Consumer { prefetch: 10 });
    settle(world)
}
