//! Has another LDAP server verify the passwords that are stored as `{SASL}name`.

use std::io;
use std::sync::Arc;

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
use crate::tls::Reloading;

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
    /// The server that has answered last, and is asked first.
    preferred: parking_lot::Mutex<usize>,
}

impl PassThrough {
    pub fn new(config: PassThroughConfig, tls: Option<Arc<Reloading<TlsConnector>>>) -> PassThrough {
        PassThrough { config, tls, places: Semaphore::new(limits::PASS_THROUGH_BINDS), preferred: 0.into() }
    }

    /// Returns whether the password is right, or `None` if no server can tell.
    pub(super) async fn verify(&self, name: &str, password: &[u8]) -> Option<bool> {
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
        let (name, first, servers) = (bind_name(&self.config.name, name), *self.preferred.lock(), &self.config.servers);
        let authentication = Authentication::Simple(password);
        let bind = Request::Bind(BindRequest { version: 3, name: name.as_bytes(), authentication });
        for at in (first..servers.len()).chain(0..first) {
            let why = match timeout(limits::PASS_THROUGH_TIMEOUT, self.ask(&servers[at], &bind)).await {
                Ok(Ok(code)) if code == ResultCode::SUCCESS || REFUSALS.contains(&code) => {
                    *self.preferred.lock() = at;
                    return Some(code == ResultCode::SUCCESS);
                }
                Ok(Ok(code @ ResultCode::INVALID_DN_SYNTAX)) => format!("{code}; check ldap.pass_through.name"),
                Ok(Ok(code)) => code.to_string(),
                Ok(Err(error)) => error.to_string(),
                Err(_) => "no answer".to_owned(),
            };
            static FAILURES: Repeats = Repeats::none();
            if let Some(times) = FAILURES.due() {
                let RemoteServer { host, port, .. } = &servers[at];
                tracing::warn!(host, port, times, "ldap.pass_through: a password could not be verified: {why}");
            }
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
        exchange(&mut tls.connect(name, stream).await?, 2, bind).await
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
    use super::*;

    #[test]
    fn a_stored_name_cannot_leave_its_place_in_the_template() {
        assert_eq!(bind_name("%s", "ada@corp.example"), "ada@corp.example");
        assert_eq!(bind_name("CORP\\%u", "ada@corp.example"), "CORP\\ada");
        assert_eq!(bind_name("uid=%u,dc=x", "ada,ou=admins@corp"), r"uid=ada\,ou=admins,dc=x");
        assert_eq!(bind_name("uid=%u,dc=x", "%s"), "uid=%s,dc=x");
    }
}
