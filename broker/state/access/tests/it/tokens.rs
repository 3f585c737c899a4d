//! JWT verification. `tests/authentication` has tokens of an independent library, with every algorithm.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use holdfast_access::{Identity, KeySet, ScopeRules, Source, Token, TokenError, TokenRules};
use ring::hmac;
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};

const ISSUER: &str = "https://id.test";
const NOW_S: u64 = 1000;

fn pair(seed: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
}

fn jwk(seed: u8) -> Value {
    json!({ "kty": "OKP", "crv": "Ed25519", "kid": seed.to_string(), "x": BASE64.encode(pair(seed).public_key()) })
}

/// A null removes a field.
fn changed(mut object: Value, changes: Value) -> Value {
    let fields = object.as_object_mut().unwrap();
    fields.extend(changes.as_object().unwrap().clone());
    fields.retain(|_, value| !value.is_null());
    object
}

fn signed<S: AsRef<[u8]>>(header: Value, claims: Value, sign: impl Fn(&[u8]) -> S) -> String {
    let usual = json!({ "iss": ISSUER, "aud": "mq", "sub": "ann", "exp": NOW_S + 1, "scope": "openid mq.read:*/a" });
    let parts = [changed(json!({ "alg": "EdDSA", "kid": "1" }), header), changed(usual, claims)];
    let message = parts.map(|part| BASE64.encode(part.to_string())).join(".");
    format!("{message}.{}", BASE64.encode(sign(message.as_bytes())))
}

fn token(claims: Value) -> String {
    signed(json!({}), claims, |message| pair(1).sign(message))
}

fn rules() -> TokenRules {
    TokenRules {
        source: Source::Issuer(ISSUER.into()),
        audience: "mq".into(),
        username_claims: vec!["email".into()],
        scopes: Some(ScopeRules {
            prefix: "mq.".into(),
            claims: ["realm.roles", "https://a.test/roles", "access.my.app.roles"].map(Into::into).into(),
            aliases: [("Shop Team".into(), vec!["mq.write:*/b".into()])].into(),
        }),
        closes_on_expiry: true,
        ..TokenRules::default()
    }
}

fn verify(text: &str, rules: &TokenRules) -> Result<Identity, String> {
    let keys = KeySet::parse(&json!({ "keys": [jwk(0), jwk(1)] }).to_string()).unwrap();
    let token = Token::parse(text.as_bytes()).filter(|_| Token::resembles(text.as_bytes())).ok_or("no token")?;
    token.verify(ISSUER, &keys, rules, NOW_S * 1000).map_err(TokenError::into_reason)
}

#[test]
fn each_bad_token_is_refused_with_its_reason() {
    let by = |seed: u8, header: Value| signed(header, json!({}), |message| pair(seed).sign(message));
    let public_as_secret = hmac::Key::new(hmac::HMAC_SHA256, pair(1).public_key().as_ref());
    for (text, reason) in [
        (token(json!({ "exp": NOW_S })), "expired 0 s ago"),
        (token(json!({ "email": "a@a.test", "email_verified": false })), "`email_verified` is false"),
        (token(json!({ "email": "a@a.test", "email_verified": "false" })), "`email_verified` is false"),
        (token(json!({ "exp": null })), "no valid claim `exp`"),
        (token(json!({ "exp": "never" })), "no valid claim `exp`"),
        (token(json!({ "nbf": NOW_S + 61 })), "not valid for another 61 s"),
        (token(json!({ "nbf": "soon" })), "`nbf` is not a number"),
        (token(json!({ "aud": ["a\nb"] })), r#"audience is ["a\nb"], expected "mq""#),
        (token(json!({ "aud": [] })), "audience is []"),
        (token(json!({ "aud": null })), "no valid claim `aud`"),
        (token(json!({ "iss": "https://id.test/" })), r#"issuer is "https://id.test/""#),
        (token(json!({ "sub": "" })), "no user name"),
        (token(json!({ "scope": "rabbitmq.read:*/*" })), r#"have ["rabbitmq.read:*/*"]"#),
        (token(json!({ "scope": ["x mq.tag:administrator"] })), "`mq.read:VHOST/NAME`"),
        (signed(json!({ "alg": "none" }), json!({}), |_| b""), r#"algorithm is "none""#),
        (signed(json!({}), json!({}), |_| b""), "signature does not match"),
        (signed(json!({ "alg": "HS256" }), json!({}), |it| hmac::sign(&public_as_secret, it)), r#"is "HS256""#),
        (by(1, json!({ "alg": "ES256" })), "its key is for EdDSA"),
        (by(1, json!({ "crit": ["x"], "x": 1 })), "malformed"),
        (by(2, json!({})), "signature does not match"),
        (by(2, json!({ "kid": "2", "jwk": jwk(2) })), r#"key "2" is not among"#),
    ] {
        let said = verify(&text, &rules()).expect_err(reason);
        assert!(said.contains(reason) && !said.contains("eyJ"), "{reason}: {said}");
    }
    verify(&by(1, json!({ "kid": null })), &rules()).unwrap();
}

#[test]
fn no_damaged_token_is_accepted() {
    let text = token(json!({}));
    for at in 0..text.len() {
        let other = if &text[at..=at] == "A" { "B" } else { "A" };
        for damaged in [&text[..at], &format!("{}{other}{}", &text[..at], &text[at + 1..])] {
            assert!(verify(damaged, &rules()).is_err(), "{damaged}");
        }
    }
}

#[test]
fn names_and_expiry_come_from_the_claims() {
    for (claims, name) in [
        (json!({ "nbf": NOW_S + 60, "aud": ["account", "mq"] }), "ann"),
        (json!({ "email": "ann@a.test", "exp": 1001.0 }), "ann@a.test"),
        (json!({ "sub": null, "client_id": "orders", "padding": "x".repeat(40_000) }), "orders"),
    ] {
        let identity = verify(&(token(claims) + "\r\n"), &rules()).unwrap();
        assert_eq!((&*identity.name, identity.expires_ms), (name, Some(1_001_000)));
    }
    let keeping = TokenRules { closes_on_expiry: false, ..rules() };
    assert_eq!(verify(&token(json!({})), &keeping).unwrap().expires_ms, None);
    assert!(verify(&token(json!({ "exp": NOW_S })), &keeping).is_err());
}

#[test]
fn scopes_are_found_in_each_form_of_claim() {
    for claims in [
        json!({ "scope": ["mq.read:*/a", "mq.write:*/b"], "roles": "mq.read:*/*" }),
        json!({ "realm": { "roles": ["Shop Team", 7] } }),
        json!({ "realm": { "roles": { "mq": ["write:*/b"], "other": ["read:*/*"] } } }),
        json!({ "https://a.test/roles": "x mq.write:*/b" }),
        json!({ "access": { "my.app": { "roles": ["mq.write:*/b"] } } }),
        json!({ "authorization": { "permissions": [{}, { "scopes": ["mq.write:*/b"] }] } }),
    ] {
        let identity = verify(&token(claims.clone()), &rules()).unwrap();
        assert_eq!(identity.scopes().unwrap().texts(), ["write:*/b", "read:*/a"], "{claims}");
    }
}

#[test]
fn a_token_that_the_api_server_accepts_is_refused() {
    let (own, other, api) = ("holdfast:shop/a", "holdfast:shop/b", "https://kubernetes.default.svc");
    let rules = TokenRules { source: Source::ServiceAccount, audience: own.into(), ..TokenRules::default() };
    let accepts =
        |aud: &[&str]| verify(&token(json!({ "aud": aud, "sub": "system:serviceaccount:a:b" })), &rules).is_ok();
    assert!(accepts(&[own]) && accepts(&[other, own]));
    assert!(!accepts(&[api]) && !accepts(&[own, api]) && !accepts(&[other]));
}

#[test]
fn only_public_signing_keys_count() {
    for changes in [
        json!({ "use": "enc" }),
        json!({ "key_ops": ["encrypt"] }),
        json!({ "alg": "HS256" }),
        json!({ "kty": "oct", "k": "c2VjcmV0" }),
        json!({ "kty": "RSA", "n": "_".repeat(172), "e": "AQAB" }),
        json!({ "crv": "X25519" }),
    ] {
        assert!(KeySet::parse(&json!({ "keys": [changed(jwk(1), changes)] }).to_string()).unwrap().is_empty());
    }
    for garbage in ["", "<html>", "{}", "[]", r#"{"keys": [1]}"#] {
        assert!(KeySet::parse(garbage).is_err(), "{garbage}");
    }
}

#[test]
fn an_incomplete_key_does_not_spoil_its_set() {
    let keys = [changed(jwk(0), json!({ "kty": null })), json!(1), changed(jwk(1), json!({ "key_ops": ["verify"] }))];
    assert!(!KeySet::parse(&json!({ "keys": keys }).to_string()).unwrap().is_empty());
}

#[test]
fn an_unverified_claim_is_not_inserted_into_a_scope() {
    for is_verified in [true, false] {
        let claims =
            json!({ "scope": "mq.read:*/{phone_number}", "phone_number": "1", "phone_number_verified": is_verified });
        let identity = verify(&token(claims), &rules()).unwrap();
        assert_eq!(identity.scopes().unwrap().texts() == ["read:*/1"], is_verified);
    }
}

#[test]
fn a_client_id_can_stand_for_the_audience_but_does_not_override_one() {
    let rules = TokenRules { audience_claim: Some("client_id"), additional_audiences: vec!["app".into()], ..rules() };
    for (client, audience, is_accepted) in [
        (Some("mq"), None, true),
        (Some("app"), None, true),
        (Some("app"), Some("mq"), true),
        (Some("app"), Some("other"), false),
        (Some("other"), None, false),
        (None, Some("mq"), false),
        (None, None, false),
    ] {
        let result = verify(&token(json!({ "client_id": client, "aud": audience })), &rules);
        assert_eq!(result.is_ok(), is_accepted, "{client:?} {audience:?}: {result:?}");
    }
}
