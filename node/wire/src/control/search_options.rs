//! Search options (MS-ADTS 3.1.1.3.4.1.12): the value is a SEQUENCE with an INTEGER of flags.

use crate::ber::read::whole;
use crate::error::DecodeError;

/// The flag that asks for no referrals, as the domain scope control does.
pub const DOMAIN_SCOPE: i32 = 1;

/// Decodes the value, and returns its flags.
pub fn decode(value: &[u8]) -> Result<i32, DecodeError> {
    whole(value, "SearchOptionsRequestValue", |reader| {
        let mut reader = reader.sequence("SearchOptionsRequestValue")?;
        let flags = reader.non_negative("Flags")?;
        reader.skip_unknown("SearchOptionsRequestValue")?;
        Ok(flags)
    })
}
