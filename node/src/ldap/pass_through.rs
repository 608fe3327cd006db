//! Has another LDAP server verify the passwords that are stored as `{SASL}name`.

use std::io;
use std::sync::Arc;
use std::time::Instant;

use bindery_model::dn::{Ava, Rdn};
use bindery_wire::client::{ResponseMessage, write_request};
use bindery_wire::oid::extended::START_TLS;
use bindery_wire::request::{Authentication, BindRequest, ExtendedRequest};
use bindery_wire::{Limits, Request, ResultCode, frame};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::config::pass_through::{PassThroughConfig, Protection, RemoteServer};
use crate::host::repeats::Repeats;
use crate::limits;
use crate::observe::activity::PassThroughServers;
use crate::tls::{Reloading, explain};

/// The results that blame the name or the password. Others mean that the server cannot tell.
const REFUSALS: [ResultCode; 4] = [
    ResultCode::INVALID_CREDENTIALS,
    ResultCode::INAPPROPRIATE_AUTHENTICATION,
    ResultCode::NO_SUCH_OBJECT,
    ResultCode::CONSTRAINT_VIOLATION,
];

pub struct PassThrough {
    config: PassThroughConfig,
    tls: Option<Arc<Reloading<TlsConnector>>>,
    places: Semaphore,
}

impl PassThrough {
    pub fn new(config: PassThroughConfig, tls: Option<Arc<Reloading<TlsConnector>>>) -> PassThrough {
        PassThrough { config, tls, places: Semaphore::new(limits::PASS_THROUGH_BINDS) }
    }

    /// Returns whether the password is right, or `None` if no server can tell.
    pub(super) async fn verify(&self, name: &str, password: &[u8], known: &PassThroughServers) -> Option<bool> {
        // Many servers take an empty password for an anonymous bind, which succeeds.
        if password.is_empty() {
            return Some(false);
        }
        let Ok(_place) = timeout(limits::PASS_THROUGH_TIMEOUT, self.places.acquire()).await else {
            static CROWDED: Repeats = Repeats::none();
            if let Some(times) = CROWDED.due() {
                let why = "too many logins are waiting for the other server";
                tracing::warn!(times, "ldap.pass_through: a password could not be verified: {why}");
            }
            return None;
        };
        let name = bind_name(&self.config.name, name);
        let authentication = Authentication::Simple(password);
        let bind = Request::Bind(BindRequest { version: 3, name: name.as_bytes(), authentication });
        for server in known.order(&self.config.servers, Instant::now()) {
            let why = match timeout(limits::PASS_THROUGH_TIMEOUT, self.ask(server, &bind)).await {
                Ok(Ok(code)) if code == ResultCode::SUCCESS || REFUSALS.contains(&code) => {
                    known.has_answered(server);
                    return Some(code == ResultCode::SUCCESS);
                }
                // These may concern only one account, so they do not count against the server.
                Ok(Ok(code @ (ResultCode::INVALID_DN_SYNTAX | ResultCode::UNWILLING_TO_PERFORM))) => {
                    static UNUSABLE: Repeats = Repeats::none();
                    if let Some(times) = UNUSABLE.due() {
                        let why = format!("{code}; check the account there, and ldap.pass_through.name");
                        tracing::warn!(%server, times, "ldap.pass_through: a password could not be verified: {why}");
                    }
                    continue;
                }
                Ok(Ok(code)) => code.to_string(),
                Ok(Err(error)) => error.to_string(),
                Err(_) => "no answer".to_owned(),
            };
            known.has_failed(server, why, Instant::now());
        }
        None
    }

    async fn ask(&self, server: &RemoteServer, bind: &Request<'_>) -> io::Result<ResultCode> {
        let mut stream = TcpStream::connect((server.host.as_str(), server.port)).await?;
        stream.set_nodelay(true)?;
        let start_tls = Request::Extended(ExtendedRequest { name: START_TLS.as_bytes(), value: None });
        match server.protection {
            Protection::Loopback => return exchange(&mut stream, 1, bind).await,
            Protection::StartTls if exchange(&mut stream, 1, &start_tls).await? != ResultCode::SUCCESS => {
                return Err(io::Error::other("the server refuses StartTLS"));
            }
            Protection::StartTls | Protection::Tls => {}
        }
        let tls = self.tls.as_ref().expect("the configuration demands a CA for this server").current();
        let name = ServerName::try_from(server.host.clone()).map_err(io::Error::other)?;
        exchange(&mut tls.connect(name, stream).await.map_err(explain::of_server)?, 2, bind).await
    }
}

/// Sends one request and returns its result.
async fn exchange(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    id: i32,
    request: &Request<'_>,
) -> io::Result<ResultCode> {
    let mut bytes = Vec::new();
    write_request(&mut bytes, id, request, &[]);
    stream.write_all(&bytes).await?;
    stream.flush().await?;
    bytes.clear();
    loop {
        if let Some(length) = frame::next_message(&bytes, limits::MESSAGE_BYTES_FREE).map_err(io::Error::other)? {
            let message = ResponseMessage::decode(&bytes[..length], &Limits::DEFAULT).map_err(io::Error::other)?;
            let result = message.response.result().filter(|_| message.id == id);
            return result.map(|result| result.code).ok_or_else(|| io::Error::other("an unexpected message"));
        }
        if stream.read_buf(&mut bytes).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}

/// Fills in `%s` and `%u`. If the template is a DN, they are escaped as values.
fn bind_name(template: &str, name: &str) -> String {
    let escaped = |value: &str| match Rdn::new(vec![Ava::new("x", value)]).ok().filter(|_| template.contains('=')) {
        Some(rdn) => rdn.to_string().split_off("x=".len()),
        None => value.to_owned(),
    };
    let user = escaped(name.rsplit_once('@').map_or(name, |(user, _)| user));
    template.split("%s").map(|part| part.replace("%u", &user)).collect::<Vec<_>>().join(&escaped(name))
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    /// Starts a server that answers one bind with `code`.
    async fn answering(code: u8) -> RemoteServer {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.read_buf(&mut Vec::with_capacity(1024)).await.unwrap();
            stream.write_all(&[0x30, 12, 2, 1, 1, 0x61, 7, 10, 1, code, 4, 0, 4, 0]).await.unwrap();
        });
        RemoteServer { host: "127.0.0.1".to_owned(), port, protection: Protection::Loopback }
    }

    #[tokio::test]
    async fn a_busy_server_is_blamed_but_not_one_that_refuses_the_account() {
        let servers = vec![answering(34).await, answering(53).await, answering(51).await, answering(0).await];
        let (busy, known) = (format!("{}: {}", servers[2], ResultCode::BUSY), PassThroughServers::default());
        let remote = PassThrough::new(PassThroughConfig { servers, name: "%s".to_owned(), ca: None }, None);
        assert_eq!(remote.verify("ada", b"secret", &known).await, Some(true));
        assert_eq!(known.faults(Instant::now()), [busy]);
    }

    #[test]
    fn a_stored_name_cannot_leave_its_place_in_the_template() {
        assert_eq!(bind_name("%s", "ada@corp.example"), "ada@corp.example");
        assert_eq!(bind_name("CORP\\%u", "ada@corp.example"), "CORP\\ada");
        assert_eq!(bind_name("uid=%u,dc=x", "ada,ou=admins@corp"), r"uid=ada\,ou=admins,dc=x");
        assert_eq!(bind_name("uid=%u,dc=x", "%s"), "uid=%s,dc=x");
    }
}
