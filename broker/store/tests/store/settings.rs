//! Settings and secrets. No request is sent.

use holdfast_store::{Settings, read_keys};
use serde_json::json;

use crate::mock::Mock;

#[test]
fn wrong_settings_are_refused_by_name_without_showing_a_password() {
    let cases = [
        (json!({"url": ""}), "url is empty"),
        (json!({"url": "https://me:hunter2@127.0.0.1/dr"}), "goes into endpoint"),
        (json!({"url": "s3://me:hunter2@dr/a"}), "the bucket"),
        (json!({"url": "s3://dr--eun1-az1--x-s3"}), "directory bucket"),
        (json!({"url": "s3://dr/a/../b"}), "the prefix"),
        (json!({"url": "s3://dr/a?key=hunter2"}), "the prefix"),
        (json!({"url": "s3://dr"}), "set region"),
        (json!({"url": "s3://dr", "region": "eu north"}), "region must"),
        (json!({"url": "s3://dr", "endpoint": "127.0.0.1:9000"}), "endpoint must"),
        (json!({"url": "s3://dr", "endpoint": "http://127.0.0.1:99999"}), "endpoint must"),
        (json!({"url": "s3://dr", "endpoint": "http://me:hunter2@127.0.0.1"}), "endpoint must"),
        (json!({"url": "s3://dr", "endpoint": "http://127.0.0.1", "caFile": "ca"}), "caFile needs"),
        (json!({"url": "s3://dr", "endpoint": "http://127.0.0.1", "timeoutSeconds": 0}), "timeoutSeconds"),
        (json!({"url": "s3://dr", "region": "r", "credentials": "Ambient", "credentialsPath": "k"}), "either"),
        (json!({"url": "/archive", "region": "r"}), "only for S3"),
    ];
    for (settings, expected) in cases {
        let error = serde_json::from_value::<Settings>(settings).unwrap().check().unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains("hunter2"), "{error}");
    }
    assert!(serde_json::from_value::<Settings>(json!({"url": "/archive", "bucket": "dr"})).is_err());
}

#[test]
fn an_access_key_is_required() {
    let mock = Mock::new(Vec::new());
    let cases = [
        ("", "has no AWS_ACCESS_KEY_ID"),
        ("AWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=", "has no AWS_SECRET_ACCESS_KEY"),
        ("AWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=hunter2é", "not one line of ASCII"),
        ("[a]\naws_access_key_id = a\n[b]\naws_access_key_id = b", "more than once"),
    ];
    for (file, expected) in cases {
        std::fs::write(mock.settings.credentials_path.as_ref().unwrap(), file).unwrap();
        let error = mock.settings.open().err().unwrap().to_string();
        assert!(error.contains(expected) && !error.contains("hunter2"), "{error}");
    }
}

#[test]
fn keys_are_read_from_a_mounted_secret_or_a_file() {
    let directory = tempfile::tempdir().unwrap();
    let (path, key) = (directory.path(), "ab".repeat(32));
    std::fs::create_dir(path.join("..data")).unwrap();
    std::fs::write(path.join("..data/k1"), format!("{key}\n")).unwrap();
    std::os::unix::fs::symlink("..data/k1", path.join("k1")).unwrap();
    std::fs::write(path.join(".file"), format!("k1: {key}")).unwrap();
    for path in [path, &path.join(".file")] {
        read_keys(path, Some("k1")).unwrap();
        assert!(read_keys(path, Some("k2")).is_err());
    }
}
