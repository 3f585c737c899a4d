//! What each answer of S3 means.

use std::sync::Arc;

use holdfast_archive::{Archive, Creation, Error, Keys, StoreError};
use rustls::pki_types::PrivateKeyDer;

use crate::mock::{Answer, KEY_ID, Mock, SECRET, error, ok};

#[test]
fn a_write_is_create_only_and_has_three_outcomes() {
    let cases = [
        (vec![ok("")], "Ok(Created)"),
        (vec![error(503, "SlowDown"), error(500, "InternalError"), ok("")], "Ok(Created)"),
        (vec![error(412, "PreconditionFailed")], "Ok(Exists)"),
        (vec![Answer::Lost, error(412, "PreconditionFailed")], "Ok(Exists)"),
        (vec![error(409, "ConditionalRequestConflict")], "Ok(Unknown("),
        (vec![error(400, "RequestTimeout")], "Ok(Unknown("),
        (vec![Answer::Lost; 4], "Ok(Unknown("),
        (vec![error(403, "InvalidAccessKeyId")], "Err(Refused("),
        (vec![error(507, "XMinioStorageFull"); 4], "Err(Refused("),
    ];
    for (answers, expected) in cases {
        let (attempts, mock) = (answers.len(), Mock::new(answers));
        let outcome = format!("{:?}", mock.settings.open().unwrap().create("pages/1", "page".into()));
        assert!(outcome.starts_with(expected) && !outcome.contains(KEY_ID), "{outcome}");
        assert_eq!(mock.requests().len(), attempts, "{outcome}");
        for request in mock.requests() {
            assert!(
                request.starts_with("put /dr/orders/pages/1 ") && request.contains("if-none-match: *"),
                "{request}"
            );
            assert!(request.contains(&format!("credential={KEY_ID}/")) && !request.contains(SECRET), "{request}");
        }
    }
}

#[test]
fn only_a_missing_key_is_a_missing_object() {
    let cases = [
        (vec![ok("page")], "Ok(Some(b\"page\"))"),
        (vec![error(404, "NoSuchKey")], "Ok(None)"),
        (vec![error(404, "NoSuchBucket")], "Err(Refused(\"reading s3://dr/orders/pages/1: status 404 NoSuchBucket; "),
        (vec![error(403, "AccessDenied")], "Err(Refused("),
        (vec![error(301, "PermanentRedirect")], "Err(Refused("),
        (vec![error(503, "SlowDown"); 4], "Err(Unreachable("),
    ];
    for (answers, expected) in cases {
        let mock = Mock::new(answers);
        let outcome = format!("{:?}", mock.settings.open().unwrap().get("pages/1"));
        assert!(outcome.starts_with(expected) && !outcome.contains(KEY_ID), "{outcome}");
    }
}

#[test]
fn a_server_that_hangs_is_unreachable() {
    let mut mock = Mock::new(vec![Answer::Never; 4]);
    mock.settings.timeout_seconds = Some(1);
    assert!(matches!(mock.settings.open().unwrap().get("pages/1"), Err(StoreError::Unreachable(_))));
}

fn listing(names: &[&str], token: Option<&str>) -> Answer {
    let rest = "<Size>1</Size><LastModified>2026-01-01T00:00:00Z</LastModified>";
    let objects: String = names.iter().map(|it| format!("<Contents><Key>orders/{it}</Key>{rest}</Contents>")).collect();
    let token = token.map(|token| format!("<NextContinuationToken>{token}</NextContinuationToken>"));
    ok(&format!("<ListBucketResult>{objects}{}</ListBucketResult>", token.unwrap_or_default()))
}

#[test]
fn a_listing_goes_on_after_short_answers_and_must_be_in_order() {
    let pages =
        [listing(&["pages/2"], Some("a")), listing(&[], Some("b")), listing(&["pages/3", "pages/4"], Some("c"))];
    let mock = Mock::new([&pages[..], &[listing(&["pages/3", "pages/2"], None)]].concat());
    let store = mock.settings.open().unwrap();
    assert_eq!(store.list("pages/", "pages/1", 3).unwrap(), ["pages/2", "pages/3", "pages/4"]);
    let requests = mock.requests();
    assert!(requests[0].contains("start-after=orders%2fpages%2f1") && requests[2].contains("continuation-token=b"));
    assert!(matches!(store.list("pages/", "", 3), Err(StoreError::Refused(_))));
}

#[test]
fn a_deletion_that_fails_for_one_object_fails() {
    let failure = "<Error><Key>orders/pages/1</Key><Code>AccessDenied</Code><Message>no</Message></Error>";
    let mock = Mock::new(vec![ok(&format!("<DeleteResult>{failure}</DeleteResult>"))]);
    let outcome = mock.settings.open().unwrap().delete(&["pages/1".into()]);
    assert!(matches!(&outcome, Err(StoreError::Refused(why)) if why.contains("AccessDenied")), "{outcome:?}");
}

#[test]
fn a_server_that_ignores_the_condition_is_refused() {
    let mock = Mock::new(vec![ok(""), ok("")]);
    let outcome = Archive::new(mock.settings.open().unwrap(), Keys::default()).probe();
    assert!(matches!(outcome, Err(Error::Store(StoreError::Refused(_)))), "{outcome:?}");
}

#[test]
fn a_changed_access_key_is_used_at_once() {
    let mut mock = Mock::new(vec![ok(""), ok("")]);
    let write = |name: &str, value: &str| std::fs::write(mock.directory.path().join(name), value).unwrap();
    write("AWS_ACCESS_KEY_ID", "first\r\n");
    write("aws_secret_access_key", SECRET);
    mock.settings.credentials_path = Some(mock.directory.path().into());
    let store = mock.settings.open().unwrap();
    assert_eq!(store.create("probe", "x".into()), Ok(Creation::Created));
    write("AWS_ACCESS_KEY_ID", "\u{feff}second");
    assert_eq!(store.create("probe", "x".into()), Ok(Creation::Created));
    assert!(mock.requests()[0].contains("credential=first/") && mock.requests()[1].contains("credential=second/"));
}

#[test]
fn a_private_certificate_needs_its_ca_file() {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    let key = PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
    let tls = rustls::ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let tls = tls.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let tls = tls.with_single_cert(vec![made.cert.der().clone()], key).unwrap();
    let mut mock = Mock::start(vec![ok("page"); 5], Some(Arc::new(tls)));
    let outcome = mock.settings.open().unwrap().get("pages/1");
    assert!(matches!(&outcome, Err(StoreError::Refused(why)) if why.contains("caFile")), "{outcome:?}");
    let path = mock.directory.path().join("ca.crt");
    std::fs::write(&path, made.cert.pem().replace('\n', "\r\n")).unwrap();
    mock.settings.ca_file = Some(path);
    assert_eq!(mock.settings.open().unwrap().get("pages/1"), Ok(Some("page".into())));
}
