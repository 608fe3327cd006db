//! `bindery check` verifies the data of a stopped node.

use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use bindery_ctl::output::{self, Format, FormatArgs};
use bindery_ctl::{EXIT_DONE, EXIT_REFUSED};
use bindery_directory::{CheckReport, Directory, DirectoryOptions};
use bindery_store::{BLOCK_BYTES, OsFiles, StoreOptions};
use clap::Args;
use serde::Serialize;

use super::support::print_error;
use crate::host::{lock, units};
use crate::replica::{data_dir, label};

/// Check a stopped node's data: checksums, structure, free space and indexes
///
/// Reads the last checkpoint and compares the indexes with the entries. No data is changed.
/// After a crash, start and stop the node first, so that the checkpoint holds the latest writes.
#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  bindery check --data /var/lib/bindery\n  \
    bindery check --data ./node1 --memory 1GiB -o json\n\n\
    Exit status: 0 no problems found, 1 corrupt or unreadable data, 2 wrong usage")]
pub struct CheckArgs {
    /// Data directory of the node
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    /// Size of the page cache
    #[arg(long, value_name = "SIZE", default_value = "256MiB", value_parser = parse_memory)]
    memory: u64,
    #[command(flatten)]
    format: FormatArgs,
}

/// A smaller page cache would thrash.
const MEMORY_MIN_BYTES: u64 = 1 << 20;

fn parse_memory(text: &str) -> Result<u64, String> {
    match units::parse_bytes(text) {
        Some(bytes) if bytes >= MEMORY_MIN_BYTES => Ok(bytes),
        Some(_) => Err("at least 1MiB is needed".to_owned()),
        None => Err("expected a size such as 256MiB".to_owned()),
    }
}

/// The command's output.
#[derive(Serialize)]
struct Summary<'a> {
    entries: u64,
    values_out_of_line: u64,
    index_pairs: u64,
    applied_index: u64,
    trees: u64,
    records: u64,
    pages: u64,
    reachable_bytes: u64,
    waiting_bytes: u64,
    free_bytes: u64,
    /// Hexadecimal.
    digest: String,
    seconds: f64,
    problems: &'a [String],
    problems_more: u64,
}

/// Runs the check and returns the exit status.
pub fn main(args: &CheckArgs) -> u8 {
    let started = Instant::now();
    let (report, applied_index) = match run(&args.data, args.memory) {
        Ok(checked) => checked,
        Err(error) => {
            print_error(&error);
            return EXIT_REFUSED;
        }
    };
    let bytes = |blocks: u64| blocks * BLOCK_BYTES as u64;
    let summary = Summary {
        entries: report.entries,
        values_out_of_line: report.values,
        index_pairs: report.index_pairs,
        applied_index,
        trees: report.store.trees,
        records: report.store.records,
        pages: report.store.pages,
        reachable_bytes: bytes(report.store.reachable_blocks),
        waiting_bytes: bytes(report.store.deferred_blocks),
        free_bytes: bytes(report.store.free_blocks),
        digest: format!("{:032x}", report.digest),
        seconds: started.elapsed().as_secs_f64(),
        problems: &report.problems,
        problems_more: report.problems_more,
    };
    if let Err(error) = print(&summary, args.format.output) {
        print_error(&error.to_string());
        return EXIT_REFUSED;
    }
    if report.problems.is_empty() { EXIT_DONE } else { EXIT_REFUSED }
}

fn run(data: &Path, memory_bytes: u64) -> Result<(CheckReport, u64), String> {
    let folder = data.join("store");
    if !data_dir::PARTS.iter().any(|part| data.join(part).is_dir()) {
        return Err(format!(
            "{}: found no directory of a node; pass the node's data directory with --data",
            data.display()
        ));
    }
    data_dir::require_store(data)?;
    let _lock = lock::data_directory(data).map_err(|error| error.to_string())?;
    data_dir::require_complete_restore(data)?;
    label::check(data).map_err(|error| error.to_string())?;
    let arena_bytes = usize::try_from(memory_bytes).unwrap_or(usize::MAX);
    let options = DirectoryOptions {
        store: StoreOptions { arena_bytes, ..StoreOptions::default() },
        ..DirectoryOptions::default()
    };
    let failed = |error: bindery_directory::DirectoryError| {
        format!(
            "{}: {error}\nIf other nodes have the data, this node can get it from them: stop it, move its data directory \
             aside, and restart it with an empty one. Otherwise see \"bindery salvage\".",
            folder.display()
        )
    };
    let directory = Directory::open(Arc::new(OsFiles), &folder, options).map_err(failed)?;
    let terminal = std::io::stderr().is_terminal();
    let report = directory.check(&mut |done, total| {
        if terminal {
            // Progress output is best effort.
            let _ = write!(std::io::stderr(), "\r{} of {} entries", output::grouped(done), output::grouped(total));
        }
    });
    if terminal {
        let _ = writeln!(std::io::stderr());
    }
    let mut report = report.map_err(failed)?;
    // Opening passes over a damaged checkpoint, and then the check sees only the older one.
    if let Some(damage) = directory.damage().filter(|_| report.problems.is_empty()) {
        report.problems.push(format!("{damage}; the figures may be from the checkpoint before the last"));
    }
    Ok((report, directory.view().applied_index()))
}

fn print(summary: &Summary<'_>, format: Format) -> Result<(), bindery_ctl::CtlError> {
    if format == Format::Json {
        return output::json(summary);
    }
    let rows = [
        ("entries", output::grouped(summary.entries)),
        ("values out of line", output::grouped(summary.values_out_of_line)),
        ("pairs of key and entry in indexes", output::grouped(summary.index_pairs)),
        ("applied log entry", output::grouped(summary.applied_index)),
        ("trees", output::grouped(summary.trees)),
        ("records", output::grouped(summary.records)),
        ("pages", output::grouped(summary.pages)),
        ("in use", output::bytes(summary.reachable_bytes)),
        ("waiting for the next checkpoint", output::bytes(summary.waiting_bytes)),
        ("free", output::bytes(summary.free_bytes)),
        ("digest", summary.digest.clone()),
        ("time", format!("{:.1} s", summary.seconds)),
    ];
    let mut table = output::table(&["checked", "found"]);
    for (name, value) in rows {
        table.add_row(vec![name.to_owned(), value]);
    }
    output::print_table(&table)?;
    output::line(
        "These figures are from the last checkpoint. After a crash, later writes wait in the log until the node starts.",
    )?;
    for problem in summary.problems {
        output::line(&format!("wrong: {problem}"))?;
    }
    if summary.problems_more > 0 {
        output::line(&format!("and {} more", output::counted(summary.problems_more, "problem", "problems")))?;
    }
    let problems = summary.problems.len() as u64 + summary.problems_more;
    match problems {
        0 => output::line("all is well"),
        _ => output::line(&format!(
            "{}; rebuild this node from another one, or restore a backup and see \"bindery salvage\"",
            output::counted(problems, "problem", "problems")
        )),
    }
}
