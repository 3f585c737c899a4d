//! The files that users bring from other brokers. Each parser gets each input.
//!
//! The parsers are private to the crates of the binary, which take long to compile. So this target includes their source
//! files, and declares the few names that those import.
#![no_main]
#![allow(dead_code, reason = "the included files do more than parse")]

extern crate self as holdfast_server;

#[path = "../../../../broker/program/commands/src/single_node/conf_files.rs"]
mod conf_files;
#[path = "../../../../broker/program/server/src/fatal_error.rs"]
mod fatal_error;
#[path = "../../../../broker/program/commands/src/single_node/kafka_settings/jaas.rs"]
mod jaas;
#[path = "../../../../broker/program/management/src/definitions/lazy_parser.rs"]
mod lazy_parser;
mod mosquitto;
#[path = "../../../../broker/program/commands/src/single_node/kafka_settings/properties.rs"]
mod properties;

#[path = "../../../../broker/program/management/src/request_guards"]
mod request_guards {
    pub mod json_memory_estimate;
}

#[path = "../../../../broker/backup/store/src"]
mod config {
    pub mod utf8_utf16_decoding;
    pub type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;
}

mod rabbitmqctl {
    pub mod plugins {
        pub const BUILT_IN: [&str; 0] = [];

        pub fn listeners_of(_plugin: &str) -> &'static [&'static str] {
            &[]
        }
    }
}

struct Unusable(String);

use holdfast_fuzz::seeds;
use serde_json::Value;

const SAMPLES: [&str; 7] = [
    include_str!("../../../clients/cases/logins/corners.acl"),
    "user ann\ntopic read a/+/#\ntopic deny a/b\npattern write %u/%c\n",
    r#"{"vhosts": [{"name": "/"}, {"name": "\u00e9"}], "users": [], "queues": [{"arguments": {"x": [1.5, null]}}]}"#,
    "# a comment\r\ndefault_user = 'a#b'\ndefault_pass = $(SET)$(UNSET) # more\ninclude other.conf\n",
    "KafkaServer { /* a */ a.PlainLoginModule required // b\n user_ann=\"p\\\"w\" user_bob='pw'; };",
    "! a comment\nlisteners = A\\://:9092,\\\n  B://:9093\nnum.partitions: 3\n",
    "amqps://ann:p%40w@[::1]:5671/%2f?heartbeat=5&verify=verify_peer&server_name_indication=a.test",
];

libfuzzer_sys::fuzz_target!(init: seeds::write(samples), |input: &[u8]| check(input));

fn samples() -> Vec<Vec<u8>> {
    let utf16 = "\u{feff}a = b\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    SAMPLES.into_iter().map(Vec::from).chain([utf16]).collect()
}

fn check(input: &[u8]) {
    let _ = holdfast_archive::Keys::parse(input, None);
    let Ok(text) = config::utf8_utf16_decoding::decode(input) else { return };
    check_definitions(&text);
    mosquitto::check(&text);
    let _ = conf_files::Conf::default().add("rabbitmq.conf", &text, &|name| (name == "SET").then(|| "$(SET)".into()));
    let _ = jaas::Jaas::parse(&text).map(|it| it.for_listener("a").users());
    properties::entries_of(&text);
    let _ = holdfast_shovel::uri::Uri::parse(&text);
}

/// The lazy parser finds the same objects as one that reads the whole file.
fn check_definitions(text: &str) {
    let Ok(definitions) = lazy_parser::Definitions::new(text.to_owned()) else { return };
    let Ok(Value::Object(lists)) = serde_json::from_str(text) else { return };
    for (kind, list) in lists {
        let objects: Vec<Value> = definitions.batches(&kind, 2).flatten().collect();
        assert_eq!(objects, list.as_array().cloned().unwrap_or_default());
    }
}
