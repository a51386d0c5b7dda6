//! SHA-256 as the hexadecimal text that records and their ids hold.

use sha2::{Digest, Sha256};

/// Returns the SHA-256 of one string, or of bytes, as `sha256sum` prints it.
pub(crate) fn sha256(data: impl AsRef<[u8]>) -> String {
    hex::encode(Sha256::digest(data))
}

/// Returns the SHA-256 of a list of strings, in lower-case hexadecimal. The boundaries between the
/// strings are part of the hash.
pub(crate) fn sha256_hex(parts: &[&str]) -> String {
    let mut hash = Sha256::new();
    for part in parts {
        // The length first, so that ["ab", "c"] and ["a", "bc"] differ.
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part.as_bytes());
    }
    hex::encode(hash.finalize())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashed_parts_do_not_run_into_each_other() {
        assert_eq!(
            sha256("abc"),
            "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
        );
        assert_ne!(sha256_hex(&["ab", "c"]), sha256_hex(&["a", "bc"]));
        assert_ne!(sha256_hex(&["ab"]), sha256_hex(&["ab", ""]));
    }
}
