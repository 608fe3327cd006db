//! Connects to a node's administration socket or gRPC address, and fails over to the next one.

use std::collections::VecDeque;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use bindery_proto::admin::StatusRequest;
use bindery_proto::admin::admin_client::AdminClient;
use clap::Args;
use hyper_util::rt::TokioIo;
use tokio::net::UnixStream;
use tokio_rustls::rustls;
use tonic::metadata::MetadataValue;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Response, Status};

use crate::error::CtlError;
use crate::tls::{Authorities, ClientTls, KeyPair, speaks_tls};
use crate::{output, password, resolve};

/// A node's default data directory.
pub const DEFAULT_DATA: &str = "/var/lib/bindery";
/// A node's default gRPC address.
pub const DEFAULT_ENDPOINT: &str = "127.0.0.1:17389";
/// The metadata key for the administrator's DN.
pub const USER_METADATA: &str = "bindery-user-bin";
/// The metadata key for the administrator's password.
pub const PASSWORD_METADATA: &str = "bindery-password-bin";
/// The metadata key that marks a reply from a node that could not confirm its data with a quorum.
pub const UNCONFIRMED_METADATA: &str = "bindery-unconfirmed";

const DEFAULT_TIMEOUT_S: u64 = 30;
/// A running node accepts connections quickly, so the client tries the next target after this
/// time.
const CONNECT_TIMEOUT_MAX: Duration = Duration::from_secs(3);
/// A node that is silent for this long during a call gets a ping.
const PING_INTERVAL: Duration = Duration::from_secs(5);
/// Limits the data that the node's own pings have to queue behind on a slow link.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
/// Streams use small chunks, but schema texts and index lists can be long.
const MESSAGE_MAX_BYTES: usize = 16 << 20;

/// Returns the path of the administration socket in a data directory.
pub fn socket_path(data: &Path) -> PathBuf {
    data.join("admin.sock")
}

/// The connection options that all commands share.
#[derive(Debug, Clone, Default, Args)]
pub struct ConnectArgs {
    /// Connect through admin.sock in this data directory of a local node
    /// [env: BINDERY_DATA] [default: /var/lib/bindery]
    #[arg(long, global = true, help_heading = "Connection", value_name = "DIR", verbatim_doc_comment)]
    pub data: Option<PathBuf>,
    /// gRPC addresses to try in order; admin.sock is then tried only with --data
    /// [env: BINDERY_ENDPOINTS] [default: 127.0.0.1:17389]
    #[arg(
        long,
        global = true,
        help_heading = "Connection",
        value_name = "HOST:PORT[,...]",
        value_delimiter = ',',
        verbatim_doc_comment
    )]
    pub endpoint: Vec<String>,
    /// Log in with this administrator DN; not needed with admin.sock, --cert or the demo
    #[arg(
        long,
        global = true,
        help_heading = "Connection",
        value_name = "DN",
        env = "BINDERY_USER",
        requires = "password_file"
    )]
    pub user: Option<String>,
    /// File that holds the administrator's password; "-" reads standard input
    #[arg(long, global = true, help_heading = "Connection", value_name = "FILE", env = "BINDERY_PASSWORD_FILE")]
    pub password_file: Option<PathBuf>,
    /// Use TLS and trust the CA certificates in this file (the cluster's ca.crt)
    #[arg(long, global = true, help_heading = "Connection", value_name = "FILE", env = "BINDERY_CA")]
    pub ca: Option<PathBuf>,
    /// Log in with this administrator, reader or viewer certificate instead of --user
    #[arg(
        long,
        global = true,
        help_heading = "Connection",
        value_name = "FILE",
        env = "BINDERY_CERT",
        requires = "key"
    )]
    pub cert: Option<PathBuf>,
    /// Private key for --cert
    #[arg(
        long,
        global = true,
        help_heading = "Connection",
        value_name = "FILE",
        env = "BINDERY_KEY",
        requires = "cert"
    )]
    pub key: Option<PathBuf>,
    /// Allow sending the password to another machine in clear text, without --ca
    #[arg(long, global = true, help_heading = "Connection", env = "BINDERY_CLEAR_PASSWORD",
          value_parser = clap::builder::BoolishValueParser::new())]
    pub send_clear_password: bool,
    /// Seconds to wait for a node's reply [default: 30]
    #[arg(long, global = true, help_heading = "Connection", value_name = "SECONDS", env = "BINDERY_TIMEOUT",
          value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub timeout: Option<u64>,
    /// A pipe holds the password only once, but some commands connect many times.
    #[arg(skip)]
    pub piped_password: OnceLock<Vec<u8>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Target {
    Socket(PathBuf),
    Address(String),
}

impl std::fmt::Display for Target {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Target::Socket(path) => write!(out, "{}", path.display()),
            Target::Address(address) => out.write_str(address),
        }
    }
}

/// The values of `BINDERY_DATA` and `BINDERY_ENDPOINTS`.
struct Environment {
    data: Option<PathBuf>,
    endpoints: Option<String>,
}

/// Returns the targets to try, in order.
///
/// Either flag disables the environment and the defaults. Otherwise a stray socket could override
/// `--endpoint`, or an unrelated node on the default port could answer for `--data`.
fn targets(args: &ConnectArgs, environment: Environment) -> Vec<Target> {
    let socket = |data: &Path| Target::Socket(socket_path(data));
    let addresses = |list: &[String]| -> Vec<Target> {
        list.iter()
            .map(|text| text.trim())
            .filter(|text| !text.is_empty())
            .map(|text| Target::Address(text.into()))
            .collect()
    };
    let mut targets = Vec::new();
    match (&args.data, args.endpoint.is_empty()) {
        (Some(data), true) => targets.push(socket(data)),
        (Some(data), false) => {
            targets.push(socket(data));
            targets.extend(addresses(&args.endpoint));
        }
        (None, false) => targets.extend(addresses(&args.endpoint)),
        (None, true) => {
            targets.push(socket(environment.data.as_deref().unwrap_or(Path::new(DEFAULT_DATA))));
            let list = environment.endpoints.unwrap_or_else(|| DEFAULT_ENDPOINT.to_owned());
            targets.extend(addresses(&list.split(',').map(str::to_owned).collect::<Vec<_>>()));
        }
    }
    targets
}

/// The administrator's DN and password, sent with every call.
#[derive(Clone, Default)]
pub struct Credentials(Option<(Vec<u8>, Vec<u8>)>);

impl Interceptor for Credentials {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some((user, password)) = &self.0 {
            let metadata = request.metadata_mut();
            metadata.insert_bin(USER_METADATA, MetadataValue::from_bytes(user));
            metadata.insert_bin(PASSWORD_METADATA, MetadataValue::from_bytes(password));
        }
        Ok(request)
    }
}

/// A gRPC client that adds the credentials to every call.
pub type Client = AdminClient<InterceptedService<Channel, Credentials>>;

/// The part of a call that `--timeout` limits.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Deadline {
    /// The whole call.
    Answer,
    /// Only the start of a stream. The caller applies a timeout to each message.
    StreamStart,
    /// Only connecting. The node enforces its own timeout on the work.
    Connection,
}

/// A connection to one node, with the remaining targets for failover.
pub struct Connection {
    pub client: Client,
    /// The node's address or socket path, for messages.
    pub target: String,
    /// The timeout for each reply.
    pub timeout: Duration,
    dialer: Dialer,
    /// The user has been told that this node's data may be old.
    has_warned: bool,
}

/// The targets that have not been tried yet, and the options for connecting to them.
#[derive(Clone, Default)]
pub(crate) struct Dialer {
    targets: VecDeque<Target>,
    credentials: Credentials,
    send_clear_password: bool,
    tls: Option<ClientTls>,
    timeout: Duration,
    /// One line for each target that has failed.
    failures: String,
    /// A node has said why it is unavailable. A later target's closed connection must not hide it.
    has_reason: bool,
}

impl Connection {
    /// Creates a request with this connection's timeout.
    pub fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.set_timeout(self.timeout);
        request
    }

    /// Makes a read-only call. Fails over to the next target if the node is unavailable.
    ///
    /// # Errors
    /// A node refuses the call, or no node is available.
    pub async fn read<M: Clone, T>(
        &mut self,
        message: M,
        call: impl AsyncFn(&mut Client, Request<M>) -> Result<Response<T>, Status>,
    ) -> Result<T, CtlError> {
        self.call_with_failover(message, call, CtlError::of_read, Deadline::Answer).await
    }

    /// Opens a read-only stream.
    ///
    /// # Errors
    /// See [`Connection::read`].
    pub async fn open<M: Clone, T>(
        &mut self,
        message: M,
        call: impl AsyncFn(&mut Client, Request<M>) -> Result<Response<T>, Status>,
    ) -> Result<T, CtlError> {
        self.call_with_failover(message, call, CtlError::of_read, Deadline::StreamStart).await
    }

    /// Requests a change. Fails over only if the change was certainly not applied.
    ///
    /// # Errors
    /// See [`Connection::read`]. In addition, the outcome may be unknown.
    pub async fn change<M: Clone, T>(
        &mut self,
        message: M,
        call: impl AsyncFn(&mut Client, Request<M>) -> Result<Response<T>, Status>,
    ) -> Result<T, CtlError> {
        self.call_with_failover(message, call, CtlError::of_change, Deadline::Answer).await
    }

    /// Requests a change that may take as long as copying the directory.
    ///
    /// # Errors
    /// See [`Connection::change`].
    pub async fn change_without_timeout<M: Clone, T>(
        &mut self,
        message: M,
        call: impl AsyncFn(&mut Client, Request<M>) -> Result<Response<T>, Status>,
    ) -> Result<T, CtlError> {
        self.call_with_failover(message, call, CtlError::of_change, Deadline::Connection).await
    }

    fn warn_unconfirmed(&mut self) {
        if !std::mem::replace(&mut self.has_warned, true) {
            output::note(&format!("warning: {} is not up to date with a quorum, so its data may be old", self.target));
        }
    }

    async fn call_with_failover<M: Clone, T>(
        &mut self,
        message: M,
        call: impl AsyncFn(&mut Client, Request<M>) -> Result<Response<T>, Status>,
        describe: impl Fn(&Status) -> CtlError,
        deadline: Deadline,
    ) -> Result<T, CtlError> {
        let mut earlier = None;
        loop {
            let mut request = Request::new(message.clone());
            if deadline == Deadline::Answer {
                request.set_timeout(self.timeout);
            }
            let timeout = if deadline == Deadline::Connection { Duration::MAX } else { self.timeout };
            let answer = tokio::time::timeout(timeout, call(&mut self.client, request)).await;
            let status = match answer.unwrap_or_else(|_| Err(Status::deadline_exceeded(""))) {
                Ok(reply) => {
                    if reply.metadata().contains_key(UNCONFIRMED_METADATA) {
                        self.warn_unconfirmed();
                    }
                    return Ok(reply.into_inner());
                }
                // The user has relied on the socket, and the address behind it wants a login. Only
                // the socket's error says what is wrong.
                Err(status) if status.code() == Code::Unauthenticated && self.dialer.credentials.0.is_none() => {
                    return Err(earlier.unwrap_or_else(|| describe(&status)));
                }
                Err(status) => status,
            };
            let error = describe(&status);
            if !matches!(error, CtlError::Unreachable(_)) || self.dialer.targets.is_empty() {
                return Err(error.naming_silent(&self.target, &status));
            }
            self.dialer.failures.push_str(&format!("\n  {}: {error}", self.target));
            self.dialer.has_reason = true;
            earlier = Some(error);
            *self = std::mem::take(&mut self.dialer).connect().await?;
        }
    }
}

impl Dialer {
    /// Moves the target with this name to the end, so that the others are tried first.
    pub(crate) fn try_last(&mut self, name: &str) {
        self.targets.make_contiguous().sort_by_key(|target| target.to_string() == name);
    }

    /// Reads the password and the certificates again. It keeps the old ones if that fails, as it
    /// does for a pipe.
    pub(crate) fn refresh(&mut self, args: &ConnectArgs) {
        if let Ok(Dialer { credentials, tls, .. }) = args.dialer() {
            (self.credentials, self.tls) = (credentials, tls);
        }
    }

    /// Connects to the next reachable target.
    pub(crate) async fn connect(mut self) -> Result<Connection, CtlError> {
        while let Some(target) = self.targets.pop_front() {
            match dial(&target, &self).await {
                Ok(channel) => {
                    if matches!(target, Target::Socket(_)) && self.credentials.0.is_some() {
                        output::note(&format!("note: --user is not checked, because {target} needs no login"));
                    }
                    let client = AdminClient::with_interceptor(channel, self.credentials.clone())
                        .max_decoding_message_size(MESSAGE_MAX_BYTES)
                        .max_encoding_message_size(MESSAGE_MAX_BYTES);
                    let (target, timeout) = (target.to_string(), self.timeout);
                    return Ok(Connection { client, target, timeout, dialer: self, has_warned: false });
                }
                Err(why) => self.failures.push_str(&format!("\n  {target}: {why}")),
            }
        }
        Err(CtlError::Unreachable(format!(
            "no node was reached:{}\ncheck that the node is running, or select one with --endpoint HOST:PORT or --data DIR",
            self.failures
        )))
    }
}

impl ConnectArgs {
    fn timeout(&self) -> Duration {
        Duration::from_secs(self.timeout.unwrap_or(DEFAULT_TIMEOUT_S))
    }

    /// Returns the options that select the same cluster again, each after a space, for a shell.
    pub(crate) fn quoted(&self) -> String {
        let path = |path: &Option<PathBuf>| path.as_ref().map(|path| path.display().to_string());
        let options = [
            ("data", path(&self.data)),
            ("endpoint", Some(self.endpoint.join(",")).filter(|list| !list.is_empty())),
            ("user", self.user.clone()),
            ("password-file", path(&self.password_file)),
            ("ca", path(&self.ca)),
            ("cert", path(&self.cert)),
            ("key", path(&self.key)),
        ];
        let given =
            options.into_iter().filter_map(|(name, value)| Some(format!(" --{name} {}", output::shell_word(&value?))));
        given.chain(self.send_clear_password.then(|| " --send-clear-password".to_owned())).collect()
    }

    fn credentials(&self) -> Result<Credentials, CtlError> {
        match (&self.user, &self.password_file) {
            (Some(user), Some(file)) => Ok(Credentials(Some((user.clone().into_bytes(), self.password(file)?)))),
            (Some(_), None) => Err(CtlError::Usage("--user needs --password-file".into())),
            _ => Ok(Credentials(None)),
        }
    }

    /// Reads a regular file each time, because the password in it may have been changed.
    fn password(&self, file: &Path) -> Result<Vec<u8>, CtlError> {
        if let Some(password) = self.piped_password.get() {
            return Ok(password.clone());
        }
        let password = password::from_file(file)?;
        if file.as_os_str() == "-" || !file.is_file() {
            self.piped_password.get_or_init(|| password.clone());
        }
        Ok(password)
    }

    /// Refuses to read `input` from a pipe that also carries the password. An error about the
    /// input could otherwise quote the password.
    pub(crate) fn require_free_stdin(&self, input: &Path) -> Result<(), CtlError> {
        let is_stdin = |path: &Path| path.as_os_str() == "-";
        let has_password = self.user.is_some() && self.password_file.as_deref().is_some_and(is_stdin);
        if has_password && is_stdin(input) && !std::io::stdin().is_terminal() {
            let why = "standard input cannot hold both the input and --password-file; put one of them in a file";
            return Err(CtlError::Usage(why.into()));
        }
        Ok(())
    }

    /// Returns the TLS configuration for TCP connections, or `None` without `--ca`.
    fn tls(&self) -> Result<Option<ClientTls>, CtlError> {
        let unusable = |error: &dyn std::fmt::Display| CtlError::Local(error.to_string());
        let own = match (&self.cert, &self.key) {
            (Some(cert), Some(key)) => Some(KeyPair::read(cert, key).map_err(|error| unusable(&error))?),
            _ => None,
        };
        // The node refuses it after the handshake, so the caller sees only a closed connection.
        if let Some(cert) = self.cert.as_ref().filter(|_| own.as_ref().is_some_and(KeyPair::has_expired)) {
            // A watch reads the files at every attempt to reconnect.
            static WARNING: std::sync::Once = std::sync::Once::new();
            WARNING.call_once(|| {
                output::note(&format!("warning: {} has expired; see \"bindery certs renew\"", cert.display()))
            });
        }
        let Some(ca) = &self.ca else {
            let wrong = "--cert needs --ca to verify the node's certificate";
            return if own.is_some() { Err(CtlError::Usage(wrong.into())) } else { Ok(None) };
        };
        let authorities = Authorities::read(ca).map_err(|error| unusable(&error))?;
        ClientTls::new(&authorities, own).map(Some).map_err(|error| unusable(&error))
    }

    /// Connects to the first reachable node.
    ///
    /// # Errors
    /// The credentials are unusable, or no node is reachable. The message lists each failed
    /// target.
    pub async fn connect(&self) -> Result<Connection, CtlError> {
        self.dialer()?.connect().await
    }

    /// Reads the credentials. Clone the result to connect more than once.
    pub(crate) fn dialer(&self) -> Result<Dialer, CtlError> {
        let environment = Environment {
            data: std::env::var_os("BINDERY_DATA").filter(|text| !text.is_empty()).map(PathBuf::from),
            endpoints: std::env::var("BINDERY_ENDPOINTS").ok().filter(|text| !text.is_empty()),
        };
        Ok(Dialer {
            targets: targets(self, environment).into(),
            credentials: self.credentials()?,
            tls: self.tls()?,
            send_clear_password: self.send_clear_password,
            timeout: self.timeout(),
            ..Dialer::default()
        })
    }
}

async fn dial(target: &Target, dialer: &Dialer) -> Result<Channel, String> {
    let timeout = dialer.timeout.min(CONNECT_TIMEOUT_MAX);
    let connecting = async {
        match target {
            Target::Socket(path) => dial_socket(path.clone(), dialer.timeout).await,
            Target::Address(address) => {
                check_address(address)?;
                let endpoint = Endpoint::from_shared(format!("http://{address}"))
                    .map_err(|_| "expected HOST:PORT, such as 127.0.0.1:17389".to_owned())?;
                let endpoint = with_pings(endpoint, dialer.timeout);
                match dialer.tls.clone() {
                    None => dial_clear(endpoint, address, dialer).await,
                    Some(tls) => dial_tls(endpoint, address.clone(), tls).await,
                }
            }
        }
    };
    match tokio::time::timeout(timeout, connecting).await {
        Ok(connected) => connected,
        Err(_) => Err(format!("no answer within {} s", timeout.as_secs())),
    }
}

/// Makes even a call without a deadline fail once the node has been gone for `timeout`.
fn with_pings(endpoint: Endpoint, timeout: Duration) -> Endpoint {
    endpoint
        .http2_keep_alive_interval(timeout.min(PING_INTERVAL))
        .keep_alive_timeout(timeout)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
}

/// Names the usual mistakes in an endpoint.
fn check_address(address: &str) -> Result<(), String> {
    let mistake = match address.split_once("://") {
        Some((scheme, _)) if scheme.starts_with("ldap") => {
            "commands use the gRPC port (grpc.listen), not an LDAP URL".to_owned()
        }
        _ if address.starts_with(['/', '.']) || address.starts_with("unix:/") => {
            "for a socket, pass its folder with --data".to_owned()
        }
        Some((scheme, _)) => format!("omit \"{scheme}://\" (--ca turns on TLS)"),
        None if address.starts_with(':') && !address.starts_with("::") || address.parse::<u16>().is_ok() => {
            "the host is missing".to_owned()
        }
        None if !address.contains(':') || address.ends_with([':', ']']) => "the port is missing".to_owned(),
        None => return Ok(()),
    };
    Err(format!("expected HOST:PORT, such as {DEFAULT_ENDPOINT}; {mistake}"))
}

/// Connects without TLS. If the client has a password, the peer must be on loopback and must
/// answer an anonymous probe like a node. `--send-clear-password` skips both checks.
async fn dial_clear(endpoint: Endpoint, address: &str, dialer: &Dialer) -> Result<Channel, String> {
    let guards_password = dialer.credentials.0.is_some() && !dialer.send_clear_password;
    let addresses = resolve::resolve(address).await.map_err(|error| cause(&error))?;
    if guards_password && !addresses.iter().all(|address| address.ip().to_canonical().is_loopback()) {
        return Err("the password was not sent, because it would cross the network in clear text: add --ca FILE, or \
                    --send-clear-password if the cluster has no TLS"
            .to_owned());
    }
    if guards_password && speaks_tls(address).await {
        return Err("the password was not sent, because this node uses TLS: add --ca FILE".to_owned());
    }
    if dialer.has_reason && !guards_password && speaks_tls(address).await {
        return Err("this node uses TLS, which needs --ca FILE".to_owned());
    }
    let connector = tower::service_fn(move |_| {
        let addresses = addresses.clone();
        async move { resolve::connect(&addresses).await.map(TokioIo::new) }
    });
    let channel = endpoint.connect_with_connector(connector).await.map_err(|error| cause(&error))?;
    if guards_password
        && let Err(status) =
            AdminClient::new(channel.clone()).get_status(StatusRequest { local: true, activity: false }).await
        && status.code() != tonic::Code::Unauthenticated
    {
        return Err("the password was not sent, because this is not the gRPC port of a node".to_owned());
    }
    Ok(channel)
}

async fn dial_tls(endpoint: Endpoint, address: String, tls: ClientTls) -> Result<Channel, String> {
    let connector = tower::service_fn(move |_| {
        let (address, tls) = (address.clone(), tls.clone());
        // Any node of the cluster will do.
        async move { tls.connect(&address, |_| Ok(())).await.map(TokioIo::new) }
    });
    endpoint.connect_with_connector(connector).await.map_err(|error| cause(&error))
}

async fn dial_socket(path: PathBuf, timeout: Duration) -> Result<Channel, String> {
    // HTTP/2 requires an authority, although it has no meaning on a Unix socket.
    let endpoint = with_pings(Endpoint::from_static("http://admin.sock"), timeout);
    let connector = tower::service_fn(move |_| {
        let path = path.clone();
        async move { UnixStream::connect(path).await.map(TokioIo::new) }
    });
    endpoint.connect_with_connector(connector).await.map_err(|error| cause(&error))
}

/// Describes the root cause of an error. "Connection refused" helps more than "transport error".
fn cause(error: &(dyn std::error::Error + 'static)) -> String {
    let mut innermost = error;
    while let Some(source) = innermost.source() {
        innermost = source;
    }
    let io = innermost.downcast_ref::<std::io::Error>();
    let port = "check that this is the gRPC port (grpc.listen), not the LDAP or HTTP port";
    match io.and_then(std::io::Error::get_ref).and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
        Some(rustls::Error::InvalidMessage(_)) => return format!("this port does not use TLS; {port}, or omit --ca"),
        Some(rustls::Error::InvalidCertificate(rustls::CertificateError::ExpiredContext { .. })) => {
            return format!("{innermost}; give the node a new one with \"bindery certs renew\"");
        }
        Some(rustls::Error::InvalidCertificate(_)) => {
            return format!("{innermost}; {port}, and that --ca is the cluster's ca.crt");
        }
        _ => {}
    }
    match io.map(std::io::Error::kind) {
        Some(std::io::ErrorKind::NotFound) => "no such socket".to_owned(),
        Some(std::io::ErrorKind::ConnectionRefused) => "connection refused".to_owned(),
        Some(std::io::ErrorKind::PermissionDenied) => {
            "permission denied; run the command as the user who runs the node".to_owned()
        }
        _ => innermost.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(data: Option<&str>, endpoint: &[&str], env: (Option<&str>, Option<&str>)) -> Vec<String> {
        let args = ConnectArgs {
            data: data.map(PathBuf::from),
            endpoint: endpoint.iter().map(|text| (*text).to_owned()).collect(),
            ..ConnectArgs::default()
        };
        let environment = Environment { data: env.0.map(PathBuf::from), endpoints: env.1.map(str::to_owned) };
        targets(&args, environment).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn flags_override_the_environment_and_the_defaults() {
        let default = ["/var/lib/bindery/admin.sock", "127.0.0.1:17389"];
        assert_eq!(listed(None, &[], (None, None)), default);
        assert_eq!(listed(None, &[], (Some("/d"), Some("a:1,b:2"))), ["/d/admin.sock", "a:1", "b:2"]);
        assert_eq!(listed(Some("/x"), &[], (Some("/d"), Some("a:1"))), ["/x/admin.sock"]);
        assert_eq!(listed(None, &["a:1", " b:2", ""], (Some("/d"), None)), ["a:1", "b:2"]);
        assert_eq!(listed(Some("/x"), &["a:1"], (None, None)), ["/x/admin.sock", "a:1"]);
    }

    #[tokio::test]
    async fn an_unreachable_cluster_is_reported_with_every_target() {
        let dir = tempfile::tempdir().unwrap();
        let args = ConnectArgs {
            data: Some(dir.path().to_owned()),
            endpoint: vec!["127.0.0.1:1".into(), "not an address".into()],
            ..ConnectArgs::default()
        };
        let Err(error) = args.connect().await else { panic!("connected to nothing") };
        assert_eq!(error.exit_status(), 3);
        let text = error.to_string();
        assert!(text.contains("admin.sock: no such socket"), "{text}");
        assert!(text.contains("127.0.0.1:1: connection refused"), "{text}");
        assert!(text.contains("not an address: expected HOST:PORT"), "{text}");
    }
}
