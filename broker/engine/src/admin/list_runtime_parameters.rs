//! Lists the RabbitMQ-style runtime parameters that define shovels and federation.

use holdfast_machines::meta::{Component, LinkParameter, MetaMachine, ParameterName};

use crate::admin::Vhosts;

pub(super) fn listed_link_parameters(
    vhosts: &Vhosts,
    only: Option<&(Component, String)>,
    metadata: Option<&MetaMachine>,
) -> Vec<(ParameterName, LinkParameter)> {
    let Some(meta) = metadata else { return Vec::new() };
    let owned = |(vhost, component, name, parameter): (&str, Component, &str, &LinkParameter)| {
        (ParameterName { vhost: vhost.to_owned(), component, name: name.to_owned() }, parameter.clone())
    };
    let Some((component, name)) = only else {
        return meta.link_parameters().filter(|(vhost, ..)| vhosts.include(vhost)).map(owned).collect();
    };
    let found = |(vhost, _)| Some(owned((vhost, *component, name, meta.link_parameter(vhost, *component, name)?)));
    vhosts.within(meta).into_iter().filter_map(found).collect()
}
