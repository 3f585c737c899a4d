//! Tests the parsing of hand-written Secret values.

use super::*;

#[test]
fn a_hash_counts_before_a_password_and_an_empty_password_is_none() {
    let (plain, hash) = (|it: &str| Some(Password::Plain(it.into())), |it: &str| Some(Password::Hash(it.into())));
    let wrapped = format!("{}\r\n{}\n", &HASH[..20], &HASH[20..]);
    let imported = |key: &str, value: &[u8]| Imported::from_secret(&secret(&[("username", b"u\n"), (key, value)]));
    let table: [(&str, &[u8], _); 5] = [
        ("other", b"", None),
        ("password", b"\n", None),
        ("password", b"\xef\xbb\xbf s3cret\r\n", plain(" s3cret")),
        ("passwordHash", wrapped.as_bytes(), hash(HASH)),
        ("passwordHash", b"$argon2id$v=19$x\n", hash("$argon2id$v=19$x")),
    ];
    for (key, value, password) in table {
        assert!(imported(key, value) == Ok(Imported { username: "u".into(), password }), "{key} {value:?}");
    }
    let both = secret(&[("username", b"u"), ("password", b"s3cret"), ("passwordHash", b"")]);
    assert!(Imported::from_secret(&both).is_ok_and(|it| it.password == hash("")));
    for (key, value) in [("password", "s3cret\nmore"), ("passwordHash", "s3cret"), ("username", "")] {
        let why = imported(key, value.as_bytes()).err().expect("a refusal").to_string();
        assert!(why.contains(&format!("key {key} ")) && !why.contains("s3cret"), "{why}");
    }
    assert!(Imported::from_secret(&Secret::default()).is_err_and(|why| why.to_string().contains("username")));
}

#[test]
fn uris_are_split_and_trimmed_and_never_shown() {
    let declared = |key: &str, value: &[u8]| {
        let uris = secret(&[(key, value)]);
        let inputs = Inputs { uris: Some(&uris), ..Inputs::default() };
        let comparison = spec::<FederationSpec>(json!({})).compare(&inputs, &Listed::default());
        let comparison = comparison.map_err(|error| error.to_string())?;
        assert!(!format!("{comparison:?}").contains("amqp:"));
        Ok::<_, String>(requests(comparison).remove(0).body.expect("a body")["value"]["uri"].take())
    };
    assert_eq!(declared("uri", b"\xef\xbb\xbfamqp://a\r\n"), Ok(json!("amqp://a")));
    assert_eq!(declared("uri", b"amqp://a, amqp://b\r\namqp://c,"), Ok(json!(["amqp://a", "amqp://b", "amqp://c"])));
    let refused: [(&str, &[u8], &str); 4] = [
        ("url", b"amqp://a", "missing"),
        ("uri", b" \n", "empty"),
        ("uri", b"\xff\xfea\0", "UTF-8"),
        ("uri", b"amqp://u:a,s3cret@b", "%2C"),
    ];
    for (key, value, part) in refused {
        assert!(declared(key, value).is_err_and(|why| why.contains(part) && !why.contains("s3cret")), "{part}");
    }
}

#[test]
fn only_a_team_may_not_name_localhost() {
    let is_taken = |uri: &str, mark| {
        let uris = secret(&[("uri", uri.as_bytes())]);
        let inputs = Inputs { uris: Some(&uris), mark, ..Inputs::default() };
        spec::<FederationSpec>(json!({})).compare(&inputs, &Listed::default()).is_ok()
    };
    for uri in
        ["amqp://localhost", "amqp://u:p@LocalHost:5672/v", "amqp://:5672/v", "amqp://a,amqp://localhost?heartbeat=1"]
    {
        assert!(is_taken(uri, None) && !is_taken(uri, Some("namespace:t")), "{uri}");
    }
    for uri in ["amqp://", "amqp:///localhost", "amqps://localhost:p@mq.example.com"] {
        assert!(is_taken(uri, Some("namespace:t")), "{uri}");
    }
}
