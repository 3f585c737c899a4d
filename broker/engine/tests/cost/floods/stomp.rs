//! The commands of STOMP.

use holdfast_engine::Protocol;
use holdfast_stomp::Stomp;

use super::member::{BOUND, BusyMember, FULL};
use super::{Flood, Login, search};

pub fn frame(command: &str, headers: &str) -> Vec<u8> {
    format!("{command}\n{headers}\nreceipt:{}\n\n\0", "r".repeat(200)).into()
}

pub fn login() -> Login {
    Login { listener: Some(Protocol::Stomp), steps: vec![b"CONNECT\naccept-version:1.2\n\n\0".into()] }
}

fn subscribe(id: u32) -> Vec<u8> {
    frame("SUBSCRIBE", &format!("destination:/amq/queue/{FULL}\nack:client\nid:{id}"))
}

fn flood_of(command: &'static str) -> Flood {
    let send = |more: &str| frame("SEND", &format!("destination:/amq/queue/{BOUND}{more}"));
    match command {
        "SEND" => Flood::same(command, send("")),
        "SUBSCRIBE" => Flood::of(command, subscribe),
        "UNSUBSCRIBE" => Flood::same(command, [subscribe(1), frame(command, "id:1")].concat()),
        "ACK" | "NACK" => {
            let request = move |number: u32, responses: &[u8]| {
                let first = String::from_utf8_lossy(&responses[..responses.len().min(2_000)]).into_owned();
                let id = first.lines().find_map(|line| line.strip_prefix("message-id:")?.strip_suffix('1'));
                frame(command, &format!("id:{}{number}", id.unwrap_or_default()))
            };
            Flood { name: command.into(), preparation: vec![subscribe(1)], request: Box::new(request) }
        }
        "BEGIN" => Flood::of(command, move |number| frame(command, &format!("transaction:{number}"))),
        "COMMIT" | "ABORT" => {
            let frames = [frame("BEGIN", "transaction:t"), send("\ntransaction:t"), frame(command, "transaction:t")];
            Flood::same(command, frames.concat())
        }
        "CONNECT" | "DISCONNECT" => Flood::same(command, frame(command, "host:/")),
        other => panic!("the command {other} needs a case here"),
    }
}

#[test]
fn no_command_takes_the_member_from_others() {
    search(BusyMember::new(), &login(), Stomp::commands().chain(["CONNECT"]).map(flood_of).collect());
}
