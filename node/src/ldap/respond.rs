//! Chooses LDAP result codes and encodes results. The errors of all layers are converted to an
//! [`Answer`] here, and no other module chooses a code.

use bindery_directory::command::BindVerdict;
use bindery_directory::password_policy::{BrokenRule, PasswordRefusal};
use bindery_directory::{DirectoryError, OpError, OpErrorKind, ReadView};
use bindery_raft::{BarrierError, ProposeError};
use bindery_wire::Control;
use bindery_wire::control::password_policy::{self, PasswordPolicyError, PasswordPolicyResponse, PasswordWarning};
use bindery_wire::error::{ErrorReply, MessageError};
use bindery_wire::frame::FrameError;
use bindery_wire::oid::control;
use bindery_wire::oid::extended::START_TLS;
use bindery_wire::response::{self, BindResponse, ExtendedResponse, LdapResult};
use bindery_wire::result_code::ResultCode;
use bindery_wire::tag::ResponseTag;

use crate::limits;
use crate::password::throttle::Throttled;
use crate::password::{LoginError, PasswordsStopped};
use crate::replica::write::WriteError;

/// An LDAPResult: the result code, matched DN and diagnostic message (RFC 4511 4.1.9).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Answer {
    code: ResultCode,
    matched_dn: String,
    diagnostic: String,
    referrals: Vec<Vec<u8>>,
    /// The password policy's warning or error, if any.
    password: PasswordPolicyResponse,
    /// A policy governs the account, so a client that asks gets the control even if it is empty.
    governed: bool,
    attached: Option<Box<Attached>>,
}

/// The parts of a response that most lack.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Attached {
    controls: Vec<(&'static str, Vec<u8>)>,
    /// The server's SASL credentials, or the value of an extended response.
    value: Option<Vec<u8>>,
}

impl Answer {
    fn new(code: ResultCode, diagnostic: impl Into<String>) -> Answer {
        Answer {
            code,
            matched_dn: String::new(),
            diagnostic: diagnostic.into(),
            referrals: Vec::new(),
            password: PasswordPolicyResponse::default(),
            governed: false,
            attached: None,
        }
    }

    /// Adds a response control.
    pub fn with_control(mut self, oid: &'static str, value: Vec<u8>) -> Answer {
        self.attached.get_or_insert_default().controls.push((oid, value));
        self
    }

    /// Sets the server's SASL credentials, or the value of an extended response.
    pub fn with_value(mut self, value: Vec<u8>) -> Answer {
        self.attached.get_or_insert_default().value = Some(value);
        self
    }

    fn with_password_error(mut self, error: PasswordPolicyError) -> Answer {
        self.password.error = Some(error);
        self
    }

    /// Sets whether a password policy governs the account. Without the control, SSSD falls back to
    /// the shadow attributes.
    pub fn governed(self, governed: bool) -> Answer {
        Answer { governed, ..self }
    }

    /// Puts `advice` before the cause, since some clients shorten the message.
    pub fn advising(self, advice: &str) -> Answer {
        let diagnostic =
            if self.diagnostic.is_empty() { advice.to_owned() } else { format!("{advice} ({})", self.diagnostic) };
        Answer { diagnostic, ..self }
    }

    /// Spells the matched DN like the DNs of entries.
    pub fn spelled(self, view: &ReadView) -> Answer {
        Answer { matched_dn: view.spelled(&self.matched_dn).into_owned(), ..self }
    }

    pub fn unreadable(code: ResultCode, error: &MessageError) -> Answer {
        Answer::new(code, error.to_string())
    }

    pub fn diagnostic(&self) -> &str {
        &self.diagnostic
    }

    pub fn code(&self) -> ResultCode {
        self.code
    }

    pub fn success() -> Answer {
        Answer::new(ResultCode::SUCCESS, "")
    }

    pub fn success_with_warning(warning: String) -> Answer {
        Answer::new(ResultCode::SUCCESS, warning)
    }

    /// Reports the outcome of a compare (RFC 4511 4.10).
    pub fn compared(equal: bool) -> Answer {
        Answer::new(if equal { ResultCode::COMPARE_TRUE } else { ResultCode::COMPARE_FALSE }, "")
    }

    /// Refuses a wrong name or password, without revealing which was wrong (RFC 4513 6.3.1).
    pub fn invalid_credentials() -> Answer {
        Answer::new(ResultCode::INVALID_CREDENTIALS, "")
    }

    /// Reports the outcome of a bind under a password policy (draft-behera-ldap-password-policy
    /// 8.1). A locked account looks like a wrong password unless `reveals_lockout` returns true.
    pub fn bound(verdict: &BindVerdict, reveals_lockout: impl FnOnce() -> bool) -> Answer {
        if !verdict.admitted {
            let refused = Answer::invalid_credentials();
            return match verdict {
                BindVerdict { expired: true, .. } => refused.with_password_error(PasswordPolicyError::PasswordExpired),
                BindVerdict { locked: true, .. } if reveals_lockout() => {
                    refused.with_password_error(PasswordPolicyError::AccountLocked)
                }
                _ => refused,
            };
        }
        let number = |number: u32| i32::try_from(number).unwrap_or(i32::MAX);
        let grace = verdict.grace_logins_left.map(number).map(PasswordWarning::GraceAuthenticationsRemaining);
        let warning = grace.or(verdict.expires_in_s.map(number).map(PasswordWarning::TimeBeforeExpirationS));
        let error = verdict.must_change.then_some(PasswordPolicyError::ChangeAfterReset);
        Answer { password: PasswordPolicyResponse { warning, error }, ..Answer::success() }
    }

    /// Refuses a request until the client changes its reset password
    /// (draft-behera-ldap-password-policy 8.1.2.2).
    pub fn change_password_first() -> Answer {
        let answer = Answer::insufficient_access("the password was set by somebody else: change it first");
        answer.with_password_error(PasswordPolicyError::ChangeAfterReset)
    }

    /// Refuses a password change because the old password has not been admitted. The client may
    /// set this password, so it may also learn of a lock.
    pub fn wrong_old_password(verdict: &BindVerdict) -> Answer {
        let answer = Answer::unwilling(match verdict.locked {
            true => "the account is locked, so no old password is accepted: wait, or ask an administrator",
            false => "the old password is not right",
        });
        answer.with_password_error(PasswordPolicyError::MustSupplyOldPassword)
    }

    /// Returns the OID and value of the response control that reports the password's state. A
    /// client that `asked` for the password policy control gets that one. Other clients get the
    /// unsolicited controls of draft-vchu-ldap-pwd-policy, but only after a bind.
    pub fn password_control(&self, asked: bool, tag: ResponseTag) -> Option<(&'static str, Vec<u8>)> {
        let PasswordPolicyResponse { warning, error } = self.password;
        let mut value = Vec::new();
        if asked && (self.governed || warning.is_some() || error.is_some()) {
            self.password.write(&mut value);
            return Some((control::PASSWORD_POLICY, value));
        }
        if asked || tag != ResponseTag::Bind {
            return None;
        }
        match (warning, error) {
            (Some(PasswordWarning::GraceAuthenticationsRemaining(_)), _)
            | (_, Some(PasswordPolicyError::PasswordExpired | PasswordPolicyError::ChangeAfterReset)) => {
                password_policy::write_expired(&mut value);
                Some((control::PASSWORD_EXPIRED, value))
            }
            (Some(PasswordWarning::TimeBeforeExpirationS(seconds)), _) => {
                password_policy::write_expiring(&mut value, seconds.unsigned_abs());
                Some((control::PASSWORD_EXPIRING, value))
            }
            _ => None,
        }
    }

    /// Refuses a bind with a name but no password (RFC 4513 5.1.2). Clients would mistake its
    /// success for a login.
    pub fn unauthenticated_bind() -> Answer {
        Answer::new(ResultCode::UNWILLING_TO_PERFORM, "a bind with a name needs a password")
    }

    /// Refuses an unsupported authentication method (RFC 4511 4.2).
    pub fn auth_method_not_supported(diagnostic: impl Into<String>) -> Answer {
        Answer::new(ResultCode::AUTH_METHOD_NOT_SUPPORTED, diagnostic)
    }

    /// Asks a SASL client for its next message.
    pub fn challenge(message: Vec<u8>) -> Answer {
        Answer::new(ResultCode::SASL_BIND_IN_PROGRESS, "").with_value(message)
    }

    /// Refuses a SASL login for a reason that does not depend on the account.
    pub fn sasl_failed(why: impl std::fmt::Display) -> Answer {
        Answer::new(ResultCode::INVALID_CREDENTIALS, why.to_string())
    }

    /// Refuses a request that is well-formed but violates the protocol.
    pub fn protocol(diagnostic: impl Into<String>) -> Answer {
        Answer::new(ResultCode::PROTOCOL_ERROR, diagnostic)
    }

    /// Refuses a critical control that is unknown or does not apply to the operation (RFC 4511
    /// 4.1.11).
    pub fn unavailable_critical_extension(oid: &str) -> Answer {
        Answer::new(
            ResultCode::UNAVAILABLE_CRITICAL_EXTENSION,
            format!("critical control {oid} is not supported for this operation"),
        )
    }

    /// Refuses a control that works only after `bindery feature raise`.
    pub fn needs_level(what: &str, level: u32) -> Answer {
        let why = format!("{what} needs feature level {level}: run \"bindery feature raise\"");
        Answer::new(ResultCode::UNAVAILABLE_CRITICAL_EXTENSION, why)
    }

    /// Refuses a request on behalf of another identity (RFC 4370 6).
    pub fn authorization_denied(diagnostic: impl Into<String>) -> Answer {
        Answer::new(ResultCode::AUTHORIZATION_DENIED, diagnostic)
    }

    /// Reports that a write with the no-op control would have succeeded.
    pub fn no_operation() -> Answer {
        Answer::new(ResultCode::NO_OPERATION, "")
    }

    /// Refuses a virtual list view. Its response control has the reason.
    pub fn list_view_error(diagnostic: impl Into<String>) -> Answer {
        Answer::new(ResultCode::VIRTUAL_LIST_VIEW_ERROR, diagnostic)
    }

    /// Answers a Cancel whose operation is unknown or has ended (RFC 3909 2.2).
    pub fn no_such_operation() -> Answer {
        Answer::new(ResultCode::NO_SUCH_OPERATION, "no search with this message id is running")
    }

    pub fn cannot_cancel() -> Answer {
        Answer::new(ResultCode::CANNOT_CANCEL, "a request cannot cancel itself")
    }

    /// Refuses a request that exceeds one of the node's limits.
    pub fn admin_limit(diagnostic: impl Into<String>) -> Answer {
        Answer::new(ResultCode::ADMIN_LIMIT_EXCEEDED, diagnostic)
    }

    /// Refuses a request that may succeed later.
    pub fn busy(diagnostic: impl Into<String>) -> Answer {
        Answer::new(ResultCode::BUSY, diagnostic)
    }

    /// Refuses an unknown extended operation (RFC 4511 4.12).
    pub fn unknown_extended_operation(oid: &str) -> Answer {
        Answer::new(ResultCode::PROTOCOL_ERROR, format!("extended operation {oid} is not supported"))
    }

    /// Refuses a paged-results cookie that is malformed or belongs to another search (RFC 2696 3).
    pub fn bad_cookie() -> Answer {
        Answer::new(
            ResultCode::UNWILLING_TO_PERFORM,
            "the paged-results cookie does not belong to this search: start the search again without one",
        )
    }

    pub fn invalid_dn(error: impl std::fmt::Display) -> Answer {
        Answer::new(ResultCode::INVALID_DN_SYNTAX, error.to_string())
    }

    /// Refuses a request that the access rules do not allow.
    pub fn insufficient_access(diagnostic: impl Into<String>) -> Answer {
        Answer::new(ResultCode::INSUFFICIENT_ACCESS_RIGHTS, diagnostic)
    }

    /// Refuses a valid request that the server will not perform.
    pub fn unwilling(diagnostic: impl Into<String>) -> Answer {
        Answer::new(ResultCode::UNWILLING_TO_PERFORM, diagnostic)
    }

    /// Refuses a request that needs an encrypted connection (RFC 4513 3.1).
    pub fn confidentiality_required(diagnostic: &str) -> Answer {
        Answer::new(
            ResultCode::CONFIDENTIALITY_REQUIRED,
            format!("{diagnostic}: connect with ldaps://, or use StartTLS (ldapsearch -ZZ)"),
        )
    }

    /// Refuses a request that is out of sequence (RFC 4511 4.14.1).
    pub fn out_of_order(diagnostic: &str) -> Answer {
        Answer::new(ResultCode::OPERATIONS_ERROR, diagnostic)
    }

    /// Reports that the node is temporarily unable to serve the request.
    pub fn unavailable(diagnostic: impl Into<String>) -> Answer {
        Answer::new(ResultCode::UNAVAILABLE, diagnostic)
    }

    /// Ends a search at its size limit. The entries already sent remain valid.
    pub fn size_limit() -> Answer {
        Answer::new(ResultCode::SIZE_LIMIT_EXCEEDED, "")
    }

    /// The history cannot describe what has changed (RFC 4533, 3.8).
    pub fn refresh_required() -> Answer {
        Answer::new(ResultCode::SYNC_REFRESH_REQUIRED, "the result has changed as a whole; search again to refresh it")
    }

    pub fn many_followers() -> Answer {
        let why = format!("a connection can follow at most {} searches", limits::FOLLOWERS_PER_CONNECTION);
        Answer::new(ResultCode::ADMIN_LIMIT_EXCEEDED, why)
    }

    /// Ends a search that the client has cancelled (RFC 3909). After an Abandon, it appears only
    /// in metrics and the access log (RFC 4511 4.11).
    pub fn canceled() -> Answer {
        Answer::new(ResultCode::CANCELED, "")
    }

    /// Refuses a request that exceeds [`limits::VALUES_PER_REQUEST`].
    pub fn many_values() -> Answer {
        let what = format!(
            "a request may have at most {} values: send the rest in further requests",
            limits::VALUES_PER_REQUEST
        );
        Answer::new(ResultCode::ADMIN_LIMIT_EXCEEDED, what)
    }

    /// Ends a search at its time limit.
    pub fn time_limit() -> Answer {
        Answer::new(ResultCode::TIME_LIMIT_EXCEEDED, "")
    }

    /// The other server does not have the entry, so a referral would not help (RFC 3296 5.6.2).
    pub fn move_to_other_server() -> Answer {
        Answer::new(ResultCode::AFFECTS_MULTIPLE_DSAS, "the new parent is a referral to another server")
    }

    /// Refers the client to another server (RFC 4511 4.1.10).
    pub fn referral(uris: Vec<Vec<u8>>) -> Answer {
        Answer { referrals: uris, ..Answer::new(ResultCode::REFERRAL, "") }
    }

    /// Takes the place of a referral for a search that wants none.
    pub fn referral_declined() -> Answer {
        Answer::new(ResultCode::NO_SUCH_OBJECT, "another server holds this entry, and the search wants no referrals")
    }
}

/// Maps a directory error to its result code.
fn code_of(kind: OpErrorKind) -> ResultCode {
    match kind {
        OpErrorKind::NoSuchObject => ResultCode::NO_SUCH_OBJECT,
        OpErrorKind::EntryAlreadyExists => ResultCode::ENTRY_ALREADY_EXISTS,
        OpErrorKind::ObjectClassViolation => ResultCode::OBJECT_CLASS_VIOLATION,
        OpErrorKind::UndefinedAttributeType => ResultCode::UNDEFINED_ATTRIBUTE_TYPE,
        OpErrorKind::InvalidAttributeSyntax => ResultCode::INVALID_ATTRIBUTE_SYNTAX,
        OpErrorKind::ConstraintViolation => ResultCode::CONSTRAINT_VIOLATION,
        OpErrorKind::NamingViolation => ResultCode::NAMING_VIOLATION,
        OpErrorKind::NotAllowedOnNonLeaf => ResultCode::NOT_ALLOWED_ON_NON_LEAF,
        OpErrorKind::NotAllowedOnRdn => ResultCode::NOT_ALLOWED_ON_RDN,
        OpErrorKind::ObjectClassModsProhibited => ResultCode::OBJECT_CLASS_MODS_PROHIBITED,
        OpErrorKind::NoSuchAttribute => ResultCode::NO_SUCH_ATTRIBUTE,
        OpErrorKind::AttributeOrValueExists => ResultCode::ATTRIBUTE_OR_VALUE_EXISTS,
        OpErrorKind::InappropriateMatching => ResultCode::INAPPROPRIATE_MATCHING,
        OpErrorKind::InvalidDnSyntax => ResultCode::INVALID_DN_SYNTAX,
        OpErrorKind::InsufficientAccess => ResultCode::INSUFFICIENT_ACCESS_RIGHTS,
        OpErrorKind::UnwillingToPerform => ResultCode::UNWILLING_TO_PERFORM,
        OpErrorKind::Protocol => ResultCode::PROTOCOL_ERROR,
        OpErrorKind::AdminLimitExceeded => ResultCode::ADMIN_LIMIT_EXCEEDED,
        OpErrorKind::Busy => ResultCode::BUSY,
        // The DN is outside all suffixes, and there is no server to refer the client to.
        OpErrorKind::NoGlobalSuperiorKnowledge => ResultCode::NO_SUCH_OBJECT,
        OpErrorKind::Internal => ResultCode::OTHER,
        OpErrorKind::AssertionFailed => ResultCode::ASSERTION_FAILED,
        OpErrorKind::TimeLimitExceeded => ResultCode::TIME_LIMIT_EXCEEDED,
        OpErrorKind::SizeLimitExceeded => ResultCode::SIZE_LIMIT_EXCEEDED,
        OpErrorKind::AliasProblem => ResultCode::ALIAS_PROBLEM,
        // The write was not applied. `replica::write` normally handles these itself.
        OpErrorKind::SessionGone | OpErrorKind::ClockAhead | OpErrorKind::Deferred => ResultCode::BUSY,
    }
}

impl From<OpError> for Answer {
    fn from(error: OpError) -> Answer {
        Answer {
            matched_dn: error.matched_dn.unwrap_or_default(),
            ..Answer::new(code_of(error.kind), error.diagnostic)
        }
    }
}

/// Follows draft-behera-ldap-password-policy 8.2.
impl From<PasswordRefusal> for Answer {
    fn from(refusal: PasswordRefusal) -> Answer {
        let error = match refusal {
            PasswordRefusal::NotAllowed => PasswordPolicyError::PasswordModNotAllowed,
            PasswordRefusal::OldPasswordMissing => PasswordPolicyError::MustSupplyOldPassword,
            PasswordRefusal::TooYoung => PasswordPolicyError::PasswordTooYoung,
            PasswordRefusal::TooShort => PasswordPolicyError::PasswordTooShort,
            PasswordRefusal::TooLong => PasswordPolicyError::PasswordTooLong,
            PasswordRefusal::Common | PasswordRefusal::Hashed | PasswordRefusal::MoreThanOne => {
                PasswordPolicyError::InsufficientPasswordQuality
            }
            PasswordRefusal::InHistory => PasswordPolicyError::PasswordInHistory,
        };
        Answer::from(OpError::from(refusal)).refusing_password(error)
    }
}

impl Answer {
    /// Puts slapd's wording first, because portals such as Authelia look for it.
    fn refusing_password(mut self, error: PasswordPolicyError) -> Answer {
        let usual = match error {
            PasswordPolicyError::PasswordTooYoung => "Password is too young to change",
            PasswordPolicyError::PasswordInHistory => "Password is in history of old passwords",
            PasswordPolicyError::PasswordTooShort
            | PasswordPolicyError::PasswordTooLong
            | PasswordPolicyError::InsufficientPasswordQuality => "Password fails quality checking policy",
            _ => return self.with_password_error(error),
        };
        self.diagnostic = format!("{usual}: {}", self.diagnostic);
        self.with_password_error(error)
    }
}

impl From<DirectoryError> for Answer {
    fn from(error: DirectoryError) -> Answer {
        OpError::from(error).into()
    }
}

impl From<WriteError> for Answer {
    fn from(error: WriteError) -> Answer {
        match error {
            WriteError::Refused(error) => error.into(),
            // These messages already start with "not applied:" or "outcome unknown:".
            WriteError::Propose(error @ ProposeError::NotApplied { .. }) => {
                Answer::new(ResultCode::BUSY, error.to_string())
            }
            WriteError::Propose(error @ ProposeError::Unknown { .. }) => {
                Answer::new(ResultCode::UNAVAILABLE, error.to_string())
            }
        }
    }
}

impl From<BarrierError> for Answer {
    fn from(error: BarrierError) -> Answer {
        Answer::new(ResultCode::UNAVAILABLE, format!("not readable at this moment: {error}"))
    }
}

impl From<BrokenRule> for Answer {
    fn from(rule: BrokenRule) -> Answer {
        Answer::new(ResultCode::CONSTRAINT_VIOLATION, rule.to_string())
            .refusing_password(PasswordPolicyError::InsufficientPasswordQuality)
    }
}

impl From<LoginError> for Answer {
    fn from(error: LoginError) -> Answer {
        match error {
            LoginError::Stopped(error) => error.into(),
            LoginError::Throttled(error) => error.into(),
            LoginError::Left => Answer::canceled(),
        }
    }
}

impl From<Throttled> for Answer {
    fn from(error: Throttled) -> Answer {
        Answer::new(ResultCode::BUSY, error.to_string())
    }
}

impl From<PasswordsStopped> for Answer {
    fn from(error: PasswordsStopped) -> Answer {
        Answer::new(ResultCode::UNAVAILABLE, error.to_string())
    }
}

/// Appends the final response of an operation.
pub fn result(out: &mut Vec<u8>, id: i32, tag: ResponseTag, answer: &Answer) {
    result_with(out, id, tag, answer, &[]);
}

/// Appends the final response of an operation with controls.
pub fn result_with(out: &mut Vec<u8>, id: i32, tag: ResponseTag, answer: &Answer, controls: &[Control<'_>]) {
    let referrals: Vec<&[u8]> = answer.referrals.iter().map(Vec::as_slice).collect();
    let result = borrowed(answer).with_referrals((&referrals).into());
    let Some(Attached { controls: attached, value }) = answer.attached.as_deref() else {
        return response::write_result(out, id, tag, &result, controls);
    };
    let attached = attached.iter().map(|(oid, value)| Control::new(oid).with_value(value));
    let (controls, value): (Vec<_>, _) = (attached.chain(controls.iter().copied()).collect(), value.as_deref());
    match tag {
        ResponseTag::Bind => {
            response::write_bind_response(out, id, &BindResponse { result, server_sasl_credentials: value }, &controls);
        }
        ResponseTag::Extended => {
            response::write_extended_response(out, id, &ExtendedResponse { result, name: None, value }, &controls);
        }
        _ => response::write_result(out, id, tag, &result, &controls),
    }
}

/// Appends the StartTLS response, which includes the operation's OID (RFC 4511 4.14.2).
pub fn start_tls(out: &mut Vec<u8>, id: i32, answer: &Answer) {
    let response = ExtendedResponse { result: borrowed(answer), name: Some(START_TLS.as_bytes()), value: None };
    response::write_extended_response(out, id, &response, &[]);
}

fn borrowed(answer: &Answer) -> LdapResult<'_> {
    LdapResult::new(answer.code, &answer.diagnostic).with_matched_dn(answer.matched_dn.as_bytes())
}

/// The reason why the server closes a connection.
pub enum Disconnect {
    /// The stream cannot be split into messages.
    Frame(FrameError),
    /// A message is too malformed to get a response of its own.
    Message(MessageError),
}

/// Appends a Notice of Disconnection (RFC 4511 4.4.1).
pub fn disconnect(out: &mut Vec<u8>, why: Disconnect) {
    let diagnostic = match why {
        Disconnect::Frame(error) => error.to_string(),
        Disconnect::Message(error) => error.to_string(),
    };
    response::write_notice_of_disconnection(out, ResultCode::PROTOCOL_ERROR, &diagnostic);
}

/// Responds to a message that could not be decoded. Returns `false`, after appending a Notice of
/// Disconnection, if the caller must close the connection.
pub fn unreadable(out: &mut Vec<u8>, error: &MessageError) -> bool {
    match error.reply() {
        ErrorReply::Respond { message_id, tag, code } => {
            result(out, message_id, tag, &Answer::unreadable(code, error));
            true
        }
        ErrorReply::Ignore => true,
        ErrorReply::Disconnect => {
            disconnect(out, Disconnect::Message(*error));
            false
        }
    }
}
