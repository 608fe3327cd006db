//! Translates `require authc` into access rules. In slapd, anonymous clients can then only bind,
//! and the access rules still decide which accounts can.

use bindery_directory::access::{self as rules, Clause, Grant, Rights, Rule, Style, Target, Then, Who};
use bindery_model::schema::Schema;

use super::access::quoted;
use super::directives::Directive;

const PASSWORD: &str = "userPassword";

/// Returns whether a directive requires authentication regardless of the access rules.
pub fn is_required_by(directive: &Directive) -> bool {
    let is_asked = |word: &String| ["authc", "strong", "sasl"].iter().any(|name| name.eq_ignore_ascii_case(word));
    matches!(&*directive.key(), "require" | "requires") && directive.words.iter().any(is_asked)
}

/// Returns whether a directive also refuses the clients that have used a simple bind.
pub fn is_sasl_required_by(directive: &Directive) -> bool {
    is_required_by(directive) && directive.words.iter().any(|word| word.eq_ignore_ascii_case("sasl"))
}

/// Returns a rule that lets anonymous clients do nothing but bind, in `scope` or everywhere.
pub fn closed(scope: Option<&str>) -> String {
    let what = scope.map_or_else(|| "*".to_owned(), |suffix| format!("dn.subtree={}", quoted(suffix)));
    format!("access to {what} by anonymous auth by * break")
}

/// Returns rules that refuse the same logins as `lines`, or none if `lines` refuse none. They must
/// precede the rules of [`closed`], which let every account log in.
pub fn login_rules(lines: &[String], schema: &Schema) -> Vec<String> {
    let all = lines.iter().flat_map(|line| rules::parse(line).unwrap_or_default());
    let mut copies = Vec::new();
    let mut is_complete = false;
    for copy in all.filter_map(|rule| for_logins(rule, schema)) {
        is_complete = copy.to == passwords() && copy.by.iter().all(|clause| clause.then != Then::Break);
        copies.push(copy);
        if is_complete {
            break;
        }
    }
    if !is_complete {
        copies.push(Rule { to: passwords(), by: Vec::new() });
    }
    if copies.iter().all(admits_everybody) {
        return Vec::new();
    }
    for copy in &mut copies {
        copy.by.insert(0, passing(vec![Who::Users]));
    }
    copies.iter().map(ToString::to_string).collect()
}

fn passwords() -> Target {
    Target { attributes: vec![PASSWORD.to_owned()], ..Target::default() }
}

/// Returns a clause that leaves the decision to the next rules.
fn passing(who: Vec<Who>) -> Clause {
    Clause { who, own_value: false, grant: Grant::Add(Rights::NONE), then: Then::Break }
}

/// Reduces a rule to what it says about anonymous clients that use a password. Returns `None` if
/// it says nothing.
fn for_logins(mut rule: Rule, schema: &Schema) -> Option<Rule> {
    let is_server = |name: &str| name.is_empty() || name.eq_ignore_ascii_case("cn=subschema");
    if rule.to.dn.as_ref().is_some_and(|dn| dn.style == Style::Base && is_server(&dn.text))
        || !rules::covers(&rule.to, schema.attribute(PASSWORD)?.id, schema)
    {
        return None;
    }
    rule.to.attributes = passwords().attributes;
    let may_be_anonymous = |who: &Who| matches!(who, Who::Anonymous | Who::Peer(_) | Who::Set { .. } | Who::Real(_));
    rule.by.retain(|clause| !clause.own_value && clause.who.iter().all(may_be_anonymous));
    for clause in &mut rule.by {
        if let Grant::Set(rights) | Grant::Add(rights) = &mut clause.grant {
            *rights = rights.within(Rights::AUTH_LEVEL);
        }
    }
    (rule.by.first() != Some(&passing(Vec::new()))).then_some(rule)
}

fn admits_everybody(rule: &Rule) -> bool {
    rule.by.first().is_some_and(|clause| {
        clause.who.iter().all(|who| *who == Who::Anonymous)
            && clause.grant.apply(Rights::NONE).has(Rights::AUTH)
            && clause.then == Then::Stop
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn copies(lines: &[&str]) -> Vec<String> {
        login_rules(&lines.iter().map(|line| format!("access to {line}")).collect::<Vec<_>>(), &Schema::shipped())
    }

    #[test]
    fn rules_that_let_every_account_log_in_need_no_copies() {
        let usual = [
            "* by dn.exact=cn=root manage by * break",
            "dn.base=\"\" by users read",
            "attrs=mail by * none",
            "attrs=userPassword,shadowLastChange by self write by anonymous auth by * none",
            "* by users read",
        ];
        assert_eq!(copies(&usual), [""; 0]);
        assert_eq!(copies(&["dn.subtree=o=a by * read", "* by * read"]), [""; 0]);
    }

    #[test]
    fn copies_grant_anonymous_clients_at_most_a_login() {
        let rules = ["filter=(uid=ada) attrs=@person by self write", "dn.one=o=a by ssf=128 read by * +c break"];
        let expected = [
            "access to filter=\"(uid=ada)\" attrs=userPassword by users +0 break",
            "access to dn.one=\"o=a\" attrs=userPassword by users +0 break by ssf=128 auth by * +0 break",
            "access to attrs=userPassword by users +0 break",
        ];
        assert_eq!(copies(&rules), expected);
    }
}
