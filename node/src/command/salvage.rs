//! `bindery salvage` exports the entries that are left in a stopped node's damaged store.

use std::io::{BufWriter, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bindery_ctl::dump::{Sink, ldif_path};
use bindery_ctl::output::{self, counted, grouped};
use bindery_ctl::{EXIT_DONE, EXIT_REFUSED};
use bindery_directory::{Directory, KNOWN_SETTINGS, Salvaged, Settings};
use bindery_model::ldif::Writer;
use bindery_raft::{Loss, StartError};
use bindery_store::OsFiles;
use clap::Args;

use super::dump_backup;
use super::offline::{self, ReplayError};
use super::scratch::Scratch;
use super::serve::ServeArgs;
use super::support::print_error;
use crate::admin;
use crate::config::Config;
use crate::error::AnyError;
use crate::host::lock::{self, LockError};
use crate::replica::data_dir;
use crate::replica::machine::REMOVED_NODE;
use crate::replica::options::directory_options;
use crate::tls::revocation::{REVOKED_NAME, REVOKED_SERIAL};

/// Export the intact entries of a stopped node's damaged store as LDIF
///
/// This is the last resort if no other node has the data. It works on a copy of the data directory
/// in TMPDIR, applies as much of the log as it can, and lists the entries that are damaged. Pass
/// the same settings as for "bindery serve".
#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  bindery salvage --config /etc/bindery/bindery.toml --backup directory.bindery -o salvaged.ldif\n\n\
    Exit status: 0 everything was intact, 1 something is old or missing, or the command failed, 2 wrong usage"
)]
pub struct SalvageArgs {
    /// Output file, which appears only once it is complete
    #[arg(short = 'o', long = "out", value_name = "FILE", value_parser = ldif_path())]
    out: PathBuf,
    /// Take damaged entries and attributes from this backup of the same directory
    #[arg(long, value_name = "FILE")]
    backup: Option<PathBuf>,
    #[command(flatten)]
    node: ServeArgs,
}

/// Numbers of entries.
#[derive(Default)]
struct Counts {
    written: u64,
    /// Written with something from the backup.
    old: u64,
    incomplete: u64,
    lost: u64,
    /// The lost entries whose DN is lost too.
    nameless: u64,
}

/// Exports the entries, reports what is missing, and returns the exit status.
pub fn main(args: &SalvageArgs) -> u8 {
    match args.node.load().map_err(AnyError::from).and_then(|loaded| salvage(&loaded.config, args)) {
        Ok(true) => EXIT_DONE,
        Ok(false) => EXIT_REFUSED,
        Err(why) => {
            print_error(&why.to_string());
            EXIT_REFUSED
        }
    }
}

/// Returns whether nothing is old or missing.
fn salvage(config: &Config, args: &SalvageArgs) -> Result<bool, AnyError> {
    data_dir::require_store(&config.data)?;
    let _lock = match lock::data_directory(&config.data) {
        // The kernel may remount a failing disk read-only, and then no node can be running.
        Err(LockError::Io { source, .. }) if source.kind() == ErrorKind::ReadOnlyFilesystem => None,
        lock => Some(lock?),
    };
    if let (Ok(out), Some(backup)) = (args.out.canonicalize(), &args.backup)
        && backup.canonicalize().is_ok_and(|backup| backup == out)
    {
        return Err("the export would replace the backup; name another file with -o".into());
    }
    let mut sink = Sink::open(Some(&args.out))?;
    let backup = args.backup.as_deref().map(dump_backup::open).transpose()?;
    let scratch = Scratch::new(&std::env::temp_dir())?;
    let (directory, gap) = replay_copy(config, &scratch.path())?;
    let index = grouped(directory.view().applied_index());
    if let Some(why) = &gap {
        output::note(&format!("warning: any writes after log index {index} are missing: {why}"));
    }
    check(&directory, backup.as_ref().map(|(_, backup)| backup))?;
    // Damage can prevent this. The warnings then say that references are old.
    let _ = dump_backup::finish_repairs(&directory);
    output::warn(&admin::export_warnings(&directory.view(), None));
    let (mut writer, mut counts) = (Writer::new(BufWriter::new(&mut sink)), Counts::default());
    let backup = backup.as_ref().map(|(_, directory)| directory.view());
    if let Some(backup) = &backup {
        output::warn(&later_settings(directory.view().settings(), backup.settings()));
    }
    directory.salvage(backup.as_ref(), |found| export(&found, &mut writer, &mut counts))?;
    writer.get_mut().flush()?;
    drop(writer);
    sink.finish()?;
    if counts.nameless > 0 {
        output::note(&format!("lost: up to {} whose DN cannot be read", counted(counts.nameless, "entry", "entries")));
    }
    let Counts { written, old, incomplete, lost, .. } = counts;
    output::note(&format!(
        "{} written to {}, up to log index {index}; {} from the backup, {} incomplete, {} lost",
        counted(written, "entry", "entries"),
        args.out.display(),
        grouped(old),
        grouped(incomplete),
        grouped(lost)
    ));
    Ok(gap.is_none() && old + incomplete + lost == 0 && directory.view().unfinished_repairs() == 0)
}

/// Names what a restore of the backup would undo, and the export cannot bring back.
fn later_settings(ours: &Settings, backup: &Settings) -> Vec<String> {
    let is_changed = |name: &&str| ours.value(name) != backup.value(name);
    let known = KNOWN_SETTINGS.iter().map(|known| known.name).filter(is_changed);
    let mut changes: Vec<String> = known.map(|name| format!("the setting {name} has changed")).collect();
    for (has, lacks, revoked, removed, suffix) in [
        (ours, backup, "was revoked", "was removed", "was added"),
        (backup, ours, "was taken off the revocation list", "was added again", "was dropped"),
    ] {
        for name in has.values().map(|(name, _)| name).filter(|name| lacks.value(name).is_none()) {
            changes.extend(name.strip_prefix(REVOKED_NAME).map(|owner| format!("{owner} {revoked}")));
            changes.extend(name.strip_prefix(REVOKED_SERIAL).map(|serial| format!("serial number {serial} {revoked}")));
            changes.extend(name.strip_prefix(REMOVED_NODE).map(|node| format!("the member {node} {removed}")));
        }
        let contexts = has.naming_contexts().iter().filter(|context| !lacks.naming_contexts().contains(context));
        changes.extend(contexts.map(|context| format!("the suffix {} {suffix}", context.dn)));
    }
    if (ours.admin_text(), ours.admin_password()) != (backup.admin_text(), backup.admin_password()) {
        changes.push("the administrator's DN or password has changed".to_owned());
    }
    changes.iter().map(|change| format!("{change} since the backup; repeat that after the restore")).collect()
}

/// Refuses an export that would do harm if it were mirrored into the restored backup.
fn check(directory: &Directory, backup: Option<&Directory>) -> Result<(), AnyError> {
    if !directory.view().settings().is_bootstrapped() {
        return Err(
            "the store is empty; if you have moved the damaged one aside, put it in the place of this one".into()
        );
    }
    let Some(backup) = backup else { return Ok(()) };
    if !directory.shares_ids_with(backup)? {
        return Err("the backup is from another directory, or from before this one was loaded anew".into());
    }
    // A store that was rolled back and used again has the later time, but may lack writes too.
    let (theirs, ours) = (backup.view().applied_index(), directory.view().applied_index());
    if theirs > ours || backup.time_us() > directory.time_us() {
        return Err(format!(
            "the backup is newer than what is left of this store (log index {} against {}), so the export would undo \
             its writes; salvage a node that has more, name an older backup, or restore this one and load no export",
            grouped(theirs),
            grouped(ours)
        )
        .into());
    }
    Ok(())
}

/// Copies the node's data to the folder `to`, because opening a store or a log writes to it.
/// Applies the log there, and returns why it ended early, if it did.
fn replay_copy(config: &Config, to: &Path) -> Result<(Directory, Option<String>), AnyError> {
    let copy = |part: &str| {
        let from = config.data.join(part);
        let copied = offline::copy_folder(&from, &to.join(part));
        copied.map_err(|error| format!("cannot copy {} to {} (TMPDIR): {error}", from.display(), to.display()))
    };
    copy("store")?;
    let unreadable_blocks = if config.data.join("raft").is_dir() { copy("raft")? } else { 0 };
    let directory = Directory::open(Arc::new(OsFiles), &to.join("store"), directory_options(config));
    let directory = directory.map_err(|error| format!("{error}; no entry can be read: move \"store\" aside and start the node, because the log may rebuild it; if not, restore a backup"))?;
    let gap = match offline::replay(&directory, &Config { data: to.to_owned(), ..config.clone() }, "the export goes on")
    {
        Ok(Loss::Nothing) if unreadable_blocks == 0 => None,
        Ok(Loss::Nothing) => Some("the log has unreadable sectors, which may have held its end".to_owned()),
        Ok(Loss::End) => Some("the log has lost its end".to_owned()),
        Ok(Loss::Damage { cause, .. }) => Some(cause.to_string()),
        Err(ReplayError::Log(StartError::Core(why))) => Some(why),
        Err(error) => Some(error.to_string()),
    };
    // The user knows the files by their real place.
    Ok((directory, gap.map(|why| why.replace(&*to.to_string_lossy(), &config.data.to_string_lossy()))))
}

fn export(found: &Salvaged, writer: &mut Writer<impl Write>, counts: &mut Counts) -> Result<(), AnyError> {
    let Some(dn) = &found.dn else {
        counts.lost += 1;
        counts.nameless += 1;
        return Ok(());
    };
    let report = |label: &str, rest: &str| output::note(&format!("{label}: {}{rest}", output::escaped(dn)));
    if found.attributes.is_empty() {
        counts.lost += 1;
        report("lost", "");
        return Ok(());
    }
    counts.written += 1;
    counts.old += u64::from(found.is_old || !found.old.is_empty());
    counts.incomplete += u64::from(!found.lacks.is_empty());
    if found.is_old {
        report("from the backup", "");
    }
    found.old.iter().for_each(|name| report("from the backup", &format!(" (only {name})")));
    found.lacks.iter().for_each(|name| report("incomplete", &format!(" lacks {name}")));
    let values = found.attributes.iter().flat_map(|(name, values)| values.iter().map(move |value| (&**name, &**value)));
    Ok(writer.entry(dn, values)?)
}
