//! Creates the directory of a new cluster from the `[bootstrap]` section.
//!
//! The leader proposes the bootstrap command. The replicated state, not this node, decides whether
//! the directory already exists, so the command takes effect only once.

use std::path::{Path, PathBuf};
use std::time::Duration;

use bindery_ctl::text_file;
use bindery_directory::command::{FEATURE_LEVEL, FeatureRaise, Operation};
use bindery_directory::index::config::DEFAULT_INDEXES;
use bindery_directory::op::bootstrap::{self, BootstrapRequest};
use bindery_directory::op::configure;
use bindery_directory::{ACCESS_RULES, Directory, Identity, KnownSetting, OpError};
use bindery_model::password::{self, Scheme};
use bindery_model::schema::{Merge, MergeMode, Schema};
use bindery_raft::{Cluster, Role};
use tokio::sync::watch;

use super::seed;
use super::write::Writes;
use crate::config::{Config, ConfigError};
use crate::password::Passwords;

/// How often a node checks whether it has become the leader or the directory has been created.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const RETRY_DELAY: Duration = Duration::from_secs(1);

/// The `[bootstrap]` section is invalid.
#[derive(Debug, thiserror::Error)]
pub enum BootstrapError {
    /// The administrator's password cannot be read.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A schema file cannot be read.
    #[error("bootstrap.schema_dir: {path}: {source}", path = path.display())]
    Read {
        /// The file or directory.
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// The directory of LDIF files cannot be read.
    #[error("bootstrap.ldif_dir: {path}: {source}", path = path.display())]
    ReadLdif {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// A schema file is invalid.
    #[error("bootstrap.schema_dir: {path}: {message}", path = path.display())]
    Schema {
        path: PathBuf,
        /// The problem and its line number.
        message: String,
    },
    /// The access file is unreadable or invalid.
    #[error("bootstrap.access_file: {path}: {message}", path = path.display())]
    Access {
        path: PathBuf,
        /// The problem and its line number.
        message: String,
    },
    /// The suffix or the administrator's DN is invalid.
    #[error("bootstrap: {0}")]
    Refused(OpError),
}

/// The directory that this node would create. It is validated at startup, so that mistakes are
/// reported before anything is written.
pub struct Plan {
    request: Option<(Schema, BootstrapRequest, Vec<u8>)>,
    /// The directory already exists, so the node only warns if `[bootstrap]` differs from it.
    founded: bool,
}

impl Plan {
    /// Reads and validates `[bootstrap]`. Reads no files if the directory already exists.
    pub fn read(config: &Config, founded: bool) -> Result<Plan, BootstrapError> {
        let Some(wanted) = &config.bootstrap else { return Ok(Plan { request: None, founded }) };
        let mut merge = Merge::new(Schema::shipped());
        let mut settings = Vec::new();
        if let Some(folder) = wanted.ldif_dir.as_ref().filter(|_| !founded) {
            let files =
                seed::files(folder).map_err(|source| BootstrapError::ReadLdif { path: folder.clone(), source })?;
            if !files.is_empty() {
                settings.push((seed::SETTING.to_owned(), seed::WANTED.to_owned()));
            }
        }
        if let Some(folder) = wanted.schema_dir.as_ref().filter(|_| !founded) {
            for path in files_in(folder)? {
                let text =
                    read_text_file(&path).map_err(|source| BootstrapError::Read { path: path.clone(), source })?;
                merge
                    .whole_file(&text, MergeMode::Add)
                    .map_err(|error| BootstrapError::Schema { path, message: error.to_string() })?;
            }
        }
        let schema = merge.schema().clone();
        if let Some(path) = wanted.access_file.as_ref().filter(|_| !founded) {
            let refuse = |message: String| BootstrapError::Access { path: path.clone(), message };
            let text = read_text_file(path).map_err(|error| refuse(error.to_string()))?;
            let text = bindery_ctl::access::plain_lines(&text);
            bindery_ctl::access::refuse_curly_quotes(&text).map_err(refuse)?;
            let known = KnownSetting::find(ACCESS_RULES).map_err(BootstrapError::Refused)?;
            let rules = known.check(&text, &schema).map_err(|error| refuse(error.to_string()))?;
            settings.push((ACCESS_RULES.to_owned(), rules));
        }
        let request = BootstrapRequest {
            naming_contexts: vec![wanted.suffix.clone()],
            admin_dn: Some(wanted.admin_dn.clone()),
            admin_password: Vec::new(),
            indexes: DEFAULT_INDEXES.iter().map(|(name, types)| ((*name).to_owned(), *types)).collect(),
            settings,
        };
        bootstrap::prepare(&schema, request.clone()).map_err(BootstrapError::Refused)?;
        let clear = if founded { Vec::new() } else { wanted.admin_password.read()? };
        Ok(Plan { request: Some((schema, request, clear)), founded })
    }
}

/// Lists the files in `folder`, except hidden ones, sorted by name.
pub(super) fn files_in(folder: &Path) -> Result<Vec<PathBuf>, BootstrapError> {
    let failed = |source| BootstrapError::Read { path: folder.to_owned(), source };
    let mut files = Vec::new();
    for entry in std::fs::read_dir(folder).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        let hidden = path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
        if seed::is_to_read(&path) && !hidden {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

pub(super) fn read_text_file(path: &Path) -> std::io::Result<String> {
    text_file::bytes(path).and_then(|content| text_file::decode(&content)).map_err(std::io::Error::other)
}

/// Waits until the directory exists, and creates it if this node is the leader.
pub async fn run(
    plan: Plan,
    cluster: Cluster,
    writes: Writes,
    directory: Directory,
    passwords: Passwords,
    mut stop: watch::Receiver<bool>,
) {
    let Some((schema, mut request, clear)) = plan.request else { return };
    if plan.founded {
        return warn_about_differences(&request, &directory);
    }
    loop {
        if directory.view().settings().is_bootstrapped() {
            warn_about_differences(&request, &directory);
            return;
        }
        let pause = if cluster.status().role == Role::Leader {
            match create_directory(&schema, &mut request, &clear, (&cluster, &directory), &writes, &passwords).await {
                Ok(()) => tracing::info!(suffix = ?request.naming_contexts, "directory created"),
                Err(error) => tracing::warn!("the directory could not be created yet: {error}"),
            }
            RETRY_DELAY
        } else {
            POLL_INTERVAL
        };
        if directory.view().settings().is_bootstrapped() {
            continue;
        }
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            _ = stop.wait_for(|stop| *stop) => return,
        }
    }
}

async fn create_directory(
    schema: &Schema,
    request: &mut BootstrapRequest,
    clear: &[u8],
    (cluster, directory): (&Cluster, &Directory),
    writes: &Writes,
    passwords: &Passwords,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    if request.admin_password.is_empty() {
        request.admin_password = match password::clear_of(clear) {
            Some(clear) => passwords.hash(Scheme::default(), clear.to_vec()).await?,
            None => clear.to_vec(),
        };
    }
    // A new directory starts at the highest level. An existing one keeps its level, so that its
    // nodes can go back to the previous version, and only a barrier can tell the two apart.
    let take = || {
        let view = directory.view();
        (view.applied_index(), view.settings().is_bootstrapped())
    };
    if cluster.read(tokio::time::Instant::now() + crate::limits::STRICT_BARRIER, take).await? {
        return Ok(());
    }
    for level in directory.feature_level() + 1..=FEATURE_LEVEL {
        writes.write(configure::prepare(&Identity::Admin, Operation::FeatureRaise(FeatureRaise { level }))?).await?;
    }
    let command = bootstrap::prepare(schema, request.clone())?;
    writes.write(command).await?;
    Ok(())
}

/// Warns if `[bootstrap]` no longer matches the directory, because editing it has no effect.
fn warn_about_differences(request: &BootstrapRequest, directory: &Directory) {
    let view = directory.view();
    let same = |text: &str, dn: &bindery_model::dn::Dn| {
        bindery_model::dn::Dn::parse(text).ok().and_then(|d| d.normalize(view.schema()).ok())
            == dn.normalize(view.schema()).ok()
    };
    for suffix in &request.naming_contexts {
        if !view.settings().naming_contexts().iter().any(|context| same(suffix, &context.dn)) {
            tracing::warn!(
                "bootstrap.suffix is {suffix}, which this directory does not hold; the setting applies only to a new cluster"
            );
        }
    }
    if let (Some(wanted), Some(present)) = (&request.admin_dn, view.settings().admin_dn())
        && !same(wanted, present)
    {
        tracing::warn!(
            "bootstrap.admin_dn is {wanted}, but the administrator is {present}; the setting applies only to a new cluster"
        );
    }
}
