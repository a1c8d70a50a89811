//! etcd's protocol: its messages, and a client for one member.
//!
//! The client sends each call once. `connection.rs` decides about retries, and about the member to ask next.

#[expect(
    clippy::derive_partial_eq_without_eq,
    clippy::enum_variant_names,
    unreachable_pub,
    reason = "they mirror etcd's definitions"
)]
mod messages;

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
};

use parking_lot::Mutex;
use tokio::sync::mpsc;
use tonic::{
    Status, Streaming,
    client::Grpc,
    codegen::{http::uri::PathAndQuery, tokio_stream::wrappers::UnboundedReceiverStream},
    metadata::{Ascii, MetadataValue},
    transport::Channel,
};
use tonic_prost::ProstCodec;

pub(crate) use messages::{
    AlarmRequest, AlarmResponse, AlarmType, AuthenticateRequest, AuthenticateResponse, Compare,
    DeleteRangeRequest, KeyValue, LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest,
    LeaseKeepAliveResponse, LeaseRevokeRequest, LeaseRevokeResponse, LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse, MemberListRequest, MemberListResponse, PutRequest, RangeRequest, RangeResponse,
    RequestOp, ResponseHeader, ResponseOp, StatusRequest, StatusResponse, TxnRequest, TxnResponse,
    WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse, compare,
    event, range_request, request_op, response_op, watch_create_request, watch_request,
};

#[cfg(test)]
pub(crate) use messages::{AlarmMember, Member};

/// A connection to one member, with the token of our user there.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    grpc: Grpc<Channel>,
    token: Option<MetadataValue<Ascii>>,
    /// The header of the quorum read that tested this connection.
    tested: ResponseHeader,
    /// Shared by the clones of this client.
    proxy: Arc<ProxyState>,
}

/// The request of a call.
pub(crate) trait Call: prost::Message + Send + Sync + 'static {
    type Response: prost::Message + Default + Send + Sync + 'static;
    const PATH: &'static str;
}

macro_rules! calls {
    ($($path:literal: $request:ty => $response:ty),* $(,)?) => {$(
        impl Call for $request {
            type Response = $response;
            const PATH: &'static str = concat!("/etcdserverpb.", $path);
        }
    )*};
}

calls! {
    "KV/Range": RangeRequest => RangeResponse,
    "KV/Txn": TxnRequest => TxnResponse,
    "Lease/LeaseGrant": LeaseGrantRequest => LeaseGrantResponse,
    "Lease/LeaseRevoke": LeaseRevokeRequest => LeaseRevokeResponse,
    "Lease/LeaseKeepAlive": LeaseKeepAliveRequest => LeaseKeepAliveResponse,
    "Lease/LeaseTimeToLive": LeaseTimeToLiveRequest => LeaseTimeToLiveResponse,
    "Watch/Watch": WatchRequest => WatchResponse,
    "Auth/Authenticate": AuthenticateRequest => AuthenticateResponse,
    "Cluster/MemberList": MemberListRequest => MemberListResponse,
    "Maintenance/Alarm": AlarmRequest => AlarmResponse,
    "Maintenance/Status": StatusRequest => StatusResponse,
}

impl Client {
    pub(crate) fn new(channel: Channel) -> Self {
        // The list of a session's leases may be longer than the library allows by default.
        let grpc = Grpc::new(channel).max_decoding_message_size(usize::MAX);
        Self { grpc, token: None, tested: ResponseHeader::default(), proxy: Arc::default() }
    }

    /// Authenticates all calls with this token.
    pub(crate) fn with_user(self, token: MetadataValue<Ascii>) -> Self {
        Self { token: Some(token), ..self }
    }

    /// Records the header of the quorum read that tested this connection.
    pub(crate) fn tested(self, header: Option<ResponseHeader>) -> Self {
        Self { tested: header.unwrap_or_default(), ..self }
    }

    /// The cluster of the member.
    pub(crate) const fn cluster(&self) -> u64 {
        self.tested.cluster_id
    }

    /// A term of Raft that had begun before any call on this connection.
    pub(crate) const fn term(&self) -> u64 {
        self.tested.raft_term
    }

    /// Whether a proxy is in between, and the Raft terms seen through it.
    pub(crate) fn proxy(&self) -> &ProxyState {
        &self.proxy
    }

    /// Makes a call with one response.
    pub(crate) async fn call<Q: Call>(&mut self, request: Q) -> Result<Q::Response, Status> {
        self.ready().await?;
        let codec = ProstCodec::<Q, Q::Response>::default();
        let request = self.request(request);
        Ok(self.grpc.unary(request, PathAndQuery::from_static(Q::PATH), codec).await?.into_inner())
    }

    /// Executes operations in one transaction, without a condition.
    pub(crate) async fn txn(&mut self, success: Vec<RequestOp>) -> Result<TxnResponse, Status> {
        self.call(TxnRequest { success, ..TxnRequest::default() }).await
    }

    /// Reads one key.
    pub(crate) async fn get(&mut self, key: &str) -> Result<Option<KeyValue>, Status> {
        Ok(read_at(&self.txn(vec![get(key)]).await?.responses, 0).first().cloned())
    }

    /// Makes a call on a stream of its own, for one request and one response.
    pub(crate) async fn ask_stream<Q: Call>(&mut self, request: Q) -> Result<Q::Response, Status> {
        self.ready().await?;
        let codec = ProstCodec::<Q, Q::Response>::default();
        let request = self.request(request);
        let stream = self.grpc.server_streaming(request, PathAndQuery::from_static(Q::PATH), codec).await?;
        let response = stream.into_inner().message().await?;
        response.ok_or_else(|| Status::unavailable(ENDED))
    }

    /// Makes a call on a stream of its own, which stays open until each request has its response.
    pub(crate) async fn ask_open_stream<Q: Call>(
        &mut self,
        requests: Vec<Q>,
    ) -> Result<Vec<Q::Response>, Status> {
        let count = requests.len();
        let (sender, queue) = mpsc::unbounded_channel();
        for request in requests {
            sender.send(request).map_err(|_| Status::unavailable(ENDED))?;
        }
        let mut stream = self.stream(queue).await?;
        let mut responses = Vec::with_capacity(count);
        while responses.len() < count {
            responses.push(stream.message().await?.ok_or_else(|| Status::unavailable(ENDED))?);
        }
        drop(sender);
        Ok(responses)
    }

    /// Makes a call whose requests and responses are streams.
    pub(crate) async fn stream<Q: Call>(
        &mut self,
        requests: mpsc::UnboundedReceiver<Q>,
    ) -> Result<Streaming<Q::Response>, Status> {
        self.ready().await?;
        let codec = ProstCodec::<Q, Q::Response>::default();
        let mut request = self.request(UnboundedReceiverStream::new(requests));
        // A member without a leader then ends the stream, instead of staying silent.
        request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
        Ok(self.grpc.streaming(request, PathAndQuery::from_static(Q::PATH), codec).await?.into_inner())
    }

    async fn ready(&mut self) -> Result<(), Status> {
        self.grpc.ready().await.map_err(|error| Status::from_error(error.into()))
    }

    fn request<T>(&self, message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.clone());
        }
        request
    }
}

/// Whether a connection leads through `etcd grpc-proxy`, and what it has seen behind it. `relay.rs` explains
/// why.
#[derive(Debug, Default)]
pub(crate) struct ProxyState {
    pub(crate) is_relayed: OnceLock<bool>,
    /// The latest term that each member has reported through a proxy.
    terms: Mutex<BTreeMap<u64, u64>>,
}

impl ProxyState {
    /// Records the member's Raft term. Returns whether it had reported that term before.
    pub(crate) fn knows(&self, header: &ResponseHeader) -> bool {
        let mut terms = self.terms.lock();
        terms.insert(header.member_id, header.raft_term) == Some(header.raft_term)
    }
}

/// The message for a stream that the server has closed.
pub(crate) const ENDED: &str = "the stream ended without a response";

/// The end of the range of all keys that begin with `prefix`.
pub(crate) fn behind(prefix: &str) -> Vec<u8> {
    let mut end = prefix.as_bytes().to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            return end;
        }
    }
    // No key comes after it. To etcd this means the end of all keys.
    vec![0]
}

/// A transaction that does nothing if a comparison fails.
pub(crate) const fn when(compare: Vec<Compare>, success: Vec<RequestOp>) -> TxnRequest {
    TxnRequest { compare, success, failure: Vec::new() }
}

impl KeyValue {
    pub(crate) fn key_text(&self) -> String {
        String::from_utf8_lossy(&self.key).into_owned()
    }
}

const fn op(request: request_op::Request) -> RequestOp {
    RequestOp { request: Some(request) }
}

pub(crate) fn get(key: &str) -> RequestOp {
    op(request_op::Request::RequestRange(RangeRequest { key: key.into(), ..RangeRequest::default() }))
}

/// All keys that begin with `prefix`.
pub(crate) fn get_all(prefix: &str) -> RequestOp {
    get_range(RangeRequest { key: prefix.into(), range_end: behind(prefix), ..RangeRequest::default() })
}

pub(crate) const fn get_range(request: RangeRequest) -> RequestOp {
    op(request_op::Request::RequestRange(request))
}

/// Writes a key that expires with `lease`, or never if that is 0.
pub(crate) fn put(key: &str, value: impl Into<Vec<u8>>, lease: i64) -> RequestOp {
    let put = PutRequest { key: key.into(), value: value.into(), lease, ignore_lease: false };
    op(request_op::Request::RequestPut(put))
}

/// Writes an empty value to an existing key. The key keeps its lease, so etcd does not check the permissions
/// for the lease's other keys.
pub(crate) fn touch(key: &str) -> RequestOp {
    let put = PutRequest { key: key.into(), ignore_lease: true, ..PutRequest::default() };
    op(request_op::Request::RequestPut(put))
}

pub(crate) fn delete(key: &str) -> RequestOp {
    op(request_op::Request::RequestDeleteRange(DeleteRangeRequest { key: key.into() }))
}

pub(crate) const fn nested(request: TxnRequest) -> RequestOp {
    op(request_op::Request::RequestTxn(request))
}

use compare::{CompareResult, CompareTarget, TargetUnion};

fn compared(key: &str, result: CompareResult, target: CompareTarget, to: TargetUnion) -> Compare {
    Compare {
        result: result.into(),
        target: target.into(),
        key: key.into(),
        range_end: Vec::new(),
        target_union: Some(to),
    }
}

/// The key exists.
pub(crate) fn exists(key: &str) -> Compare {
    compared(key, CompareResult::Greater, CompareTarget::Create, TargetUnion::CreateRevision(0))
}

/// The key was created at this revision; 0: it does not exist.
pub(crate) fn made_at(key: &str, revision: i64) -> Compare {
    compared(key, CompareResult::Equal, CompareTarget::Create, TargetUnion::CreateRevision(revision))
}

/// The key was not created at this revision, or does not exist.
pub(crate) fn not_made_at(key: &str, revision: i64) -> Compare {
    compared(key, CompareResult::NotEqual, CompareTarget::Create, TargetUnion::CreateRevision(revision))
}

/// The key was last written at this revision; 0: it does not exist.
pub(crate) fn written_at(key: &str, revision: i64) -> Compare {
    compared(key, CompareResult::Equal, CompareTarget::Mod, TargetUnion::ModRevision(revision))
}

/// The key exists, and its value sorts before this one.
pub(crate) fn value_below(key: &str, value: &str) -> Compare {
    compared(key, CompareResult::Less, CompareTarget::Value, TargetUnion::Value(value.into()))
}

/// The key's value sorts after this one.
pub(crate) fn value_above(key: &str, value: &str) -> Compare {
    compared(key, CompareResult::Greater, CompareTarget::Value, TargetUnion::Value(value.into()))
}

/// The key is attached to this lease.
pub(crate) fn attached_to(key: &str, lease: i64) -> Compare {
    compared(key, CompareResult::Equal, CompareTarget::Lease, TargetUnion::Lease(lease))
}

/// The key was not written after this revision, or does not exist.
pub(crate) fn not_written_after(key: &str, revision: i64) -> Compare {
    compared(key, CompareResult::Less, CompareTarget::Mod, TargetUnion::ModRevision(revision + 1))
}

/// No key with this prefix was written at this revision or after it.
pub(crate) fn none_written_since(prefix: &str, revision: i64) -> Compare {
    let to = TargetUnion::ModRevision(revision);
    let compare = compared(prefix, CompareResult::Less, CompareTarget::Mod, to);
    Compare { range_end: behind(prefix), ..compare }
}

/// No key has this prefix.
pub(crate) fn none(prefix: &str) -> Compare {
    Compare { range_end: behind(prefix), ..made_at(prefix, 0) }
}

/// There are keys with this prefix, and none was created before this revision.
pub(crate) fn none_made_before(prefix: &str, revision: i64) -> Compare {
    let to = TargetUnion::CreateRevision(revision - 1);
    let compare = compared(prefix, CompareResult::Greater, CompareTarget::Create, to);
    Compare { range_end: behind(prefix), ..compare }
}

fn range_at(responses: &[ResponseOp], at: usize) -> Option<&RangeResponse> {
    match responses.get(at)?.response.as_ref()? {
        response_op::Response::ResponseRange(range) => Some(range),
        response_op::Response::ResponseTxn(_) => None,
    }
}

/// The number of keys in the range of the `at`-th operation of a transaction.
pub(crate) fn count_at(responses: &[ResponseOp], at: usize) -> usize {
    range_at(responses, at).and_then(|range| range.count.try_into().ok()).unwrap_or(0)
}

/// The keys that the `at`-th operation of a transaction read.
pub(crate) fn read_at(responses: &[ResponseOp], at: usize) -> &[KeyValue] {
    range_at(responses, at).map_or(&[], |range| &range.kvs)
}

/// The result of the `at`-th operation of a transaction, which was a transaction itself.
pub(crate) fn nested_at(responses: &[ResponseOp], at: usize) -> Option<&TxnResponse> {
    match responses.get(at)?.response.as_ref()? {
        response_op::Response::ResponseTxn(nested) => Some(nested),
        response_op::Response::ResponseRange(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_range_of_a_prefix_ends_behind_it() {
        assert_eq!(behind("a/"), b"a0");
        assert_eq!(behind("a\u{7f}"), b"a\x80");
        assert_eq!(behind(""), [0]);
    }
}
