//! LDAP result codes. They are plain numbers because the registry is open (RFC 4520 section 3.6).

use std::fmt;

/// A resultCode. The constants come from RFC 4511 unless noted. Other codes pass through
/// unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ResultCode(pub u32);

macro_rules! codes {
    ($($(#[$doc:meta])* $constant:ident = $number:literal, $name:literal;)*) => {
        impl ResultCode {
            $($(#[$doc])* pub const $constant: ResultCode = ResultCode($number);)*

            /// Returns the standard name of the code, or `None` if it is unknown.
            pub fn name(self) -> Option<&'static str> {
                match self.0 {
                    $($number => Some($name),)*
                    _ => None,
                }
            }

            /// All known codes, in ascending order.
            pub const NAMED: &'static [ResultCode] = &[$(ResultCode($number)),*];
        }
    };
}

codes! {
    SUCCESS = 0, "success";
    OPERATIONS_ERROR = 1, "operationsError";
    PROTOCOL_ERROR = 2, "protocolError";
    TIME_LIMIT_EXCEEDED = 3, "timeLimitExceeded";
    SIZE_LIMIT_EXCEEDED = 4, "sizeLimitExceeded";
    COMPARE_FALSE = 5, "compareFalse";
    COMPARE_TRUE = 6, "compareTrue";
    AUTH_METHOD_NOT_SUPPORTED = 7, "authMethodNotSupported";
    STRONGER_AUTH_REQUIRED = 8, "strongerAuthRequired";
    REFERRAL = 10, "referral";
    ADMIN_LIMIT_EXCEEDED = 11, "adminLimitExceeded";
    UNAVAILABLE_CRITICAL_EXTENSION = 12, "unavailableCriticalExtension";
    CONFIDENTIALITY_REQUIRED = 13, "confidentialityRequired";
    SASL_BIND_IN_PROGRESS = 14, "saslBindInProgress";
    NO_SUCH_ATTRIBUTE = 16, "noSuchAttribute";
    UNDEFINED_ATTRIBUTE_TYPE = 17, "undefinedAttributeType";
    INAPPROPRIATE_MATCHING = 18, "inappropriateMatching";
    CONSTRAINT_VIOLATION = 19, "constraintViolation";
    ATTRIBUTE_OR_VALUE_EXISTS = 20, "attributeOrValueExists";
    INVALID_ATTRIBUTE_SYNTAX = 21, "invalidAttributeSyntax";
    NO_SUCH_OBJECT = 32, "noSuchObject";
    ALIAS_PROBLEM = 33, "aliasProblem";
    INVALID_DN_SYNTAX = 34, "invalidDNSyntax";
    ALIAS_DEREFERENCING_PROBLEM = 36, "aliasDereferencingProblem";
    INAPPROPRIATE_AUTHENTICATION = 48, "inappropriateAuthentication";
    INVALID_CREDENTIALS = 49, "invalidCredentials";
    INSUFFICIENT_ACCESS_RIGHTS = 50, "insufficientAccessRights";
    BUSY = 51, "busy";
    UNAVAILABLE = 52, "unavailable";
    UNWILLING_TO_PERFORM = 53, "unwillingToPerform";
    LOOP_DETECT = 54, "loopDetect";
    /// draft-ietf-ldapext-ldapv3-vlv.
    SORT_CONTROL_MISSING = 60, "sortControlMissing";
    /// draft-ietf-ldapext-ldapv3-vlv.
    OFFSET_RANGE_ERROR = 61, "offsetRangeError";
    NAMING_VIOLATION = 64, "namingViolation";
    OBJECT_CLASS_VIOLATION = 65, "objectClassViolation";
    NOT_ALLOWED_ON_NON_LEAF = 66, "notAllowedOnNonLeaf";
    NOT_ALLOWED_ON_RDN = 67, "notAllowedOnRDN";
    ENTRY_ALREADY_EXISTS = 68, "entryAlreadyExists";
    OBJECT_CLASS_MODS_PROHIBITED = 69, "objectClassModsProhibited";
    AFFECTS_MULTIPLE_DSAS = 71, "affectsMultipleDSAs";
    /// draft-ietf-ldapext-ldapv3-vlv.
    VIRTUAL_LIST_VIEW_ERROR = 76, "virtualListViewError";
    OTHER = 80, "other";
    /// RFC 3909.
    CANCELED = 118, "canceled";
    /// RFC 3909.
    NO_SUCH_OPERATION = 119, "noSuchOperation";
    /// RFC 3909.
    TOO_LATE = 120, "tooLate";
    /// RFC 3909.
    CANNOT_CANCEL = 121, "cannotCancel";
    /// RFC 4528.
    ASSERTION_FAILED = 122, "assertionFailed";
    /// RFC 4370.
    AUTHORIZATION_DENIED = 123, "authorizationDenied";
    /// RFC 4533.
    SYNC_REFRESH_REQUIRED = 4096, "e-syncRefreshRequired";
    /// draft-zeilenga-ldap-noop, with OpenLDAP's number.
    NO_OPERATION = 16654, "noOperation";
}

impl fmt::Display for ResultCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name() {
            Some(name) => write!(f, "{name} ({})", self.0),
            None => write!(f, "{}", self.0),
        }
    }
}

impl fmt::Debug for ResultCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::ResultCode;

    #[test]
    fn named_codes_are_distinct_and_ascending() {
        assert!(ResultCode::NAMED.is_sorted_by(|a, b| a < b));
        assert_eq!(ResultCode::ASSERTION_FAILED.to_string(), "assertionFailed (122)");
        assert_eq!(ResultCode(113).to_string(), "113");
    }
}
