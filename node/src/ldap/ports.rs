//! Keeps the LDAP ports closed while the node is behind the others.
//!
//! libldap tries its next server only if a connection fails. So result 52 from one node would be
//! an outage for programs such as Postfix, although the other nodes can answer.

use std::sync::Arc;

use bindery_raft::Cluster;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use super::listener::{self, ListenError, Listening};
use super::server::Server;
use crate::config::ldap::LdapListener;
use crate::host::client_threads::Spawner;
use crate::limits;

/// Opens all listeners.
pub async fn listen(wanted: &[LdapListener]) -> Result<Vec<Listening>, ListenError> {
    let mut listeners = Vec::new();
    for listener in wanted {
        listeners.push(listener::listen(listener).await?);
    }
    Ok(listeners)
}

/// The listeners of a node, and their sessions.
pub struct Ports {
    clients: Spawner,
    server: Arc<Server>,
    /// Each listener and session has a receiver, and ends when this becomes true.
    stop: watch::Sender<bool>,
    accepting: Vec<JoinHandle<()>>,
}

impl Ports {
    /// Starts to serve `listeners` on `clients`.
    pub fn serve(clients: Spawner, server: Arc<Server>, listeners: Vec<Listening>) -> Ports {
        let mut ports = Ports { clients, server, stop: watch::Sender::new(false), accepting: Vec::new() };
        ports.accept(listeners);
        ports
    }

    fn accept(&mut self, listeners: Vec<Listening>) {
        self.stop.send_replace(false);
        let serve = |listening| listener::serve(&self.clients, self.server.clone(), listening, self.stop.subscribe());
        self.accepting = listeners.into_iter().map(serve).collect();
    }

    /// Closes and reopens the `wanted` listeners as the node falls behind and catches up. Returns
    /// only if one cannot be opened again.
    pub async fn follow(&mut self, cluster: &Cluster, wanted: &[LdapListener]) -> ListenError {
        loop {
            // An ordinary start is over sooner, and requests wait for it.
            let mut kept_up = Instant::now();
            while kept_up.elapsed() < limits::CATCH_UP_WAIT {
                sleep(limits::BEHIND_POLL).await;
                if !cluster.is_behind_others() {
                    kept_up = Instant::now();
                }
            }
            tracing::info!("closing the LDAP ports until this node has caught up, so that clients use another one");
            self.server.reads.set_ports_closed(true);
            self.stop.send_replace(true);
            for task in self.accepting.drain(..) {
                let _ = task.await;
            }
            while cluster.is_behind_others() {
                sleep(limits::BARRIER_RETRY).await;
            }
            match listen(wanted).await {
                Ok(listeners) => self.accept(listeners),
                Err(error) => return error,
            }
            self.server.reads.set_ports_closed(false);
            tracing::info!("the LDAP ports are open again");
        }
    }

    /// Closes the listeners, and lets the sessions answer their outstanding requests.
    pub async fn close(self) {
        self.stop.send_replace(true);
        if tokio::time::timeout(limits::STOP_TIMEOUT, self.stop.closed()).await.is_err() {
            tracing::info!("disconnecting clients that did not finish in time");
        }
    }
}
