//! The client side of the `Meeting` service.

use bindery_proto::raft as wire;
use bindery_proto::raft::meeting_client::MeetingClient;
use bytes::Bytes;
use tokio::time::Duration;
use tonic::transport::Channel;

use crate::rpc::channels::Purpose;
use crate::state::inner::Inner;
use crate::types::Member;

/// The timeout of a single request.
pub(super) const ASK_TIMEOUT: Duration = Duration::from_secs(1);

impl Inner {
    pub(super) fn meeting(&self, address: &str) -> Result<MeetingClient<Channel>, String> {
        let channel = self.channels.get(address, Purpose::Meeting).map_err(|e| e.to_string())?;
        Ok(MeetingClient::new(channel))
    }

    /// Asks the node at `address` for its identity.
    pub(super) async fn ask(&self, address: &str) -> Result<wire::HelloReply, String> {
        self.greet(address, false).await
    }

    /// Returns the answer from `address`, if it comes from the data directory of `member`.
    pub(super) async fn find(&self, member: &Member, address: &str) -> Option<wire::HelloReply> {
        self.ask(address).await.ok().filter(|hello| hello.incarnation[..] == member.incarnation)
    }

    /// Works like [`Inner::ask`], and can also request the log state. That makes the reply wait
    /// for the node's consensus core.
    pub(super) async fn greet(&self, address: &str, wants_log_state: bool) -> Result<wire::HelloReply, String> {
        let mut client = self.meeting(address)?;
        let incarnation = Bytes::copy_from_slice(&self.identity.lock().get().incarnation);
        let request = wire::HelloRequest { name: self.options.name.clone(), incarnation, wants_log_state };
        match tokio::time::timeout(ASK_TIMEOUT, client.hello(request)).await {
            Ok(Ok(reply)) => Ok(reply.into_inner()),
            Ok(Err(status)) => Err(status.message().to_owned()),
            Err(_) => Err("no answer".into()),
        }
    }
}
