//! Decodes the body of a stream record, and computes its default fingerprint on the way.

use std::sync::Arc;

use crate::error::Error;
use crate::json::Pointer;
use crate::protocol::fingerprint::{Fingerprint, ReadPayload};
use crate::sources::fingerprint::{Carrier, default_fingerprint};

type Decode<B, S> = dyn Fn(&S) -> Result<B, Error> + Send + Sync;

/// Decodes a body, and returns the fingerprint of what `B` has read, without the fields that the
/// pointers name.
type DecodeAndHash<B, S> = fn(&S, &[Pointer]) -> Result<(B, Option<Fingerprint>), Error>;

pub(super) struct Decoder<B, S> {
    pub(super) body: Arc<Decode<B, S>>,
    /// `None` for a user's decoder, which counts as reading the whole payload.
    pub(super) with_fingerprint: Option<DecodeAndHash<B, S>>,
}

impl<B, S> Clone for Decoder<B, S> {
    fn clone(&self) -> Self {
        Self {
            body: Arc::clone(&self.body),
            with_fingerprint: self.with_fingerprint,
        }
    }
}

/// Returns the default fingerprint of a payload. `skipped` are the slices of `body` that the
/// handler's type has not read.
pub(super) fn read_fingerprint<'a>(
    body: &'a str,
    skipped: Vec<&'a str>,
    except: &[Pointer],
) -> Option<Fingerprint> {
    default_fingerprint(Carrier::Stream, ReadPayload::new(body, skipped), except)
}

/// Decodes JSON, and returns its default fingerprint, too.
#[cfg(any(feature = "kafka", feature = "kinesis"))]
pub(super) fn json_with_fingerprint<B: serde::de::DeserializeOwned>(
    data: &[u8],
    except: &[Pointer],
) -> Result<(B, Option<Fingerprint>), Error> {
    let (body, skipped) = crate::sources::decode::decode_json_with_skipped(data)?;
    // The data has decoded, so it is UTF-8.
    let text = std::str::from_utf8(data).unwrap_or_default();
    Ok((body, read_fingerprint(text, skipped, except)))
}
