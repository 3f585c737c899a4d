//! The CSI identity service, which the controller and every node serve.

use crate::DRIVER;
use crate::grpc::Methods;
use crate::protocol::{
    BoolValue, Empty, GetPluginCapabilitiesResponse, GetPluginInfoResponse, Kind, PluginCapability, ProbeResponse,
    plugin,
};

#[must_use]
pub fn methods(methods: Methods) -> Methods {
    methods
        .add("/csi.v1.Identity/GetPluginInfo", |_: Empty| async {
            let vendor_version = env!("CARGO_PKG_VERSION").to_owned();
            Ok(GetPluginInfoResponse { name: DRIVER.to_owned(), vendor_version })
        })
        .add("/csi.v1.Identity/GetPluginCapabilities", |_: Empty| async { Ok(capabilities()) })
        .add("/csi.v1.Identity/Probe", |_: Empty| async {
            Ok(ProbeResponse { ready: Some(BoolValue { value: true }) })
        })
}

fn capabilities() -> GetPluginCapabilitiesResponse {
    let service = |kind| PluginCapability { service: Some(Kind { r#type: kind }), volume_expansion: None };
    let online = PluginCapability { service: None, volume_expansion: Some(Kind { r#type: plugin::EXPANSION_ONLINE }) };
    GetPluginCapabilitiesResponse {
        capabilities: vec![
            service(plugin::CONTROLLER_SERVICE),
            service(plugin::VOLUME_ACCESSIBILITY_CONSTRAINTS),
            online,
        ],
    }
}
