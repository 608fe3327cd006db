//! The error for a configuration that cannot be used.

use std::path::PathBuf;

/// A configuration error. Each message names the key or file and explains what is expected.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("{path}: {source}", path = path.display())]
    Read {
        path: PathBuf,
        #[source]
        source: bindery_ctl::text_file::TextError,
    },
    #[error("{path}: {message}", path = path.display())]
    Parse { path: PathBuf, message: String },
    #[error("{key}: {reason}")]
    Invalid { key: &'static str, reason: String },
    #[error("{key} contradicts {other}: {reason}")]
    Contradiction { key: &'static str, other: &'static str, reason: String },
    #[error("{error} ({path}, line {line})", path = path.display())]
    Located { error: Box<ConfigError>, path: PathBuf, line: usize },
    #[error("{variable}: {reason}")]
    Variable { variable: String, reason: String },
}

pub(super) fn invalid(key: &'static str, reason: impl Into<String>) -> ConfigError {
    ConfigError::Invalid { key, reason: reason.into() }
}

pub(super) fn contradiction(key: &'static str, other: &'static str, reason: impl Into<String>) -> ConfigError {
    ConfigError::Contradiction { key, other, reason: reason.into() }
}
