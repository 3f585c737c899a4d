//! The response to Kafka's ApiVersions request, which lists the supported request versions and the cluster's features
//! (KIP-584).
//!
//! The features are tagged fields, which no other response of this broker has.

use bytes::Bytes;

use super::ApiRange;
use crate::Code;
use crate::codec::{Format, Malformed, Reader, Wire, Writer, structures};

/// At level 2, clients that know it get a new epoch with each transaction (KIP-890).
const TRANSACTION_VERSION: &str = "transaction.version";

structures! {
    /// Supported features have the lowest level first, and finalized ones the highest. Here both are the same.
    Feature { name: String = TRANSACTION_VERSION.to_owned(), one_bound: i16 = 2, other_bound: i16 = 2 }
}

#[derive(Clone, Debug, Default)]
pub struct ApiVersionsResponse {
    pub code: Code,
    pub apis: Vec<ApiRange>,
    /// It is written, but not read.
    pub has_transactions: bool,
}

fn encoded(value: &impl Wire, format: Format) -> Bytes {
    let mut out = Writer::new(format);
    value.write(&mut out);
    out.into_bytes()
}

impl Wire for ApiVersionsResponse {
    fn read(input: &mut Reader) -> Result<Self, Malformed> {
        let response = Self { code: Wire::read(input)?, apis: Wire::read(input)?, has_transactions: false };
        if input.format.version >= 1 {
            let _throttle_ms = i32::read(input)?;
        }
        input.skip_tags().map(|()| response)
    }

    fn write(&self, out: &mut Writer) {
        let (throttle_ms, features_epoch) = (0_i32, 1_i64);
        self.code.write(out);
        self.apis.write(out);
        if out.format.version >= 1 {
            throttle_ms.write(out);
        }
        if !self.has_transactions || !out.format.is_flexible {
            return out.no_tags();
        }
        let features = encoded(&vec![Feature::default()], out.format);
        out.tags(&[features.clone(), encoded(&features_epoch, out.format), features]);
    }
}
