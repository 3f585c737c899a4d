//! Classifies and describes failed requests to object storage or to a credentials provider. A description includes the
//! remote server's error message, with secrets removed.

use http::StatusCode;

const MAX_BODY_BYTES: usize = 16 << 10;
const MAX_MESSAGE_CHARS: usize = 500;
/// A longer word may be a token or a signature, unless it is an ARN.
const MAX_WORD_CHARS: usize = 39;
const REDACTED: &str = "[redacted]";

/// Why an attempt failed. The library's own errors hide the status, and quote answers, which may name the access key.
#[derive(Clone, Debug)]
pub(crate) enum Failure {
    /// `code` and `message` are the service's, or empty.
    Response { status: StatusCode, code: String, message: String },
    /// Nothing was sent.
    Connecting(String),
    /// The request may have had its effect.
    NoResponse(String),
}

impl Failure {
    /// Object storage and STS respond in XML, and other token services in JSON or plain text.
    pub fn of_response(status: StatusCode, body: &[u8]) -> Failure {
        let text = String::from_utf8_lossy(&body[..body.len().min(MAX_BODY_BYTES)]);
        let element = |tag: &str| Some(text.split_once(tag)?.1.split_once('<')?.0);
        let code: String = element("<Code>")
            .unwrap_or_default()
            .chars()
            .take_while(|it| it.is_ascii_alphanumeric() || *it == '.')
            .take(64)
            .collect();
        // Google gives the cause in the details. Azure appends an id and a time, which differ for each attempt.
        let message: &str =
            element("<Details>").or(element("<Message>")).unwrap_or(if text.contains('<') { "" } else { &text });
        let message: &str = message.split_once("\nRequestId:").map_or(message, |(cause, _)| cause);
        let message: String = quick_xml::escape::unescape(message).unwrap_or(message.into()).into_owned();
        Failure::Response { status, code, message }
    }

    /// A 404 alone may also mean a missing bucket, or a wrong endpoint.
    pub fn is_missing_object(&self) -> bool {
        matches!(self, Failure::Response { code, .. } if code == "NoSuchKey" || code == "BlobNotFound")
    }

    /// Whether a create-only write has found its name taken. Some S3 servers respond with 304, and Azure with 409.
    pub fn is_existing_object(&self) -> bool {
        let Failure::Response { status, code, .. } = self else { return false };
        matches!(status.as_u16(), 304 | 412) || code == "BlobAlreadyExists" || code.starts_with("BlobImmutable")
    }

    /// Whether a later attempt may succeed although nobody changes anything.
    pub fn is_transient(&self) -> bool {
        match self {
            Failure::Connecting(why) => !why.contains("certificate"),
            Failure::NoResponse(_) => true,
            // Azure responds with 409 for lasting states, such as BlobArchived.
            Failure::Response { code, .. } if code.starts_with("Blob") || code.starts_with("Container") => false,
            Failure::Response { status, code, .. } => {
                matches!(status.as_u16(), 408 | 409 | 429 | 500 | 502..=506 | 508..)
                    || matches!(code.as_str(), "RequestTimeout" | "IDPCommunicationError")
                    || code.contains("Throttling")
            }
        }
    }

    /// `signed_with` is `None` for a request for credentials, to which advice about the bucket does not apply.
    pub fn describe(&self, signed_with: Option<&[String]>) -> String {
        let advice: &str = if signed_with.is_some() { self.advice() } else { "" };
        match self {
            Failure::Connecting(why) | Failure::NoResponse(why) => format!("{why}{advice}"),
            Failure::Response { status, code, message } => {
                let name: String = format!("status {} {code}", status.as_u16());
                match redact(message, signed_with).as_str() {
                    "" => format!("{}{advice}", name.trim_end()),
                    message => format!("{} ({message}){advice}", name.trim_end()),
                }
            }
        }
    }

    fn advice(&self) -> &'static str {
        if self.is_transient() {
            return "";
        }
        let Failure::Response { status, code, message } = self else { return "; check endpoint and caFile" };
        match (status.as_u16(), code.as_str()) {
            (_, "NoSuchBucket") => "; create the bucket",
            (_, "ContainerNotFound") => "; create the container",
            (_, "BlobArchived") => "; move the blob to an online access tier",
            (_, "RequestTimeTooSkewed") => "; this machine's clock is wrong",
            (_, "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "ExpiredToken" | "InvalidToken")
            | (_, "AuthenticationRequired" | "AuthenticationFailed" | "InvalidAuthenticationInfo") => {
                "; the credentials are wrong or have expired"
            }
            _ if code.starts_with("KMS.") || message.contains("kms:") => {
                "; check the bucket's KMS key, and the permission to use it"
            }
            (300..=399, _) | (_, "AuthorizationHeaderMalformed") => "; check region and endpoint",
            (401 | 403, "AccessDenied" | "AuthorizationPermissionMismatch" | "") => {
                "; check that the credentials may list, get, put and delete objects"
            }
            (501, _) => "; the store must support conditional writes and SHA-256 checksums",
            (507, _) => "; the store is full",
            _ => "",
        }
    }
}

/// Makes a message one short line, without the credentials and without words that may be others.
fn redact(message: &str, credentials: Option<&[String]>) -> String {
    let secrets = credentials.into_iter().flatten().filter(|secret| !secret.is_empty());
    let message: String = secrets.fold(message.to_owned(), |text, secret| text.replace(secret, REDACTED));
    let words = message.split(|it: char| it.is_whitespace() || it.is_control()).filter(|word| !word.is_empty());
    let is_harmless = |word: &str| word.chars().count() <= MAX_WORD_CHARS || word.contains("arn:");
    let words: Vec<&str> = words.map(|word| if is_harmless(word) { word } else { REDACTED }).collect();
    words.join(" ").chars().take(MAX_MESSAGE_CHARS).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_of_sts_has_neither_the_token_nor_advice_about_the_bucket() {
        let body = format!("<Error><Code>AccessDenied</Code><Message>Bad\n{}</Message></Error>", "eyJh.".repeat(30));
        let failure = Failure::of_response(StatusCode::FORBIDDEN, body.as_bytes());
        assert_eq!(failure.describe(None), "status 403 AccessDenied (Bad [redacted])");
    }
}
