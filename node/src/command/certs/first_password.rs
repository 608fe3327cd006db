//! Hands the administrator's initial password to the nodes. They get only its hash, because their
//! copies stay on disk long after the cluster is created.

use std::path::{Path, PathBuf};

use bindery_ctl::output;
use bindery_model::password::{self, Scheme, Verdict};
use bindery_raft::{Randomness, SystemRandomness};

use super::owner::Owner;
use crate::config::PasswordSource;

const NAME: &str = "admin-password";

/// Writes the hash of the password in `file` to each of `dirs`.
///
/// A missing file is generated, unless one of `all` nodes already has a password. In that case the
/// operator has moved the file away, and a new password would never take effect.
pub fn distribute(file: &Path, dirs: &[PathBuf], all: &[PathBuf], owner: &Owner) -> Result<(), String> {
    let given = dirs.iter().chain(all).find_map(|dir| read(&dir.join(NAME)).ok());
    let exists = file.try_exists().map_err(|error| format!("{}: {error}", file.display()))?;
    let wanted = match &given {
        _ if exists => read(file)?,
        Some(given) => given.clone(),
        None => generate(file)?,
    };
    let hash = match password::clear_of(&wanted) {
        Some(clear) => hash(clear, given),
        None => wanted.clone(),
    };
    dirs.iter().try_for_each(|dir| owner.write_in(dir, NAME, &hash, true))
}

/// Gives those of `dirs` that have no password the hash that one of `all` nodes has. A node that
/// shares their configuration would not start without it.
pub fn inherit(dirs: &[PathBuf], all: &[PathBuf], owner: &Owner) -> Result<(), String> {
    let mut hashes = all.iter().filter_map(|dir| read(&dir.join(NAME)).ok());
    let Some(hash) = hashes.find(|given| !password::is_clear(given)) else { return Ok(()) };
    dirs.iter().filter(|dir| !dir.join(NAME).exists()).try_for_each(|dir| owner.write_in(dir, NAME, &hash, true))
}

fn read(file: &Path) -> Result<Vec<u8>, String> {
    PasswordSource::File(file.to_owned()).read().map_err(|error| error.to_string())
}

fn generate(file: &Path) -> Result<Vec<u8>, String> {
    // Omit the trailing newline, because "ldapsearch -y" uses the whole file.
    let password = crate::password::generate(&SystemRandomness);
    Owner::new(None).write(file, password.as_bytes(), true)?;
    output::say(&format!("{}: generated the initial administrator password", file.display()));
    Ok(password.into_bytes())
}

/// Keeps a `given` hash that matches. To a node, a new salt would look like a changed password.
fn hash(clear: &[u8], given: Option<Vec<u8>>) -> Vec<u8> {
    let fits = |given: &Vec<u8>| !password::is_clear(given) && password::verify(given, clear) == Verdict::Match;
    given.filter(fits).unwrap_or_else(|| {
        let mut salt = [0; 16];
        SystemRandomness.fill(&mut salt);
        Scheme::default().hash(clear, salt)
    })
}
