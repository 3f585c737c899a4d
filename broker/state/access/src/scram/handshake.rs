//! Parses and builds the four messages of a SCRAM login.
//!
//! A user name without stored credentials gets a challenge like any other, and fails at its proof.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use holdfast_machines::meta::UserInfo;

use super::verifier::{ITERATIONS, SALT_BYTES};
use super::{Algorithm, Verifier};

const MAX_MESSAGE_BYTES: usize = 4 << 10;

/// The texts are for the log. The client learns none of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScramError {
    #[error("the last message is malformed, or belongs to another exchange")]
    Malformed,
    #[error("there is no stored user of this name")]
    UnknownUser,
    #[error("the user has no verifier: set the password again, once all members run this release")]
    NoVerifier,
    #[error("the password is wrong")]
    WrongPassword,
}

pub struct ClientFirst<'a> {
    pub name: String,
    /// The GS2 header, which the client's last message repeats.
    header: &'a str,
    bare: &'a str,
    nonce: &'a str,
}

/// An exchange that waits for the client's proof.
pub struct Challenge {
    pub algorithm: Algorithm,
    /// The server's first message.
    pub message: String,
    /// How the client's last message must begin.
    binding: String,
    client_first: String,
    nonce: String,
}

fn text_of(message: &[u8]) -> Option<&str> {
    str::from_utf8(message).ok().filter(|text| text.len() <= MAX_MESSAGE_BYTES)
}

impl<'a> ClientFirst<'a> {
    /// `None` if the message is malformed, requires channel binding, or asks to act as another user.
    pub fn parse(message: &'a [u8]) -> Option<Self> {
        let text = text_of(message)?;
        let (acts_as, bare) = text.strip_prefix(['n', 'y'])?.strip_prefix(',')?.split_once(',')?;
        let mut fields = bare.split(',');
        let (name, nonce) = (fields.next()?.strip_prefix("n=")?, fields.next()?.strip_prefix("r=")?);
        let is_valid = !nonce.is_empty() && (acts_as.is_empty() || acts_as.strip_prefix("a=") == Some(name));
        let name = name.replace("=2C", ",").replace("=3D", "=");
        is_valid.then_some(Self { name, header: &text[..text.len() - bare.len()], bare, nonce })
    }

    /// `stored` is the cluster's user with the name `user`. `secret` is the same on all members, so that an invented
    /// salt is as constant as a real one. `unique` is never used twice.
    pub fn challenge(
        &self,
        algorithm: Algorithm,
        user: &str,
        stored: Option<&UserInfo>,
        secret: &[u8],
        unique: u128,
    ) -> Challenge {
        let invented = algorithm.sign(secret, &format!("salt {user}"));
        let verifier = stored.and_then(|user| Verifier::of(user, algorithm));
        let (salt, iterations) =
            verifier.as_ref().map_or((&invented[..SALT_BYTES], ITERATIONS.get()), |it| (&it.salt, it.iterations));
        let own = algorithm.sign(secret, &format!("nonce {unique}"));
        let own = own.iter().take(16).fold(0, |number, byte| number << 8 | u128::from(*byte));
        let nonce = format!("{}{own:032x}", self.nonce);
        Challenge {
            algorithm,
            message: format!("r={nonce},s={},i={iterations}", STANDARD.encode(salt)),
            binding: format!("c={},r=", STANDARD.encode(self.header)),
            client_first: self.bare.to_owned(),
            nonce,
        }
    }
}

impl Challenge {
    /// Checks the client's last message against the user as it is now, and returns the server's last message.
    pub fn verify(&self, message: &[u8], stored: Option<&UserInfo>) -> Result<String, ScramError> {
        let Self { algorithm, .. } = *self;
        let (signed, proof) = self.read(message).ok_or(ScramError::Malformed)?;
        let verifier = Verifier::of(stored.ok_or(ScramError::UnknownUser)?, algorithm).ok_or(ScramError::NoVerifier)?;
        let transcript = format!("{},{},{signed}", self.client_first, self.message);
        let signature = algorithm.sign(&verifier.stored_key, &transcript);
        let client_key: Vec<u8> = proof.iter().zip(signature).map(|(one, other)| one ^ other).collect();
        // A client cannot choose this digest, so the time of the comparison tells it nothing.
        if algorithm.digest(&client_key) != verifier.stored_key {
            return Err(ScramError::WrongPassword);
        }
        Ok(format!("v={}", STANDARD.encode(algorithm.sign(&verifier.server_key, &transcript))))
    }

    /// The message without its proof, and the proof.
    fn read<'m>(&self, message: &'m [u8]) -> Option<(&'m str, Vec<u8>)> {
        let (signed, proof) = text_of(message)?.rsplit_once(",p=")?;
        let proof = STANDARD.decode(proof).ok().filter(|proof| proof.len() == self.algorithm.key_bytes())?;
        let nonce = signed.strip_prefix(&self.binding)?.split(',').next()?;
        // Older versions of librdkafka repeat their own part of the nonce.
        nonce.ends_with(&self.nonce).then_some((signed, proof))
    }
}
