//! Rewrites the URIs of a referral object, so that a client can follow them without knowing where
//! the object is.

use crate::tree::scope::Scope;
use bindery_model::dn::Rdn;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_encode};

/// The characters to escape in the DN of an LDAP URL (RFC 4516 2.1): all that RFC 3986 does not
/// allow in a path segment.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~')
    .remove(b'!')
    .remove(b'$')
    .remove(b'&')
    .remove(b'\'')
    .remove(b'(')
    .remove(b')')
    .remove(b'*')
    .remove(b'+')
    .remove(b',')
    .remove(b';')
    .remove(b'=')
    .remove(b':')
    .remove(b'@');

/// Drops the label that may follow a URI after a space (RFC 3296 2.2). Text with `=` is rather the
/// rest of a DN whose spaces nobody has escaped.
pub(super) fn without_label(value: &[u8]) -> &[u8] {
    let value = value.trim_ascii_start();
    let (uri, label) = value.split_at(value.iter().position(|byte| *byte == b' ').unwrap_or(value.len()));
    if label.contains(&b'=') { value } else { uri }
}

/// Splits an LDAP URL into `scheme://host` and the still escaped DN. Returns `None` for other
/// URIs, which clients receive unchanged.
fn parts(uri: &[u8]) -> Option<(&str, &str)> {
    let uri = std::str::from_utf8(uri).ok()?;
    let (scheme, rest) = uri.split_once("://")?;
    if !scheme.eq_ignore_ascii_case("ldap") && !scheme.eq_ignore_ascii_case("ldaps") {
        return None;
    }
    let host_end = scheme.len() + 3 + rest.find(['/', '?']).unwrap_or(rest.len());
    let (server, rest) = uri.split_at(host_end);
    let name = rest.strip_prefix('/').unwrap_or("");
    Some((server, name.split('?').next().unwrap_or("")))
}

/// Prepends `below`, the RDNs of the target relative to the referral object, to the DN in `uri`. A
/// URI without a DN stays unchanged, since the client then reuses its original DN (RFC 4511
/// 4.1.10).
pub(super) fn for_target(uri: &[u8], below: &[Rdn]) -> Vec<u8> {
    match parts(uri) {
        Some((server, name)) if !name.is_empty() && !below.is_empty() => {
            let below: String = below.iter().map(|rdn| format!("{rdn},")).collect();
            format!("{server}/{}{name}", percent_encode(below.as_bytes(), ESCAPED)).into_bytes()
        }
        _ => uri.to_vec(),
    }
}

/// Builds the URI for a search whose base is at or below the referral object `dn`. It states the
/// base and the scope (RFC 4511 4.1.10). As in slapd, a scope or filter in `uri` is kept.
pub(super) fn for_base(uri: &[u8], dn: &str, below: &[Rdn], scope: Scope) -> Vec<u8> {
    let Some((server, name)) = parts(uri) else { return uri.to_vec() };
    let mut base: String = below.iter().map(|rdn| format!("{rdn},")).collect();
    if name.is_empty() {
        base.push_str(dn);
    }
    let text = String::from_utf8_lossy(uri);
    // The attributes, the scope, the filter and the extensions.
    let mut fields: Vec<&str> = text.split('?').skip(1).collect();
    fields.resize(fields.len().max(2), "");
    if fields[1].is_empty() {
        fields[1] = match scope {
            Scope::Base => "base",
            Scope::OneLevel => "one",
            Scope::Subtree => "sub",
            Scope::Subordinates => "subordinate",
        };
    }
    format!("{server}/{}{name}?{}", percent_encode(base.as_bytes(), ESCAPED), fields.join("?")).into_bytes()
}

/// Builds the continuation URI for the referral object `dn` (RFC 4511 4.5.3).
///
/// The URI needs a DN, because the search continues from a new base. It also needs a scope, or the
/// client would repeat a one-level search and miss the object itself.
pub(super) fn for_search(uri: &[u8], dn: &str, one_level: bool) -> Vec<u8> {
    let Some((server, name)) = parts(uri) else { return uri.to_vec() };
    let scope = if one_level { "base" } else { "sub" };
    if name.is_empty() {
        return format!("{server}/{}??{scope}", percent_encode(dn.as_bytes(), ESCAPED)).into_bytes();
    }
    format!("{server}/{name}??{scope}").into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;
    use bindery_model::dn::Dn;

    #[test]
    fn target_rdns_are_prepended_to_the_referral_dn() {
        let below = Dn::parse(r"cn=a b\2c?,ou=x").unwrap();
        let target = |uri: &str| String::from_utf8(for_target(uri.as_bytes(), below.rdns())).unwrap();
        assert_eq!(target("ldap://b:1/dc=b??sub"), r"ldap://b:1/cn=a%20b%5C,%3F,ou=x,dc=b");
        assert_eq!(target("ldap://b:1"), "ldap://b:1");
        assert_eq!(target("ldap://b:1/"), "ldap://b:1/");
        assert_eq!(target("http://b/dc=b"), "http://b/dc=b");
        assert_eq!(for_target(b"ldap://b/dc=b", &[]), b"ldap://b/dc=b");
        assert_eq!(for_target(b"ldap://\xff/dc=b", below.rdns()), b"ldap://\xff/dc=b");
    }

    #[test]
    fn a_label_is_dropped_but_not_the_rest_of_a_dn() {
        assert_eq!(without_label(b"ldap://b/dc=b Branch office"), b"ldap://b/dc=b");
        assert_eq!(without_label(b"ldap://b/ou=Branch office,dc=b"), b"ldap://b/ou=Branch office,dc=b");
    }

    #[test]
    fn continuation_uri_has_a_dn_and_the_remaining_scope() {
        let search = |uri: &str, one| String::from_utf8(for_search(uri.as_bytes(), "ou=é,dc=a", one)).unwrap();
        assert_eq!(search("ldap://b/dc=b", false), "ldap://b/dc=b??sub");
        assert_eq!(search("LDAPS://b/dc=b?cn?one?(cn=a)", true), "LDAPS://b/dc=b??base");
        assert_eq!(search("ldap://b", true), "ldap://b/ou=%C3%A9,dc=a??base");
        assert_eq!(search("ldap://b?", false), "ldap://b/ou=%C3%A9,dc=a??sub");
        assert_eq!(search("no URL", false), "no URL");
    }
}
