//! The errors and exit statuses of the commands.

use tonic::{Code, Status};

/// The command succeeded.
pub const EXIT_DONE: u8 = 0;
/// The node refused the command, or a local error occurred.
pub const EXIT_REFUSED: u8 = 1;
/// The command line is invalid.
pub const EXIT_USAGE: u8 = 2;
/// No node was reached, or it is unknown whether the change was made.
pub const EXIT_UNREACHABLE: u8 = 3;

/// The reason why a command failed.
#[derive(Debug, thiserror::Error)]
pub enum CtlError {
    /// The command line is invalid in a way that clap cannot detect.
    #[error("{0}")]
    Usage(String),
    /// A local error, for example with a file or the terminal.
    #[error("{0}")]
    Local(String),
    /// The node refused the command. Nothing was changed unless the message says otherwise.
    #[error("{0}")]
    Refused(String),
    /// No node was available, so nothing was changed.
    #[error("{0}")]
    Unreachable(String),
    /// The connection or the cluster failed before the outcome was known.
    #[error("{0}")]
    Unknown(String),
    /// The reader of a stream has left, as `head` does. The command ends without a message.
    #[error("standard output is closed")]
    OutputClosed,
}

impl CtlError {
    /// Returns the exit status for this error.
    pub fn exit_status(&self) -> u8 {
        match self {
            CtlError::OutputClosed => EXIT_DONE,
            CtlError::Usage(_) => EXIT_USAGE,
            CtlError::Local(_) | CtlError::Refused(_) => EXIT_REFUSED,
            CtlError::Unreachable(_) | CtlError::Unknown(_) => EXIT_UNREACHABLE,
        }
    }

    /// Wraps an I/O error on the file at `path`.
    pub fn file(path: &std::path::Path, error: &std::io::Error) -> CtlError {
        let name = path.display().to_string();
        // An empty name, or a space at its end, shows only in quotes.
        let quote = if name.is_empty() || name.trim() != name { "\"" } else { "" };
        CtlError::Local(format!("{quote}{name}{quote}: {error}"))
    }

    /// Wraps an I/O error on standard output.
    pub fn stdout(error: &std::io::Error) -> CtlError {
        match error.kind() {
            std::io::ErrorKind::BrokenPipe => CtlError::OutputClosed,
            _ => CtlError::Local(format!("standard output: {error}")),
        }
    }

    /// Converts the status of a failed read-only call.
    pub fn of_read(status: &Status) -> CtlError {
        match status.code() {
            _ if closed_without_reply(status) => CtlError::Unreachable(message(status)),
            // Only the transport's errors have a cause. This one is the node's own answer.
            Code::Unavailable if std::error::Error::source(status).is_none() => CtlError::Unreachable(message(status)),
            Code::Unknown | Code::DeadlineExceeded | Code::Cancelled | Code::Unavailable => {
                CtlError::Unreachable(format!("the node did not answer: {}", message(status)))
            }
            _ => CtlError::Refused(refusal(status)),
        }
    }

    /// Converts the status of a failed change, whose outcome may be unknown.
    pub fn of_change(status: &Status) -> CtlError {
        match status.code() {
            Code::Unavailable if !broke_off(status) => CtlError::Unreachable(message(status)),
            Code::Unavailable
            | Code::Unknown
            | Code::DeadlineExceeded
            | Code::Cancelled
            | Code::Internal
            | Code::DataLoss => {
                let text = message(status);
                let prefix = if text.starts_with("outcome unknown") { "" } else { "outcome unknown: " };
                CtlError::Unknown(format!("{prefix}{text}"))
            }
            _ => CtlError::Refused(refusal(status)),
        }
    }

    /// Names the node at `target` if `status`, which has caused this error, is its silence.
    pub(crate) fn naming_silent(mut self, target: &str, status: &Status) -> CtlError {
        if let CtlError::Unreachable(text) | CtlError::Unknown(text) = &mut self
            && (timed_out(status) || broke_off(status))
        {
            text.push_str(&format!("\nthe command asked {target}; to ask another node, use --endpoint HOST:PORT"));
        }
        self
    }
}

/// Returns whether `--timeout` has expired.
fn timed_out(status: &Status) -> bool {
    // The second is tonic's message for an expired deadline.
    matches!((status.message(), status.code()), ("", Code::DeadlineExceeded) | ("Timeout expired", _))
}

/// Returns whether the connection closed without a reply. The node has died or expects TLS.
fn closed_without_reply(status: &Status) -> bool {
    matches!(status.message(), "h2 protocol error: http2 error" | "transport error")
}

/// Returns whether the transport gave up after the request may have been sent, as it does when a
/// ping times out. It uses the same code as a node that has certainly not applied a change.
fn broke_off(status: &Status) -> bool {
    let first = std::error::Error::source(status);
    let mut causes = std::iter::successors(first, |cause| cause.source());
    status.code() == Code::Unavailable && first.is_some() && !causes.any(|cause| cause.is::<tonic::ConnectError>())
}

fn message(status: &Status) -> String {
    match (status.message(), status.code()) {
        _ if closed_without_reply(status) => {
            "the connection was closed: the node may have stopped; if it uses TLS, pass its CA certificate with --ca; \
             if you passed --cert, the cluster's CA must have signed it (the node logs a refusal); \
             also check that this is its gRPC port (grpc.listen, 17389 by default), not its LDAP or HTTP port"
                .to_owned()
        }
        _ if broke_off(status) => "the connection went silent (see --timeout)".to_owned(),
        _ if timed_out(status) => "the request timed out (see --timeout)".to_owned(),
        ("", code) => code.description().to_owned(),
        (text, _) => text.to_owned(),
    }
}

fn refusal(status: &Status) -> String {
    match status.code() {
        Code::Unauthenticated | Code::PermissionDenied => {
            format!(
                "{}\nlog in with an administrator's certificate (--ca --cert --key) or password (--user DN --password-file FILE), \
                 or use the node's admin.sock (--data DIR)",
                message(status)
            )
        }
        Code::Unimplemented => {
            format!("the node does not support this command; it may run an older version ({})", message(status))
        }
        _ => message(status),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_statuses() {
        let change = |code| CtlError::of_change(&Status::new(code, "x")).exit_status();
        let read = |code| CtlError::of_read(&Status::new(code, "x")).exit_status();
        let table = [
            (Code::InvalidArgument, 1, 1),
            (Code::NotFound, 1, 1),
            (Code::AlreadyExists, 1, 1),
            (Code::FailedPrecondition, 1, 1),
            (Code::PermissionDenied, 1, 1),
            (Code::Unauthenticated, 1, 1),
            (Code::ResourceExhausted, 1, 1),
            (Code::Unimplemented, 1, 1),
            (Code::Unavailable, 3, 3),
            (Code::Unknown, 3, 3),
            (Code::DeadlineExceeded, 3, 3),
            (Code::Cancelled, 3, 3),
            (Code::Internal, 3, 1),
        ];
        for (code, of_change, of_read) in table {
            assert_eq!((change(code), read(code)), (of_change, of_read), "{code:?}");
        }
        assert_eq!(CtlError::Usage(String::new()).exit_status(), 2);
        assert_eq!(CtlError::Local(String::new()).exit_status(), 1);
    }

    #[test]
    fn a_node_that_cannot_serve_a_read_has_still_answered() {
        assert_eq!(CtlError::of_read(&Status::unavailable("no quorum")).to_string(), "no quorum");
        let silent = CtlError::of_read(&Status::deadline_exceeded("")).to_string();
        assert!(silent.starts_with("the node did not answer"), "{silent}");
    }

    #[test]
    fn an_unknown_outcome_says_so_once() {
        let text = CtlError::of_change(&Status::unknown("outcome unknown: leader lost")).to_string();
        assert_eq!(text, "outcome unknown: leader lost");
        let text = CtlError::of_change(&Status::deadline_exceeded("")).to_string();
        assert_eq!(text, "outcome unknown: the request timed out (see --timeout)");
    }
}
