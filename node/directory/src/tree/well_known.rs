//! Names and OIDs that several layers refer to.

/// OID of the object class `extensibleObject`.
pub(crate) const EXTENSIBLE_OBJECT: &str = "1.3.6.1.4.1.1466.101.120.111";

/// DN of the subschema subentry.
pub const SUBSCHEMA_DN: &str = "cn=Subschema";

/// The value of `collectiveExclusions` that excludes everything, by name and by OID.
pub const EXCLUDE_ALL: [&[u8]; 2] = [b"excludeAllCollectiveAttributes", b"2.5.18.0"];
