//! Explanations for the directives and overlays that Bindery does not need or does not support.

use super::directives::Directive;
use super::report::Outcome::{self, Needless, Open};
use crate::limits::{IDLE_ANONYMOUS, IDLE_BOUND};

const PASS_THROUGH: &str = "another LDAP server can verify {SASL} passwords: set [ldap.pass_through] in each node's \
    configuration. {KERBEROS} and {RADIUS} passwords will not work: give these accounts new passwords";

/// Returns whether a directive names a password scheme or a module that asks another server.
pub fn is_pass_through(directive: &Directive) -> bool {
    let value = directive.first().to_ascii_lowercase();
    ["{sasl}", "kerberos", "radius", "{k5key}"].iter().any(|name| value.contains(name))
}

/// Explains a directive whose value asks for something that Bindery does differently.
pub fn difference(directive: &Directive) -> Option<String> {
    let value = directive.first().to_ascii_lowercase();
    Some(match directive.key().as_str() {
        "moduleload" | "passwordhash" if is_pass_through(directive) => PASS_THROUGH.to_owned(),
        "lastmod" if directive.is_off() => {
            "Bindery always records who changed an entry and when; access rules can hide these attributes".to_owned()
        }
        "localssf" if value != "71" => {
            "a Unix socket always has the strength 71: check the rules that test ssf".to_owned()
        }
        "saslsecprops" if value.split(',').any(|own| own.starts_with("minssf=") && own != "minssf=0") => {
            "SASL logins need no minimum strength: to require TLS, append \"?require_tls\" to the ldap.listen URL"
                .to_owned()
        }
        _ if value == "0" => return None,
        "idletimeout" => format!(
            "this is not configurable: idle connections are closed after {} minutes, or {} hours after a bind",
            IDLE_ANONYMOUS.as_secs() / 60,
            IDLE_BOUND.as_secs() / 3600
        ),
        "writetimeout" => {
            "this is not configurable: Bindery has its own limit for clients that stop reading".to_owned()
        }
        "maxentrysize" => "this is not configurable: Bindery may accept larger entries".to_owned(),
        "cryptfile" | "cryptkey" => "Bindery does not encrypt its files: use an encrypted disk".to_owned(),
        "sortvals" => "values are not returned in sorted order".to_owned(),
        "tlsprotocolmin" if value == "3.4" => "Bindery also accepts TLS 1.2".to_owned(),
        "syncrepl" => {
            "nodes replicate among themselves, but not from slapd: if the provider stays, copy its entries with \
            \"bindery load --mirror\""
                .to_owned()
        }
        _ => return None,
    })
}

/// Returns the outcome and explanation for a directive that is not translated.
pub fn directive(key: &str) -> Option<(Outcome, &'static str)> {
    find(DIRECTIVES, key)
}

pub const NESTED_GROUPS: &str =
    "member and memberOf do not list nested groups: search for (memberOf:1.2.840.113556.1.4.1941:=DN) instead";

/// Returns the outcome and explanation for an overlay that `groups` does not convert.
pub fn overlay(name: &str) -> (Outcome, &'static str) {
    find(OVERLAYS, &overlay_name(name)).unwrap_or((Open, "Bindery has no equivalent of this overlay"))
}

/// Normalises an overlay's name. Some configurations use the module's file name.
pub fn overlay_name(name: &str) -> String {
    let name = name.to_ascii_lowercase();
    name.strip_suffix(".la").or(name.strip_suffix(".so")).unwrap_or(&name).to_owned()
}

type Known = &'static [(Outcome, &'static str, &'static [&'static str])];

fn find(table: Known, name: &str) -> Option<(Outcome, &'static str)> {
    table.iter().find(|(_, _, names)| names.contains(&name)).map(|(outcome, text, _)| (*outcome, *text))
}

const DIRECTIVES: Known = &[
    (
        Needless,
        "the store grows, shrinks and flushes automatically; you only need to set \"memory\" in the node's configuration",
        &[
            "maxsize",
            "maxreaders",
            "maxentrysize",
            "checkpoint",
            "nosync",
            "envflags",
            "rtxnsize",
            "searchstack",
            "multival",
            "cachesize",
            "cachefree",
            "idlcachesize",
            "dncachesize",
            "idlexp",
            "bkmdbidlexp",
            "config",
            "dirtyread",
            "linearindex",
            "lockdetect",
            "pagesize",
            "shmkey",
            "mode",
        ],
    ),
    (Needless, "each node has its own data directory", &["directory"]),
    (
        Needless,
        "indexes are exact and need no tuning",
        &[
            "indexhash64",
            "indexintlen",
            "indexsubstrifmaxlen",
            "indexsubstrifminlen",
            "indexsubstranylen",
            "indexsubstranystep",
        ],
    ),
    (
        Needless,
        "replication is built in: every node holds all data and accepts writes",
        &["serverid", "mirrormode", "multiprovider", "multimaster", "updatedn", "updateref", "syncusesubentry"],
    ),
    (
        Needless,
        "the node manages threads and connections automatically",
        &[
            "threads",
            "threadqueues",
            "toolthreads",
            "listenerthreads",
            "concurrency",
            "tcpbuffer",
            "connmaxpending",
            "connmaxpendingauth",
            "sockbufmaxincoming",
            "sockbufmaxincomingauth",
            "maxfilterdepth",
            "maxdndepth",
            "idletimeout",
            "writetimeout",
            "gentlehup",
        ],
    ),
    (
        Needless,
        "its content is either read by this import or built into Bindery",
        &["include", "moduleload", "modulepath", "configfile", "configdir", "backend"],
    ),
    (Needless, "the service manager tracks the node's process", &["pidfile", "argsfile"]),
    (
        Needless,
        "nodes log to standard error; \"bindery config set log.access on\" adds a line for each request",
        &["loglevel", "logfile", "logfileformat", "logfileonly", "logfilerotate", "reverselookup"],
    ),
    (Needless, "use /metrics or \"bindery top\"", &["monitoring"]),
    (Needless, "always enabled", &["lastmod"]),
    (Needless, "clients find the schema through subschemaSubentry", &["schemadn"]),
    (Needless, "Bindery stores a naming context and its subordinates as one tree", &["subordinate"]),
    (Open, "the import ignores this line: remove what it turns off, and import again", &["hidden", "disabled"]),
    (Needless, "cleartext passwords are always hashed", &["ppolicyhashcleartext"]),
    (Needless, "every node accepts writes", &["ppolicyforwardupdates"]),
    (
        Open,
        "this is not configurable",
        &["ppolicyuselockout", "ppolicysendnetscapecontrols", "ppolicycheckmodule", "ppolicydisablewrite"],
    ),
    (Needless, "only needed when proxying to other servers", &["extraattrs", "maxderefdepth"]),
    (
        Open,
        "set cert and key under [ldap.tls] in each node's configuration",
        &["tlscertificatefile", "tlscertificatekeyfile"],
    ),
    (
        Open,
        "slapd reads intermediate certificates from here: append them to the \"cert\" file in [ldap.tls]",
        &["tlscacertificatefile", "tlscacertificatepath"],
    ),
    (
        Open,
        "\"client_ca\" in [ldap.tls] makes client certificates mandatory; for \"allow\" and \"try\", also set \"client_cert_optional\"",
        &["tlsverifyclient"],
    ),
    (
        Needless,
        "Bindery supports only TLS 1.2 and 1.3 with secure ciphers",
        &["tlsciphersuite", "tlsprotocolmin", "tlsdhparamfile", "tlsecname", "tlsrandfile"],
    ),
    (Open, "append the revocation lists to the \"client_ca\" file in [ldap.tls]", &["tlscrlcheck", "tlscrlfile"]),
    (
        Open,
        "remote clients need TLS to send passwords; to require it for all requests, append \"?require_tls\" to the ldap.listen URL",
        &["security"],
    ),
    (Needless, "a Unix socket always accepts passwords, and its strength is 71 for access rules", &["localssf"]),
    (
        Needless,
        "the setting sasl.mechanisms selects the mechanisms, and channel binding is built in",
        &["saslsecprops", "saslcbinding"],
    ),
    (
        Open,
        "only LDAP version 3 is supported, and a bind needs both a DN and a password, or neither",
        &["allow", "allows"],
    ),
    (
        Open,
        "anonymous binds are always accepted; use access rules to restrict anonymous clients",
        &["disallow", "disallows", "require", "requires"],
    ),
    (
        Open,
        "SASL offers EXTERNAL, PLAIN and SCRAM-SHA-256 with the passwords in entries, but no GSSAPI and no realms",
        &[
            "saslauxprops",
            "saslauxpropsdontusecopy",
            "saslauxpropsdontusecopyignore",
            "saslhost",
            "saslrealm",
            "authidrewrite",
        ],
    ),
    (Open, "Bindery will not block writes: remove write access from the access rules", &["readonly", "restrict"]),
    (Open, "a search without a base starts at the root DSE: configure the base in the clients", &["defaultsearchbase"]),
    (Open, "there is no default referral; only referral entries send clients to other servers", &["referral"]),
    (Open, "custom root DSE attributes are not supported", &["rootdse"]),
    (
        Open,
        "accounts that pwdMaxIdle has locked can log in until you run \"bindery config set password.last_success 3600\". \
         That also locks old accounts without pwdLastSuccess, in all naming contexts and even without pwdLockout",
        &["lastbind", "lastbindprecision"],
    ),
    (Open, "plug-ins cannot be loaded", &["plugin", "pluginlog", "pluginlogfile"]),
    (
        Open,
        "new passwords are hashed according to password.scheme; existing hashes keep working",
        &["passwordcryptsaltformat"],
    ),
];

const OVERLAYS: Known = &[
    (Needless, "uniqueness is built in; the overlay's directives select the attributes", &["unique"]),
    (Needless, "password policies are built in, and are stored as entries, as in slapd", &["ppolicy"]),
    (Needless, "replication is built in, and every node is a sync provider (from feature level 2)", &["syncprov"]),
    (Needless, "Bindery stores a naming context and its subordinates as one tree", &["glue"]),
    (
        Needless,
        "\"bindery history\" lists changes, and log.access logs requests; replicas must use syncrepl without syncdata",
        &["accesslog"],
    ),
    (Open, "no file is written; \"bindery history\" lists changes, also as LDIF", &["auditlog"]),
    (Open, NESTED_GROUPS, &["nestgroup"]),
    (Open, "values are checked against the schema only", &["constraint"]),
    (Open, "values are returned in the order in which they were added", &["valsort"]),
    (Needless, "server-side sorting and virtual list views are built in", &["sssvlv"]),
    (Needless, "the dereference control is built in", &["deref"]),
    (Needless, "the authorization identity control is built in", &["authzid"]),
    (Open, "\"bindery config set password.last_success 3600\" records logins", &["lastbind"]),
    (Open, "move the shared values into a collectiveAttributeSubentry (RFC 3671)", &["collect"]),
    (Open, "entries do not expire", &["dds"]),
    (
        Open,
        "Bindery does not proxy to other servers: load a copy of their entries",
        &["chain", "pcache", "proxycache", "translucent"],
    ),
    (Open, "Bindery rewrites neither DNs nor attributes: clients must use the real ones, also to log in", &["rwm"]),
    (Open, "give these accounts {SASL} passwords, and set [ldap.pass_through] on each node", &["remoteauth", "pbind"]),
    (
        Open,
        "one-time passwords are not supported: these accounts will log in with their password alone",
        &["otp", "totp"],
    ),
    (Open, "Samba and Kerberos passwords are not synchronised with userPassword", &["smbk5pwd"]),
];
