//! The access log: one line per answered request, with the client, the request and the result.
//!
//! The log never contains passwords, written values, or filter values for password attributes.

use std::fmt::Write;
use std::net::SocketAddr;
use std::time::Duration;

use bindery_directory::access::is_secret;
use bindery_directory::{Identity, Mechanism, Scope};
use bindery_model::filter::Filter;
use bindery_model::schema::Schema;
use bindery_wire::RequestMessage;
use bindery_wire::extended::{PasswordModifyRequest, TransactionEnd};
use bindery_wire::oid::control::PROXIED_AUTHORIZATION;
use bindery_wire::oid::extended::{PASSWORD_MODIFY, TRANSACTION_END};
use bindery_wire::request::{Authentication, ChangeOperation, Request};
use bindery_wire::result_code::ResultCode;

use super::cost::SearchCost;
use super::operations::Operation;
use crate::host::log_text::cut;

/// Keeps lines readable, however long the request is.
const DETAIL_BYTES_MAX: usize = 2_000;

/// The log line for one answered request.
pub struct Line<'a> {
    pub connection: u64,
    pub peer: Option<SocketAddr>,
    pub who: &'a Identity,
    /// The client itself, if it acts as `who`.
    pub proxy: Option<&'a Identity>,
    /// The name that the client's certificate or process proves, in a bind with SASL EXTERNAL.
    pub external: Option<String>,
    /// The end user's session, if the client has described one.
    pub session: &'a str,
    pub operation: Operation,
    /// From [`describe`] or [`describe_search`].
    pub what: String,
    pub result: ResultCode,
    pub took: Duration,
    /// Only set for searches.
    pub cost: Option<SearchCost>,
}

impl Line<'_> {
    pub fn write(self) {
        let who = name(self.who);
        let what = cut(self.what, DETAIL_BYTES_MAX);
        tracing::info!(
            target: "bindery::access",
            connection = self.connection,
            peer = self.peer.map(tracing::field::display),
            who,
            proxy = self.proxy.map(name),
            external = self.external,
            session = Some(self.session).filter(|session| !session.is_empty()),
            result = %self.result,
            us = self.took.as_micros() as u64,
            entries = self.cost.map(|cost| cost.entries),
            candidates = self.cost.map(|cost| cost.candidates),
            "{} {what}",
            self.operation.name()
        );
    }
}

fn name(identity: &Identity) -> &str {
    identity.dn().unwrap_or(if *identity == Identity::Admin { "administrator" } else { "anonymous" })
}

/// Describes a request. Use [`describe_search`] for a search whose filter has been parsed.
pub fn describe(request: &Request<'_>) -> String {
    match request {
        Request::Bind(bind) => {
            let mut what = format!("{:?} {:?}", text(bind.name), bind.authentication);
            let (user, authz_id) = sasl_names(&bind.authentication).unwrap_or_default();
            for (before, name) in [("", user), (" as", authz_id)].into_iter().filter(|(_, name)| !name.is_empty()) {
                let _ = write!(what, "{before} {:?}", text(name));
            }
            what
        }
        Request::Search(search) => format!("{:?}", text(search.base)),
        Request::Compare(compare) => format!("{:?} {}", text(compare.dn), word(compare.assertion.attribute)),
        Request::Add(add) => format!("{:?}", text(add.dn)),
        Request::Delete(delete) => format!("{:?}", text(delete.dn)),
        Request::Modify(modify) => {
            let mut what = format!("{:?}", text(modify.dn));
            for change in modify.changes.iter() {
                let sign = match change.operation {
                    ChangeOperation::Add => '+',
                    ChangeOperation::Delete => '-',
                    ChangeOperation::Replace => '=',
                    ChangeOperation::Increment => '^',
                };
                // Writing to a String cannot fail.
                let _ = write!(what, " {sign}{}", word(change.modification.description));
                if what.len() > DETAIL_BYTES_MAX {
                    break;
                }
            }
            what
        }
        Request::ModifyDn(rename) => {
            let mut what = format!("{:?} to {:?}", text(rename.dn), text(rename.new_rdn));
            if let Some(superior) = rename.new_superior {
                let _ = write!(what, " below {:?}", text(superior));
            }
            what
        }
        Request::Extended(extended) if extended.name == TRANSACTION_END.as_bytes() => {
            let aborts = TransactionEnd::decode(extended.value.unwrap_or_default()).is_ok_and(|end| !end.commit);
            format!("{TRANSACTION_END}{}", if aborts { " abort" } else { "" })
        }
        Request::Extended(extended) => {
            let change =
                (extended.name == PASSWORD_MODIFY.as_bytes()).then(|| PasswordModifyRequest::decode(extended.value));
            match change.and_then(|change| change.ok()?.user) {
                Some(user) => format!("{} {:?}", word(extended.name), text(user)),
                None => word(extended.name),
            }
        }
        Request::Unbind | Request::Abandon(_) => String::new(),
    }
}

/// Describes a request that was not performed, with the identity that it wanted to act as.
pub fn describe_refused(message: &RequestMessage<'_>) -> String {
    let what = describe(&message.request);
    let proxied = message.controls.iter().find(|control| control.oid == PROXIED_AUTHORIZATION.as_bytes());
    match proxied.and_then(|control| control.value) {
        Some(authz_id) => format!("{what} as {:?}", text(authz_id)),
        None => what,
    }
}

/// Returns the user that a SASL message names, and the identity that it wants to act as. Either
/// can be empty. A malformed message may have a password in their place, so it yields `None`.
fn sasl_names<'a>(authentication: &Authentication<'a>) -> Option<(&'a [u8], &'a [u8])> {
    let Authentication::Sasl { mechanism, credentials: Some(message) } = *authentication else { return None };
    let parts = |separator| message.splitn(4, move |byte| *byte == separator).collect::<Vec<_>>();
    match Mechanism::find(mechanism)? {
        Mechanism::Plain => match parts(0)[..] {
            [authz_id, user, [_, ..]] => Some((user, authz_id)),
            _ => None,
        },
        Mechanism::ScramSha256 | Mechanism::ScramSha256Plus => match parts(b',')[..] {
            [_, authz_id, [b'n', b'=', user @ ..], ..] => {
                Some((user, authz_id.strip_prefix(b"a=").unwrap_or_default()))
            }
            _ => None,
        },
        Mechanism::External => match message {
            [b'd' | b'D', b'n' | b'N', b':', ..] | [b'u' | b'U', b':', ..] => Some((b"", message)),
            _ => None,
        },
        Mechanism::Anonymous => None,
    }
}

/// Describes a search, hiding filter values that may be secret.
pub fn describe_search(base: &str, scope: Scope, filter: &Filter, schema: &Schema) -> String {
    let scope = match scope {
        Scope::Base => "base",
        Scope::OneLevel => "one",
        Scope::Subtree => "sub",
        Scope::Subordinates => "children",
    };
    let shown = filter.map_values(&|description, value| {
        // An extensible match without an attribute description applies to all attributes.
        if description.is_none_or(|description| is_secret(schema, description)) {
            b"<hidden>".to_vec()
        } else {
            value.to_vec()
        }
    });
    format!("{base:?} {scope} {shown}")
}

/// Escapes a name that is logged without quotes, so that it cannot inject a line break.
fn word(bytes: &[u8]) -> String {
    bytes.escape_ascii().to_string()
}

/// Decodes a value for logging. The caller must quote and escape it with `{:?}`.
fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use bindery_wire::request::{BindRequest, ExtendedRequest};

    use super::*;

    #[test]
    fn a_sasl_bind_shows_its_names_and_never_its_password() {
        for (name, message, user) in [
            ("PLAIN", "\0ada\0secret", r#" "ada""#),
            ("PLAIN", "u:bob\0a\nda\0secret", r#" "a\nda" as "u:bob""#),
            ("PLAIN", "ada\0secret", ""),
            ("PLAIN", "ada\0secret\0", ""),
            ("SCRAM-SHA-256", "n,,n=ada,r=nonce", r#" "ada""#),
            ("SCRAM-SHA-256", "n,a=u:bob,n=ada,r=nonce", r#" "ada" as "u:bob""#),
            ("EXTERNAL", "DN:uid=bob", r#" as "DN:uid=bob""#),
            ("EXTERNAL", "secret", ""),
            ("SCRAM-SHA-256", "c=biws,r=nonce,p=proof", ""),
            ("OTHER", "\0secret\0secret", ""),
        ] {
            let authentication =
                Authentication::Sasl { mechanism: name.as_bytes(), credentials: Some(message.as_bytes()) };
            let bind = Request::Bind(BindRequest { version: 3, name: b"", authentication });
            assert_eq!(describe(&bind), format!("\"\" SASL {name}{user}"));
        }
    }

    #[test]
    fn an_abort_differs_from_a_commit() {
        for (commit, expected) in [(true, "1.3.6.1.1.21.3"), (false, "1.3.6.1.1.21.3 abort")] {
            let mut value = Vec::new();
            TransactionEnd { commit, identifier: b"1" }.write(&mut value);
            let end = Request::Extended(ExtendedRequest { name: TRANSACTION_END.as_bytes(), value: Some(&value) });
            assert_eq!(describe(&end), expected);
        }
    }

    #[test]
    fn secret_filter_values_are_hidden() {
        let schema = Schema::shipped();
        let shown = |filter: &str| {
            describe_search("dc=x", Scope::Subtree, &Filter::parse(filter).unwrap(), &schema)
                .replace("\"dc=x\" sub ", "")
        };
        assert_eq!(shown("(&(uid=ada)(userPassword=secret))"), "(&(uid=ada)(userPassword=<hidden>))");
        assert_eq!(shown("(!(userPassword;x-a=sec*ret))"), "(!(userPassword;x-a=<hidden>*<hidden>))");
        assert_eq!(shown("(:caseExactMatch:=secret)"), "(:caseExactMatch:=<hidden>)");
        assert_eq!(shown("(userPasword=secret)"), "(userPasword=<hidden>)");
        assert_eq!(shown("(cn=Ada*)"), "(cn=Ada*)");
    }
}
