//! Search limits for individual accounts and groups, in the syntax of slapd's `limits` directive:
//!
//! ```text
//! limits WHO [base=DN] size[.soft|.hard|.prtotal]=N time[.soft|.hard]=N
//! ```
//!
//! `base` confines a rule to searches in one subtree, as a database does in slapd. The first
//! matching rule applies. Limits that it omits come from the settings `limits.anonymous.*` and
//! `limits.bound.*`.

use super::asker::Asker;
use super::client::Lookup;
use super::compiled::AccessRules;
use super::identity::Identity;
use super::parse::{RULES_MAX, read_who, words};
use super::rights::{Grant, Rights};
use super::rule::{Clause, Pattern, Rule, Style, Target, Then, Who};
use crate::error::DirectoryError;
use crate::tree::records::Records;
use bindery_model::schema::Schema;

/// A limit on entries or seconds. `None` means unlimited.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Limit {
    /// Applies if the client does not request a limit.
    pub soft: Option<u32>,
    /// The highest limit that a client can request.
    pub hard: Option<u32>,
}

impl Limit {
    /// Returns the effective limit for a client that requested `asked`. A value of 0 means that it
    /// requested none (RFC 4511 4.5.1.4).
    pub fn granted(self, asked: u32) -> Option<u32> {
        let wanted = if asked > 0 { Some(asked) } else { self.soft };
        wanted.into_iter().chain(self.hard).min()
    }
}

/// The limits of one search.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Limits {
    /// The size limit of an unpaged search, or of one page.
    pub entries: Limit,
    /// The size limit across all pages.
    pub paged_entries: Option<u32>,
    /// The time limit.
    pub seconds: Limit,
}

/// The parts of a [`Limit`] that a rule sets.
#[derive(Debug, Clone, Copy, Default)]
struct Override {
    soft: Option<Option<u32>>,
    hard: Option<Option<u32>>,
}

impl Override {
    fn or(self, default: Option<u32>) -> Limit {
        let soft = self.soft.unwrap_or(default);
        Limit { soft, hard: self.hard.unwrap_or(soft) }
    }
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Overrides {
    entries: Override,
    paged_entries: Option<Option<u32>>,
    seconds: Override,
}

impl Overrides {
    /// Fills the limits that the rule leaves open with the defaults.
    pub(crate) fn or(self, entries: Option<u32>, seconds: Option<u32>) -> Limits {
        let entries = self.entries.or(entries);
        Limits { entries, paged_entries: self.paged_entries.unwrap_or(entries.hard), seconds: self.seconds.or(seconds) }
    }

    fn read(&mut self, word: &str) -> Option<()> {
        let word = word.to_ascii_lowercase();
        let (key, value) = word.split_once('=')?;
        let (kind, part) = key.split_once('.').unwrap_or((key, ""));
        let number = match value {
            "unlimited" | "none" | "-1" => Some(None),
            _ => value.parse().ok().filter(|number| *number > 0).map(Some),
        };
        let limit = match kind {
            "size" => &mut self.entries,
            "time" => &mut self.seconds,
            _ => return None,
        };
        match (kind, part, value) {
            (_, "", _) => *limit = Override { soft: Some(number?), hard: None },
            (_, "soft", _) => limit.soft = Some(number?),
            (_, "hard", "soft" | "0") => limit.hard = None,
            (_, "hard", _) => limit.hard = Some(number?),
            ("size", "prtotal", "hard" | "0") => self.paged_entries = None,
            ("size", "prtotal", _) => self.paged_entries = Some(number?),
            _ => return None,
        }
        Some(())
    }
}

/// Parses one rule. Its selector and base become an access rule, so that the same code matches DNs
/// and groups for both kinds of rule.
fn read_rule(words: &[String]) -> Result<(Rule, Overrides), String> {
    let [selector, rest @ ..] = words else { return Err("\"limits\" needs to say whom it concerns".to_owned()) };
    let who = read_who(&selector.replacen("dn.self", "dn", 1))?;
    let is_plain = |who: &Who| matches!(who, Who::Anonymous | Who::Users | Who::Dn(_) | Who::Group { .. });
    if !who.as_ref().is_none_or(is_plain) {
        return Err(format!("{selector:?} has no limits: *, anonymous, users, dn= and group= do"));
    }
    let (mut to, mut overrides) = (Target::default(), Overrides::default());
    for word in rest {
        match word.strip_prefix("base=") {
            Some(base) => to.dn = Some(Pattern { style: Style::Subtree, text: base.to_owned(), expand: false }),
            None => overrides.read(word).ok_or_else(|| {
                format!("{word:?} is no limit: write size, size.soft, size.hard, size.prtotal or time, then = and a number or unlimited")
            })?,
        }
    }
    let clause = Clause {
        who: who.into_iter().collect(),
        own_value: false,
        grant: Grant::Set(Rights::READ_LEVEL),
        then: Then::Stop,
    };
    Ok((Rule { to, by: vec![clause] }, overrides))
}

fn read_rules(line: &str) -> Result<(Vec<Rule>, Vec<Overrides>), String> {
    let words = words(line).ok_or("a quotation mark is not closed")?;
    let mut rules = words.split(|word| word.eq_ignore_ascii_case("limits"));
    if rules.next().is_some_and(|before| !before.is_empty()) {
        return Err("each rule begins with \"limits\"".to_owned());
    }
    if rules.clone().count() > RULES_MAX {
        return Err(format!("there are more than {RULES_MAX} rules"));
    }
    rules.map(read_rule).collect()
}

/// Validates limit rules and returns their stored form, which is a single line.
///
/// # Errors
/// Returns a message that explains why the rules are invalid.
pub fn check_limits(text: &str, schema: &Schema) -> Result<String, String> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let line = lines.collect::<Vec<_>>().join(" ");
    AccessRules::check(&read_rules(&line)?.0, schema)?;
    Ok(line)
}

#[derive(Debug)]
pub(crate) struct LimitRules {
    selectors: AccessRules,
    overrides: Vec<Overrides>,
}

impl LimitRules {
    /// Compiles the setting `limits.rules`. Returns `None` if this version cannot read it.
    pub(crate) fn parse(text: &str, schema: &Schema) -> Option<LimitRules> {
        let (selectors, overrides) = read_rules(text).ok()?;
        Some(LimitRules { selectors: AccessRules::new(&selectors, schema), overrides })
    }

    /// Returns the limits of the first rule that matches a search by `identity` below `base`.
    /// `version` identifies the records of `lookup`: see [`Asker::remembering`].
    pub(crate) fn find<R: Records>(
        &self,
        identity: &Identity,
        (lookup, version): (Lookup<'_, R>, u64),
        base: &str,
    ) -> Result<Overrides, DirectoryError> {
        let rule = Asker::new(&self.selectors, identity, lookup).remembering(version).first_match(base)?;
        Ok(rule.map(|rule| self.overrides[rule]).unwrap_or_default())
    }
}
