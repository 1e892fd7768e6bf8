//! The number that shows whether an object in a store has changed.
//!
//! Tables, columns and receipts store it, so its values must never change. The standard library promises that for none of its hashers.

/// The stamp of an object with this entity tag.
pub fn of_tag(tag: Option<&str>) -> u64 {
    let mut bytes = u64::from(tag.is_some()).to_le_bytes().to_vec();
    if let Some(tag) = tag {
        bytes.extend(tag.bytes().chain([0xff]));
    }
    sip_hash(&bytes)
}

/// SipHash-1-3 with a key of zeros.
fn sip_hash(bytes: &[u8]) -> u64 {
    let mut state = [*b"somepseu", *b"dorandom", *b"lygenera", *b"tedbytes"].map(u64::from_be_bytes);
    let (words, rest) = bytes.as_chunks::<8>();
    let mut last = [0; 8];
    last[..rest.len()].copy_from_slice(rest);
    last[7] = bytes.len() as u8;
    for word in words.iter().copied().chain([last]).map(u64::from_le_bytes) {
        state[3] ^= word;
        sip_round(&mut state);
        state[0] ^= word;
    }
    state[2] ^= 0xff;
    for _ in 0..3 {
        sip_round(&mut state);
    }
    state[0] ^ state[1] ^ state[2] ^ state[3]
}

fn sip_round(state: &mut [u64; 4]) {
    for (sum, term, term_bits, sum_bits) in [(0, 1, 13, 32), (2, 3, 16, 0), (0, 3, 21, 0), (2, 1, 17, 32)] {
        state[sum] = state[sum].wrapping_add(state[term]);
        state[term] = state[term].rotate_left(term_bits) ^ state[sum];
        state[sum] = state[sum].rotate_left(sum_bits);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stamps_keep_their_released_values() {
        for (tag, stamp) in [
            (None, 0xbd60acb658c79e45),
            (Some(""), 0x82707e598a5d5779),
            (Some("\"1\""), 0x9c41378459d788ce),
            (Some("\"12345\""), 0x441d30fb072dc4ac),
            (Some("\"123456\""), 0xfcfb96ed8eb02e12),
            (
                Some("\"9b2cf535f27731c974343645a3985328-12\""),
                0x47c3d5cc42397ce3,
            ),
        ] {
            assert_eq!(of_tag(tag), stamp, "{tag:?}");
        }
    }
}
