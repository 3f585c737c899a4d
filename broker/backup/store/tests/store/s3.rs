//! The handling of each response of S3.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use holdfast_archive::{Archive, Creation, Error, Keys, StoreError};
use holdfast_store::ReadRetry;
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use rustls::pki_types::PrivateKeyDer;

use crate::mock::{KEY_ID, Mock, MockResponse, SECRET, error, ok};

#[test]
fn a_write_is_create_only_and_has_three_outcomes() {
    let cases = [
        (vec![ok("")], "Ok(Created)"),
        (vec![error(503, "SlowDown"), error(500, "InternalError"), ok("")], "Ok(Created)"),
        (vec![error(412, "PreconditionFailed")], "Ok(Exists)"),
        (vec![MockResponse::Lost, error(412, "PreconditionFailed")], "Ok(Exists)"),
        (vec![error(409, "ConditionalRequestConflict")], "Ok(Unknown("),
        (vec![error(400, "RequestTimeout")], "Ok(Unknown("),
        (vec![MockResponse::Lost; 4], "Ok(Unknown("),
        (vec![error(403, "InvalidAccessKeyId")], "Err(Refused("),
        (vec![error(507, "XMinioStorageFull"); 4], "Err(Refused("),
    ];
    for (answers, expected) in cases {
        let (attempts, mock) = (answers.len(), Mock::new(answers));
        let outcome = format!("{:?}", mock.settings.open().unwrap().create("pages/1", "page".into()));
        assert!(outcome.starts_with(expected) && !outcome.contains(KEY_ID), "{outcome}");
        assert_eq!(mock.requests().len(), attempts, "{outcome}");
        for request in mock.requests() {
            // Object Lock demands it.
            assert!(
                request.contains("x-amz-checksum-sha256: nmaxwprz3yvdjxmrb35hl4irquikdioevgr3ehpcmnq="),
                "{request}"
            );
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
fn a_stalled_request_is_repeated_and_a_server_that_hangs_is_unreachable() {
    let mut mock = Mock::new(vec![MockResponse::Never, ok("page"), ok("page"), ok("page")]);
    mock.settings.timeout_seconds = Some(1);
    assert_eq!(mock.settings.open().unwrap().get("pages/1"), Ok(Some("page".into())));
    let mut mock = Mock::new(vec![MockResponse::Lost, MockResponse::Lost, MockResponse::Lost, MockResponse::Never]);
    mock.settings.timeout_seconds = Some(1);
    assert!(matches!(mock.settings.open().unwrap().get("pages/1"), Err(StoreError::Unreachable(_))));
}

#[test]
fn a_patient_reader_rides_out_throttling_up_to_its_limit_but_not_a_refusal() {
    let busy = vec![error(503, "SlowDown"); 4];
    let answers = [&busy[..], &[ok("page")], &busy, &[listing(&["pages/1"], None), error(403, "AccessDenied")], &busy];
    let mock = Mock::new(answers.concat());
    let open = |limit| mock.settings.open_with(Some(ReadRetry { limit, report: |_| {} })).unwrap();
    let store = open(Duration::from_secs(60));
    assert_eq!(store.get_all(&["pages/1".into()]), Ok(vec![Some("page".into())]));
    assert_eq!(store.list("pages/", "", 5).unwrap(), ["pages/1"]);
    assert!(matches!(store.get("pages/1"), Err(StoreError::Refused(_))));
    assert!(matches!(open(Duration::ZERO).get("pages/1"), Err(StoreError::Unreachable(_))));
}

#[test]
fn an_error_has_the_message_of_the_service_without_secrets() {
    let arn = "arn:aws:kms:eu-north-1:111122223333:key/1234abcd";
    for (status, code, message, expected) in [
        (
            403,
            "AccessDenied",
            format!("no kms:Decrypt on &quot;{arn}&quot;"),
            format!("\"{arn}\"); check the bucket's KMS"),
        ),
        (400, "KMS.DisabledException", "disabled".into(), "KMS.DisabledException (disabled); check".into()),
        (
            403,
            "InvalidAccessKeyId",
            format!("{KEY_ID}\n{SECRET}"),
            "([redacted] [redacted]); the credentials are".into(),
        ),
    ] {
        let body = format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>");
        let mock = Mock::new(vec![MockResponse::Status(status, body)]);
        let store = mock.settings.open().unwrap();
        let said = store.get("pages/1").unwrap_err().to_string();
        assert!(said.contains(&expected), "{said}");
        std::fs::remove_file(mock.settings.credentials_path.as_ref().unwrap()).unwrap();
        assert!(store.get("pages/1").unwrap_err().to_string().contains("pages/1: no credentials: "));
    }
}

pub fn listing(names: &[&str], token: Option<&str>) -> MockResponse {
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

/// A server whose self-signed certificate is the `caFile`.
fn self_signed(name: &str, until_year: i32, is_ca: IsCa) -> Mock {
    let (mut params, key) = (CertificateParams::new([name.to_owned()]).unwrap(), KeyPair::generate().unwrap());
    (params.is_ca, params.not_after) = (is_ca, rcgen::date_time_ymd(until_year, 1, 1));
    let certificate = params.self_signed(&key).unwrap();
    let tls = rustls::ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let tls = tls.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let tls = tls.with_single_cert(vec![certificate.der().clone()], PrivateKeyDer::Pkcs8(key.serialize_der().into()));
    let mut mock = Mock::start(vec![ok("page"); 5], Some(Arc::new(tls.unwrap())));
    let path = mock.directory.path().join("ca.crt");
    std::fs::write(&path, certificate.pem().replace('\n', "\r\n")).unwrap();
    mock.settings.ca_file = Some(path);
    mock
}

#[test]
fn a_self_signed_certificate_must_be_the_ca_file_and_valid() {
    const CA: IsCa = IsCa::Ca(BasicConstraints::Unconstrained);
    let refused = |mock: &Mock, cause: &str| {
        let outcome = mock.settings.open().unwrap().get("pages/1");
        assert!(matches!(&outcome, Err(StoreError::Refused(why)) if why.contains(cause)), "{outcome:?}");
    };
    let other = self_signed("other.test", 3000, CA);
    refused(&other, "not valid for name");
    refused(&self_signed("127.0.0.1", 2001, CA), "expired");
    for (is_ca, wrong_file) in [(IsCa::NoCa, None), (CA, other.settings.ca_file.clone())] {
        let mut mock = self_signed("127.0.0.1", 3000, is_ca);
        assert_eq!(mock.settings.open().unwrap().get("pages/1"), Ok(Some("page".into())));
        mock.settings.ca_file = wrong_file;
        refused(&mock, "caFile");
    }
}

#[test]
fn requests_are_tunnelled_through_the_proxy() {
    let (mut mock, proxy) = (self_signed("127.0.0.1", 3000, IsCa::NoCa), TcpListener::bind("127.0.0.1:0").unwrap());
    mock.settings.proxy = Some(format!("http://{}", proxy.local_addr().unwrap()));
    let address = mock.settings.endpoint.as_ref().unwrap().replace("https://", "");
    let (expected, (tell, asked)) = (format!("CONNECT {address} "), std::sync::mpsc::channel());
    std::thread::spawn(move || {
        let (client, server) = (proxy.accept().unwrap().0, TcpStream::connect(address).unwrap());
        let head = BufReader::new(&client).lines().map_while(Result::ok).take_while(|line| !line.is_empty());
        tell.send(head.collect::<String>()).unwrap();
        (&client).write_all(b"HTTP/1.1 200 OK\r\n\r\n").unwrap();
        std::thread::scope(|scope| {
            scope.spawn(|| std::io::copy(&mut &client, &mut &server));
            scope.spawn(|| std::io::copy(&mut &server, &mut &client));
        });
    });
    assert_eq!(mock.settings.open().unwrap().get("pages/1"), Ok(Some("page".into())));
    assert!(asked.try_recv().unwrap().starts_with(&expected));
}
