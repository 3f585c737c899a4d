//! Checks that what decodes encodes again.

use std::fmt::Debug;

use bytes::Bytes;
use holdfast_machines::codec::Codec;

/// Compares values and not bytes, since a value may have several encodings.
pub fn check<T: Codec + PartialEq + Debug>(bytes: &Bytes) {
    if let Ok(value) = T::from_bytes(bytes) {
        assert_eq!(T::from_bytes(&value.to_bytes()), Ok(value));
    }
}
