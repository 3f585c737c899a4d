//! The behaviour that is specific to Google Cloud Storage and Azure Blob Storage.

use std::process::Command;
use std::sync::LazyLock;

use holdfast_archive::{Creation, StoreError};
use holdfast_store::{Credentials, Settings};
use serde_json::json;

use crate::mock::{Mock, MockResponse, error, ok};
use crate::s3::listing;
use crate::settings::encodings;

const GOOGLE: &str = "gs://dr/orders";
const AZURE: &str = "az://acme/backups/orders";

/// Whether the calling test must be skipped.
fn lacks_openssl() -> bool {
    if Command::new("openssl").arg("version").output().is_ok() {
        return false;
    }
    holdfast_support::skip("openssl");
    true
}

fn service_account(id: &str) -> String {
    static KEY: LazyLock<String> = LazyLock::new(|| {
        let made = Command::new("openssl").args(["genpkey", "-algorithm", "RSA"]).output();
        String::from_utf8(made.expect("openssl is installed").stdout).unwrap()
    });
    format!("{:#}\n", json!({ "private_key": *KEY, "private_key_id": id, "client_email": "archive@example.test" }))
}

/// A server, and a mounted Secret with keys for both services.
fn mock(url: &str, answers: Vec<MockResponse>) -> Mock {
    let mut mock = Mock::new(answers);
    std::fs::write(mock.directory.path().join("GOOGLE_SERVICE_ACCOUNT_KEY"), service_account("1")).unwrap();
    std::fs::write(mock.directory.path().join("AZURE_STORAGE_KEY"), "a2V5MQ==\n").unwrap();
    (mock.settings.url, mock.settings.credentials_path) = (url.into(), Some(mock.directory.path().into()));
    mock
}

#[test]
fn a_write_has_the_condition_of_its_service() {
    if lacks_openssl() {
        return;
    }
    for (url, answers, expected) in [
        (GOOGLE, vec![error(429, "SlowDown"), ok("")], "Ok(Created)"),
        (GOOGLE, vec![MockResponse::Lost, error(412, "PreconditionFailed")], "Ok(Exists)"),
        (GOOGLE, vec![error(403, "AccessDenied")], "Err(Refused("),
        (AZURE, vec![error(503, "ServerBusy"), ok("")], "Ok(Created)"),
        (AZURE, vec![MockResponse::Lost, error(409, "BlobAlreadyExists")], "Ok(Exists)"),
        (AZURE, vec![error(412, "ConditionNotMet")], "Ok(Exists)"),
        (AZURE, vec![error(409, "BlobImmutableDueToPolicy")], "Ok(Exists)"),
        (AZURE, vec![error(500, "OperationTimedOut"); 4], "Ok(Unknown("),
        (AZURE, vec![error(409, "ContainerBeingDeleted")], "Err(Refused("),
    ] {
        let (attempts, mock) = (answers.len(), mock(url, answers));
        let outcome = format!("{:?}", mock.settings.open().unwrap().create("pages/1", "page".into()));
        assert!(outcome.starts_with(expected) && mock.requests().len() == attempts, "{url}: {outcome}");
        let needed = match url {
            GOOGLE => ["put /dr/orders%2fpages%2f1 ", "x-goog-if-generation-match: 0", "authorization: bearer ey"],
            _ => ["put /acme/backups/orders/pages/1 ", "if-none-match: *", "authorization: sharedkey acme:"],
        };
        assert!(mock.requests().iter().all(|it| needed.iter().all(|text| it.contains(text))), "{:?}", mock.requests());
    }
}

#[test]
fn a_missing_bucket_is_no_missing_object_and_errors_give_the_cause() {
    if lacks_openssl() {
        return;
    }
    let denied = |inner: &str| MockResponse::Status(403, format!("<Error>{inner}</Error>"));
    for (url, answer, expected) in [
        (GOOGLE, ok("page"), "Ok(Some(b\"page\"))"),
        (GOOGLE, error(404, "NoSuchKey"), "Ok(None)"),
        (GOOGLE, error(404, "NoSuchBucket"), "gs://dr/orders/pages/1: status 404 NoSuchBucket; create the bucket"),
        (GOOGLE, denied("<Message>No</Message><Details>lacks objects.get</Details>"), "(lacks objects.get); check"),
        (AZURE, error(404, "BlobNotFound"), "Ok(None)"),
        (
            AZURE,
            error(404, "ContainerNotFound"),
            "az://acme/backups/orders/pages/1: status 404 ContainerNotFound; create",
        ),
        (AZURE, error(409, "BlobArchived"), "online access tier"),
        (AZURE, denied("<Code>AuthenticationFailed</Code><Message>No\nRequestId:1</Message>"), "(No); the credentials"),
    ] {
        let mock = mock(url, vec![answer]);
        let outcome = format!("{:?}", mock.settings.open().unwrap().get("pages/1"));
        assert!(outcome.contains(expected), "{outcome}");
    }
}

#[test]
fn google_lists_after_a_name_and_deletes_one_by_one() {
    if lacks_openssl() {
        return;
    }
    let mock =
        mock(GOOGLE, vec![listing(&["pages/2"], None), error(404, "NoSuchKey"), ok(""), error(404, "NoSuchBucket")]);
    let store = mock.settings.open().unwrap();
    assert_eq!(store.list("pages/", "pages/1", 3).unwrap(), ["pages/2"]);
    assert!(mock.requests()[0].contains("start-after=orders%2fpages%2f1"));
    assert_eq!(store.delete(&["pages/1".into(), "pages/2".into()]), Ok(()));
    assert!(matches!(store.delete(&["pages/3".into()]), Err(StoreError::Refused(_))));
}

#[test]
fn keys_are_read_for_each_request_in_any_encoding_and_never_quoted() {
    if lacks_openssl() {
        return;
    }
    for (url, good, bad, cause) in [
        (GOOGLE, service_account("2"), "\"hunter2\"", "is not a service account key"),
        (
            AZURE,
            "export azure_storage_key='a2V5Mg==' # new\n".into(),
            "AZURE_STORAGE_KEY=sig=hunter2;",
            "not a connection",
        ),
    ] {
        for bytes in encodings(&good) {
            let mut mock = Mock::new(vec![ok("")]);
            mock.settings.url = url.into();
            assert!(mock.settings.open().is_err(), "the keys of S3 are of no use");
            let path = mock.settings.credentials_path.as_ref().unwrap();
            std::fs::write(path, bytes).unwrap();
            let store = mock.settings.open().unwrap();
            assert_eq!(store.create("probe", "x".into()), Ok(Creation::Created));
            std::fs::write(path, bad).unwrap();
            let said = store.get("probe").unwrap_err().to_string();
            assert!(said.contains(cause) && !said.contains("hunter2"), "{said}");
        }
    }
}

/// The test starts itself with an environment in which each token service, fallbacks included, is its own server.
#[test]
fn a_workload_identity_gets_one_token_for_many_requests() {
    const SETTINGS: &str = "HOLDFAST_TEST_AMBIENT";
    if let Ok(settings) = std::env::var(SETTINGS) {
        let store = serde_json::from_str::<Settings>(&settings).unwrap().open().unwrap();
        assert_eq!(store.get("pages/1"), Ok(Some("page".into())));
        assert!(store.get("pages/2").unwrap_err().to_string().ends_with("([redacted])"));
        return;
    }
    for (url, asked) in [(GOOGLE, "get /computemetadata/v1/instance/"), (AZURE, "post /tenant/oauth2/v2.0/token ")] {
        let tokens = Mock::new(vec![ok(r#"{"access_token": "t0ken", "expires_in": 3600}"#)]);
        let bucket = Mock::new(vec![ok("page"), MockResponse::Status(400, "t0ken".into())]);
        let (address, file) = (tokens.settings.endpoint.clone().unwrap(), tokens.directory.path().join("token"));
        std::fs::write(&file, "assertion").unwrap();
        let settings = Settings {
            url: url.into(),
            credentials: Credentials::Ambient,
            credentials_path: None,
            ..bucket.settings.clone()
        };
        let child = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", "gcs_and_azure::a_workload_identity_gets_one_token_for_many_requests"])
            .env_clear()
            .env(SETTINGS, json!(settings).to_string())
            .envs(["GCE_METADATA_HOST", "GCE_METADATA_IP"].map(|name| (name, address.replace("http://", ""))))
            .envs(["AZURE_AUTHORITY_HOST", "IDENTITY_ENDPOINT"].map(|name| (name, format!("{address}/"))))
            .envs([("AZURE_CLIENT_ID", "client"), ("AZURE_TENANT_ID", "tenant")])
            .env("AZURE_FEDERATED_TOKEN_FILE", file)
            .output()
            .unwrap();
        assert!(child.status.success(), "{}", String::from_utf8_lossy(&child.stdout));
        assert!(tokens.requests()[0].starts_with(asked), "{:?}", tokens.requests());
        assert!(bucket.requests()[1].contains("authorization: bearer t0ken"));
    }
}

#[test]
fn google_deletes_the_objects_after_those_that_it_refuses() {
    if lacks_openssl() {
        return;
    }
    let names: Vec<String> = (0..100).map(|number| format!("pages/{number}")).collect();
    let mock = mock(GOOGLE, names.iter().map(|_| error(403, "RetentionPolicyNotMet")).collect());
    assert!(matches!(mock.settings.open().unwrap().delete(&names), Err(StoreError::Refused(_))));
    assert_eq!(mock.requests().len(), names.len());
}
