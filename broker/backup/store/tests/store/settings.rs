//! Settings and secrets.

use holdfast_store::{Settings, read_keys};
use serde_json::json;

use crate::mock::{Mock, MockResponse};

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
        (json!({"url": "s3://dr", "region": "r", "proxy": "http://me:hunter2@127.0.0.1"}), "proxy must"),
        (json!({"url": "s3://dr", "endpoint": "http://127.0.0.1", "proxy": "http://127.0.0.1"}), "proxy needs"),
        (json!({"url": "s3://dr", "endpoint": "http://127.0.0.1", "addressingStyle": "VirtualHosted"}), "host name"),
        (json!({"url": "s3://dr", "endpoint": "http://[::1]", "addressingStyle": "VirtualHosted"}), "host name"),
        (json!({"url": "/archive", "region": "r"}), "for object storage"),
        (json!({"url": "gs://dr", "region": "r"}), "only for S3"),
        (json!({"url": "az://acme/backups", "addressingStyle": "Path"}), "only for S3"),
        (json!({"url": "gs://me:hunter2@dr"}), "the bucket"),
        (json!({"url": "az://backups"}), "az://ACCOUNT/CONTAINER"),
        (json!({"url": "az://backups@acme.blob.test/orders"}), "az://ACCOUNT/CONTAINER"),
        (json!({"url": "az://acme/Backups"}), "lower-case"),
        (json!({"url": "az://acme/backups/a?sig=hunter2"}), "the prefix"),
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
        ("[a]\naws_access_key_id = a\n[b]\naws_access_key_id = b", "several profiles"),
        ("aws_access_key_id = a\naws_access_key_id = b", "more than once"),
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

pub fn encodings(text: &str) -> [Vec<u8>; 2] {
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    [text.into(), windows.encode_utf16().flat_map(u16::to_le_bytes).collect()]
}

#[test]
fn comments_profiles_and_encodings_give_the_same_credentials() {
    let files = [
        "export AWS_ACCESS_KEY_ID=\"id\" # ours\nAWS_SECRET_ACCESS_KEY=se#cret\t# new\n#AWS_SESSION_TOKEN=old\n",
        "[other]\naws_session_token = t\n[default]\naws_access_key_id = id ; ours\naws_secret_access_key = se#cret\n",
        "[default]\nregion = r\n[only]\naws_access_key_id = id\naws_secret_access_key = 'se#cret'\n",
    ];
    for file in files.into_iter().flat_map(encodings) {
        // The response is redacted whole only if the secret was read exactly.
        let mock = Mock::new(vec![MockResponse::Status(400, "se#cret".into())]);
        std::fs::write(mock.settings.credentials_path.as_ref().unwrap(), file).unwrap();
        let said = mock.settings.open().unwrap().get("probe").unwrap_err().to_string();
        assert!(said.ends_with("([redacted])"), "{said}");
        let request = &mock.requests()[0];
        assert!(request.contains("credential=id/") && !request.contains("security-token"), "{request}");
    }
}

#[test]
fn comments_wrapping_and_encodings_give_the_same_key() {
    let directory = tempfile::tempdir().unwrap();
    let (secret, file) = (directory.path(), directory.path().join(".file"));
    // The raw key begins like UTF-16.
    std::fs::write(secret.join("k1"), b"a\0".repeat(16)).unwrap();
    let clean = Ok(read_keys(secret, None).unwrap());
    let (hex, base64) = ("6100".repeat(16), "YQBhAGEA".repeat(5) + "YQA=");
    let wrapped = |key: &str, at: usize| format!("{}\n  {}\n", &key[..at], &key[at..]);
    for value in [format!("{base64} # new: 1\n"), format!("# ours\n\"{hex}\""), wrapped(&hex, 60), wrapped(&base64, 40)]
    {
        for bytes in encodings(&value) {
            std::fs::write(secret.join("k1"), bytes).unwrap();
            assert_eq!(read_keys(secret, None), clean, "{value}");
        }
        for bytes in [encodings(&format!("k1: {value}")), encodings(&format!("k1: |\n  {value}"))].concat() {
            std::fs::write(&file, bytes).unwrap();
            assert_eq!(read_keys(&file, None), clean, "{value}");
        }
    }
    for (text, cause) in [(format!("k1: {}", &base64[4..]), "to 29 bytes"), (format!("{hex}: k1"), "name first")] {
        std::fs::write(&file, text).unwrap();
        let said = read_keys(&file, None).unwrap_err().to_string();
        assert!(said.contains(cause) && !said.contains("openssl") && !said.contains(&hex), "{said}");
    }
}

#[test]
fn a_secret_in_the_place_of_its_path_is_not_quoted() {
    let mock = Mock::new(Vec::new());
    let (wrong, endpoint) = (mock.directory.path().join("hunter2/x"), Some("https://127.0.0.1".into()));
    for (setting, error) in [
        ("keysPath", read_keys(&wrong, None).err()),
        ("caFile", Settings { ca_file: Some(wrong.clone()), endpoint, ..mock.settings.clone() }.open().err()),
        ("credentialsPath", Settings { credentials_path: Some(wrong), ..mock.settings.clone() }.open().err()),
    ] {
        let said = error.unwrap().to_string();
        assert!(said.starts_with(setting) && !said.contains("hunter2"), "{said}");
    }
}
