//! Hashes and verifies user passwords with argon2id.
//!
//! Hashes are computed on background threads, a few at a time. Recent logins are cached, so that many clients can
//! reconnect without a new hash for each.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use argon2::password_hash::{PasswordHasher, PasswordVerifier, phc::PasswordHash};
use argon2::{Algorithm, Argon2, Params, Version};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use holdfast_access::scram::{self, Verifier};
use holdfast_machines::meta::StoredPassword;
use sha2::{Digest, Sha256, Sha512};
use tokio::time::{Instant, sleep_until, timeout};

use crate::security::mosquitto_hash::{MAX_ITERATIONS, MosquittoHash};
use crate::security::password_hash_scheduler::HashScheduler;
pub use crate::security::password_hash_scheduler::LoginPort;

/// The least number of users whose logins are remembered, and for how long after the last one.
const REMEMBERED: usize = 1024;
const REMEMBERED_FOR: Duration = Duration::from_secs(300);
/// Every refusal takes this long, which is longer than a hash. Its time then does not tell whether the user exists.
pub(super) const REFUSED_AFTER: Duration = Duration::from_millis(500);
/// A check that has not had its turn by then is refused. An AMQP client has lost its connection long before.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(60);
/// Memory in KiB and iterations of a hash. This is the pair with the least memory among those that OWASP recommends.
const MEMORY_KIB: u32 = 7168;
const PASSES: u32 = 5;

/// The most that a hash may cost. Anybody who knows its user's name can make a member compute it.
struct Cost {
    memory_kib: u64,
    /// The memory, multiplied by the iterations.
    work_kib: u64,
}

/// Enough for what OWASP recommends, and for the second recommendation of RFC 9106.
const MAX_IMPORTED: Cost = Cost { memory_kib: 64 << 10, work_kib: 256 << 10 };
/// Earlier releases have imported any hash. Their users can log in unless that would endanger the member.
const MAX_STORED: Cost = Cost { memory_kib: 256 << 10, work_kib: 4 << 20 };

/// Checks passwords. Clones share everything.
#[derive(Clone)]
pub struct Passwords {
    scheduler: Arc<HashScheduler>,
    /// By hash.
    checked: Arc<Mutex<HashMap<String, Checked>>>,
    /// Key for the remembered digests, so that they are useless outside this process.
    secret: [u8; 16],
    max_remembered: Arc<AtomicUsize>,
}

/// The right password for a hash or, while that is not known, the last wrong one.
struct Checked {
    digest: [u8; 32],
    is_right: bool,
    until: Instant,
}

impl Passwords {
    /// `secret` must be random.
    pub fn new(secret: u128) -> Self {
        Self {
            scheduler: Arc::default(),
            checked: Arc::default(),
            secret: secret.to_be_bytes(),
            max_remembered: Arc::new(REMEMBERED.into()),
        }
    }

    /// Remembers a user for each of so many connections.
    pub fn set_connections(&self, connections: usize) {
        self.max_remembered.store(connections.max(REMEMBERED), Ordering::Relaxed);
    }

    /// Whether `password` matches `hash`, a PHC string. An invalid hash matches nothing, such as the empty one that
    /// stands for an unknown user. `refused` is called as soon as the password is known to be wrong, but the answer
    /// comes only after `REFUSED_AFTER`.
    pub async fn check(&self, port: LoginPort, hash: String, password: Vec<u8>, refused: impl FnOnce()) -> bool {
        let refusal_at = Instant::now() + REFUSED_AFTER;
        let is_right = timeout(PERMIT_TIMEOUT, self.is_right(port, hash, password)).await.unwrap_or(false);
        if !is_right {
            refused();
            sleep_until(refusal_at).await;
        }
        is_right
    }

    async fn is_right(&self, port: LoginPort, mut hash: String, password: Vec<u8>) -> bool {
        StoredPassword::drop_verifiers(&mut hash);
        if !hash.starts_with('$') || MosquittoHash::parse(&hash).is_some_and(|it| it.is_quick()) {
            // RabbitMQ's hashes take no time, nor do Mosquitto's usual ones.
            return matches(&hash, &password);
        }
        let digest = self.digest(&hash, &password);
        if let Some(is_right) = self.remembers(&hash, &digest) {
            return is_right;
        }
        let Some(front) = self.scheduler.front(port, &hash, password.len()).await else { return false };
        if let Some(is_right) = self.remembers(&hash, &digest) {
            return is_right;
        }
        let (permit, passwords) = (self.scheduler.permit(port, front).await, self.clone());
        // The thread has the turn, since it goes on if the client hangs up.
        let compute = move || {
            let _permit = permit;
            let is_right = matches(&hash, &password);
            passwords.remember(hash, digest, is_right);
            is_right
        };
        tokio::task::spawn_blocking(compute).await.unwrap_or(false)
    }

    fn digest(&self, hash: &str, password: &[u8]) -> [u8; 32] {
        let mut sha = Sha256::new();
        sha.update(self.secret);
        sha.update((hash.len() as u64).to_be_bytes());
        sha.update(hash);
        sha.update(password);
        sha.finalize().into()
    }

    fn checked(&self) -> MutexGuard<'_, HashMap<String, Checked>> {
        self.checked.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the password is right, if that is known. Once the right one is known, all others are wrong.
    fn remembers(&self, hash: &str, digest: &[u8; 32]) -> Option<bool> {
        let mut all = self.checked();
        let checked = all.get_mut(hash).filter(|checked| checked.until > Instant::now())?;
        if checked.digest != *digest {
            return checked.is_right.then_some(false);
        }
        checked.until = Instant::now() + REMEMBERED_FOR;
        Some(checked.is_right)
    }

    fn remember(&self, hash: String, digest: [u8; 32], is_right: bool) {
        let (now, mut all) = (Instant::now(), self.checked());
        // This takes far less time than the hash before it.
        all.retain(|_, checked| checked.until > now);
        if all.get(&hash).is_some_and(|checked| checked.is_right) {
            return;
        }
        all.insert(hash, Checked { digest, is_right, until: Instant::now() + REMEMBERED_FOR });
        if all.len() > self.max_remembered.load(Ordering::Relaxed) {
            let min_useful = all.iter().min_by_key(|(_, checked)| (checked.is_right, checked.until));
            if let Some(hash) = min_useful.map(|(hash, _)| hash.clone()) {
                all.remove(&hash);
            }
        }
    }
}

/// Why a password hash is rejected.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnusableHash {
    #[error("not a hash: {0}")]
    Malformed(argon2::password_hash::phc::Error),
    #[error("not a hash: {0}")]
    Parameters(argon2::password_hash::Error),
    #[error(
        "the argon2 hash has m={memory_kib} and t={passes}, but m may be at most {max_memory_kib}, and m times t at \
         most {max_work_kib}: set the password itself, or hash it with smaller parameters"
    )]
    TooCostly { memory_kib: u64, passes: u64, max_memory_kib: u64, max_work_kib: u64 },
    #[error("the hashing algorithm '{0}' is not supported")]
    UnknownAlgorithm(String),
    #[error(
        "the password hash must be {bytes} bytes in base64: check its hashing algorithm (MD5 is not supported), or set \
         the password itself"
    )]
    NotBase64 { bytes: usize },
    #[error("not a hash of mosquitto_passwd with at most {MAX_ITERATIONS} iterations")]
    NotOfMosquitto,
    #[error(transparent)]
    NoVerifier(#[from] scram::InvalidVerifier),
}

impl Cost {
    /// Reads a hash, unless it costs more.
    fn read(&self, hash: &str) -> Result<PasswordHash, UnusableHash> {
        let hash = PasswordHash::new(hash).map_err(UnusableHash::Malformed)?;
        let params = Params::try_from(&hash).map_err(UnusableHash::Parameters)?;
        let (memory_kib, passes) = (u64::from(params.m_cost()), u64::from(params.t_cost()));
        if memory_kib <= self.memory_kib && memory_kib * passes <= self.work_kib {
            return Ok(hash);
        }
        Err(UnusableHash::TooCostly {
            memory_kib,
            passes,
            max_memory_kib: self.memory_kib,
            max_work_kib: self.work_kib,
        })
    }
}

/// Why a password was not hashed.
#[derive(Debug, thiserror::Error)]
pub enum HashingError {
    #[error(transparent)]
    NoSalt(#[from] std::io::Error),
    #[error("{0}")]
    Parameters(argon2::Error),
    #[error("{0}")]
    Argon2(argon2::password_hash::Error),
}

/// Hashes a password with a random salt, as a PHC string. Takes tens of milliseconds.
pub fn hash(password: &[u8]) -> Result<String, HashingError> {
    let salt = crate::clock_and_randomness::random_u128()?.to_be_bytes();
    let params = Params::new(MEMORY_KIB, PASSES, 1, None).map_err(HashingError::Parameters)?;
    Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
        .hash_password_with_salt(password, &salt)
        .map(|hash| hash.to_string())
        .map_err(HashingError::Argon2)
}

/// The text of a [`StoredPassword`] with a verifier for each SCRAM mechanism. Takes milliseconds.
pub fn with_verifiers(hash: &str, password: &[u8]) -> Result<String, HashingError> {
    let mut verifiers = Vec::new();
    for algorithm in scram::Algorithm::ALL {
        verifiers.push(
            Verifier::new(algorithm, password, crate::clock_and_randomness::random_u128()?.to_be_bytes()).to_string(),
        );
    }
    Ok(StoredPassword { hash, verifiers: verifiers.iter().map(String::as_str).collect() }.to_string())
}

/// RabbitMQ's hashing algorithms with their names. A stored hash begins with the name.
pub const RABBITMQ_HASHES: [(Salted, &str); 2] =
    [(Salted::Sha256, "rabbit_password_hashing_sha256"), (Salted::Sha512, "rabbit_password_hashing_sha512")];
/// RabbitMQ puts a salt of this length before the hash.
const RABBITMQ_SALT_BYTES: usize = 4;

/// A hash of a salt and the password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Salted {
    Sha256,
    Sha512,
}

impl Salted {
    /// Returns the salt followed by the hash.
    fn hash(self, salt: &[u8], password: &[u8]) -> Vec<u8> {
        let salted = [salt, password].concat();
        let hash = match self {
            Self::Sha256 => Sha256::digest(salted).to_vec(),
            Self::Sha512 => Sha512::digest(salted).to_vec(),
        };
        [salt, &hash].concat()
    }

    fn len(self) -> usize {
        RABBITMQ_SALT_BYTES + if self == Self::Sha256 { 32 } else { 64 }
    }
}

/// The hash that RabbitMQ makes of a password by default.
pub fn salted_sha256(salt: [u8; RABBITMQ_SALT_BYTES], password: &[u8]) -> Vec<u8> {
    Salted::Sha256.hash(&salt, password)
}

/// Returns the hash to store for a hash of RabbitMQ, Mosquitto or Holdfast. RabbitMQ's hashes are SHA-256 unless
/// `algorithm` says otherwise.
pub fn imported(hash: &str, algorithm: Option<&str>) -> Result<String, UnusableHash> {
    if hash.starts_with("$argon2") {
        return MAX_IMPORTED.read(hash).map(|_| hash.to_owned());
    }
    if let Some(verifier) = StoredPassword::parse(hash).verifier_as_hash() {
        verifier.parse::<Verifier>()?;
        return Ok(hash.to_owned());
    }
    if StoredPassword::parse(hash).is_of_mosquitto() {
        return MosquittoHash::parse(hash).map(|_| hash.to_owned()).ok_or(UnusableHash::NotOfMosquitto);
    }
    let algorithm = algorithm.unwrap_or(RABBITMQ_HASHES[0].1);
    let Some((salted, name)) = RABBITMQ_HASHES.iter().find(|(_, name)| *name == algorithm) else {
        return Err(UnusableHash::UnknownAlgorithm(algorithm.to_owned()));
    };
    match STANDARD.decode(hash) {
        Ok(bytes) if bytes.len() == salted.len() => Ok(format!("{name}:{hash}")),
        _ => Err(UnusableHash::NotBase64 { bytes: salted.len() }),
    }
}

/// Checks a hash of RabbitMQ. Returns `None` if the hash has another origin.
fn matches_rabbitmq(hash: &str, password: &[u8]) -> Option<bool> {
    let (name, encoded) = hash.split_once(':')?;
    let (salted, _) = RABBITMQ_HASHES.iter().find(|(_, known)| *known == name)?;
    let Ok(stored) = STANDARD.decode(encoded) else { return Some(false) };
    let salt = stored.get(..RABBITMQ_SALT_BYTES)?;
    // Compares every byte, so that the time tells nothing about the hash.
    let computed = salted.hash(salt, password);
    let differences = stored.iter().zip(&computed).fold(0, |all, (a, b)| all | (a ^ b));
    Some(stored.len() == computed.len() && differences == 0)
}

pub fn matches(hash: &str, password: &[u8]) -> bool {
    let stored = StoredPassword::parse(hash);
    if let Some(verifier) = stored.verifier_as_hash() {
        return verifier.parse::<Verifier>().is_ok_and(|it| it.matches(password));
    }
    let hash = stored.hash;
    if let Some(matches) =
        matches_rabbitmq(hash, password).or_else(|| Some(MosquittoHash::parse(hash)?.matches(password)))
    {
        return matches;
    }
    MAX_STORED.read(hash).is_ok_and(|hash| Argon2::default().verify_password(password, &hash).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_right_password_passes_also_when_cached() {
        let hash = hash(b"guest").unwrap();
        let passwords = Passwords::new(7);
        let check = |hash: &str, password: &str| passwords.is_right(LoginPort::Amqp, hash.into(), password.into());
        let remembers = |password: &str| passwords.remembers(&hash, &passwords.digest(&hash, password.as_bytes()));
        assert!(!check(&hash, "wrong").await);
        assert_eq!(["wrong", "guest"].map(remembers), [Some(false), None]);
        assert!(check(&hash, "guest").await);
        assert_eq!(["wrong", "other", "guest"].map(remembers), [Some(false), Some(false), Some(true)]);
        assert!(check(&hash, "guest").await);
        assert!(!check(&hash, "wrong").await);
        assert!(!check("not a hash", "guest").await);
    }

    #[tokio::test]
    async fn every_refusal_takes_its_time_and_an_unknown_user_takes_no_turn() {
        let (passwords, known) = (Passwords::new(7), hash(b"guest").unwrap());
        let _taken = passwords
            .scheduler
            .permit(LoginPort::Http, passwords.scheduler.front(LoginPort::Http, "$", 0).await.unwrap())
            .await;
        for (port, hash) in [(LoginPort::Http, String::new()), (LoginPort::Amqp, known)] {
            let (began, mut is_told) = (Instant::now(), false);
            assert!(!passwords.check(port, hash, Vec::new(), || is_told = true).await);
            assert!(is_told && (REFUSED_AFTER..PERMIT_TIMEOUT).contains(&began.elapsed()));
        }
    }

    #[test]
    fn hashes_that_cost_too_much_are_neither_imported_nor_computed() {
        let with = |params: &str| hash(b"guest").unwrap().replace("m=7168,t=5,p=1", params);
        for params in ["m=7168,t=5,p=1", "m=65536,t=3,p=4", "m=47104,t=1,p=1"] {
            assert!(imported(&with(params), None).is_ok(), "{params}");
        }
        for params in ["m=65537,t=1,p=1", "m=65536,t=5,p=1", "m=4294967295,t=1,p=1", "m=8,t=4294967295,p=1"] {
            assert!(imported(&with(params), None).unwrap_err().to_string().contains("at most 65536"), "{params}");
        }
        assert!(imported(&with("m=7168,t=5,p=16777215"), None).is_err());
        assert!(!matches(&with("m=4294967295,t=4294967295,p=1"), b"guest"));
    }

    /// The first hash is RabbitMQ's documented example for the password `test12`.
    #[test]
    fn password_hashes_of_rabbitmq_can_be_imported() {
        let example = "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR";
        let stored = imported(example, Some("rabbit_password_hashing_sha256")).unwrap();
        assert_eq!(imported(example, None).as_deref(), Ok(stored.as_str()));
        assert!(matches(&stored, b"test12") && !matches(&stored, b"test13"));
        let longer = STANDARD.encode(Salted::Sha512.hash(&[1, 2, 3, 4], b"pw"));
        let stored = imported(&longer, Some("rabbit_password_hashing_sha512")).unwrap();
        assert!(matches(&stored, b"pw") && !matches(&stored, b"pW"));
        for (hash, algorithm) in [(example, Some("rabbit_password_hashing_md5")), ("AAAA", None), ("%", None)] {
            assert!(imported(hash, algorithm).is_err(), "{hash}");
        }
        assert!(imported("$argon2id$x", None).is_err());
        assert!(!matches("rabbit_password_hashing_sha256:AAAA", b""));
        assert!(!matches("", b""));
    }

    #[test]
    fn a_password_is_hashed_differently_each_time() {
        assert_ne!(hash(b"guest").unwrap(), hash(b"guest").unwrap());
    }
}
