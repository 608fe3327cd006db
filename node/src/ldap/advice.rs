//! Completes refusals, and adds advice where a request shows a common misunderstanding.

use bindery_directory::{ReadView, SUBSCHEMA_DN};
use bindery_model::dn::Dn;
use bindery_wire::request::Request;
use bindery_wire::result_code::ResultCode;

use super::connection::Connection;
use super::respond::Answer;

const NO_CONFIG_ENTRIES: &str = "Bindery has no cn=config, because its settings are not entries: use `bindery schema add`, \
     `bindery access set`, `bindery index add` or `bindery config set`, or convert slapd's configuration with \
     `bindery import-openldap`";
const NO_SCHEMA_WRITES: &str = "the schema cannot be changed over LDAP: use `bindery schema add`";
/// The example repeats nothing from the request, where the name may be a mistyped password.
const FULL_DN: &str = "to log in, use the full DN, for example uid=ada,ou=people,dc=example,dc=com";
const USE_THE_GROUP: &str = "to change memberOf, change the group's members";

/// Completes the answer to `request`. The result code never changes.
pub fn for_request(connection: &Connection, request: &Request<'_>, answer: Answer) -> Answer {
    let lacks_dn = matches!(request, Request::Bind(_)) && answer.code() == ResultCode::INVALID_DN_SYNTAX;
    for_target(connection, target(request), if lacks_dn { answer.advising(FULL_DN) } else { answer })
}

/// Returns the DN that a request is about, or nothing.
pub fn target<'a>(request: &Request<'a>) -> &'a [u8] {
    match request {
        Request::Bind(bind) => bind.name,
        Request::Search(search) => search.base,
        Request::Compare(compare) => compare.dn,
        Request::Add(add) => add.dn,
        Request::Delete(delete) => delete.dn,
        Request::Modify(modify) => modify.dn,
        Request::ModifyDn(rename) => rename.dn,
        Request::Unbind | Request::Abandon(_) | Request::Extended(_) => &[],
    }
}

/// Completes the answer to a request for the entry `dn`.
pub fn for_target(connection: &Connection, dn: &[u8], answer: Answer) -> Answer {
    if [ResultCode::SUCCESS, ResultCode::COMPARE_TRUE, ResultCode::COMPARE_FALSE].contains(&answer.code()) {
        return answer;
    }
    let view = connection.server.reads.latest();
    let answer = answer.spelled(&view);
    if answer.diagnostic() == "attribute memberOf is maintained by the server" {
        return answer.advising(USE_THE_GROUP);
    }
    if answer.code() == ResultCode::NO_SUCH_OBJECT && dn.eq_ignore_ascii_case(SUBSCHEMA_DN.as_bytes()) {
        return answer.advising(NO_SCHEMA_WRITES);
    }
    if Dn::parse(dn).is_ok_and(|dn| expects_slapd(&view, &dn)) { answer.advising(NO_CONFIG_ENTRIES) } else { answer }
}

/// A suffix or the administrator may really have a name below `cn=config`.
fn expects_slapd(view: &ReadView, dn: &Dn) -> bool {
    let is_config = |dn: &Dn| dn.rdns().last().is_some_and(|top| top.to_string().eq_ignore_ascii_case("cn=config"));
    let settings = view.settings();
    is_config(dn)
        && !settings.naming_contexts().iter().any(|context| is_config(&context.dn))
        && !dn.normalize(view.schema()).is_ok_and(|name| settings.is_admin(&name))
}
