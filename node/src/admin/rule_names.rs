//! Finds the DNs in access rules that name no entry. Rules do not follow renames, so one that was
//! meant to deny something may have stopped doing so.

use std::collections::BTreeSet;

use bindery_directory::access::{Pattern, Style, Who};
use bindery_directory::{DirectoryError, ReadView, Settings};
use bindery_model::dn::NormDn;

/// More would make the text too long for a terminal or an alert.
const NAMES_SHOWN: usize = 5;

pub const REMEDY: &str = "rules do not follow renames: correct the output of \"bindery access show\", and give it to \
                          \"bindery access set\"";

/// The DNs without an entry, as the rules spell them.
#[derive(Default)]
pub struct MissingNames {
    targets_and_groups: BTreeSet<String>,
    /// A client with a certificate needs no entry, so these can be intended.
    clients: BTreeSet<String>,
}

impl MissingNames {
    pub fn of(view: &ReadView, settings: &Settings) -> Result<MissingNames, DirectoryError> {
        let mut missing = MissingNames::default();
        for rule in settings.access_rules() {
            let targets = rule.to.dn.iter().map(|dn| (dn, false));
            for (dn, is_client) in targets.chain(rule.by.iter().flat_map(|clause| &clause.who).filter_map(named)) {
                if is_missing(view, settings, dn)? {
                    let names = if is_client { &mut missing.clients } else { &mut missing.targets_and_groups };
                    names.insert(dn.text.clone());
                }
            }
        }
        Ok(missing)
    }

    pub fn is_certainly_wrong(&self) -> bool {
        !self.targets_and_groups.is_empty()
    }

    pub fn describe(&self) -> Option<String> {
        let names: Vec<_> = self.targets_and_groups.iter().chain(&self.clients).map(String::as_str).collect();
        let (shown, rest) = names.split_at(names.len().min(NAMES_SHOWN));
        let more = if rest.is_empty() { String::new() } else { format!("; and {} more", rest.len()) };
        (!names.is_empty())
            .then(|| format!("the access rules name entries that do not exist: {}{more}", shown.join("; ")))
    }
}

/// Returns the DN in a condition, and whether it is the client's.
fn named(who: &Who) -> Option<(&Pattern, bool)> {
    match who {
        Who::Dn(dn) => Some((dn, true)),
        Who::Group { dn, .. } => Some((dn, false)),
        Who::Real(inner) => named(inner),
        _ => None,
    }
}

fn is_missing(view: &ReadView, settings: &Settings, dn: &Pattern) -> Result<bool, DirectoryError> {
    let is_literal = dn.style != Style::Regex && !dn.expand;
    let Some(name) = NormDn::parse(&dn.text, view.schema()).filter(|name| is_literal && !settings.is_admin(name))
    else {
        return Ok(false);
    };
    let Some(context) = settings.naming_context_of(&name) else { return Ok(false) };
    // Rules usually come before the first load.
    Ok(view.id_of(&context.norm)?.is_some() && view.id_of(&name)?.is_none())
}
