//! `bindery access`: shows, tests and changes the access rules.

use std::path::{Path, PathBuf};

use bindery_proto::admin::config_change::{Change, Value};
use bindery_proto::admin::{CheckAccessReply, CheckAccessRequest};
use clap::{Args, Subcommand};

use super::config;
use crate::connect::{Client, ConnectArgs};
use crate::error::CtlError;
use crate::output::{self, Format, FormatArgs};
use crate::text_file;

/// The setting that `access preset` changes.
const PRESET_SETTING: &str = "access.preset";
/// The setting that `access set` changes. It takes precedence over the preset.
const RULES_SETTING: &str = "access.rules";

/// The rule under which only the administrator has access.
pub const CLOSED: &str = "access to * by * none";

/// Show, test and change the access rules
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  bindery access show\n  bindery access set rules\n  \
                        bindery access check --as uid=ada,ou=people,dc=example,dc=com --to dc=example,dc=com --attr mail")]
pub struct AccessArgs {
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    format: FormatArgs,
    #[command(subcommand)]
    action: AccessAction,
}

#[derive(Debug, Subcommand)]
enum AccessAction {
    /// Show the current rules in OpenLDAP's syntax; the first matching rule applies
    #[command(after_help = "Example:\n  bindery access show")]
    Show,
    /// Replace the current rules with those in a file
    ///
    /// The file holds slapd.conf lines or olcAccess values; see slapd.access(5). Comments are not
    /// kept. A "#" before the first line of a rule comments out the whole rule.
    ///
    /// Access is denied unless a rule grants it, so logins need "by anonymous auth" on
    /// userPassword. The rules do not apply to the administrator. Everyone can read the root DSE
    /// and the schema unless a rule names them.
    #[command(after_help = "Examples:\n  bindery access set rules\n  \
                            bindery access show | bindery access set -")]
    Set {
        /// File with the rules; "-" is standard input
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// Accept rules that let anyone read password hashes without a login
        #[arg(long)]
        force: bool,
    },
    /// Show a user's rights on an entry or attribute, and the rule that decides them
    #[command(after_help = "Examples:\n  bindery access check --to dc=example,dc=com\n  \
                            bindery access check --as uid=ada,ou=people,dc=example,dc=com --to dc=example,dc=com --attr mail")]
    Check {
        /// DN of the user [default: anonymous]
        #[arg(long = "as", value_name = "DN", default_value = "", hide_default_value = true)]
        as_dn: String,
        /// DN of the entry to check
        #[arg(long = "to", value_name = "DN")]
        dn: String,
        /// Attribute to check [default: the entry itself]
        #[arg(long = "attr", value_name = "ATTR", default_value = "", hide_default_value = true)]
        attribute: String,
    },
    /// Choose what anonymous clients can read; replaces rules that were set with "access set"
    ///
    /// users: anonymous clients can read only the root DSE and the schema.
    ///
    /// anonymous-posix: they can also read the names and ids of accounts, groups, netgroups and
    /// mounts. Use this for hosts that look them up without a password.
    ///
    /// anonymous-sssd: they can also read sudo rules, SSH keys and account locks. Use this for
    /// SSSD without a bind DN.
    ///
    /// anonymous-read: they can read everything except passwords.
    #[command(after_help = "Examples:\n  bindery access preset anonymous-posix\n  bindery access preset users")]
    Preset {
        /// Preset: users, anonymous-posix, anonymous-sssd or anonymous-read
        #[arg(value_name = "NAME")]
        name: String,
        /// Replace custom rules even if the preset may expose more data; prints the old rules
        #[arg(long)]
        force: bool,
    },
}

/// Replaces the access rules with those in `file`. Returns the number of changes made.
///
/// # Errors
/// The file is unreadable or has no rules, or the cluster refuses the rules.
pub async fn set_file(connect: &ConnectArgs, file: &Path, force: bool) -> Result<u32, CtlError> {
    connect.require_free_stdin(file)?;
    let value = plain_lines(&text_file::read(file)?);
    if value.trim().is_empty() {
        return Err(CtlError::Local(format!("{}: the file contains no rules", file.display())));
    }
    refuse_curly_quotes(&value).map_err(|why| CtlError::Local(format!("{}: {why}", file.display())))?;
    let change = Change::Set(Value { name: RULES_SETTING.to_owned(), value });
    config::change(&mut connect.connect().await?, vec![change], force).await.map_err(|error| match error {
        CtlError::Refused(why) => CtlError::Refused(format!("{}: {why}", file.display())),
        other => other,
    })
}

/// Removes comments, and the backslashes that continue a line. Keeps the line numbers.
///
/// As in slapd.conf, a `#` before the first line of a rule comments out the whole rule. Otherwise
/// its `by` clauses would extend the previous one.
pub fn plain_lines(rules: &str) -> String {
    let (mut in_comment, mut awaits_clause) = (false, false);
    let lines = rules.lines().map(|line| {
        if let Some(comment) = line.trim_start().strip_prefix('#') {
            // Directly below the first line of a rule, the comment is an alternative to that line.
            in_comment |= !awaits_clause && is_rule(comment.trim_start_matches('#'));
            return "";
        }
        let mut words = line.split_whitespace().map(str::to_ascii_lowercase).peekable();
        let begins_rule = rule_target(line).is_some();
        in_comment &= !begins_rule && (line.starts_with([' ', '\t']) || words.peek().is_none_or(|word| word == "by"));
        awaits_clause = (awaits_clause || begins_rule) && !words.any(|word| word == "by");
        match line.trim_end().strip_suffix('\\') {
            _ if in_comment => "",
            Some(rest) if rest.ends_with([' ', '\t']) => rest,
            _ => line,
        }
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// Returns the word after `to` if `line` begins like a rule. It is empty if the line ends before.
fn rule_target(line: &str) -> Option<&str> {
    let is_opening = |word: &&str| {
        let word = word.rsplit('}').next().unwrap_or_default();
        ["access", "olcAccess:", "to"].iter().any(|opening| word.eq_ignore_ascii_case(opening))
    };
    line.split_whitespace().next().filter(is_opening)?;
    Some(line.split_whitespace().find(|word| !is_opening(word)).unwrap_or_default())
}

/// Tells the first line of a rule from a remark such as "access to ou=people is for staff".
fn is_rule(comment: &str) -> bool {
    let Some(target) = rule_target(comment).map(str::to_ascii_lowercase) else { return false };
    let key = target.split_once('=').and_then(|(key, _)| key.split('.').next());
    let is_selector = target == "*" || matches!(key, Some("dn" | "attr" | "attrs" | "filter"));
    is_selector || target.is_empty() && comment.split_whitespace().count() > 1
}

/// Refuses rules whose patterns are in curly quotes. As part of a regular expression these would
/// be valid, and the rule would silently never match.
pub fn refuse_curly_quotes(rules: &str) -> Result<(), String> {
    for (number, line) in (1..).zip(rules.lines()).filter(|(_, line)| !line.trim_start().starts_with('#')) {
        let mut clauses = line.split_whitespace().filter_map(|word| word.split_once('='));
        let is_keyword =
            |key: &str| ["dn", "group", "filter", "attr", "val", "set"].iter().any(|known| key.starts_with(known));
        if clauses.any(|(key, value)| is_keyword(key) && value.starts_with(['“', '”', '„', '‘', '«'])) {
            return Err(format!("line {number}: replace the curly quotes with straight ones"));
        }
    }
    Ok(())
}

pub(crate) async fn run(args: AccessArgs) -> Result<(), CtlError> {
    let format = args.format.output;
    let connect = || args.connect.connect();
    match args.action {
        AccessAction::Show => {
            let rules = config::fetch(&mut connect().await?).await?.access_rules;
            match format {
                Format::Json => output::json(&rules),
                Format::Table => rules.iter().try_for_each(|rule| output::exact_line(rule)),
            }
        }
        AccessAction::Set { file, force } => {
            config::print_changed(set_file(&args.connect, &file, force).await?, format)
        }
        AccessAction::Check { as_dn, dn, attribute } => {
            let ask = CheckAccessRequest { as_dn, dn, attribute };
            let CheckAccessReply { rights, rule } = connect().await?.read(ask, Client::check_access).await?;
            let rule = Some(rule.as_str()).filter(|rule| !rule.is_empty());
            if format == Format::Json {
                return output::json(&serde_json::json!({ "rights": rights, "rule": rule }));
            }
            output::line(&rights)?;
            output::line(rule.unwrap_or("no rule applies"))
        }
        AccessAction::Preset { name, force } => {
            let preset = Change::Set(Value { name: PRESET_SETTING.to_owned(), value: name });
            let changes = vec![preset, Change::Unset(RULES_SETTING.to_owned())];
            config::print_changed(config::change(&mut connect().await?, changes, force).await?, format)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_comment_takes_a_whole_rule_or_only_its_own_line() {
        let first = "access to attrs=cn\n by self write\n";
        for (text, kept) in [
            ("#access to attrs=sn\n by users write\n by * read\n", ""),
            ("# olcAccess: {1}to *\nby users write\n  access to * by * read", " access to * by * read"),
            ("  ## to dn.sub=dc=x \\\n attrs=sn\n by users write\n{2}to * by * read", " {2}to * by * read"),
            ("#access to *\n by users write\nsizelimit 5", " sizelimit 5"),
            ("# access to the names, for everyone\n by users read", " by users read"),
            ("  # access to ou=people is needed\n by users read", " by users read"),
            ("# access\n by users read", " by users read"),
            ("#access to\n#  attrs=sn\n by * read", ""),
            ("# by dn=cn=x write\n by users read", " by users read"),
            ("access to attrs=sn\n#access to attrs=o\n by users read", " access to attrs=sn by users read"),
        ] {
            let plain = plain_lines(&format!("{first}{text}"));
            assert_eq!(plain.split('\n').count(), 2 + text.lines().count());
            let words = plain.split_whitespace().collect::<Vec<_>>().join(" ");
            assert_eq!(words, format!("access to attrs=cn by self write{kept}"), "{text}");
        }
    }
}
