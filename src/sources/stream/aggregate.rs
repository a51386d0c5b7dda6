//! Aggregates of the Kinesis Producer Library: several records of the producer in one Kinesis
//! record.
//!
//! The [format][format] is a magic number, a protocol buffer and an MD5 checksum of 16 bytes:
//!
//! ```text
//! message AggregatedRecord {
//!   repeated string partition_key_table     = 1;
//!   repeated string explicit_hash_key_table = 2;
//!   repeated Record records                 = 3;
//! }
//! message Record {
//!   required uint64 partition_key_index     = 1;
//!   optional uint64 explicit_hash_key_index = 2;
//!   required bytes  data                    = 3;
//!   repeated Tag    tags                    = 4;
//! }
//! ```
//!
//! [format]: https://github.com/awslabs/amazon-kinesis-producer/blob/master/aggregation-format.md

use std::ops::Range;

use md5::{Digest as _, Md5};

pub(super) const MAGIC: [u8; 4] = [0xF3, 0x89, 0x9A, 0xC2];
const CHECKSUM_BYTES: usize = 16;

/// A partition key has up to 256 characters.
const MAX_PARTITION_KEY_BYTES: usize = 4 * 256;

/// One record inside an aggregate, as the producer gave it to the Kinesis Producer Library. It holds
/// only where the aggregate has its bytes, because many parts can share one long partition key.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Part {
    partition_key: Range<usize>,
    data: Range<usize>,
}

impl Part {
    /// Returns the partition key and the data, from the aggregate that has this part.
    pub(super) fn read(self, aggregate: &[u8]) -> (String, Vec<u8>) {
        let bytes = |place| aggregate.get(place).unwrap_or_default();
        let key = String::from_utf8_lossy(bytes(self.partition_key));
        (key.into_owned(), bytes(self.data).to_vec())
    }
}

/// An aggregate that can't be read.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Broken;

/// Splits an aggregate into its parts; `None` if the data is no aggregate. Other data may begin
/// with the magic number, too, so the checksum decides.
pub(super) fn split(data: &[u8]) -> Option<Result<Vec<Part>, Broken>> {
    let rest = data.strip_prefix(&MAGIC)?;
    let (message, checksum) = rest.split_last_chunk::<CHECKSUM_BYTES>()?;
    (Md5::digest(message).as_slice() == checksum).then(|| parts(message).ok_or(Broken))
}

/// Parses the protocol buffer of an aggregate into the producer's records. Returns `None` if any of
/// them is malformed.
fn parts(message: &[u8]) -> Option<Vec<Part>> {
    let mut keys = Vec::new();
    let mut records = Vec::new();
    for field in Fields(message) {
        match field? {
            (1, Value::Bytes(key)) => keys.push(std::str::from_utf8(key).ok()?),
            (3, Value::Bytes(record)) => records.push(record),
            _ => {}
        }
    }
    let place = |bytes: &[u8]| {
        let range = message.subslice_range(bytes)?;
        Some(MAGIC.len() + range.start..MAGIC.len() + range.end)
    };
    let part = |record: &[u8]| {
        let mut key = None;
        let mut data = None;
        for field in Fields(record) {
            match field? {
                (1, Value::Number(index)) => key = keys.get(usize::try_from(index).ok()?),
                (3, Value::Bytes(bytes)) => data = Some(bytes),
                _ => {}
            }
        }
        Some(Part {
            partition_key: place(
                key.filter(|key| key.len() <= MAX_PARTITION_KEY_BYTES)?
                    .as_bytes(),
            )?,
            data: place(data?)?,
        })
    };
    records.into_iter().map(part).collect()
}

/// An iterator over the fields of a protocol buffer, with their field numbers. It yields `None` for
/// a malformed field, and then ends.
struct Fields<'a>(&'a [u8]);

enum Value<'a> {
    Number(u64),
    Bytes(&'a [u8]),
    /// A value of 4 or 8 bytes. No field that we read has this type.
    Fixed,
}

impl<'a> Iterator for Fields<'a> {
    type Item = Option<(u64, Value<'a>)>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.0.is_empty() {
            return None;
        }
        let field = self.read();
        if field.is_none() {
            self.0 = &[];
        }
        Some(field)
    }
}

impl<'a> Fields<'a> {
    fn read(&mut self) -> Option<(u64, Value<'a>)> {
        let tag = self.number()?;
        let value = match tag & 7 {
            0 => Value::Number(self.number()?),
            1 => self.take(8).map(|_| Value::Fixed)?,
            2 => {
                let bytes = usize::try_from(self.number()?).ok()?;
                Value::Bytes(self.take(bytes)?)
            }
            5 => self.take(4).map(|_| Value::Fixed)?,
            _ => return None,
        };
        Some((tag >> 3, value))
    }

    fn take(&mut self, bytes: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(bytes)?;
        self.0 = rest;
        Some(taken)
    }

    /// Reads a varint, which has seven bits per byte, the lowest first.
    fn number(&mut self) -> Option<u64> {
        let mut number = 0u64;
        for shift in (0..64).step_by(7) {
            let (byte, rest) = self.0.split_first()?;
            self.0 = rest;
            let bits = u64::from(byte & 0x7f);
            // The tenth byte has room for one bit.
            if shift == 63 && bits > 1 {
                return None;
            }
            number |= bits << shift;
            if byte & 0x80 == 0 {
                return Some(number);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn field(number: u8, bytes: &[u8]) -> Vec<u8> {
        let mut field = vec![number << 3 | 2, bytes.len() as u8];
        field.extend(bytes);
        field
    }

    fn aggregate(message: &[u8]) -> Vec<u8> {
        [&MAGIC[..], message, Md5::digest(message).as_slice()].concat()
    }

    fn part(partition_key: &str, data: &[u8]) -> (String, Vec<u8>) {
        (partition_key.to_owned(), data.to_vec())
    }

    #[test]
    fn an_aggregate_is_split_into_its_records() {
        let record = |key: u8, data| [&[8, key][..], &field(3, data)].concat();
        let message = [
            field(1, b"a"),
            field(1, b"b"),
            field(2, b"1234"),
            field(3, &record(1, b"first")),
            field(3, &record(0, b"")),
            // A field that a later version may have.
            field(9, b"later"),
        ]
        .concat();
        let aggregate = aggregate(&message);
        let parts = split(&aggregate).unwrap().unwrap().into_iter();
        let split = Vec::from_iter(parts.map(|part| part.read(&aggregate)));
        assert_eq!(split, [part("b", b"first"), part("a", b"")]);
    }

    proptest::proptest! {
        // A fuzzer of events does not get past the checksum.
        #[test]
        fn no_message_behind_a_right_checksum_panics(
            message in proptest::collection::vec(proptest::prop_oneof![0..32_u8, 0..=255_u8], 0..40)
        ) {
            assert!(split(&aggregate(&message)).is_some());
        }
    }

    #[test]
    fn other_data_is_no_aggregate_and_a_broken_aggregate_is_an_error() {
        assert!(split(b"{}").is_none());
        assert!(split(&MAGIC[..3]).is_none());
        let no_key = field(3, &field(3, b"data"));
        let too_long = [3 << 3 | 2, 200, 1, 0];
        let endless = [0xff; 12];
        for broken in [&no_key[..], &too_long, &endless, &[7]] {
            assert_eq!(split(&aggregate(broken)), Some(Err(Broken)), "{broken:?}");
        }
        assert!(split(&MAGIC).is_none());
    }
}
