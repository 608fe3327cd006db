//! `bindery salvage` exports the entries that are left in a stopped node's damaged store.

use std::io::{BufWriter, Write};
use std::path::PathBuf;
use std::sync::Arc;

use bindery_ctl::dump::{Sink, ldif_path};
use bindery_ctl::output::{self, counted, grouped};
use bindery_ctl::{EXIT_DONE, EXIT_REFUSED};
use bindery_directory::{Directory, Salvaged};
use bindery_model::entry::AttributeDescription;
use bindery_model::ldif::Writer;
use bindery_model::schema::Schema;
use bindery_raft::Loss;
use bindery_store::OsFiles;
use clap::Args;

use super::offline;
use super::scratch::Scratch;
use super::serve::ServeArgs;
use super::support::print_error;
use crate::config::Config;
use crate::error::AnyError;
use crate::host::lock;
use crate::replica::data_dir;
use crate::replica::options::directory_options;

/// Export the intact entries of a stopped node's damaged store as LDIF
///
/// This is the last resort if no other node has the data. It works on a copy of the store in
/// TMPDIR, applies as much of the log as it can, and lists the entries that are lost. Pass the
/// same settings as for "bindery serve".
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  bindery salvage --config /etc/bindery/bindery.toml -o salvaged.ldif\n\n\
    Exit status: 0 everything was exported, 1 something is missing or the command failed, 2 wrong usage")]
pub struct SalvageArgs {
    /// Output file, which appears only once it is complete
    #[arg(short = 'o', long = "out", value_name = "FILE", value_parser = ldif_path())]
    out: PathBuf,
    #[command(flatten)]
    node: ServeArgs,
}

#[derive(Default)]
struct Counts {
    written: u64,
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

/// Returns whether nothing is missing.
fn salvage(config: &Config, args: &SalvageArgs) -> Result<bool, AnyError> {
    let store = config.data.join("store");
    data_dir::require_store(&config.data)?;
    let _lock = lock::data_directory(&config.data)?;
    let mut sink = Sink::open(Some(&args.out))?;
    let temporary = std::env::temp_dir();
    let scratch = Scratch::new(&temporary)?;
    offline::copy_store(&store, &scratch.path())
        .map_err(|error| format!("cannot copy {} to {} (TMPDIR): {error}", store.display(), temporary.display()))?;
    let directory = Directory::open(Arc::new(OsFiles), &scratch.path(), directory_options(config))
        .map_err(|error| format!("{}: {error}; no entry can be read, so restore a backup", store.display()))?;
    let gap = match offline::replay(&directory, config, "the export goes on") {
        Ok(Loss::Nothing) => None,
        Ok(Loss::End) => Some("the log has lost its end".to_owned()),
        Ok(Loss::Damage { cause, .. }) => Some(cause.to_string()),
        Err(error) => Some(error.to_string()),
    };
    let view = directory.view();
    if let Some(why) = &gap {
        output::note(&format!(
            "warning: any writes after log index {} are missing: {why}",
            grouped(view.applied_index())
        ));
    }
    let (mut writer, mut counts) = (Writer::new(BufWriter::new(&mut sink)), Counts::default());
    directory.salvage(|found| export(found, view.schema(), &mut writer, &mut counts))?;
    writer.get_mut().flush()?;
    drop(writer);
    sink.finish()?;
    let entries = |count| counted(count, "entry", "entries");
    if counts.nameless > 0 {
        output::note(&format!("lost: up to {} whose DN cannot be read", entries(counts.nameless)));
    }
    let Counts { written, incomplete, lost, .. } = counts;
    let (file, all) = (args.out.display(), entries(written));
    output::note(&format!("{all} written to {file}; {} incomplete, {} lost", grouped(incomplete), grouped(lost)));
    Ok(gap.is_none() && incomplete + lost == 0)
}

fn export(
    found: Salvaged,
    schema: &Schema,
    writer: &mut Writer<impl Write>,
    counts: &mut Counts,
) -> Result<(), AnyError> {
    let name = |description: &AttributeDescription| {
        description.to_text(schema).ok_or_else(|| format!("attribute number {} is not in the schema", description.id.0))
    };
    match found {
        Salvaged::Lost { dn } => {
            counts.lost += 1;
            match dn {
                Some(dn) => output::note(&format!("lost: {}", output::escaped(&dn))),
                None => counts.nameless += 1,
            }
        }
        Salvaged::Entry { dn, entry, lacks } => {
            counts.written += 1;
            counts.incomplete += u64::from(!lacks.is_empty());
            for description in &lacks {
                output::note(&format!("incomplete: {} lacks {}", output::escaped(&dn), name(description)?));
            }
            writer.dn(&dn)?;
            for attribute in &entry.attributes {
                let name = name(&attribute.description)?;
                attribute.values.iter().try_for_each(|value| writer.attribute(&name, value))?;
            }
            writer.end_record()?;
        }
    }
    Ok(())
}
