//! Reads the default user's name and password from the Secret that `spec.defaultUser` refers to.
//!
//! The operator never writes to this Secret.

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Resource, ResourceExt};

use crate::{
    api::v1alpha1::{DefaultUserSpec, MessageQueueCluster},
    broker_admin::Credentials,
    reconciler::{Context, Error, ErrorContext},
    resources::ownership::controller_of,
    secrets::read_trimmed_values::{LONGEST_NAME, LONGEST_PASSWORD, NotOneLine, one_line},
};

/// Why the Secret of `spec.defaultUser` gives no credentials.
#[derive(Clone, Debug, thiserror::Error)]
#[error("Secret {secret} (defaultUser.secretName) {problem}")]
pub struct UnusableCredentials {
    secret: String,
    problem: SecretProblem,
}

#[derive(Clone, Debug, thiserror::Error)]
enum SecretProblem {
    #[error("does not exist: create it in namespace {namespace}, or correct the name")]
    Missing { namespace: String },
    #[error(
        "is one that the operator has made, and would be deleted with the cluster: replace it with one of your own, \
         or name another"
    )]
    Generated,
    #[error("has no key {key}: add it, or name another in defaultUser.{field}")]
    NoKey { key: String, field: &'static str },
    #[error("has a key {key} whose value {problem}")]
    Value { key: String, problem: NotOneLine },
}

/// The credentials, or why there are none. None if the spec names no Secret.
pub(super) async fn read(
    ctx: &Context,
    mqc: &MessageQueueCluster,
) -> Result<Option<Result<Credentials, UnusableCredentials>>, Error> {
    let Some(spec) = &mqc.spec.default_user else { return Ok(None) };
    let (namespace, name) = (mqc.namespace_or_default(), &spec.secret_name);
    let found = Api::<Secret>::namespaced(ctx.client.clone(), &namespace).get_opt(name).await;
    let credentials = match found.doing(|| format!("cannot read Secret {name}"))? {
        None => Err(SecretProblem::Missing { namespace }),
        Some(secret) if is_generated(&secret, mqc) => Err(SecretProblem::Generated),
        Some(secret) => credentials(&secret, spec),
    };
    Ok(Some(credentials.map_err(|problem| UnusableCredentials { secret: name.clone(), problem })))
}

fn is_generated(secret: &Secret, mqc: &MessageQueueCluster) -> bool {
    controller_of(&secret.metadata)
        .is_some_and(|owner| owner.kind == MessageQueueCluster::kind(&()) && owner.name == mqc.name_any())
}

fn credentials(secret: &Secret, spec: &DefaultUserSpec) -> Result<Credentials, SecretProblem> {
    Ok(Credentials {
        name: line(secret, &spec.username_key, "usernameKey", LONGEST_NAME)?,
        password: line(secret, &spec.password_key, "passwordKey", LONGEST_PASSWORD)?,
    })
}

/// The value of `key`, which `field` of the spec names. No error quotes the value.
fn line(secret: &Secret, key: &str, field: &'static str, longest: usize) -> Result<String, SecretProblem> {
    let bytes = secret.data.as_ref().and_then(|data| data.get(key));
    let bytes = bytes.ok_or_else(|| SecretProblem::NoKey { key: key.to_owned(), field })?;
    one_line(&bytes.0, longest).map_err(|problem| SecretProblem::Value { key: key.to_owned(), problem })
}

#[cfg(test)]
mod tests {
    use k8s_openapi::ByteString;

    use super::*;

    #[test]
    fn a_value_is_one_line_of_text_without_its_line_end() {
        let table: [(&[u8], Result<&str, &str>); 10] = [
            (b"s3cret", Ok("s3cret")),
            (b"s3cret\n", Ok("s3cret")),
            (b"\xef\xbb\xbfs3cret\r\n", Ok("s3cret")),
            (b" a:b@/ \n", Ok(" a:b@/ ")),
            (b"12345678\n", Ok("12345678")),
            (b"123456789", Err("is too long")),
            (b"\n", Err("is empty")),
            (b"a\nb", Err("several lines")),
            (b"a\0b\0", Err("NUL")),
            (b"\xff\xfea\0", Err("is not UTF-8")),
        ];
        for (bytes, expected) in table {
            let secret = Secret { data: Some([("k".into(), ByteString(bytes.into()))].into()), ..Secret::default() };
            match (line(&secret, "k", "passwordKey", 8), expected) {
                (Err(said), Err(part)) => assert!(said.to_string().contains(part), "{bytes:?}: {said}"),
                (found, expected) => assert_eq!(found.as_deref().ok(), expected.ok(), "{bytes:?}"),
            }
        }
    }
}
