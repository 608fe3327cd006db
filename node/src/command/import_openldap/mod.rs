//! `bindery import-openldap` converts a slapd configuration into schema, settings and access
//! rules.
//!
//! `slapd_conf` or `cn_config` reads the input into a list of `directives`. `translate` turns that
//! list into a plan without any I/O, using `layout`, `schema`, `access`, `limits`, `unique`,
//! `groups` and `known`. This file writes the plan to disk, prints the `report` and optionally
//! applies the plan.

mod access;
mod authentication;
mod cn_config;
mod directives;
mod groups;
mod known;
mod layout;
mod limits;
mod report;
mod schema;
mod slapd_conf;
#[cfg(test)]
mod tests;
mod translate;
mod unique;

use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use bindery_ctl::connect::{Client, ConnectArgs};
use bindery_ctl::output::{self, Format, FormatArgs, shell_word};
use bindery_ctl::{CtlError, EXIT_DONE, access as rules, config as settings, schema as definitions};
use bindery_directory::ACCESS_RULES;
use bindery_proto::admin::config_change::{Change, Value};
use bindery_proto::admin::{GetConfigRequest, Setting, StatusRequest};
use clap::Args;
use serde::Serialize;

use directives::{Directive, Files, ReadError};
use report::Note;
use translate::Plan;

/// slapd's default configuration folders.
const SLAPD_FOLDERS: [&str; 2] = ["/etc/ldap/slapd.d", "/etc/openldap/slapd.d"];

/// The configuration shows neither which passwords the entries have, nor who reads them.
const PASSWORD_ADVICE: &str = "\nPasswords that another server verifies, such as {SASL}name@REALM, will not work \
    without [ldap.pass_through]. \"bindery load\" reports them.\nIf programs read password hashes, or you may return to the old server, choose \
    password.scheme first (docs/migration.md).";

/// Import an OpenLDAP configuration: schema, suffixes, indexes, groups, limits and access rules
///
/// Reads slapd.d, the output of "slapcat -n 0", or slapd.conf and the files it includes. Writes
/// the equivalent Bindery configuration to a folder, reports how each directive was handled, and
/// lists the commands to run next. It never overwrites files or copies passwords.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  bindery import-openldap /etc/ldap/slapd.d\n  \
    bindery import-openldap /etc/ldap/slapd.conf --out ./from-slapd\n  \
    slapcat -n 0 | bindery import-openldap - --apply    (also applies it to the running cluster)")]
pub struct ImportArgs {
    /// slapd.d, slapd.conf, or LDIF of cn=config; "-" is standard input
    #[arg(value_name = "DIR|FILE")]
    input: PathBuf,
    /// Output folder
    #[arg(long, value_name = "DIR", default_value = "openldap-import")]
    out: PathBuf,
    /// Also apply the schema, settings and access rules to the running cluster
    #[arg(long)]
    apply: bool,
    /// Replace the cluster's custom access rules, and accept rules that expose password hashes to
    /// everyone
    #[arg(long, requires = "apply")]
    force: bool,
    #[command(flatten)]
    connect: ConnectArgs,
    #[command(flatten)]
    format: FormatArgs,
}

/// The JSON output. Field names are stable.
#[derive(Serialize)]
struct Printed<'a> {
    report: &'a [Note],
    files: &'a [PathBuf],
    applied: bool,
    next: &'a [String],
}

/// Runs the import and prints the report.
///
/// # Errors
/// Fails if the configuration cannot be read, written or applied.
pub async fn run(args: ImportArgs) -> Result<u8, CtlError> {
    let local = |error: ReadError| CtlError::Local(error.to_string());
    let (directives, source) = read(&args.input).map_err(local)?;
    if directives.is_empty() {
        return Err(CtlError::Local(format!("{}: no slapd directives found", args.input.display())));
    }
    let plan = translate::plan(&directives);
    let steps = Steps::write(&plan, &args.out)?;
    let is_json = args.format.output == Format::Json;
    if !is_json {
        report::print(&plan.notes)?;
    }
    if args.apply {
        if steps.access.is_some() {
            close_directory(&args, &plan).await?;
        }
        let applied = steps.apply(&args.connect, args.force).await;
        applied.map_err(|error| if steps.access.is_some() { incomplete(error) } else { error })?;
    }
    let next = steps.next(args.apply, &source, &plan.suffixes);
    if is_json {
        let files: Vec<PathBuf> = [steps.schema, steps.settings, steps.access].into_iter().flatten().collect();
        output::json(&Printed { report: &plan.notes, files: &files, applied: args.apply, next: &next })?;
        return Ok(EXIT_DONE);
    }
    output::line(PASSWORD_ADVICE)?;
    if !plan.access_is_usable {
        output::line("\nSome access rules must be rewritten. Until they are set, only the administrator has access.")?;
    }
    if next.is_empty() {
        output::line(if args.apply { "\nApplied to the cluster." } else { "\nThere is nothing to apply." })?;
        return Ok(EXIT_DONE);
    }
    output::line(if args.apply { "\nApplied to the cluster. Next:" } else { "\nNext:" })?;
    next.iter().try_for_each(|command| output::line(&format!("  {command}")))?;
    Ok(EXIT_DONE)
}

/// The node's refusal speaks of one step, but the steps before it have taken effect.
fn incomplete(error: CtlError) -> CtlError {
    let CtlError::Refused(why) = error else { return error };
    CtlError::Refused(format!(
        "{}\nthe import is incomplete; until its access rules are set, only the administrator has access",
        why.replace("nothing was changed", "this step changed nothing")
    ))
}

/// Restricts access to the administrator, so that entries loaded after a failed import are not
/// exposed to every account. Does nothing if the imported rules are already in effect.
///
/// Fails if the cluster's feature level is too low for the rules.
async fn close_directory(args: &ImportArgs, plan: &Plan) -> Result<(), CtlError> {
    let mut connection = args.connect.connect().await?;
    let config = connection.read(GetConfigRequest {}, Client::get_config).await?;
    let status = connection.read(StatusRequest { local: true, activity: false }, Client::get_status).await?;
    let is_usable = plan.access_is_usable_at(status.feature_level);
    let imported = bindery_directory::access::parse(&plan.access);
    if is_usable
        && imported.is_ok_and(|own| own.iter().map(ToString::to_string).eq(config.access_rules.iter().cloned()))
    {
        return Ok(());
    }
    let too_low = plan.access_needs.describe().filter(|_| !is_usable);
    let too_low = too_low.map(|what| format!("{what}: run \"bindery feature raise\", then import again"));
    let is_custom = |setting: &Setting| setting.name == ACCESS_RULES && !["", rules::CLOSED].contains(&&*setting.value);
    if config.settings.iter().any(is_custom) {
        if let Some(why) = too_low {
            return Err(CtlError::Refused(format!(
                "{why}\nnothing was changed, and the cluster keeps its custom rules"
            )));
        }
        if !args.force {
            let why = "the cluster has other access rules (\"bindery access show\"), and the import would delete them; nothing was \
                       changed\nto replace them, add --force; to merge them by hand, leave out --apply";
            return Err(CtlError::Refused(why.to_owned()));
        }
        output::note(&format!("warning: the import deletes these rules:\n{}", config.access_rules.join("\n")));
    }
    for other in
        config.suffixes.iter().filter(|own| !plan.suffixes.iter().any(|suffix| suffix.eq_ignore_ascii_case(own)))
    {
        output::note(&format!("warning: slapd's access rules will also decide who may see {other}"));
    }
    let close = Change::Set(Value { name: ACCESS_RULES.to_owned(), value: rules::CLOSED.to_owned() });
    settings::change(&mut connection, vec![close], false).await?;
    too_low
        .map_or(Ok(()), |why| Err(CtlError::Refused(format!("{why}\nuntil then, only the administrator has access"))))
}

/// Returns the directives in `input` and the slapcat option that selects the same configuration.
fn read(input: &Path) -> Result<(Vec<Directive>, String), ReadError> {
    let mut files = Files::new();
    if input.is_dir() {
        let folders = [input.to_owned(), input.join("slapd.d")];
        let folder = folders.into_iter().find(|path| path.join("cn=config.ldif").exists());
        let Some(folder) = folder else {
            let conf = input.join("slapd.conf");
            if conf.exists() {
                return read(&conf);
            }
            return Err(ReadError::Input(format!("{}: found neither cn=config.ldif nor slapd.conf", input.display())));
        };
        let is_usual = SLAPD_FOLDERS.iter().any(|usual| folder == Path::new(usual));
        let option =
            if is_usual { String::new() } else { format!(" -F {}", shell_word(&folder.display().to_string())) };
        return Ok((cn_config::read_folder(&folder, &mut files)?, option));
    }
    let content = files.read(input)?;
    if is_ldif(&content) {
        return Ok((cn_config::read_ldif(input, &content, &mut files)?, String::new()));
    }
    let is_file = input.as_os_str() != "-";
    let option = if is_file { format!(" -f {}", shell_word(&input.display().to_string())) } else { String::new() };
    Ok((slapd_conf::read(input, &content, &mut files)?, option))
}

/// Detects LDIF by its first word. No directive name ends in a colon.
fn is_ldif(content: &[u8]) -> bool {
    let mut lines = content
        .split(|byte| *byte == b'\n')
        .filter(|line| !line.starts_with(b"#") && !line.starts_with(b" ") && !line.trim_ascii().is_empty());
    lines.next().is_some_and(|line| {
        ["dn:", "version:", "include:"].iter().any(|begin| line.to_ascii_lowercase().starts_with(begin.as_bytes()))
    })
}

/// The paths of the output files. A file that would be empty is not written.
struct Steps {
    schema: Option<PathBuf>,
    settings: Option<PathBuf>,
    access: Option<PathBuf>,
    /// False if any rule is unsupported. No rule is applied in that case, because the remaining
    /// rules might expose data that the unsupported one protected.
    access_is_usable: bool,
}

impl Steps {
    fn write(plan: &Plan, out: &Path) -> Result<Steps, CtlError> {
        let wanted = [("slapd.schema", &plan.schema), ("settings", &plan.settings), ("access", &plan.access)];
        let wanted = wanted.map(|(name, text)| (out.join(name), text));
        // Check all files for conflicts before writing any.
        for (path, text) in &wanted {
            match std::fs::read(path) {
                Ok(present) if present != text.as_bytes() => {
                    return Err(CtlError::Local(format!(
                        "{} already exists with different content; name another folder with --out",
                        path.display()
                    )));
                }
                _ => {}
            }
        }
        let made = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(out);
        made.map_err(|error| CtlError::file(out, &error))?;
        let [schema, settings, access] = wanted.map(|(path, text)| write_new(path, text));
        Ok(Steps { schema: schema?, settings: settings?, access: access?, access_is_usable: plan.access_is_usable })
    }

    /// Applies the files to the cluster. This is idempotent.
    async fn apply(&self, connect: &ConnectArgs, force: bool) -> Result<(), CtlError> {
        if let Some(path) = &self.schema {
            definitions::add_files(connect, std::slice::from_ref(path), false).await?;
        }
        if let Some(path) = &self.settings {
            settings::apply_file(connect, path, false).await?;
        }
        if let Some(path) = self.access.as_ref().filter(|_| self.access_is_usable) {
            rules::set_file(connect, path, force).await?;
        }
        Ok(())
    }

    /// Returns the commands that the user still has to run, in order.
    fn next(&self, applied: bool, source: &str, suffixes: &[String]) -> Vec<String> {
        let command = |path: &Option<PathBuf>, begin: &str| {
            path.as_ref().map(|path| format!("{begin} {}", shell_word(&path.display().to_string())))
        };
        let schema = command(&self.schema, "bindery schema add").filter(|_| !applied);
        let settings = command(&self.settings, "bindery config apply").filter(|_| !applied);
        let access = command(&self.access, "bindery access set").filter(|_| !(applied && self.access_is_usable));
        let dump = |suffix: &String| format!("slapcat{source} -b {}", shell_word(suffix));
        let load = match suffixes {
            [] => None,
            [one] => Some(format!("{} | bindery load -", dump(one))),
            several => {
                Some(format!("({}) | bindery load -", several.iter().map(dump).collect::<Vec<_>>().join(" && ")))
            }
        };
        [schema, settings, access, load].into_iter().flatten().collect()
    }
}

/// Writes a file that only its owner can read. If the file exists, the caller has already checked
/// that its content is identical.
fn write_new(path: PathBuf, text: &str) -> Result<Option<PathBuf>, CtlError> {
    if text.is_empty() {
        return Ok(None);
    }
    let mut file = match std::fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path) {
        Ok(file) => file,
        Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => return Ok(Some(path)),
        Err(error) => return Err(CtlError::file(&path, &error)),
    };
    if let Err(error) = file.write_all(text.as_bytes()) {
        // Try to remove the partial file, or the next run would mistake it for the user's own.
        let _ = std::fs::remove_file(&path);
        return Err(CtlError::file(&path, &error));
    }
    Ok(Some(path))
}
