//! SCRAM logins. The keys and proofs here were computed with Python's `hashlib`. `tests/clients` has real clients.

use holdfast_access::scram::Algorithm::Sha256;
use holdfast_access::scram::{ClientFirst, ScramError, Verifier};
use holdfast_machines::meta::{StoredPassword, UserInfo};

const VERIFIER: &str = "SCRAM-SHA-256$4096:AAAAAAAAAAAAAAAAAAAAAA==$\
                        cYb24178IFPJfwkjIWWOe5UyMYsPha0jpvVheOzD7fM=:VwyhxkJCO8QGAizhocQO03bRswvgJ9KCi+BMFMz6uvY=";
const LAST: &str = "c=biws,r=abcfc567ff77a77ec002cc97a749c8ee4de,p=XmoGnmgJ962ta3PO0ES780q2G/bRbGw6K1gU8HRWfJs=";

fn user(password: &[u8]) -> UserInfo {
    let verifier = Verifier::new(Sha256, password, [0; 16]).to_string();
    UserInfo { hash: StoredPassword { hash: "hash", verifiers: vec![&verifier] }.to_string(), tags: Vec::new() }
}

#[test]
fn a_proof_holds_only_for_its_exchange_and_the_present_password() {
    let (ann, first) = (user(b"pencil"), ClientFirst::parse(b"n,,n=ann,r=abc").unwrap());
    let verify = |unique, last: &str, now: Option<&UserInfo>| {
        first.challenge(Sha256, "ann", Some(&ann), b"secret", unique).verify(last.as_bytes(), now)
    };
    assert_eq!(verify(1, LAST, Some(&ann)).unwrap(), "v=Whtafh7YppWzHhrm+Wie9vN51jKztEs0MwdVPzx0dd8=");
    assert_eq!(verify(2, LAST, Some(&ann)), Err(ScramError::Malformed));
    assert_eq!(verify(1, LAST, Some(&user(b"changed"))), Err(ScramError::WrongPassword));
    assert_eq!(verify(1, LAST, None), Err(ScramError::UnknownUser));
    for length in 0..LAST.len() {
        assert_eq!(verify(1, &LAST[..length], Some(&ann)), Err(ScramError::Malformed));
    }
}

#[test]
fn a_first_message_that_asks_for_more_than_a_login_is_malformed() {
    let long = format!("n,,n=ann,r={}", "a".repeat(4096));
    for message in
        ["", "n,,n=ann", "n,,n=ann,r=", "p=tls-unique,,n=ann,r=a", "n,a=bob,n=ann,r=a", "n,,m=x,n=ann,r=a", &long]
    {
        assert!(ClientFirst::parse(message.as_bytes()).is_none(), "{message}");
    }
    assert_eq!(ClientFirst::parse(b"y,,n=a=2Cb=3D2C,r=a,more=1").unwrap().name, "a,b=2C");
}

#[test]
fn an_imported_verifier_is_within_the_bounds_of_kafka() {
    assert_eq!(Verifier::new(Sha256, b"pencil", [0; 16]).to_string(), VERIFIER);
    assert_eq!(VERIFIER.parse::<Verifier>().unwrap().to_string(), VERIFIER);
    for (right, wrong) in [("4096", "4095"), ("4096", "16385"), ("256", "512"), ("AAAA", ""), ("==", "==\n")] {
        assert!(VERIFIER.replace(right, wrong).parse::<Verifier>().is_err(), "{wrong}");
    }
}
