//! The configuration that all nodes share.
//!
//! `known` lists the named settings, `replicated` holds their values, and `in_force` parses them.
//! `unique` parses the uniqueness constraints. `configuration` combines the settings with the
//! schema and the indexes, and keeps the `plain_names` that answers need.

mod choices;
mod configuration;
mod in_force;
mod known;
mod plain_names;
mod relations;
mod replicated;
mod unique;

pub use choices::{Mechanism, ReadLevel};
pub use configuration::CONFORMANCE_LEVEL;
pub(crate) use configuration::{BOUNDS_LEVEL, Configuration, PHOTOS_LEVEL, RELATIONS_LEVEL, SECRETS_LEVEL};
pub use in_force::{InForce, ProxyPolicy, Screen, SearchLimits};
pub use known::{ACCESS_RULES, AUTHZ_REGEXP, KNOWN_SETTINGS, KnownSetting, LIMIT_RULES, UNIQUE};
pub(crate) use known::{ATTRIBUTE_OPTIONS, ID_MAGIC, ID_RANGES, REFERENCE_PLACEHOLDER, SHOWN_STRUCTURAL};
pub(crate) use plain_names::is_respelled;
pub(crate) use relations::{IdRange, Reference};
pub(crate) use replicated::NAMING_CONTEXTS_MAX;
pub use replicated::Settings;
pub(crate) use replicated::{SettingValue, SettingsRecord};
pub(crate) use unique::{Domain, Unique, unique_index};
pub use unique::{check_unique, unique_bases};
