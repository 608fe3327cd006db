//! The configuration of one node.
//!
//! [`load`] reads the raw settings from `file`, `env` and the flags. `resolve` fills in defaults
//! and validates the result, with `ldap` and `tls` for those sections, and returns a [`Config`].

pub mod env;
mod error;
pub mod file;
pub mod ldap;
pub mod resolve;
pub mod tls;
mod types;

pub use error::ConfigError;
pub use types::{Config, Log, LogFormat, PasswordSource};

use std::path::Path;

use crate::host::memory_limit;
use file::RawConfig;

/// A validated configuration, with warnings for the operator.
#[derive(Debug)]
pub struct Loaded {
    pub config: Config,
    /// Warnings about unknown variables and risky settings.
    pub warnings: Vec<String>,
}

/// Loads and validates the configuration. Flags override variables, which override the file.
pub fn load(
    file: Option<&Path>,
    flags: RawConfig,
    variables: impl Iterator<Item = (String, String)>,
) -> Result<Loaded, ConfigError> {
    let from_file = match file {
        Some(path) => file::read(path)?,
        None => RawConfig::default(),
    };
    let environment = env::read(variables)?;
    let raw = from_file.overlaid_with(environment.raw).overlaid_with(flags);
    let mut warnings = environment.warnings;
    let config = resolve::resolve(raw, &memory_limit::detect(), &mut warnings)?;
    Ok(Loaded { config, warnings })
}
