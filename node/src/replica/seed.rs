//! Loads the initial entries of a new directory from `bootstrap.ldif_dir`.
//!
//! A replicated setting records whether the load is pending. A restart, a change of leader or a
//! wiped data directory therefore never loads the entries a second time.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bindery_ctl::connect::ConnectArgs;
use bindery_ctl::load::{LoadOptions, Report, count_clear_passwords, load, sentence};
use bindery_directory::command::{Operation, SetSetting};
use bindery_directory::op::configure;
use bindery_directory::{Directory, Identity, ReadView};
use bindery_raft::{Cluster, Role};
use tokio::sync::watch;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::write::Writes;
use crate::config::Config;

/// The replicated setting that records the state of the load.
pub const SETTING: &str = "bootstrap.ldif";
/// The value of [`SETTING`] from the bootstrap until all files are loaded.
pub const WANTED: &str = "wanted";
const LOADED: &str = "loaded";
/// The replicated setting that lists the [`fingerprint`] of each loaded file.
const FILES_SETTING: &str = "bootstrap.ldif_files";
/// The fingerprints of more files would bloat the settings.
const FINGERPRINTS_MAX: usize = 10_000;
/// A fingerprint reads no more than this, so that huge files do not slow down every start.
const FINGERPRINT_BYTES: u64 = 1 << 20;
/// The reason why a node is not ready while the load [is pending](is_pending).
pub const PENDING: &str = "the files in bootstrap.ldif_dir are not loaded yet; the leader's log shows the progress";

/// How often a node checks its role and the state of the load.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How often progress is logged.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// The delay after a failed load, during which the operator can correct the file.
const RETRY_DELAY: Duration = Duration::from_secs(30);

/// The endings of the files to load. A zip archive gets an error instead of being ignored.
const ENDINGS: [&str; 6] = [".ldif", ".ldif.gz", ".ldif.zst", ".ldif.xz", ".ldif.bz2", ".ldif.zip"];

/// Returns whether the directory still lacks some of its initial entries.
pub fn is_pending(view: &ReadView) -> bool {
    view.settings().value(SETTING) == Some(WANTED)
}

/// Returns whether `file` was part of the initial load, if that is known. The first release kept
/// no list.
pub(super) fn was_loaded(view: &ReadView, file: &Path) -> Option<bool> {
    if view.settings().value(SETTING).is_none() {
        return Some(false);
    }
    Some(view.settings().value(FILES_SETTING)?.contains(&fingerprint(file).ok()?))
}

/// Identifies a file by its length and its start.
fn fingerprint(path: &Path) -> std::io::Result<String> {
    let (file, mut start) = (std::fs::File::open(path)?, Vec::new());
    let length = file.metadata()?.len();
    file.take(FINGERPRINT_BYTES).read_to_end(&mut start)?;
    Ok(format!("{:08x}", xxh3_64_with_seed(&start, length) as u32))
}

/// Returns whether `path` is a file or a broken link, as one that points out of a container is.
/// Skipping such a link would create the directory without its contents.
pub(super) fn is_to_read(path: &Path) -> bool {
    path.metadata().ok().is_none_or(|found| found.is_file())
}

/// Lists the LDIF files in `folder`, sorted by name.
pub fn files(folder: &Path) -> std::io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let is_ldif = ENDINGS.iter().any(|end| name.to_ascii_lowercase().ends_with(end));
        if is_ldif && !name.starts_with('.') && is_to_read(&path) {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

/// Loads the files if the load is pending and this node is, or becomes, the leader.
pub async fn run(
    config: Config,
    cluster: Cluster,
    writes: Writes,
    directory: Directory,
    mut stop: watch::Receiver<bool>,
) {
    let folder = config.bootstrap.as_ref().and_then(|bootstrap| bootstrap.ldif_dir.clone());
    loop {
        // Both must come from one view, which must not be held during a load.
        let (is_wanted, is_bootstrapped) = {
            let view = directory.view();
            (is_pending(&view), view.settings().is_bootstrapped())
        };
        let pause = match is_wanted {
            true if cluster.status().role == Role::Leader => {
                tokio::select! {
                    loaded = load_all(&config.data, folder.as_deref(), &writes) => match loaded {
                        Ok(()) => return,
                        Err(why) => tracing::error!(
                            "{why}; correct the file: the load is retried every {} s and skips existing entries",
                            RETRY_DELAY.as_secs()
                        ),
                    },
                    // Leave the rest to the next leader. Two concurrent loads could bring back
                    // entries that clients have since deleted.
                    () = is_over(&cluster, &directory) => continue,
                    _ = stop.wait_for(|stop| *stop) => return,
                }
                RETRY_DELAY
            }
            true => POLL_INTERVAL,
            // The bootstrap creates the setting, but only if there are files to load.
            false if !is_bootstrapped => POLL_INTERVAL,
            false => return,
        };
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            _ = stop.wait_for(|stop| *stop) => return,
        }
    }
}

/// Waits until this node loses the leadership or the load is complete.
async fn is_over(cluster: &Cluster, directory: &Directory) {
    while cluster.status().role == Role::Leader && is_pending(&directory.view()) {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn load_all(data: &Path, folder: Option<&Path>, writes: &Writes) -> Result<(), String> {
    let files = match folder {
        Some(folder) => files(folder).map_err(|error| format!("bootstrap.ldif_dir: {}: {error}", folder.display()))?,
        None => Vec::new(),
    };
    if files.is_empty() {
        // The load is pending, so the node that created the directory did have files.
        let what = "bootstrap.ldif_dir: the directory was created with LDIF files that are not loaded yet, and this node has none; \
                    copy them to this node, add an empty LDIF file to skip the load, or make the node that has them the leader";
        return Err(what.to_owned());
    }
    // Act like `bindery load`, and connect to this node's own admin socket.
    let connect = ConnectArgs { data: Some(data.to_owned()), ..ConnectArgs::default() };
    let listed = files.clone();
    let fingerprints = move || listed.iter().flat_map(|file| fingerprint(file)).collect::<Vec<_>>();
    let fingerprints = tokio::task::spawn_blocking(fingerprints).await.map_err(|error| error.to_string())?;
    for file in files {
        let name = file.display();
        let path = file.clone();
        let clear_passwords = tokio::task::spawn_blocking(move || count_clear_passwords(&path)).await.ok().flatten();
        tracing::info!(clear_passwords, "bootstrap.ldif_dir: loading {name}");
        let report = Report::for_log(&file);
        let mut loading = std::pin::pin!(load(&connect, &file, LoadOptions::initial(), &report));
        let summary = loop {
            match tokio::time::timeout(PROGRESS_INTERVAL, &mut loading).await {
                Ok(summary) => break summary,
                Err(_) => tracing::info!("bootstrap.ldif_dir: {name}: {}", report.so_far()),
            }
        };
        let summary = summary.map_err(|error| format!("bootstrap.ldif_dir: {name}: {error}"))?;
        if !summary.complete || summary.errors > 0 {
            return Err(format!("bootstrap.ldif_dir: {name}: {}", summary.stopped));
        }
        let text = sentence(&summary, false);
        let (result, notes) = text.split_once('\n').unwrap_or((&text, ""));
        for note in notes.lines() {
            match note.strip_prefix("warning: ") {
                Some(warning) => tracing::warn!("bootstrap.ldif_dir: {name}: {warning}"),
                None => tracing::info!("bootstrap.ldif_dir: {name}: {note}"),
            }
        }
        tracing::info!(
            added = summary.added,
            skipped = summary.skipped,
            "bootstrap.ldif_dir: {name} is loaded: {result}"
        );
    }
    if fingerprints.len() <= FINGERPRINTS_MAX {
        record(writes, FILES_SETTING, fingerprints.join(" ")).await?;
    }
    record(writes, SETTING, LOADED.to_owned()).await
}

async fn record(writes: &Writes, name: &str, value: String) -> Result<(), String> {
    let setting = SetSetting { name: name.to_owned(), value: Some(value) };
    let command =
        configure::prepare(&Identity::Admin, Operation::SetSetting(setting)).map_err(|error| error.to_string())?;
    writes.write(command).await.map(drop).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_ldif_files_sorted_by_name() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["2.ldif", "1.ldif.gz", ".hidden.ldif", "README.md", "3.ldif.zst"] {
            std::fs::write(folder.path().join(name), "").unwrap();
        }
        std::fs::create_dir(folder.path().join("0.ldif")).unwrap();
        std::os::unix::fs::symlink("missing", folder.path().join("4.ldif")).unwrap();
        let files = files(folder.path()).unwrap();
        let names: Vec<_> = files.iter().map(|path| path.file_name().unwrap().to_str().unwrap()).collect();
        assert_eq!(names, ["1.ldif.gz", "2.ldif", "3.ldif.zst", "4.ldif"]);
    }
}
