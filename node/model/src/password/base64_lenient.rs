//! Decodes standard base64, with or without padding and line breaks.

use base64::Engine;
use base64::alphabet;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use smallvec::SmallVec;

use super::Verdict;

const ENGINE: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

pub(super) fn decode(text: &[u8]) -> Result<Vec<u8>, Verdict> {
    // base64(1) wraps long hashes, and slapd accepts the result.
    let joined = || text.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).collect::<Vec<u8>>();
    ENGINE.decode(text).or_else(|_| ENGINE.decode(joined())).map_err(|_| Verdict::Malformed)
}

/// Bytes that need no allocation if they are a digest with an ordinary salt.
pub(super) type Decoded = SmallVec<u8, INLINE_BYTES>;
const INLINE_BYTES: usize = 96;

/// Works like [`decode`].
pub(super) fn decode_inline(text: &[u8]) -> Result<Decoded, Verdict> {
    let mut bytes = [0; INLINE_BYTES];
    match ENGINE.decode_slice(text, &mut bytes) {
        Ok(length) => Ok(Decoded::inline_with_length(bytes, length)),
        Err(_) => decode(text).map(Decoded::from_vec),
    }
}
