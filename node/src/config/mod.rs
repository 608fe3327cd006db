//! The configuration of one node.
//!
//! [`load`] reads the raw settings from `file`, `env` and the flags. `resolve` fills in defaults
//! and validates the result, with `ldap` and `tls` for those sections, and returns a [`Config`].

pub mod env;
mod error;
pub mod file;
pub mod ldap;
mod log_level;
pub mod pass_through;
pub mod resolve;
pub mod tls;
mod types;

pub use error::ConfigError;
pub use types::{Bootstrap, Config, Log, LogFormat, PasswordSource};

use std::path::Path;

use crate::host::{memory_limit, secrets};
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
    let file = file.map(file::read).transpose()?;
    let from_file = file.as_ref().map(|file| file.raw.clone()).unwrap_or_default();
    let environment = env::read(variables)?;
    let raw = from_file.overlaid_with(environment.raw).overlaid_with(flags);
    let mut warnings = environment.warnings;
    let with_password = file.iter().filter(|file| file.raw.bootstrap.admin_password.is_some()).map(|file| file.path);
    let with_password = with_password.chain(raw.bootstrap.admin_password_file.as_deref());
    warnings.extend(with_password.filter_map(|path| secrets::exposure(path, "the administrator's password")));
    let machine = memory_limit::detect();
    let config = resolve::resolve(raw, &machine, &mut warnings).map_err(|error| {
        let Some(file) = &file else { return error };
        // The faulty value may have come from a variable or a flag instead.
        let alone = resolve::resolve(file.raw.clone(), &machine, &mut Vec::new());
        if alone.is_err_and(|own| own.to_string() == error.to_string()) { file.locate(error) } else { error }
    })?;
    Ok(Loaded { config, warnings })
}
