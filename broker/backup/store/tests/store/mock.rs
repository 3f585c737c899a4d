//! A server on loopback that gives scripted answers, one for each connection.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::sync::{Arc, Mutex};

use holdfast_store::Settings;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use tempfile::TempDir;

pub const KEY_ID: &str = "local-key-id";
pub const SECRET: &str = "local-secret";

#[derive(Clone)]
pub enum MockResponse {
    Status(u16, String),
    /// Closes the connection.
    Lost,
    /// Waits until the client closes it.
    Never,
}

/// As in S3, the text names the access key.
pub fn error(status: u16, code: &str) -> MockResponse {
    MockResponse::Status(status, format!("<Error><Code>{code}</Code><AWSAccessKeyId>{KEY_ID}</AWSAccessKeyId></Error>"))
}

pub fn ok(body: &str) -> MockResponse {
    MockResponse::Status(200, body.to_owned())
}

pub struct Mock {
    pub settings: Settings,
    pub directory: TempDir,
    requests: Arc<Mutex<Vec<String>>>,
}

impl Mock {
    pub fn new(answers: Vec<MockResponse>) -> Mock {
        Mock::start(answers, None)
    }

    pub fn start(answers: Vec<MockResponse>, tls: Option<Arc<ServerConfig>>) -> Mock {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let directory = tempfile::tempdir().unwrap();
        let keys = directory.path().join("keys");
        std::fs::write(&keys, format!("AWS_ACCESS_KEY_ID={KEY_ID}\nAWS_SECRET_ACCESS_KEY={SECRET}\n")).unwrap();
        let scheme = if tls.is_some() { "https" } else { "http" };
        let settings = Settings {
            url: "s3://dr/orders/".into(),
            endpoint: Some(format!("{scheme}://{}", listener.local_addr().unwrap())),
            credentials_path: Some(keys),
            timeout_seconds: Some(600),
            ..Settings::default()
        };
        let requests = Arc::new(Mutex::new(Vec::new()));
        let seen = requests.clone();
        std::thread::spawn(move || {
            for (answer, stream) in answers.into_iter().zip(listener.incoming().flatten()) {
                // A client may refuse the certificate.
                let _ = match &tls {
                    Some(tls) => {
                        serve(StreamOwned::new(ServerConnection::new(tls.clone()).unwrap(), stream), answer, &seen)
                    }
                    None => serve(stream, answer, &seen),
                };
            }
        });
        Mock { settings, directory, requests }
    }

    /// The heads of the requests so far, in lower case.
    pub fn requests(&self) -> Vec<String> {
        self.requests.lock().unwrap().clone()
    }
}

fn serve(stream: impl Read + Write, answer: MockResponse, seen: &Mutex<Vec<String>>) -> std::io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut head = String::new();
    while stream.read_line(&mut head)? > 2 {}
    let head = head.to_lowercase();
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    stream.read_exact(&mut vec![0; length.unwrap_or(0)])?;
    seen.lock().unwrap().push(head);
    match answer {
        MockResponse::Lost => Ok(()),
        MockResponse::Never => stream.read_to_end(&mut Vec::new()).map(drop),
        MockResponse::Status(status, body) => {
            let modified = "last-modified: Thu, 01 Jan 2026 00:00:00 GMT";
            let headers = format!("{modified}\r\netag: \"1\"\r\nconnection: close\r\ncontent-length: {}", body.len());
            stream.get_mut().write_all(format!("HTTP/1.1 {status} X\r\n{headers}\r\n\r\n{body}").as_bytes())?;
            stream.get_mut().flush()
        }
    }
}
