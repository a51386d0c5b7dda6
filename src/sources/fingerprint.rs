//! Builds the default fingerprint, for every source that has one.

use super::aws_events::AwsEvent;
use crate::json::{self, Pointer, Raw};
use crate::protocol::fingerprint::{Fingerprint, ReadPayload};

/// What has brought a payload. Each has stored fingerprints, which a new rule has to keep matching.
#[derive(Clone, Copy)]
#[allow(dead_code, reason = "each source declares one, and each is a feature")]
pub(super) enum Carrier {
    Queue,
    Stream,
    /// An event, or a pipe's record that holds the producer's message as text.
    Event,
    /// Any other record of a pipe. Its `skipped` already has the fields of the pipe's source.
    PipeRecord,
}

/// Returns the fingerprint of what the handler's type reads, without the fields that `except` names.
/// Returns `None` if the payload is in S3, where each copy has another pointer.
pub(super) fn default_fingerprint(
    carrier: Carrier,
    mut payload: ReadPayload<'_>,
    except: &[Pointer],
) -> Option<Fingerprint> {
    match carrier {
        Carrier::Queue | Carrier::Event if is_s3_pointer(payload.body) => return None,
        Carrier::Queue | Carrier::Stream => {
            if let Some(event) = AwsEvent::in_body(payload.body) {
                // Earlier versions of the crate have stored the hash of any other body for it.
                let earlier = payload.clone().fingerprint(except);
                event.leave_out_copy(&mut payload.skipped);
                return Some(payload.fingerprint(except).or_earlier(earlier));
            }
        }
        Carrier::Event => {
            if let Some(event) = json::from_str(payload.body)
                .ok()
                .and_then(AwsEvent::recognize)
            {
                event.leave_out_envelope(&mut payload.skipped);
            }
        }
        Carrier::PipeRecord => {}
    }
    Some(payload.fingerprint(except))
}

/// Returns whether the body is the pointer that the SQS extended client sends instead of a large
/// body: a JSON array of a class name and a location in S3. The class is
/// `com.amazon.sqs.javamessaging.MessageS3Pointer` or
/// `software.amazon.payloadoffloading.PayloadS3Pointer`.
pub(super) fn is_s3_pointer(body: &str) -> bool {
    let body = json::without_bom(body);
    // The first byte rules out nearly all bodies.
    body.trim_ascii_start().starts_with('[')
        && serde_json::from_str::<(String, Raw<'_>)>(body).is_ok_and(|(class, location)| {
            class.ends_with("S3Pointer") && location.get().starts_with('{')
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pointer_is_an_array_of_a_class_name_and_an_object() {
        let place = r#"{"s3BucketName":"b","s3Key":"k"}"#;
        for class in [
            "com.amazon.sqs.javamessaging.MessageS3Pointer",
            "software.amazon.payloadoffloading.PayloadS3Pointer",
        ] {
            assert!(is_s3_pointer(&format!(" [\"{class}\", {place}] ")));
            assert!(is_s3_pointer(&format!("\u{feff}[\"{class}\",{place}]")));
        }
        for other in [
            "[]".to_owned(),
            place.to_owned(),
            "\"MessageS3Pointer\"".to_owned(),
            "[\"MessageS3Pointer\"]".to_owned(),
            "[\"MessageS3Pointer\",\"k\"]".to_owned(),
            format!("[\"MessageS3Pointer\",{place},1]"),
            format!("[\"com.example.Order\",{place}]"),
            format!("[{place},\"MessageS3Pointer\"]"),
            format!("[\"MessageS3Pointer\",{place}"),
        ] {
            assert!(!is_s3_pointer(&other), "{other}");
        }
        assert!(!is_s3_pointer(&format!(
            "[\"com.example.Pointer\",{place}]"
        )));
    }
}
