//! Brings a stopped node's store up to date with its log, for `recover` and `salvage`.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use bindery_directory::{Directory, DirectoryError};
use bindery_raft::{Loss, MachineError, StartError, SystemRandomness, apply_whole_log, is_unreadable};
use bindery_store::BLOCK_BYTES;

use crate::config::Config;
use crate::host::disk;
use crate::replica::data_dir::REPLACEMENT;
use crate::replica::label::{self, LabelError};
use crate::replica::machine::{DirectoryMachine, Fetch, Sources};
use crate::replica::options::raft_options;

/// The size of the reads that copy a file, unless a sector is bad.
const COPY_BYTES: usize = 1 << 20;

/// Why a log was not applied to its end.
#[derive(Debug, thiserror::Error)]
pub enum ReplayError {
    #[error(transparent)]
    Store(#[from] DirectoryError),
    #[error(transparent)]
    Log(#[from] StartError),
    #[error(transparent)]
    Label(#[from] LabelError),
    #[error("cannot start: {0}")]
    Runtime(#[from] io::Error),
}

/// Applies the entire local log, including uncommitted entries, or the entries before the first
/// one that fails. Takes no checkpoint. `advice` ends the error if the node lacks some data.
pub fn replay(directory: &Directory, config: &Config, advice: &'static str) -> Result<Loss, ReplayError> {
    label::check(&config.data)?;
    let machine = Arc::new(DirectoryMachine::new(directory.clone(), Arc::new(NoPeers { advice }))?);
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    Ok(runtime.block_on(apply_whole_log(&raft_options(config), machine, &SystemRandomness))?)
}

/// Fails every fetch, because no other node is left.
struct NoPeers {
    advice: &'static str,
}

impl Fetch for NoPeers {
    fn fetch(&self, directory: &Directory, contains: u64, _from: Sources<'_>) -> Result<(), MachineError> {
        Err(MachineError::new(match directory.damage() {
            Some(damage) => format!("block {} of the store is damaged; {}", damage.block, self.advice),
            None => format!("the bulk load at log index {contains} never reached this node; {}", self.advice),
        }))
    }
}

/// Copies the folder `from` to the new folder `to`. An unreadable block becomes zeros, which fail
/// their checksum like any other damage. Returns the number of such blocks.
pub fn copy_folder(from: &Path, to: &Path) -> io::Result<u64> {
    std::fs::create_dir(to)?;
    let mut unreadable = 0;
    for from in disk::contents(from)?.into_iter().filter(|path| !path.ends_with(REPLACEMENT)) {
        let to = to.join(from.file_name().unwrap_or_default());
        if from.is_dir() {
            unreadable += copy_folder(&from, &to)?;
        } else if from.is_file() {
            let (source, target) = (File::open(from)?, File::create(to)?);
            unreadable +=
                copy(|buffer, offset| source.read_exact_at(buffer, offset), source.metadata()?.len(), &target)?;
        }
    }
    Ok(unreadable)
}

fn copy(read_at: impl Fn(&mut [u8], u64) -> io::Result<()>, length: u64, target: &File) -> io::Result<u64> {
    let mut unreadable = 0;
    let mut buffer = vec![0; COPY_BYTES];
    for start in (0..length).step_by(COPY_BYTES) {
        let part = &mut buffer[..(length - start).min(COPY_BYTES as u64) as usize];
        if read_at(part, start).is_err() {
            for (block, offset) in part.chunks_mut(BLOCK_BYTES).zip((start..).step_by(BLOCK_BYTES)) {
                match read_at(block, offset) {
                    Err(error) if is_unreadable(&error) => {
                        block.fill(0);
                        unreadable += 1;
                    }
                    read => read?,
                }
            }
        }
        target.write_all_at(part, start)?;
    }
    Ok(unreadable)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Only root may read lost+found, and a replacement can be as large as the store.
    #[test]
    fn a_copy_omits_what_is_no_part_of_the_data() {
        let data = tempfile::tempdir().unwrap();
        for folder in ["store/lost+found", REPLACEMENT, "store/other"] {
            std::fs::create_dir_all(data.path().join(folder)).unwrap();
        }
        let copy = data.path().join("copy");
        copy_folder(&data.path().join("store"), &copy).unwrap();
        assert!(copy.join("other").is_dir() && std::fs::read_dir(copy).unwrap().count() == 1);
    }

    #[test]
    fn a_bad_sector_costs_only_its_block() {
        let (length, bad) = (COPY_BYTES + 3 * BLOCK_BYTES + 5, (COPY_BYTES + BLOCK_BYTES + 512) as u64);
        let target = tempfile::NamedTempFile::new().unwrap();
        let disk = |errno| {
            move |buffer: &mut [u8], offset: u64| {
                buffer.fill(7);
                let is_bad = (offset..offset + buffer.len() as u64).contains(&bad);
                if is_bad { Err(io::Error::from(errno)) } else { Ok(()) }
            }
        };
        assert_eq!(copy(disk(rustix::io::Errno::IO), length as u64, target.as_file()).unwrap(), 1);
        let mut expected = vec![7; length];
        expected[COPY_BYTES + BLOCK_BYTES..][..BLOCK_BYTES].fill(0);
        assert!(std::fs::read(target.path()).unwrap() == expected);
        assert!(copy(disk(rustix::io::Errno::STALE), length as u64, target.as_file()).is_err());
    }
}
