//! Wraps the administration service in authorisation and audit logging.
//!
//! The gate authorises a call before it reads the body, because anyone can connect and a message
//! can be several megabytes long.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bindery_proto::admin::admin_server::AdminServer;
use tonic::body::Body;
use tonic::metadata::MetadataMap;
use tonic::server::NamedService;
use tonic::transport::server::UdsConnectInfo;
use tonic::{Code, Status};
use tower::Service;

use super::authorise::{Listener, Logins, Permission, authorise};
use super::incoming::Caller;
use crate::admin::audit::{Origin, Record, Subject};
use crate::admin::service::AdminService;
use crate::admin::shared::Shared;

#[derive(Clone)]
pub struct Gate {
    admin: AdminServer<AdminService>,
    shared: Arc<Shared>,
    logins: Arc<Logins>,
    listener: Listener,
}

impl Gate {
    pub fn new(admin: AdminServer<AdminService>, shared: Arc<Shared>, logins: Arc<Logins>, listener: Listener) -> Gate {
        Gate { admin, shared, logins, listener }
    }
}

/// The caller chooses the name of the method, and real ones are shorter.
const COMMAND_CHARS_MAX: usize = 40;

impl NamedService for Gate {
    const NAME: &'static str = <AdminServer<AdminService> as NamedService>::NAME;
}

impl Service<http::Request<Body>> for Gate {
    type Response = http::Response<Body>;
    type Error = !;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, !>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), !>> {
        Service::<http::Request<Body>>::poll_ready(&mut self.admin, context)
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        let Gate { mut admin, shared, logins, listener } = self.clone();
        Box::pin(async move {
            let (mut head, body) = request.into_parts();
            let metadata = MetadataMap::from_headers(head.headers.clone());
            let (permission, caller) = (Permission::of(head.uri.path()), head.extensions.get::<Caller>());
            let user = match authorise(listener, permission, caller, &metadata, &shared.parts, &logins).await {
                Ok(user) => user,
                Err(status) => {
                    // Anybody can cause refusals, so they must not flood the log.
                    if permission != Permission::View && shared.parts.passwords.log_limit().allows() {
                        record(&mut head, None, "unknown").outcome = status.code();
                    }
                    return Ok(status.into_http());
                }
            };
            if let Some(seat) = caller.and_then(|caller| caller.seat.as_ref()) {
                seat.leave();
            }
            // Status calls are not audited. Monitoring makes them every few seconds, and they
            // reveal no entries.
            let mut record = (permission != Permission::View).then(|| record(&mut head, user, "a local user"));
            let response = admin.call(http::Request::from_parts(head, body)).await?;
            if let Some(record) = &mut record {
                record.outcome = Status::from_header_map(response.headers()).map_or(Code::Ok, |status| status.code());
            }
            Ok(response)
        })
    }
}

/// Starts the audit record of a call. `user` is the caller's DN if it used a password.
/// `nameless` describes a caller that has shown neither that nor a certificate.
fn record(head: &mut http::request::Parts, user: Option<String>, nameless: &str) -> Record {
    let (who, from) = match (head.extensions.get::<Caller>(), head.extensions.get::<UdsConnectInfo>()) {
        (Some(caller), _) => (
            user.or_else(|| {
                caller.certificate.as_ref().map(|shown| format!("{} (serial {})", shown.identity, shown.serial))
            }),
            caller.address.map(|address| address.to_string()).unwrap_or_default(),
        ),
        (None, socket) => (
            socket.and_then(|socket| socket.peer_cred).map(|peer| format!("uid {}", peer.uid())),
            "admin.sock".to_owned(),
        ),
    };
    let who = who.unwrap_or_else(|| nameless.to_owned());
    head.extensions.insert(Origin(format!("{who} at {from}")));
    let subject = Subject::default();
    head.extensions.insert(subject.clone());
    let command = head.uri.path().rsplit('/').next().unwrap_or_default().chars().take(COMMAND_CHARS_MAX).collect();
    Record { command, who, from, subject, outcome: Code::Cancelled }
}
