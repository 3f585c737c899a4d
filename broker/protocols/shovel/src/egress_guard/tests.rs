use super::*;

/// Who may.
#[derive(Debug, PartialEq)]
enum May {
    Nobody,
    Administrators,
    All,
}

use May::{Administrators, All, Nobody};

fn guard(allow: &str) -> Guard {
    Guard {
        allow: allow.split_whitespace().map(|rule| rule.parse().unwrap()).collect(),
        amqp_port: 5672,
        member_ports: vec![5680, 5690, 15672],
        secrets_path: "/secrets/".into(),
        secret_names: vec!["up".into()],
    }
}

fn who(check: impl Fn(AuthorRole) -> Result<(), Problem>) -> May {
    match (check(AuthorRole::Administrator), check(AuthorRole::Policymaker)) {
        (Ok(()), Ok(())) => All,
        (Ok(()), Err(_)) => Administrators,
        (Err(_), Err(_)) => Nobody,
        (Err(problem), Ok(())) => panic!("only policymakers may: {problem:?}"),
    }
}

fn who_may_set(allow: &str, uri: &str) -> May {
    who(|role| guard(allow).check_uri(&Uri::parse(uri).unwrap(), role))
}

fn who_may_dial(allow: &str, host: &str, address: &str) -> May {
    let uri = Uri::parse(&format!("amqp://{host}")).unwrap();
    who(|role| guard(allow).check_address(&uri, SocketAddr::new(address.parse().unwrap(), uri.port()), role))
}

#[test]
fn no_name_and_no_wide_entry_opens_a_forbidden_address_in_any_spelling() {
    let wide = "*:* *.mq.test:* a.mq.test:5672 0.0.0.0/0:* [::/0]:* 96.0.0.0/3:* 169.0.0.0/8:* [64:ff9b::/96]:*";
    let forbidden = "127.0.0.1 127.255.255.254 ::1 0.0.0.0 0.1.2.3 :: 169.254.169.254 169.254.0.0 fe80::1 febf::1 224.0.0.1 \
                     239.255.255.255 255.255.255.255 ff02::1 100.100.100.200 168.63.129.16 192.0.0.192 fd00:ec2::254 \
                     fd20:ce::254 ::ffff:127.0.0.1 ::ffff:7f00:1 ::ffff:0.0.0.0 ::ffff:169.254.169.254 ::127.0.0.1 \
                     ::ffff:0:127.0.0.1 64:ff9b::169.254.169.254 64:ff9b:1::7f00:1 2002:a9fe:a9fe:: 2002:7f00:1::1";
    for address in forbidden.split_whitespace() {
        let host = if address.contains(':') { format!("[{address}]") } else { address.into() };
        assert_eq!(who_may_set(wide, &format!("amqp://{host}")), Nobody, "{address}");
        assert_eq!(who_may_dial(wide, "a.mq.test", address), Nobody, "{address}");
    }
    for address in ["10.0.0.1", "126.255.255.255", "128.0.0.0", "169.255.0.0", "fd00::1", "64:ff9b::203.0.113.1"] {
        assert_eq!(who_may_dial(wide, "a.test", address), All, "{address}");
        assert_eq!(who_may_dial("", "a.test", address), Administrators, "{address}");
    }
    for host in ["127.1", "2130706433", "0x7f000001", "0X7F.1", "0177.0.0.1", "127.0.0.1.", "0", "a..b", "localhost.:1"]
    {
        assert_eq!(who_may_set(wide, &format!("amqp://{host}")), Nobody, "{host}");
    }
}

#[test]
fn a_uri_is_refused_if_no_dial_could_pass() {
    for (allow, uri, expected) in [
        ("", "amqp://", All),
        ("", "amqp:///other", All),
        ("", "amqp://user:password@localhost", All),
        ("", "amqp://localhost:5673", Nobody),
        ("", "amqps://localhost", Nobody),
        ("", "amqp://a.localhost", Nobody),
        ("", "amqp://127.0.0.1", Nobody),
        ("", "amqp://a.test", Administrators),
        ("a.test", "amqp://A.Test.", All),
        ("A.TEST.", "amqps://a.test", All),
        ("a.test", "amqp://a.test:5673", Administrators),
        ("a.test", "amqp://b.a.test", Administrators),
        ("*.mq.test:5671", "amqps://a.b.mq.test", All),
        ("*.mq.test:5671", "amqp://a.mq.test", Administrators),
        ("*.mq.test:5671", "amqps://mq.test", Administrators),
        ("*.mq.test:5671", "amqps://evilmq.test", Administrators),
        ("*.mq.test:5671", "amqps://a.mq.test.evil.test", Administrators),
        ("10.8.0.0/16:5672-5674", "amqp://10.8.255.255:5674", All),
        ("10.8.0.0/16:5672-5674", "amqp://[::ffff:10.8.0.1]", All),
        ("10.8.0.0/16:5672-5674", "amqp://10.9.0.0", Administrators),
        ("10.8.0.0/16:5672-5674", "amqp://resolved-later.test", All),
        ("10.8.0.0/16:5672-5674", "amqp://resolved-later.test:5675", Administrators),
        ("[fd00::/8]", "amqp://[fd12::1]", All),
        ("127.0.0.0/8:*", "amqp://localhost:5673", All),
        ("[::1]:5673", "amqp://localhost:5673", All),
        ("localhost:5673", "amqp://localhost:5673", All),
        ("localhost:5673", "amqp://127.0.0.1:5673", Nobody),
        ("169.254.7.0/24", "amqp://169.254.7.1", All),
        ("0.0.0.0 224.0.0.1", "amqp://0.0.0.0", Nobody),
        ("0.0.0.0 224.0.0.1", "amqp://224.0.0.1", Nobody),
        ("*:* 127.0.0.0/8:*", "amqp://a.test:5690", Nobody),
        ("*:* 127.0.0.0/8:*", "amqp://127.0.0.1:15672", Nobody),
        ("a.test:5670-5690", "amqp://a.test:5680", Nobody),
        ("a.test:5680", "amqp://a.test:5680", All),
    ] {
        assert_eq!(who_may_set(allow, uri), expected, "{uri} with {allow}");
    }
}

#[test]
fn a_resolved_address_must_be_in_the_network_that_let_its_name_pass() {
    for (allow, host, address, expected) in [
        ("10.8.0.0/16", "a.test", "10.8.0.1", All),
        ("10.8.0.0/16", "a.test", "::ffff:10.8.0.1", All),
        ("10.8.0.0/16", "a.test", "10.9.0.1", Administrators),
        ("10.8.0.0/16:1 10.9.0.0/16:2", "a.test:1", "10.9.0.1", Administrators),
        ("127.0.0.1:1", "a.test:1", "127.0.0.1", All),
        ("127.0.0.1:1", "localhost:1", "::1", Nobody),
        ("localhost:1", "localhost:1", "169.254.0.1", Nobody),
        ("10.0.0.0/8:*", "a.test:5690", "10.0.0.1", Nobody),
    ] {
        assert_eq!(who_may_dial(allow, host, address), expected, "{host} at {address} with {allow}");
    }
}

#[test]
fn files_are_for_administrators_and_only_of_listed_secrets() {
    for option in ["password_file", "cacertfile", "certfile", "certfile=up/crt&keyfile"] {
        let may = |file: &str| who_may_set("*", &format!("amqps://a.test?{option}={file}"));
        assert_eq!((may("up/tls.key"), may("/secrets/up/.key")), (Administrators, Administrators), "{option}");
        let outside = "key up up/ up/. up/.. up/..data up/../../tls/tls.key up/a/b up/a%00 other/key /up/key \
                       /secretsup/key /secrets/../up/key /etc/holdfast/tls/tls.key";
        outside.split_whitespace().for_each(|file| assert_eq!(may(file), Nobody, "{option}={file}"));
    }
    assert_eq!(guard("").path_of("up/key").unwrap(), "/secrets/up/key");
    assert_eq!(who_may_set("", "amqp://user@localhost?password_file=up/key"), Nobody);
}

#[test]
fn the_entry_that_a_refusal_advises_works() {
    for uri in ["amqp://a.test", "amqps://[fd00::1]", "amqp://localhost:1", "amqp://[fe80::1]", "amqp://a.test:5690"] {
        let problem = guard("").check_uri(&Uri::parse(uri).unwrap(), AuthorRole::Policymaker).unwrap_err();
        assert_eq!(who_may_set(problem.advice.split('"').nth(1).unwrap(), uri), All, "{problem:?}");
    }
}

#[test]
fn only_valid_entries_are_accepted() {
    for line in include_str!("entries.txt").lines().filter(|line| !line.starts_with('#')) {
        let (verdict, entries) = line.split_once(' ').unwrap();
        entries.split(' ').for_each(|entry| assert_eq!(entry.parse::<Rule>().is_ok(), verdict == "valid", "{entry}"));
    }
}
