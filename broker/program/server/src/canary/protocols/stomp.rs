//! Tests the member's own STOMP listener by sending a message to a test queue and receiving it back.
//!
//! The probe uses STOMP 1.2 and this member's canary queue.

use holdfast_machines::meta::CANARY_VHOST;

use super::{Probe, ProbeError, Progress, Transport};
use crate::canary::credentials::USER;

pub(super) async fn run(probe: &mut Probe<'_>) -> Result<(), ProbeError> {
    let Probe { transport, login, body, awaited, .. } = probe;
    let (secret, destination) = (&login.secret, format!("destination:/amq/queue/{}", login.queue));
    let connect = format!("CONNECT\naccept-version:1.2\nhost:{CANARY_VHOST}\nlogin:{USER}\npasscode:{secret}\n\n\0");
    transport.send(connect.as_bytes()).await?;
    next(transport).await?;

    transport.send(format!("SUBSCRIBE\nid:0\n{destination}\n\n\0").as_bytes()).await?;
    transport.send(format!("SEND\n{destination}\npersistent:true\nreceipt:sent\n\n{body}\0").as_bytes()).await?;
    let mut progress = Progress::default();
    while let Some(missing) = progress.missing() {
        **awaited = missing;
        let frame = next(transport).await?;
        progress.is_confirmed |= frame.starts_with("RECEIPT");
        progress.is_delivered |= frame.starts_with("MESSAGE") && frame.ends_with(body.as_str());
    }

    // The next probe's message must not go to this subscription.
    **awaited = "response to DISCONNECT";
    transport.send(b"UNSUBSCRIBE\nid:0\n\n\0DISCONNECT\nreceipt:end\n\n\0").await?;
    while !next(transport).await?.starts_with("RECEIPT") {}
    Ok(())
}

async fn next(transport: &mut Transport) -> Result<String, ProbeError> {
    loop {
        if let Some(end) = transport.input.iter().position(|byte| *byte == 0) {
            let frame = String::from_utf8_lossy(&transport.take(end + 1).await?[..end]).trim().to_owned();
            return match frame.starts_with("ERROR") {
                true => Err(ProbeError::Response(frame.replace('\n', " "))),
                false => Ok(frame),
            };
        }
        transport.receive().await?;
    }
}
