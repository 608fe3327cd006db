//! Checks the stored passwords and the password policies.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bindery_directory::{DirectoryError, ReadView};
use bindery_model::password;
use bindery_proto::admin::{HealthFinding, HealthLevel};

use super::finding::{finding, ok};
use super::policy_use::PolicyUse;
use crate::admin::handler::config::missing_policy;

/// The password scan stops after this time and reports on the entries that it has read.
const SCAN_TIMEOUT: Duration = Duration::from_secs(5);
/// More warnings about policies would not fit on a screen.
const WARNINGS_MAX: usize = 10;

/// Checks that `password.policy` refers to a policy, and that all policies do what they say.
pub(super) fn of_password_policy(view: &ReadView) -> Result<HealthFinding, DirectoryError> {
    const CHECK: &str = "password policy";
    let name = view.settings().value("password.policy").unwrap_or("none");
    if let Some(what) = missing_policy(view, view.settings())? {
        let remedy = "add that entry, or name another (\"bindery config set password.policy DN\")";
        return Ok(finding(CHECK, "", HealthLevel::Warning, what, remedy));
    }
    if view.settings().in_force().note_success_s.is_none() && view.limits_idle_time()? {
        let what = "pwdMaxIdle has no effect, because logins are not recorded".to_owned();
        let remedy = "remove it, set password.last_success, and add it again once logins have been recorded that long";
        return Ok(finding(CHECK, "", HealthLevel::Warning, what, remedy));
    }
    let mut warnings = view.password_policy_warnings()?;
    warnings.truncate(WARNINGS_MAX);
    if !warnings.is_empty() {
        let remedy = "change the policy with ldapmodify; docs/passwords.md lists the rules";
        return Ok(finding(CHECK, "", HealthLevel::Warning, warnings.join("; "), remedy));
    }
    let hint =
        "there is no default policy, so wrong passwords lock no account; see \"bindery config set password.policy DN\"";
    Ok(ok(CHECK, "", if name == "none" { hint.to_owned() } else { format!("{name} is in force") }))
}

/// The unsupported schemes that a finding may name. Any other text in braces may be the start of a
/// password, and viewers read the findings too.
const FOREIGN_SCHEMES: [&str; 12] =
    ["SASL", "KERBEROS", "K5KEY", "RADIUS", "UNIX", "CRYPT", "MD4", "NT", "NTHASH", "LANMAN", "APR1", "TOTP1"];

/// Scans the stored passwords for weak hashes, which are easy to crack if leaked, and for values
/// that no password can match. Counts the accounts in `policies` on the way.
pub(super) fn of_passwords(
    view: &ReadView,
    passes_through: bool,
    policies: &mut PolicyUse,
) -> Result<HealthFinding, DirectoryError> {
    const CHECK: &str = "passwords";
    let Some(attribute) = view.schema().attribute("userPassword").map(|attribute| attribute.id) else {
        return Ok(ok(CHECK, "", "no passwords are stored".to_owned()));
    };
    let (deadline, in_force) = (Instant::now() + SCAN_TIMEOUT, view.settings().in_force());
    let (mut weak, mut unusable) = (BTreeMap::new(), BTreeMap::new());
    let (mut entries, mut fast, mut complete) = (0_u64, 0_u64, true);
    view.each_with_attribute(attribute, &mut |entry| {
        entries += 1;
        policies.count(entry);
        for value in entry.values_of(attribute) {
            let scheme = || password::scheme_of(value).unwrap_or("clear text").to_ascii_uppercase();
            if password::is_outdated(value) {
                // An administrator who has chosen a fast scheme needs no warning about it.
                match in_force.password_scheme.is_slow() || password::is_weak(value) {
                    true => *weak.entry(scheme()).or_insert(0_u64) += 1,
                    false => fast += 1,
                }
            } else if let Some(defect) = password::defect(value)
                && !(passes_through && password::remote_name(value).is_some())
            {
                let is_scheme = defect != password::Verdict::UnknownScheme || FOREIGN_SCHEMES.contains(&&*scheme());
                let name = if is_scheme { scheme() } else { "of an unknown scheme".to_owned() };
                *unusable.entry(name).or_insert(0_u64) += 1;
            }
        }
        complete = !entries.is_multiple_of(1_000) || Instant::now() < deadline;
        complete
    })?;
    let of = format!("{}{entries} entries with a password", if complete { "" } else { "the first " });
    let listed = |counts: &BTreeMap<String, u64>| {
        counts.iter().map(|(scheme, count)| format!("{count} {scheme}")).collect::<Vec<_>>().join(", ")
    };
    let (mut problems, mut remedies) = (Vec::new(), Vec::new());
    if !unusable.is_empty() {
        problems.push(format!("of {of}, some have an unusable hash: {}", listed(&unusable)));
        remedies.push("reset the unusable passwords: their scheme is not supported, or the value is corrupt");
    }
    if unusable.contains_key("SASL") {
        remedies.push("{SASL} passwords need a server in [ldap.pass_through]");
    }
    if !weak.is_empty() {
        problems.push(format!("of {of}, some are weakly hashed: {}", listed(&weak)));
        remedies.push(match (in_force.password_scheme.is_slow(), in_force.rehashes) {
            (false, _) => "run \"bindery config unset password.scheme\", and have the weak ones changed",
            (true, false) => "\"bindery config set password.rehash on\" replaces weak hashes at the next login",
            (true, true) => "logins replace weak hashes; reset the passwords of those that remain",
        });
    }
    if let Some(warning) = view.admin_entry_warning() {
        problems.push(warning);
        remedies.push("at feature level 3, \"bindery passwd --admin\" sets both");
    }
    Ok(match fast {
        _ if !problems.is_empty() => {
            finding(CHECK, "", HealthLevel::Warning, problems.join("; "), &remedies.join("; "))
        }
        0 => ok(CHECK, "", format!("{of}, none of them weakly hashed")),
        _ => ok(CHECK, "", format!("{of}; {fast} have a fast hash, as password.scheme asks")),
    })
}
