//! Remarks on a load that are not errors.

use std::collections::BTreeMap;

use bindery_ctl::output::counted;
use bindery_directory::mirror::Doubt;
use bindery_directory::{ReadView, Walk};
use bindery_proto::admin::LoadSummary;
use parking_lot::Mutex;

use super::from_389::Peculiarity;
use crate::admin::handler::{access_review, config};

/// The input chooses the names of schemes and options, so the number of remarks needs a limit.
const REMARKS_MAX: usize = 32;
/// Unknown attributes have their own limit, so that they displace no warning.
const UNKNOWN_ATTRIBUTES_MAX: usize = 100;
/// A smaller load takes about a second on either path.
const SLOW_ENTRIES_MIN: u64 = 1_000;

pub const RANGE_ADVICE: &str =
    "Active Directory marks a part of a long list this way, so export all parts and remove the option";

/// How OpenDJ and its relatives disable an account.
pub const OPENDJ_DISABLED: &str = "ds-pwp-account-disabled";

/// Something that the user should know about the input.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Remark {
    /// The input ends in the middle of a line.
    OpenLastLine,
    /// No password can match a value of this scheme.
    UnusablePassword(String),
    /// An empty value of this attribute was dropped.
    EmptyValue(String),
    /// An `entryUUID` was dropped, because another entry has it.
    TakenUuid,
    /// A value of this attribute would ask for a free number if a client wrote it.
    IdMagic(String),
    /// Clients cannot write this attribute option.
    UnknownOption(String),
    /// An attribute has Active Directory's option `range=`.
    PartialValues,
    /// A mirror may mistake who a record is.
    Pairing(Doubt),
    /// 389 Directory Server gives a line a meaning that Bindery does not.
    From389(Peculiarity),
    /// [`OPENDJ_DISABLED`] is true.
    DisabledInOpenDj,
    /// The schema lacks this attribute. A refusal names only the first one of its entry.
    UnknownAttribute(String),
}

/// Counts remarks, and remembers the first line of each.
#[derive(Debug, Default)]
pub struct Remarks(Mutex<BTreeMap<Remark, (u64, u64)>>);

impl Remarks {
    pub fn add(&self, remark: Remark, line: u64) {
        let mut all = self.0.lock();
        let is_name = |own: &Remark| matches!(own, Remark::UnknownAttribute(_));
        let most = if is_name(&remark) { UNKNOWN_ATTRIBUTES_MAX } else { REMARKS_MAX };
        if all.contains_key(&remark) || all.keys().filter(|own| is_name(own) == is_name(&remark)).count() < most {
            let (count, first) = all.entry(remark).or_insert((0, line));
            (*count, *first) = (*count + 1, line.min(*first));
        }
    }

    pub fn sentences(&self) -> Vec<String> {
        self.0.lock().iter().map(|(remark, (count, line))| sentence(remark, *count, *line)).collect()
    }
}

fn sentence(remark: &Remark, count: u64, line: u64) -> String {
    match remark {
        Remark::EmptyValue(name) => format!(
            "dropped {} of {name}, which cannot be empty (first in line {line})",
            counted(count, "empty value", "empty values")
        ),
        Remark::OpenLastLine => {
            "warning: the last line has no line break; if the input was cut off, its last entry is \
             incomplete, so load the whole file with --existing replace"
                .to_owned()
        }
        Remark::TakenUuid => format!(
            "warning: dropped the entryUUID of {}, because another entry has it (first in line {line}); an entry that \
             was renamed after the export is loaded a second time, under its old DN",
            counted(count, "entry", "entries")
        ),
        Remark::IdMagic(name) => format!(
            "warning: a load allocates no {name}, and stores ids.magic as it is in {} (first in line {line}); use \
             ldapadd or ldapmodify to get a number",
            counted(count, "entry", "entries")
        ),
        Remark::UnknownOption(option) => format!(
            "warning: {} with the unknown option \";{option}\" (first in line {line}); remove it, or allow it in \
             attributes.options and on each slapd replica, which otherwise stops there",
            counted(count, "value", "values")
        ),
        Remark::PartialValues => format!(
            "warning: {} with \";range=\" (first in line {line}); {RANGE_ADVICE}; changes of the plain attribute \
             miss these values, and a slapd replica stops at them",
            counted(count, "value", "values")
        ),
        Remark::Pairing(Doubt::OtherUuid) => format!(
            "warning: the entryUUID changes in {} (first in line {line}); a new person under an old DN inherits \
             its groups outside the input, so delete the old entry first",
            counted(count, "entry", "entries")
        ),
        Remark::Pairing(Doubt::UnpairedMove) => format!(
            "warning: without an entryUUID, a mirror cannot move {} (first in line {line}); the entry under the new DN \
             has neither the lock nor the groups outside the input, so move it with ldapmodrdn first",
            counted(count, "account", "accounts")
        ),
        Remark::From389(peculiarity) => {
            let (what, advice) = peculiarity.explain();
            format!("warning: this export of 389 has {what} ({count}, first in line {line}); {advice}")
        }
        Remark::DisabledInOpenDj => format!(
            "warning: {OPENDJ_DISABLED} has no effect in {} (first in line {line}); to keep them from logging in, use \
             \"bindery account lock\"",
            counted(count, "account", "accounts")
        ),
        Remark::UnknownAttribute(name) => {
            format!("the schema lacks {name} ({}, first in line {line})", counted(count, "value", "values"))
        }
        Remark::UnusablePassword(scheme) if scheme == "SASL" => format!(
            "warning: {} with {{SASL}} will not work (first in line {line}) unless ldap.pass_through names a server on every node",
            counted(count, "password", "passwords")
        ),
        Remark::UnusablePassword(scheme) => format!(
            "warning: {} with {{{scheme}}} will not work (first in line {line}): {}; set new ones with \"bindery passwd\"",
            counted(count, "password", "passwords"),
            match scheme.as_str() {
                "KERBEROS" | "K5KEY" | "RADIUS" => "they are verified by another server, which Bindery does not ask",
                _ => "the hashes are disabled, damaged, too costly or of an unsupported kind",
            }
        ),
    }
}

/// Warns if a load has brought a policy that came too late for its own `new_accounts`.
/// `policies_before` is what [`ReadView::expiring_password_policies`] returned when it began.
pub fn late_policy(new_accounts: u64, policies_before: usize, view: &ReadView) -> Option<String> {
    let is_late = new_accounts > 0 && view.expiring_password_policies().is_ok_and(|now| now > policies_before);
    let warning = "warning: pwdMustChange and pwdMaxAge of a policy in this input do not apply to its clear passwords; \
                   if they should, load it again with --existing replace";
    is_late.then(|| warning.to_owned())
}

/// Returns advice on a load that has been completed. Reads many entries, and so blocks.
pub fn advice(summary: &LoadSummary, view: &ReadView) -> Vec<String> {
    // The load has succeeded even if the policies cannot be read. `healthcheck` reports that.
    let mut notes = view.password_policy_warnings().unwrap_or_default();
    notes.extend(view.admin_entry_warning());
    if summary.deleted > 0 {
        let missing = config::missing_policy(view, view.settings()).unwrap_or_default();
        notes.extend(missing.map(|what| format!("warning: {what}; add that entry again")));
    }
    // The check can take a second, and `access set` has made it for the usual secrets.
    if summary.added + summary.replaced > 0
        && view.has_foreign_secrets()
        && let Ok(Some(exposure)) = view.exposure(view.settings())
    {
        notes.push(format!("warning: {}; {}", access_review::describe(&exposure), access_review::remedy(&exposure)));
    }
    if !summary.bulk && summary.added >= SLOW_ENTRIES_MIN {
        notes.push(
            "the directory already had entries, so these were added in batches; a load into an empty directory is \
             several times faster: put everything, including the suffix entry, into the first load"
                .to_owned(),
        );
    }
    if summary.bulk && summary.added > 0 {
        let suffixes = view.settings().naming_contexts().iter().map(|context| context.dn.to_string());
        notes.extend(suffixes.filter(|dn| Walk::new(view.clone(), dn).is_err()).map(|dn| {
            format!("{dn} is still empty; slapcat exports only one database, so run it with -b for each suffix")
        }));
    }
    notes
}
