//! Reviews access rules before they change, and for `healthcheck`.

use bindery_ctl::access::CLOSED;
use bindery_directory::access::{PASSWORD_ATTRIBUTES, Rule};
use bindery_directory::{DirectoryError, Exposure, ReadView, Settings};
use tonic::Status;

use crate::admin::rule_names::MissingNames;
use crate::admin::rule_needs::RuleNeeds;
use crate::admin::{rule_quirks, undefined};

/// Describes who can read which password hashes.
pub fn describe(Exposure { anonymous, attribute, dn }: &Exposure) -> String {
    let who = if *anonymous { "anyone, without a login," } else { "every account" };
    let what = if is_password(attribute) { "password hashes" } else { "secrets" };
    format!("the access rules let {who} read the {what} in {attribute} (at {dn})")
}

pub fn remedy(exposure: &Exposure) -> String {
    // Whoever can replace the seed of their one-time passwords needs no second factor.
    let grants = if is_password(&exposure.attribute) { "by self write by anonymous auth " } else { "" };
    format!("put this rule first: access to attrs={} {grants}by * none", exposure.attribute)
}

fn is_password(attribute: &str) -> bool {
    PASSWORD_ATTRIBUTES.iter().any(|own| own.eq_ignore_ascii_case(attribute))
}

/// Describes the result of [`ReadView::open_delegation`].
pub fn describe_delegation(parent: &str) -> String {
    format!("every account below {parent} can write its own authzTo, and authz.policy then lets it act as anybody")
}

pub const DELEGATION_REMEDY: &str = "put this rule first: access to attrs=authzTo,authzFrom by * auth";

/// Returns warnings about changing the settings of `view` to `next`. Refuses dangerous changes if
/// `guard` is set.
pub fn review(view: &ReadView, next: &Settings, guard: bool) -> Result<Vec<String>, Status> {
    let (now, mut warnings) = (view.settings(), review_reading(view, next, guard)?);
    if now.custom_access_rules() != next.custom_access_rules()
        || now.in_force().proxy_policy != next.in_force().proxy_policy
    {
        let parent = view.open_delegation(next).map_err(|error| Status::internal(error.to_string()))?;
        warnings.extend(parent.map(|parent| format!("{}\n{DELEGATION_REMEDY}", describe_delegation(&parent))));
    }
    // An import closes the directory for a moment, which needs no warning.
    if next.custom_access_rules().is_some_and(|rules| rules != CLOSED && Some(rules) != now.custom_access_rules()) {
        warnings.extend(review_reach(view, next).map_err(|error| Status::internal(error.to_string()))?);
    }
    let is_dropped = |kind: &&str| !next.group_kinds().any(|left| left.eq_ignore_ascii_case(kind));
    if let Some(kind) = now.group_kinds().find(is_dropped)
        && RuleNeeds::of(&next.access_rules(), view.schema()).member_of
    {
        warnings.push(format!(
            "the access rules test memberOf, which no longer shows groups of the kind {kind}: check that no rule \
             relied on one to hide something"
        ));
    }
    Ok(warnings)
}

/// Warns about rules that cannot reach the entries or accounts for which they are meant.
fn review_reach(view: &ReadView, next: &Settings) -> Result<Vec<String>, DirectoryError> {
    let mut warnings = Vec::from_iter(MissingNames::of(view, next)?.describe());
    // Extended rules may admit logins only on some connections.
    if !next.access_rules().iter().any(Rule::is_extended) && view.bars_all_logins(next)? {
        warnings.push("only the administrator can log in: no rule grants \"by anonymous auth\" on userPassword".into());
    }
    Ok(warnings)
}

fn review_reading(view: &ReadView, next: &Settings, guard: bool) -> Result<Vec<String>, Status> {
    match (view.settings().custom_access_rules(), next.custom_access_rules()) {
        (before, after) if before == after => Ok(Vec::new()),
        (Some(_), None) if guard && !view.reveals_nothing(next) => Err(Status::failed_precondition(
            "this would delete the custom access rules, and may show what they hide; nothing was changed\n\
             to keep them, edit the output of \"bindery access show\" and give it to \"bindery access set\"; to replace them, add --force",
        )),
        (Some(_), None) => {
            let rules: Vec<String> = view.settings().access_rules().iter().map(ToString::to_string).collect();
            Ok(vec![format!("these rules were deleted; \"bindery access set\" restores them:\n{}", rules.join("\n"))])
        }
        _ => {
            let quirk = |rule| {
                let difference = rule_quirks::difference(rule, view.schema()).map(str::to_owned);
                Some(format!("{rule}: {}", difference.or_else(|| undefined::in_rule(rule, view.schema()))?))
            };
            let mut warnings: Vec<String> = next.access_rules().iter().filter_map(quirk).collect();
            if view.history().is_none() {
                warnings.extend(review_at_level_1(RuleNeeds::of(&next.access_rules(), view.schema()))?);
            }
            let exposure = view.exposure(next).map_err(|error| Status::internal(error.to_string()))?;
            let Some(exposure) = exposure else { return Ok(warnings) };
            let text = format!("{}\n{}", describe(&exposure), remedy(&exposure));
            if guard && exposure.anonymous && exposure.attribute == "userPassword" {
                let force = "nothing was changed; if this is intended, use \"bindery access set --force\"";
                return Err(Status::failed_precondition(format!("{text}\n{force}")));
            }
            warnings.push(text);
            Ok(warnings)
        }
    }
}

/// Warns about rules that would not protect what they name. Like the first release, it refuses a
/// dynamic group, which the nodes of that release cannot compile.
fn review_at_level_1(needs: RuleNeeds) -> Result<Option<String>, Status> {
    let Some(what) = needs.describe() else { return Ok(None) };
    let text = format!("{what}: run \"bindery feature raise\"");
    if needs.dynamic_group {
        return Err(Status::failed_precondition(format!("{text}\nnothing was changed")));
    }
    Ok(Some(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn level_1_reports_rules_that_it_cannot_enforce() {
        let plain = RuleNeeds::default();
        assert_eq!(review_at_level_1(plain).unwrap(), None);

        assert!(review_at_level_1(RuleNeeds { member_of: true, ..plain }).unwrap().is_some());
        assert!(review_at_level_1(RuleNeeds { dynamic_group: true, ..plain }).is_err());
    }
}
