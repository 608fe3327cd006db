//! The HTTP server for `/metrics` and the health probes.
//!
//! * `/live`: the process is running.
//! * `/ready`: the node can serve LDAP reads at its read level.
//! * `/ready?write`: in addition, the cluster accepts writes.
//!
//! A failed probe lists the reasons in its body.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bindery_raft::SystemClock;
use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode, Uri};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::metrics::Sources;
use super::readiness::{read_obstacles, write_obstacles};
use crate::net::lobby::Lobby;
use crate::net::{accept, proxy};

/// The size limit for the request line and headers. A probe sends a few hundred bytes.
const HEAD_BYTES: usize = 8 << 10;
/// How long a client may take to send a request. This also closes idle keep-alive connections.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);
/// The maximum number of concurrent connections. Probes only arrive every few seconds.
const CONNECTIONS_MAX: usize = 64;

/// The media type of the Prometheus text format.
const METRICS_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";
const TEXT_TYPE: &str = "text/plain; charset=utf-8";

/// A failure to open the HTTP port.
#[derive(Debug, thiserror::Error)]
#[error("HTTP cannot listen on {address}: {source}; is another program using the port? choose another http.listen")]
pub struct ListenError {
    address: SocketAddr,
    #[source]
    source: std::io::Error,
}

/// Serves HTTP until `stop` is set.
pub async fn serve(
    address: SocketAddr,
    sources: Sources,
    mut stop: watch::Receiver<bool>,
) -> Result<JoinHandle<()>, ListenError> {
    let listener = TcpListener::bind(address).await.map_err(|source| ListenError { address, source })?;
    let sources = Arc::new(sources);
    Ok(tokio::spawn(async move {
        let lobby = Lobby::new(CONNECTIONS_MAX);
        loop {
            let (stream, _) = tokio::select! {
                accepted = accept::patiently("HTTP", || listener.accept()) => accepted,
                _ = stop.wait_for(|stop| *stop) => return,
            };
            let (sources, mut stop, seat) = (sources.clone(), stop.clone(), lobby.enter());
            tokio::spawn(async move {
                tokio::select! {
                    () = handle_connection(stream, sources) => {}
                    _ = stop.wait_for(|stop| *stop) => {}
                    () = seat.displaced() => {}
                }
            });
            // Let the new task answer its probe before a burst of connections can evict it.
            tokio::task::yield_now().await;
        }
    }))
}

async fn handle_connection(mut stream: TcpStream, sources: Arc<Sources>) {
    // Some balancers send the header of their LDAP connections with their health checks too.
    if let Err(error) = timeout(REQUEST_TIMEOUT, proxy::skip(&mut stream)).await.map_err(Into::into).flatten() {
        return tracing::debug!(%error, "an HTTP connection ended early");
    }
    let service = service_fn(move |request: Request<Incoming>| {
        let answering = answer(request.method().clone(), request.uri().clone(), sources.clone());
        async move { Ok::<_, !>(answering.await) }
    });
    let served = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(REQUEST_TIMEOUT)
        .max_buf_size(HEAD_BYTES)
        // Scripts with netcat stop sending before they read.
        .half_close(true)
        .serve_connection(TokioIo::new(stream), service)
        .await;
    if let Err(error) = served {
        tracing::debug!(%error, "an HTTP connection ended early");
    }
}

async fn answer(method: Method, uri: Uri, sources: Arc<Sources>) -> Response<Full<Bytes>> {
    // HAProxy checks with OPTIONS by default.
    if !matches!(method, Method::GET | Method::HEAD | Method::OPTIONS) {
        return text(StatusCode::METHOD_NOT_ALLOWED, "use GET\n".to_owned());
    }
    match (uri.path(), uri.query()) {
        ("/live", _) => text(StatusCode::OK, "live\n".to_owned()),
        ("/ready", None) => verdict(&read_obstacles(&sources.cluster, &sources.directory, &sources.reads)),
        ("/ready", Some("write")) => {
            let reasons = write_obstacles(&sources.cluster, &sources.directory, &sources.reads, &SystemClock);
            if reasons.is_empty() {
                // Only a read shows that the leader can be called. Later checks report a failure.
                let _ = sources.reads.reach_quorum().await;
            }
            verdict(&reasons)
        }
        ("/metrics", _) => match tokio::task::spawn_blocking(move || sources.text()).await {
            Ok(metrics) => respond(StatusCode::OK, METRICS_TYPE, metrics),
            Err(_) => text(StatusCode::SERVICE_UNAVAILABLE, "this node is stopping\n".to_owned()),
        },
        _ => text(StatusCode::NOT_FOUND, "/metrics, /live, /ready and /ready?write are served here\n".to_owned()),
    }
}

fn text(status: StatusCode, body: String) -> Response<Full<Bytes>> {
    respond(status, TEXT_TYPE, body)
}

fn respond(status: StatusCode, media_type: &'static str, body: String) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::from(body)));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    response
}

fn verdict(reasons: &[String]) -> Response<Full<Bytes>> {
    if reasons.is_empty() {
        return text(StatusCode::OK, "ready\n".to_owned());
    }
    text(StatusCode::SERVICE_UNAVAILABLE, reasons.iter().map(|reason| format!("{reason}\n")).collect())
}
