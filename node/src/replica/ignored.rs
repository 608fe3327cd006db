//! Warns at startup about the files of `[bootstrap]` that the directory does not reflect.
//!
//! They apply only to a new cluster, which surprises an operator who adds or edits one later.

use std::time::Duration;

use bindery_ctl::output::shell_word;
use bindery_directory::{ACCESS_RULES, Directory, KnownSetting, ReadView};
use bindery_model::password;
use bindery_model::schema::{Merge, MergeMode, Schema, Verdict};
use bindery_raft::Cluster;
use tokio::sync::watch;

use super::bootstrap::{files_in, read_text_file};
use super::seed;
use crate::config::Bootstrap;
use crate::limits;
use crate::password::Passwords;

/// How often the node checks whether the directory is complete.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const ONLY_NEW: &str = "the setting applies only to a new cluster";

/// Compares `wanted` with the directory, once this node has caught up.
pub async fn run(
    wanted: Option<Bootstrap>,
    cluster: Cluster,
    directory: Directory,
    passwords: Passwords,
    mut stop: watch::Receiver<bool>,
) {
    let Some(wanted) = wanted else { return };
    tokio::select! {
        () = wait_until_complete(&cluster, &directory) => {}
        _ = stop.wait_for(|stop| *stop) => return,
    }
    let stored = directory.view().settings().admin_password().to_vec();
    let reading = tokio::task::spawn_blocking(move || {
        let view = directory.view();
        compare_ldif(&wanted, &view);
        compare_schema(&wanted, &view);
        compare_access(&wanted, &view);
        wanted.admin_password.read_again()
    });
    let Ok(Some(given)) = reading.await else { return };
    let differs = match password::clear_of(&given) {
        Some(clear) => matches!(passwords.verify(&[stored], clear).await, Ok(false)),
        None if given == stored => false,
        // Two salted hashes may stand for the same password.
        None => {
            return tracing::info!(
                "bootstrap.admin_password_file is ignored; {ONLY_NEW}: use \"bindery passwd --admin\""
            );
        }
    };
    if differs {
        tracing::warn!(
            "bootstrap.admin_password_file (or admin_password) does not hold the administrator's current password; \
             {ONLY_NEW}: run \"bindery passwd --admin\", or delete the file"
        );
    }
}

async fn wait_until_complete(cluster: &Cluster, directory: &Directory) {
    let take = || {
        let view = directory.view();
        (view.applied_index(), view.settings().is_bootstrapped() && !seed::is_pending(&view))
    };
    while !(take().1 && cluster.read(tokio::time::Instant::now() + limits::STRICT_BARRIER, take).await.unwrap_or(false))
    {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn compare_ldif(wanted: &Bootstrap, view: &ReadView) {
    for path in wanted.ldif_dir.iter().flat_map(|folder| seed::files(folder)).flatten() {
        let name = shell_word(&path.to_string_lossy());
        match seed::was_loaded(view, &path) {
            Some(true) => {}
            Some(false) => tracing::warn!(
                "bootstrap.ldif_dir: {name} is new or changed, and is ignored; {ONLY_NEW}: run \"bindery load {name}\", \
                 then remove the file"
            ),
            None => {
                tracing::info!("bootstrap.ldif_dir: {name} is ignored; {ONLY_NEW}: use \"bindery load\" for new files")
            }
        }
    }
}

fn compare_schema(wanted: &Bootstrap, view: &ReadView) {
    let mut merge = Merge::new(Schema::clone(view.schema()));
    for path in wanted.schema_dir.iter().flat_map(|folder| files_in(folder)).flatten() {
        let merged = read_text_file(&path).ok().and_then(|text| merge.file(&text, MergeMode::Add).ok());
        if merged.is_none_or(|merged| merged.iter().any(|one| one.verdict != Verdict::Present)) {
            let name = shell_word(&path.to_string_lossy());
            tracing::warn!(
                "bootstrap.schema_dir: {name} differs from the schema; {ONLY_NEW}: run \"bindery schema add {name}\""
            );
        }
    }
}

fn compare_access(wanted: &Bootstrap, view: &ReadView) {
    let Some(path) = wanted.access_file.as_ref().filter(|path| path.is_file()) else { return };
    let canonical = |text: String| {
        KnownSetting::find(ACCESS_RULES).ok()?.check(&bindery_ctl::access::plain_lines(&text), view.schema()).ok()
    };
    let rules = read_text_file(path).ok().and_then(canonical);
    if rules.is_none() || rules.as_deref() != view.settings().value(ACCESS_RULES) {
        let name = shell_word(&path.to_string_lossy());
        tracing::warn!(
            "bootstrap.access_file: {name} differs from the rules in force; {ONLY_NEW}: run \"bindery access set {name}\", \
             or remove the setting"
        );
    }
}
