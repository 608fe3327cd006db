//! Reads settings from environment variables. A variable's name is `BINDERY_` followed by the
//! key's path in upper case, with `__` in place of each dot.

use serde::Deserialize;
use toml::Value;

use super::error::ConfigError;
use super::file::RawConfig;

/// The type that a variable is parsed as.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Text,
    Number,
    Flag,
    /// Lists are comma-separated.
    TextList,
    NumberList,
}

/// Every configuration key and its type.
const KEYS: &[(&str, Kind)] = &[
    ("id", Kind::Text),
    ("data", Kind::Text),
    ("memory", Kind::Text),
    ("ldap.listen", Kind::TextList),
    ("ldap.insecure", Kind::Flag),
    ("ldap.tls.cert", Kind::Text),
    ("ldap.tls.key", Kind::Text),
    ("ldap.tls.client_ca", Kind::Text),
    ("ldap.tls.client_cert_optional", Kind::Flag),
    ("ldap.pass_through.urls", Kind::TextList),
    ("ldap.pass_through.name", Kind::Text),
    ("ldap.pass_through.ca", Kind::Text),
    ("grpc.listen", Kind::Text),
    ("grpc.advertise", Kind::Text),
    ("grpc.insecure", Kind::Flag),
    ("grpc.trust_loopback", Kind::Flag),
    ("http.listen", Kind::Text),
    ("cluster.peers", Kind::TextList),
    ("cluster.expect", Kind::Number),
    ("cluster.tls.ca", Kind::Text),
    ("cluster.tls.cert", Kind::Text),
    ("cluster.tls.key", Kind::Text),
    ("raft.heartbeat_ms", Kind::Number),
    ("raft.election_ms", Kind::NumberList),
    ("raft.leader_lease", Kind::Flag),
    ("raft.trust_disk", Kind::Text),
    ("raft.log", Kind::Text),
    ("raft.retain_log", Kind::Text),
    ("raft.checkpoint_s", Kind::Number),
    ("store.allocator", Kind::Text),
    ("store.trickle", Kind::Text),
    ("bootstrap.suffix", Kind::Text),
    ("bootstrap.admin_dn", Kind::Text),
    ("bootstrap.admin_password", Kind::Text),
    ("bootstrap.admin_password_file", Kind::Text),
    ("bootstrap.schema_dir", Kind::Text),
    ("bootstrap.ldif_dir", Kind::Text),
    ("bootstrap.access_file", Kind::Text),
    ("log.format", Kind::Text),
    ("log.level", Kind::Text),
];

/// Variables that set command-line options rather than configuration keys.
const OTHER_VARIABLES: &[&str] = &[
    "BINDERY_CONFIG",
    "BINDERY_ENDPOINTS",
    "BINDERY_USER",
    "BINDERY_PASSWORD_FILE",
    "BINDERY_TIMEOUT",
    "BINDERY_CA",
    "BINDERY_CLEAR_PASSWORD",
    "BINDERY_CERT",
    "BINDERY_KEY",
];

const PREFIX: &str = "BINDERY_";

/// The settings found in the environment, and warnings about unknown variables.
#[derive(Debug, Default)]
pub struct Environment {
    pub raw: RawConfig,
    pub warnings: Vec<String>,
}

/// Reads the variables that start with `BINDERY_`. An empty variable counts as unset, because
/// Compose files cannot unset variables.
pub fn read(variables: impl Iterator<Item = (String, String)>) -> Result<Environment, ConfigError> {
    let mut root = toml::Table::new();
    let mut warnings = Vec::new();
    for (variable, text) in variables {
        let Some(rest) = variable.strip_prefix(PREFIX) else { continue };
        if text.is_empty() || OTHER_VARIABLES.contains(&variable.as_str()) {
            continue;
        }
        let path = rest.to_ascii_lowercase().replace("__", ".");
        let Some((key, kind)) = KEYS.iter().find(|(key, _)| *key == path) else {
            warnings.push(unknown(&variable));
            continue;
        };
        let value =
            value(*kind, &text).map_err(|reason| ConfigError::Variable { variable: variable.clone(), reason })?;
        let mut names = key.split('.');
        let last = names.next_back().expect("a key is not empty");
        let section = names.fold(&mut root, |table, name| {
            let section = table.entry(name).or_insert_with(|| Value::Table(toml::Table::new())).as_table_mut();
            section.expect("sections and plain keys have different names")
        });
        section.insert(last.to_owned(), value);
    }
    let raw = RawConfig::deserialize(Value::Table(root)).map_err(|error| ConfigError::Variable {
        variable: format!("{PREFIX}*"),
        reason: error.to_string().trim_end().to_owned(),
    })?;
    warnings.sort();
    Ok(Environment { raw, warnings })
}

fn value(kind: Kind, text: &str) -> Result<Value, String> {
    let number = |text: &str| {
        text.trim().parse::<i64>().map(Value::Integer).map_err(|_| format!("{text:?} is not a whole number"))
    };
    Ok(match kind {
        Kind::Text => Value::String(text.to_owned()),
        Kind::Number => number(text)?,
        Kind::Flag => match text.trim().to_ascii_lowercase().as_str() {
            "true" | "1" | "yes" | "on" => Value::Boolean(true),
            "false" | "0" | "no" | "off" => Value::Boolean(false),
            _ => return Err(format!("{text:?} is neither true nor false")),
        },
        Kind::TextList => Value::Array(items(text).map(|item| Value::String(item.to_owned())).collect()),
        Kind::NumberList => Value::Array(items(text).map(number).collect::<Result<_, _>>()?),
    })
}

fn items(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|item| !item.is_empty())
}

fn unknown(variable: &str) -> String {
    let path = variable[PREFIX.len()..].to_ascii_lowercase();
    // A common mistake is a single underscore between section and key.
    let meant = KEYS.iter().find(|(key, _)| key.replace('.', "_") == path.replace("__", "_"));
    match meant {
        Some((key, _)) => format!(
            "{variable} is not a setting and is ignored; did you mean {PREFIX}{}?",
            key.to_ascii_uppercase().replace('.', "__")
        ),
        None => format!("{variable} is not a setting and is ignored"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn environment(variables: &[(&str, &str)]) -> Result<Environment, ConfigError> {
        read(variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())))
    }

    #[test]
    fn every_variable_maps_to_a_file_key() {
        for (key, kind) in KEYS {
            let text = match kind {
                Kind::Text | Kind::TextList => "a",
                Kind::Number | Kind::NumberList => "7",
                Kind::Flag => "true",
            };
            let variable = format!("{PREFIX}{}", key.to_ascii_uppercase().replace('.', "__"));
            let environment = environment(&[(&variable, text)]).unwrap();
            assert!(environment.warnings.is_empty(), "{variable}");
            assert_ne!(environment.raw, RawConfig::default(), "{variable}");
        }
    }

    #[test]
    fn every_file_key_has_a_variable() {
        // serde's error for an unknown key lists the section's valid keys.
        for section in
            ["", "ldap", "ldap.tls", "grpc", "http", "cluster", "cluster.tls", "raft", "store", "bootstrap", "log"]
        {
            let text = if section.is_empty() { "zzz = 1".to_owned() } else { format!("[{section}]\nzzz = 1") };
            let error = toml::from_str::<RawConfig>(&text).unwrap_err().to_string();
            let listed = error.split("expected").nth(1).unwrap();
            for key in listed.split('`').skip(1).step_by(2) {
                let path = if section.is_empty() { key.to_owned() } else { format!("{section}.{key}") };
                let known = KEYS.iter().any(|(known, _)| *known == path || known.starts_with(&format!("{path}.")));
                assert!(known, "{path}");
            }
        }
    }

    #[test]
    fn lists_numbers_and_flags() {
        let environment = environment(&[
            ("BINDERY_CLUSTER__PEERS", "a=h:1, b=h:2,"),
            ("BINDERY_CLUSTER__EXPECT", "2"),
            ("BINDERY_RAFT__ELECTION_MS", "250,500"),
            ("BINDERY_GRPC__INSECURE", "yes"),
            ("BINDERY_LOG__LEVEL", ""),
            ("HOME", "/root"),
        ])
        .unwrap();
        assert_eq!(environment.raw.cluster.peers, Some(vec!["a=h:1".to_owned(), "b=h:2".to_owned()]));
        assert_eq!(environment.raw.cluster.expect, Some(2));
        assert_eq!(environment.raw.raft.election_ms, Some(vec![250, 500]));
        assert_eq!(environment.raw.grpc.insecure, Some(true));
        assert_eq!(environment.raw.log.level, None);
    }

    #[test]
    fn an_unknown_variable_warns_and_a_wrong_value_is_refused() {
        let warned = environment(&[("BINDERY_LDAP_LISTEN", "x"), ("BINDERY_COLOUR", "x")]).unwrap();
        assert_eq!(warned.warnings[0], "BINDERY_COLOUR is not a setting and is ignored");
        assert!(warned.warnings[1].ends_with("did you mean BINDERY_LDAP__LISTEN?"), "{:?}", warned.warnings);
        let refused = environment(&[("BINDERY_CLUSTER__EXPECT", "three")]).unwrap_err().to_string();
        assert_eq!(refused, "BINDERY_CLUSTER__EXPECT: \"three\" is not a whole number");
    }
}
