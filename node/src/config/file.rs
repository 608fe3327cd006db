//! The raw configuration, with every key optional and no defaults. Unknown keys are rejected, so
//! that a misspelt setting is caught at startup.

use std::path::{Path, PathBuf};

use bindery_ctl::text_file;
use serde::Deserialize;
use toml::de::DeTable;

use super::error::ConfigError;

/// A size in bytes as a number, or as text with a unit.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(untagged, expecting = "expected a size such as \"512MiB\"")]
pub enum RawSize {
    Bytes(u64),
    Text(String),
}

/// Declares a section with optional keys, and its `overlaid_with` method. Subsections follow the
/// semicolon.
macro_rules! section {
    ($(#[$meta:meta])* $name:ident {
        $($(#[$key_meta:meta])* $key:ident: $type:ty,)*
        $(; $($(#[$sub_meta:meta])* $sub:ident: $sub_type:ty,)*)?
    }) => {
        $(#[$meta])*
        #[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
        #[serde(deny_unknown_fields, default)]
        pub struct $name {
            $($(#[$key_meta])* pub $key: Option<$type>,)*
            $($($(#[$sub_meta])* pub $sub: $sub_type,)*)?
        }

        impl $name {
            /// Merges two layers. Keys that are set in `over` take precedence.
            fn overlaid_with(self, over: Self) -> Self {
                Self {
                    $($key: over.$key.or(self.$key),)*
                    $($($sub: self.$sub.overlaid_with(over.$sub),)*)?
                }
            }
        }
    };
}

section!(
    /// `[ldap.tls]`: TLS for LDAP clients.
    RawLdapTls {
        /// This node's certificate followed by any intermediates, in PEM format.
        cert: PathBuf,
        key: PathBuf,
        /// If set, clients must present a certificate from one of these CAs.
        client_ca: PathBuf,
        /// Also admit clients without a certificate.
        client_cert_optional: bool,
    }
);

section!(
    /// `[ldap.pass_through]`: the LDAP servers that verify passwords stored as `{SASL}name`.
    RawPassThrough {
        /// `ldaps://` or `ldap://` URLs, tried in order.
        urls: Vec<String>,
        /// The name to bind as, where `%s` is the stored name and `%u` its part before `@`.
        name: String,
        /// The CAs of these servers, in PEM format.
        ca: PathBuf,
    }
);

section!(
    /// `[ldap]`
    RawLdap {
        /// URLs: `ldap://127.0.0.1:1389`, `ldaps://0.0.0.0:636`, `ldapi:///run/bindery/ldapi`.
        listen: Vec<String>,
        /// Accept passwords over unencrypted connections from other machines.
        insecure: bool,
        ;
        tls: RawLdapTls,
        pass_through: RawPassThrough,
    }
);

section!(
    /// `[grpc]`
    RawGrpc {
        /// `address:port` for the other nodes and for administration.
        listen: String,
        /// The `host:port` that other nodes use to reach this node.
        advertise: String,
        /// Allow a non-loopback listen address without TLS.
        insecure: bool,
        /// Allow administration from loopback without a password. Intended for demos.
        trust_loopback: bool,
    }
);

section!(
    /// `[http]`
    RawHttp {
        /// `address:port` for metrics and health checks.
        listen: String,
    }
);

section!(
    /// `[cluster.tls]`: TLS between nodes and for administration.
    RawClusterTls {
        /// The trusted CA certificates, in PEM format.
        ca: PathBuf,
        /// This node's certificate in PEM format. It must contain the node's name.
        cert: PathBuf,
        key: PathBuf,
    }
);

section!(
    /// `[cluster]`
    RawCluster {
        /// `name=host:port` of every node. All nodes must use the same list.
        peers: Vec<String>,
        /// The number of nodes that form the initial cluster.
        expect: u64,
        ;
        tls: RawClusterTls,
    }
);

section!(
    /// `[raft]`
    RawRaft {
        heartbeat_ms: u64,
        /// The minimum and maximum election timeout.
        election_ms: Vec<u64>,
        /// Let the leader serve strict reads without contacting a quorum each time.
        leader_lease: bool,
        /// When the node may vote before it has heard from enough other voters: `untouched`,
        /// `always` or `never`.
        trust_disk: String,
        /// `split`, `sled` or `segmented`.
        log: String,
        /// The amount of log to retain before the older checkpoint, so that a node can catch up
        /// after a short outage without a snapshot.
        retain_log: RawSize,
        /// Seconds between checkpoints.
        checkpoint_s: u64,
    }
);

section!(
    /// `[store]`
    RawStore {
        /// `buddy` or `first-fit`.
        allocator: String,
        /// `auto`, `off` or `always`.
        trickle: String,
    }
);

section!(
    /// `[bootstrap]`: read once, by the node that forms the cluster.
    RawBootstrap {
        suffix: String,
        admin_dn: String,
        admin_password: String,
        admin_password_file: PathBuf,
        schema_dir: PathBuf,
        ldif_dir: PathBuf,
        access_file: PathBuf,
    }
);

section!(
    /// `[log]`
    RawLog {
        /// `text` or `json`.
        format: String,
        /// A level, or directives in `RUST_LOG` syntax.
        level: String,
    }
);

/// The whole file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RawConfig {
    /// This node's name.
    pub id: Option<String>,
    pub data: Option<PathBuf>,
    pub memory: Option<RawSize>,
    pub ldap: RawLdap,
    pub grpc: RawGrpc,
    pub http: RawHttp,
    pub cluster: RawCluster,
    pub raft: RawRaft,
    pub store: RawStore,
    pub bootstrap: RawBootstrap,
    pub log: RawLog,
}

impl RawConfig {
    /// Merges two layers. Keys that are set in `over` take precedence.
    pub fn overlaid_with(self, over: RawConfig) -> RawConfig {
        RawConfig {
            id: over.id.or(self.id),
            data: over.data.or(self.data),
            memory: over.memory.or(self.memory),
            ldap: self.ldap.overlaid_with(over.ldap),
            grpc: self.grpc.overlaid_with(over.grpc),
            http: self.http.overlaid_with(over.http),
            cluster: self.cluster.overlaid_with(over.cluster),
            raft: self.raft.overlaid_with(over.raft),
            store: self.store.overlaid_with(over.store),
            bootstrap: self.bootstrap.overlaid_with(over.bootstrap),
            log: self.log.overlaid_with(over.log),
        }
    }
}

/// A parsed configuration file.
pub struct File<'a> {
    pub path: &'a Path,
    pub raw: RawConfig,
    text: String,
}

impl File<'_> {
    /// Adds the file and line to an error about a key that this file sets.
    pub fn locate(&self, error: ConfigError) -> ConfigError {
        let (ConfigError::Invalid { key, .. } | ConfigError::Contradiction { key, .. }) = &error else { return error };
        match self.line_of(key) {
            Some(line) => ConfigError::Located { error: Box::new(error), path: self.path.to_owned(), line },
            None => error,
        }
    }

    fn line_of(&self, key: &str) -> Option<usize> {
        let root = DeTable::parse(&self.text).ok()?;
        let (mut table, mut start) = (Some(root.get_ref()), 0);
        for part in key.split('.') {
            let (name, value) = table?.iter().find(|(name, _)| *name.get_ref() == part)?;
            (table, start) = (value.get_ref().as_table(), name.span().start);
        }
        Some(line_at(&self.text, start))
    }
}

fn line_at(text: &str, offset: usize) -> usize {
    text.bytes().take(offset).filter(|byte| *byte == b'\n').count() + 1
}

/// Reads a TOML file.
pub fn read(path: &Path) -> Result<File<'_>, ConfigError> {
    let text = text_file::bytes(path).and_then(|content| text_file::decode(&content));
    let text = text.map_err(|source| ConfigError::Read { path: path.to_owned(), source })?;
    let raw = toml::from_str(&text)
        .map_err(|error| ConfigError::Parse { path: path.to_owned(), message: explain(&text, &error) })?;
    Ok(File { path, raw, text })
}

/// Describes a parse error. The `toml` crate's own output quotes the line, which could leak a
/// password into the log.
fn explain(text: &str, error: &toml::de::Error) -> String {
    let number = line_at(text, error.span().map_or(0, |span| span.start));
    let line = text.lines().nth(number - 1).and_then(|line| line.split('#').next()).unwrap_or_default();
    let message = error.message();
    // Any other message may quote the value. For an unknown key, it lists the valid ones.
    let is_about_key = message.starts_with("unknown field") || message.starts_with("duplicate key");
    let is_secret = line.replace("admin_password_file", "").contains("admin_password");
    let what = if is_secret && !is_about_key {
        format!("line {number}, admin_password: expected \"=\" and a quoted string")
    } else {
        format!("line {number}: {message}")
    };
    let backslash = line.contains('\\').then_some("put a value with backslashes in 'single quotes'");
    match text_file::lookalike(line).or(backslash) {
        Some(advice) if !is_about_key => format!("{what}; {advice}"),
        _ => what,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_keys_are_refused_by_name() {
        for text in ["idd = 'x'", "[ldap]\nlisten_on = []", "[bootstrap]\nsufix = 'dc=x'"] {
            let error = toml::from_str::<RawConfig>(text).unwrap_err().to_string();
            assert!(error.contains("unknown field"), "{error}");
        }
    }

    #[test]
    fn parse_errors_do_not_leak_passwords() {
        for (line, expected) in [
            ("admin_password = 5318008", "line 2, admin_password: "),
            ("admin_password = \"531\\8008\"", "line 2, admin_password: "),
            ("admin_password = 531 8008", "line 2, admin_password: "),
            ("admin_password: 5318008", "line 2, admin_password: "),
            ("admin_pasword = \"5318008\"", "line 2: unknown field"),
            ("suffix = [1]", "line 2: invalid type"),
        ] {
            let text = format!("[bootstrap]\n{line}\n[log]\nlevel = 'info'\n");
            let error = toml::from_str::<RawConfig>(&text).unwrap_err();
            let told = explain(&text, &error);
            assert!(told.starts_with(expected) && !told.contains("8008"), "{told}");
        }
    }

    #[test]
    fn memory_is_a_number_or_text() {
        let number: RawConfig = toml::from_str("memory = 134217728").unwrap();
        assert_eq!(number.memory, Some(RawSize::Bytes(134_217_728)));
        let text: RawConfig = toml::from_str("memory = '128MiB'").unwrap();
        assert_eq!(text.memory, Some(RawSize::Text("128MiB".into())));
    }

    #[test]
    fn the_later_layer_wins_key_by_key() {
        let file: RawConfig = toml::from_str("id = 'a'\n[log]\nlevel = 'info'\nformat = 'json'").unwrap();
        let over: RawConfig = toml::from_str("[log]\nlevel = 'debug'").unwrap();
        let both = file.overlaid_with(over);
        assert_eq!(both.id.as_deref(), Some("a"));
        assert_eq!(both.log.level.as_deref(), Some("debug"));
        assert_eq!(both.log.format.as_deref(), Some("json"));
        let file: RawConfig = toml::from_str("[cluster.tls]\nca = 'a'\ncert = 'b'").unwrap();
        let over: RawConfig = toml::from_str("[cluster.tls]\ncert = 'c'").unwrap();
        let both = file.overlaid_with(over).cluster.tls;
        assert_eq!((both.ca, both.cert), (Some("a".into()), Some("c".into())));
    }
}
