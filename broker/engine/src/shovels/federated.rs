//! The federation links that policies and upstreams ask for, and what each is told of its local exchange or queue.

use holdfast_queue::ids::QueueId;
use holdfast_queue::meta::MetaMachine;
use holdfast_queue::queue::QueueMachine;
use holdfast_shovel::federation::Local;
use holdfast_shovel::plan::LinkName;

use crate::shovels::definitions::Definition;

pub(super) fn links(_: &MetaMachine) -> Vec<(LinkName, Definition)> {
    Vec::new()
}

pub(super) fn local(_: &LinkName, _: &MetaMachine, _: Option<(QueueId, &QueueMachine)>) -> Option<Local> {
    None
}
