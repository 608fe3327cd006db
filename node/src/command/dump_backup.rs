//! `bindery dump --from BACKUP` exports entries from a backup without a running node.

use std::io::{BufWriter, Write};
use std::path::Path;
use std::sync::Arc;

use bindery_ctl::dump::{DumpArgs, Sink};
use bindery_ctl::{EXIT_DONE, EXIT_REFUSED, output};
use bindery_directory::command::{Body, LogEntry, LogPosition, Reply, Stamp};
use bindery_directory::op::upkeep;
use bindery_directory::{Applied, Directory, DirectoryOptions, Walk};
use bindery_model::filter::Filter;
use bindery_model::ldif::Writer;
use bindery_store::{OsFiles, StoreOptions};

use super::restore::unpack;
use super::scratch::Scratch;
use super::support::print_error;
use crate::admin;
use crate::error::AnyError;

/// The page cache can be small, because entries are read once, in DN order.
const ARENA_BYTES: usize = 64 << 20;
/// The size of the output buffer.
const CHUNK_BYTES: usize = 1 << 20;

/// An output that notices when its reader leaves, as `head` does.
struct Output<'a> {
    sink: &'a mut Sink,
    is_closed: bool,
}

impl Output<'_> {
    fn watch<T>(&mut self, result: std::io::Result<T>) -> std::io::Result<T> {
        let is_stdout = matches!(self.sink, Sink::Stdout);
        result.inspect_err(|error| self.is_closed = is_stdout && error.kind() == std::io::ErrorKind::BrokenPipe)
    }
}

impl Write for Output<'_> {
    fn write(&mut self, data: &[u8]) -> std::io::Result<usize> {
        let written = self.sink.write(data);
        self.watch(written)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        let flushed = self.sink.flush();
        self.watch(flushed)
    }
}

/// Writes the selected entries as LDIF and returns the exit status.
pub fn main(args: &DumpArgs) -> u8 {
    match dump(args) {
        Ok(None) => EXIT_DONE,
        Ok(Some(entries)) => {
            args.tell(entries);
            EXIT_DONE
        }
        Err(why) => {
            print_error(&why.to_string());
            EXIT_REFUSED
        }
    }
}

/// An unpacked backup belongs to no cluster, but keeps its log index.
fn position(index: u64) -> LogPosition {
    LogPosition { term: 0, leader: 0, index }
}

/// Unpacks a backup in `TMPDIR`. The directory lasts as long as its folder.
pub(super) fn open(backup: &Path) -> Result<(Scratch, Directory), AnyError> {
    let temporary = std::env::temp_dir();
    let scratch = Scratch::new(&temporary)?;
    let store = StoreOptions { arena_bytes: ARENA_BYTES, ..StoreOptions::default() };
    let (mut file, _) = bindery_ctl::load::open_bytes(backup)?;
    let failed =
        |why: AnyError| format!("cannot unpack {} in {} (TMPDIR): {why}", backup.display(), temporary.display());
    let unpacked = unpack(&mut file, &scratch.path(), store.clone()).map_err(failed)?;
    let applied = |index| Applied { position: Some(position(index)), membership: None };
    unpacked.finish(applied).map_err(|error| failed(error.into()))?;
    let options = DirectoryOptions { store, ..DirectoryOptions::default() };
    let directory = Directory::open(Arc::new(OsFiles), &scratch.path(), options)?;
    Ok((scratch, directory))
}

/// Updates the references that a copy has caught halfway, as the leader of a restored cluster
/// would. Stops early if that takes an index that is still being built.
pub(super) fn finish_repairs(directory: &Directory) -> Result<(), AnyError> {
    loop {
        let view = directory.view();
        let Some(command) = upkeep::prepare(&view).filter(|_| view.unfinished_repairs() > 0) else { return Ok(()) };
        let position = position(view.applied_index() + 1);
        drop(view);
        let stamp = Stamp { time_us: directory.time_us() + 1, random: [0; 16] };
        let body = Body::Command { stamp, payload: command.to_payload()? };
        let replies = directory.apply(&[LogEntry { position, body }])?;
        if !replies.iter().all(|reply| matches!(Reply::from_bytes(reply), Reply::Done(_))) {
            return Ok(());
        }
        if directory.needs_checkpoint() {
            directory.checkpoint()?;
        }
    }
}

/// Returns the number of entries, or `None` if nobody reads them any more.
fn dump(args: &DumpArgs) -> Result<Option<u64>, AnyError> {
    let backup = args.from.as_deref().ok_or("no backup file was given")?;
    let filter = match args.filter.as_str() {
        "" => None,
        text => Some(Filter::parse(text).map_err(|error| format!("{text}: {error}"))?),
    };
    let (_scratch, directory) = open(backup)?;
    finish_repairs(&directory)?;
    let view = directory.view();
    let walk = Walk::new(view.clone(), &args.base)?;
    output::warn(&admin::export_warnings(&view, filter.as_ref()));
    let mut sink = args.sink()?;
    let mut writer = Writer::new(BufWriter::with_capacity(CHUNK_BYTES, Output { sink: &mut sink, is_closed: false }))
        .wrapping(!args.no_wrap);
    let entries = admin::write_ldif(&view, walk, filter.as_ref(), &mut writer);
    if writer.get_mut().get_ref().is_closed {
        return Ok(None);
    }
    let entries = entries?;
    writer.get_mut().flush()?;
    drop(writer);
    sink.finish()?;
    Ok(Some(entries))
}
